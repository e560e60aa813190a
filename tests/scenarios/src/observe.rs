//! What can be seen of running daemons: their admin sockets by Debian's `ceph` and by ours, `ceph tell`,
//! and metrics; and that answers have the shape that a real OSD gives them.

use crate::cluster::{Cluster, Shell, wait_until};
use crate::outcome::Outcome;
use crate::peer::Peer;
use crate::ports;
use crate::shapes::{Shape, compare, describe};
use anyhow::{Context, ensure};
use harness::directory;

/// Compared with real Ceph, with the differences that are meant to be there: events are our stages,
/// and an OSD of ours keeps no old maps.
const SHAPES: &[&str] = &[
    "version",
    "git_version",
    "status",
    "dump_historic_ops",
    "dump_historic_ops_by_duration",
    "dump_historic_slow_ops",
    "dump_ops_in_flight",
    "dump_blocked_ops",
    "config get osd_op_complaint_time",
    "config set osd_op_complaint_time 31",
    "config unset osd_op_complaint_time",
    "perf dump osd op",
    "perf dump osd op_w_latency",
    "perf histogram dump osd op_w_latency_in_bytes_histogram",
    "perf histogram dump osd op_r_latency_out_bytes_histogram",
    "perf reset all",
];

pub fn run() -> anyhow::Result<Outcome> {
    let metrics_port = ports::at(ports::HTTP).to_string();
    let mut args = vec!["--osds", "2", "--pool", "p1:2:16", "--osd-size", "4GiB"];
    args.extend(["--cores-per-osd", "2", "--metrics-port", &metrics_port]);
    let (ours, _) = Cluster::up(&directory("observe"), &args)?;
    load(&ours)?;
    sockets(&ours)?;
    operations(&ours)?;
    counters(&ours)?;
    settings(&ours)?;
    slow(&ours)?;
    tell(&ours)?;
    monitor(&ours)?;
    metrics(&ours)?;
    Ok(Outcome::Passed("admin sockets, ceph tell and metrics".into()))
}

fn load(c: &dyn Shell) -> anyhow::Result<()> {
    c.ok("rados -p p1 bench 600 write -b 4096 -t 16 --max-objects 2000 --no-cleanup")?;
    c.ok("rados -p p1 bench 600 seq -t 16").map(drop)
}

fn sockets(c: &Cluster) -> anyhow::Result<()> {
    c.ok("ceph daemon osd.0 version | jq -e '.release == \"tentacle\"'")?;
    c.ok("ceph --admin-daemon ceph-osd.1.asok status | jq -e '.whoami == 1 and .state == \"active\"'")?;
    c.ok("ceph daemon osd.0 help | jq -e '.ops and .\"perf dump\" and .\"config set\"'")?;
    c.ok("$KERMES daemon osd.0 help | jq -e .stages")?;
    c.fails("ceph daemon osd.0 nonsense", 22, "invalid command")?;
    c.fails("$KERMES daemon osd.0 nonsense", 1, "no command 'nonsense'")?;
    c.fails("$KERMES daemon osd.7 help", 1, "does the daemon run?")?;
    // As it was before there was JSON, and as people type it.
    c.ok("printf 'perf dump\\n' | nc -U ceph-osd.0.asok | tail -c +5 | jq -e .osd")?;
    // A client that never reads hinders no other.
    let deaf = "import socket,time\n\
                s=[socket.socket(socket.AF_UNIX) for _ in range(15)]\n\
                [x.connect('ceph-osd.0.asok') for x in s]\n\
                [x.sendall(b'{\"prefix\":\"perf histogram dump\",\"format\":\"json\"}\\0') for x in s]\n\
                print('sent', flush=True); time.sleep(600)\n";
    std::fs::write(c.dir.join("deaf.py"), deaf)?;
    c.ok("/usr/bin/python3 deaf.py > deaf & trap 'kill $!; wait' EXIT; \
          until grep -q sent deaf; do sleep 0.1; done; \
          ceph daemon osd.0 version && rados -p p1 put deaf ceph.conf")?;
    Ok(())
}

fn operations(c: &dyn Shell) -> anyhow::Result<()> {
    let historic = "ceph daemon osd.0 dump_historic_ops";
    c.ok(&format!(
        "{historic} | jq -e '.size == 20 and .duration == 600 and (.ops | length) == 20'"
    ))?;
    c.ok(&format!(
        "{historic} | jq -e '.ops[0] | (.description | startswith(\"osd_op(client.\")) and \
         .duration > 0 and .type_data.flag_point == \"commit sent; apply or cleanup\" and \
         ([.type_data.events[].event] | first == \"initiated\" and last == \"done\")'"
    ))?;
    // A stage's time is that since the one before: together they are the whole.
    c.ok(&format!(
        "{historic} | jq -e 'all(.ops[]; ([.type_data.events[].duration] | add) - .duration | fabs < 1e-6)'"
    ))?;
    let flying = "rados -p p1 bench 600 write -b 4096 -t 64 --no-cleanup > bench.out 2>&1 & \
                  trap 'kill -9 $!; wait' EXIT; \
                  until ceph daemon osd.0 ops | \
                  jq -es 'any(.[]; .num_ops > 0 and (.ops[0].type_data.events | length) > 1)'; do :; done";
    c.ok(flying)?;
    c.ok("$KERMES daemon osd.0 slow-ops | jq -e '.\"threshold to keep\" == 10'")?;
    c.ok("$KERMES daemon osd.0 stages | jq -e '.all.write | .durable.p50_us > 0 and \
          .replicated.count > 0 and .whole.p99_us >= .whole.p50_us'")?;
    Ok(())
}

fn counters(c: &dyn Shell) -> anyhow::Result<()> {
    c.ok("ceph daemon osd.0 perf dump | jq -e '.osd.op_w > 100 and .osd.op_w_latency.avgtime > 0 and \
          .osd.subop_w > 0 and .osd.numpg == 16 and .\"stages-shard-0\".write_durable.avgcount > 0'")?;
    c.ok("ceph daemonperf osd.0 1 2 | grep -q ops")?;
    c.ok("ceph daemonperf osd.0 list | grep -q op_latency")?;
    let sum = "ceph daemon osd.0 perf histogram dump osd op_w_latency_in_bytes_histogram | \
               jq '[.osd.op_w_latency_in_bytes_histogram.values[][]] | add'";
    let count = "ceph daemon osd.0 perf dump osd op_w | jq .osd.op_w";
    wait_until("every write in the histogram", || Ok(c.ok(sum)? == c.ok(count)?))?;
    c.ok("ceph daemon osd.0 perf reset all")?;
    c.ok("ceph daemon osd.0 perf dump | jq -e '.osd.op_w == 0 and .osd.numpg == 16'")?;
    load(c)
}

/// While one OSD stands still the other's writes wait for it; health says so until they go on. The OSD is kept
/// from being marked down, after which nothing would wait for it. There are many writes, as osd.0 leads 2 of the 16 PGs.
fn slow(c: &Cluster) -> anyhow::Result<()> {
    let pids = c.pids()?;
    let (_, still) = pids.iter().find(|(name, _)| name == "osd.1").context("osd.1 runs")?;
    c.ok("ceph daemon osd.0 config set osd_op_complaint_time 1; ceph osd set nodown")?;
    c.kill(*still, "STOP")?;
    let said = "[0-9]+ slow ops, oldest one blocked for [0-9]+ sec, osd.0 has slow ops";
    c.ok("rados -p p1 bench 600 write -b 4096 -t 128 --max-objects 128 --no-cleanup > slow.out 2>&1 &")?;
    let told = c.eventually(&format!("ceph health detail | grep -E 'SLOW_OPS: {said}'"));
    c.kill(*still, "CONT")?;
    told?;
    c.eventually(
        "rados -p p1 bench 1 write -b 4096 --run-name perf > /dev/null; ceph osd perf -f json | \
         jq -e 'all(.osdstats.osd_perf_infos[]; .perf_stats.commit_latency_ns > 0)'",
    )?;
    c.eventually("! ceph health detail | grep -q SLOW_OPS")?;
    c.ok("ceph osd unset nodown; ceph daemon osd.0 config unset osd_op_complaint_time").map(drop)
}

fn settings(c: &dyn Shell) -> anyhow::Result<()> {
    c.ok("ceph daemon osd.0 config show | jq -e '.name == \"osd.0\" and .osd_op_history_size == \"20\"'")?;
    c.ok("ceph daemon osd.0 config set osd_op_history_size 5")?;
    c.ok("ceph daemon osd.0 dump_historic_ops | jq -e '.size == 5 and (.ops | length) == 5'")?;
    c.ok("ceph daemon osd.0 config diff | jq -e '.diff.osd_op_history_size.override == 5'")?;
    c.ok("ceph daemon osd.0 config unset osd_op_history_size")?;
    // From the central configuration, too.
    c.ok("ceph config set osd.0 osd_op_history_size 7")?;
    c.until("ceph daemon osd.0 config get osd_op_history_size", "\"7\"")?;
    c.ok("ceph config rm osd.0 osd_op_history_size")?;
    for (command, why) in [
        ("config set nowhere 1", "No such file or directory"),
        ("config set osd_op_history_size many", "Invalid argument"),
        ("config set fsid 1", "Invalid argument"),
        ("config set fsid $(ceph fsid)", "change it in ceph.conf and restart"),
        ("config get nowhere", "No such file or directory"),
    ] {
        c.prints(&format!("ceph daemon osd.0 {command}"), &[why])?;
        c.fails(&format!("$KERMES daemon osd.0 {command}"), 22, why)?;
    }
    // Without times there are counters still.
    c.ok("ceph daemon osd.0 config set osd_enable_op_tracker false; ceph daemon osd.0 perf reset all")?;
    load(c)?;
    c.ok(
        "ceph daemon osd.0 perf dump | jq -e '.osd.op_w > 0 and .osd.op_w_latency.avgcount == 0'",
    )?;
    c.ok("ceph daemon osd.0 config unset osd_enable_op_tracker").map(drop)
}

fn tell(c: &dyn Shell) -> anyhow::Result<()> {
    c.ok("ceph tell osd.0 version | jq -e '.release == \"tentacle\"'")?;
    c.ok("ceph tell osd.1 perf dump osd numpg | jq -e '.osd.numpg == 16'")?;
    c.ok("ceph tell osd.0 dump_ops_in_flight | jq -e .num_ops==0")?;
    c.ok("ceph tell osd.0 config set osd_op_complaint_time 20")?;
    c.ok("ceph tell osd.0 config show | jq -e '.osd_op_complaint_time == \"20.000000\"'")?;
    c.ok("ceph tell osd.0 injectargs --osd_op_complaint_time=30")?;
    c.ok("ceph tell 'osd.*' status -f json | grep -q whoami")?;
    c.fails("ceph tell osd.0 config set nowhere 1", 2, "No such file or directory")?;
    c.fails("ceph tell osd.0 nonsense", 22, "")?;
    c.ok("ceph auth get-or-create client.r mon 'allow r' osd 'allow rw' -o r.keyring")?;
    c.fails("ceph -n client.r -k r.keyring tell osd.0 version", 0, "")
}

fn monitor(c: &dyn Shell) -> anyhow::Result<()> {
    c.ok("ceph daemon mon.a mon_status | jq -e '.state == \"leader\" and .monmap.epoch == 1'")?;
    c.ok("ceph daemon mon.a quorum_status | jq -e '.quorum_names == [\"a\"]'")?;
    c.ok("ceph daemon mon.a version | jq -e .version")?;
    c.ok("ceph daemon mon.a perf dump | jq -e '.cluster.num_osd_up == 2'")?;
    c.ok("ceph daemon mon.a config show | jq -e '.name == \"mon.a\"'")?;
    c.ok("ceph daemon mon.a status | jq -e .fsid")?;
    c.ok("$KERMES daemon mon.a sessions | jq -e 'length > 0'").map(drop)
}

fn metrics(c: &Cluster) -> anyhow::Result<()> {
    load(c)?;
    let port = ports::at(ports::HTTP);
    let fetch = |path: &str| {
        format!(
            "import urllib.request as u\nr=u.urlopen('http://127.0.0.1:{port}{path}')\n\
             open('metrics.txt','wb').write(r.read()); print(r.headers['Content-Type'])\n"
        )
    };
    std::fs::write(c.dir().join("fetch.py"), fetch("/metrics"))?;
    c.prints("python3 fetch.py", &["text/plain; version=0.0.4"])?;
    c.ok("grep -q '^ceph_osd_op_w{ceph_daemon=\"osd.0\"} [1-9]' metrics.txt")?;
    c.ok("grep -q '^kermes_osd_stage_seconds_bucket{ceph_daemon=\"osd.0\",shard=\"[0-9]*\",kind=\"write\",stage=\"durable\",le=' metrics.txt")?;
    // The parser that Prometheus's own clients are tested with.
    let parse = "from prometheus_client.parser import text_string_to_metric_families as p\n\
                 n=[f.name for f in p(open('metrics.txt').read()) if f.samples]\n\
                 assert len(n)>50 and 'kermes_osd_stage_seconds' in n, n\n";
    std::fs::write(c.dir().join("parse.py"), parse)?;
    c.ok("/usr/bin/python3 parse.py")?;
    std::fs::write(c.dir().join("fetch.py"), fetch("/"))?;
    c.fails("python3 fetch.py", 1, "404")
}

/// Compares the answers of our admin socket with those of Ceph's.
pub fn shapes(ours: &Cluster, theirs: &Peer) -> anyhow::Result<String> {
    load(ours)?;
    load(theirs)?;
    let mut found = Vec::new();
    for command in SHAPES {
        let wanted = shape(theirs, "$(find . -name 'osd.0.*.asok')", command)?;
        let answered = shape(ours, "ceph-osd.0.asok", command)?;
        for difference in compare(&wanted, &answered) {
            // An own request has no client, and a replica's part is no operation of its own here.
            found.push(format!("{command}: {difference}"));
        }
    }
    ensure!(found.is_empty(), "{} differences in shape:\n{}", found.len(), found.join("\n"));
    let names = |c: &dyn Shell, socket: &str| -> anyhow::Result<Vec<String>> {
        let text = c.ok(&format!("ceph --admin-daemon {socket} help | jq -r 'keys[]'"))?;
        Ok(text.lines().map(str::to_owned).collect())
    };
    let known = names(theirs, "$(find . -name 'osd.0.*.asok')")?;
    for name in names(ours, "ceph-osd.0.asok")? {
        let own = ["metrics", "stages"].contains(&name.as_str());
        ensure!(own || known.contains(&name), "{name} is no command of Ceph's");
    }
    Ok(format!("{} answers have the shape of real Ceph's", SHAPES.len()))
}

fn shape(c: &dyn Shell, socket: &str, command: &str) -> anyhow::Result<Shape> {
    let text = c.ok(&format!("ceph --admin-daemon {socket} {command}"))?;
    let value = serde_json::from_str(&text).with_context(|| format!("{command}: {text}"))?;
    let mut shape = Shape::new();
    describe(&value, String::new(), &mut shape);
    Ok(shape)
}
