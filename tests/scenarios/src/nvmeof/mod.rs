//! Two real NVMe-oF gateways with a restricted key, and our initiator as their host.

mod commands;
mod faults;
mod path;
pub mod writer;

use crate::cluster::{Cluster, Shell, wait_until};
use crate::outcome::{Outcome, ms};
use crate::ports;
use anyhow::{Context, ensure};
use commands::{IMAGE_BYTES, Namespace, OBJECT_BYTES, pattern};
use harness::directory;
use nvmeof::config::Host;
use nvmeof::initiator::Options;
use nvmeof::spec::{Command, Fields, Identity, Status, admin};
use nvmeof::tcp::pdu::Digests;
use path::{IO, Path};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// The subsystem of `kermes dev up --nvmeof`. Its first namespace is an image of 4 GiB.
const NQN: &str = "nqn.2026-01.io.kermes:dev";
const HOST: &str = "nqn.2026-01.io.kermes:host";
const SECRET: &str = "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:";

const REPLICATED: Namespace = Namespace { id: 2, block: 512 };
const CODED: Namespace = Namespace { id: 3, block: 4096 };
const CLONE: Namespace = Namespace { id: 4, block: 512 };
const IMAGES: [(&str, Namespace); 3] =
    [("replicated", REPLICATED), ("coded", CODED), ("clone", CLONE)];

pub fn run() -> anyhow::Result<Outcome> {
    let begin = Instant::now();
    let passed = |what: &str| println!("{:>5.1} s  {what}", begin.elapsed().as_secs_f64());
    let mut cluster = start()?;
    passed("the gateways are up");
    let mut checks = || -> anyhow::Result<Duration> {
        let paths = [connect(0)?, connect(1)?];
        for (image, namespace) in IMAGES {
            all_commands(&cluster, &paths, image, namespace).context(image)?;
        }
        passed("all I/O commands");
        snapshot_during_writes(&cluster, &paths).context("a snapshot during writes")?;
        passed("a snapshot during writes");
        resize(&cluster, &paths).context("resize")?;
        passed("resize");
        full_pool(&cluster, &paths).context("a full pool")?;
        passed("a full pool");
        bench(&cluster)?;
        passed("kermes bench nvmeof");
        drop(paths);
        faults::stale_write(&cluster).context("a stopped gateway")?;
        passed("a stopped gateway");
        let pause = faults::kill(&mut cluster).context("a killed gateway")?;
        passed("a killed gateway");
        faults::lost_cluster(&cluster).context("a lost cluster")?;
        passed("a lost cluster");
        Ok(pause)
    };
    let pause = checks().inspect_err(|_| println!("{}", cluster.last_words()))?;
    Ok(Outcome::Passed(format!(
        "the slowest write through one gateway while the other was killed took {}",
        ms(pause)
    )))
}

fn start() -> anyhow::Result<Cluster> {
    let args = ["--osd-size", "1GiB", "--pool", "rbd:3:4", "--pool", "coded:2+1:2"];
    let (mut cluster, _) = Cluster::up(&directory("nvmeof"), &args)?;
    std::fs::write(cluster.dir.join("parent"), pattern(0, IMAGE_BYTES))?;
    cluster.ok(&format!(
        r#"set -e; mkdir nvmeof.a nvmeof.b
        ceph auth get-or-create client.nvmeof mon 'profile rbd, allow command "nvmeof beacon"' \
            osd 'profile rbd pool=rbd, profile rbd pool=coded' | tee nvmeof.a/keyring >nvmeof.b/keyring
        $KERMES rbd pool init rbd
        $KERMES rbd create --size {IMAGE_BYTES}B --object-size {OBJECT_BYTES}B replicated
        $KERMES rbd create --size {IMAGE_BYTES}B --object-size {OBJECT_BYTES}B --data-pool coded coded
        $KERMES rbd import --object-size {OBJECT_BYTES}B parent parent
        $KERMES rbd snap create parent@base
        $KERMES rbd snap protect parent@base
        $KERMES rbd clone parent@base clone"#
    ))?;
    cluster.set_arg("--nvmeof", &address(0).port().to_string());
    cluster.start()?;
    for (image, Namespace { id, block }) in IMAGES {
        cluster.ok(&format!(
            "ceph nvmeof namespace add {NQN} {image} rbd --nsid={id} --block-size={block}"
        ))?;
    }
    cluster.ok(&format!("ceph nvmeof host add {NQN} {HOST} {SECRET}"))?;
    Ok(cluster)
}

fn address(gateway: u16) -> SocketAddr {
    ([127, 0, 0, 1], ports::at(ports::SECOND + gateway)).into()
}

/// Connects to gateway 0 with digests, or to gateway 1 without.
fn connect(gateway: u16) -> anyhow::Result<Path> {
    Path::connect(Options {
        address: address(gateway),
        identity: Identity { subsystem: NQN.into(), host: HOST.into(), host_id: [1; 16] },
        secrets: Host { key: Some(SECRET.parse()?), controller_key: None },
        digests: Digests { header: gateway == 0, data: gateway == 0 },
        io_queues: 1,
        entries: 32,
        keep_alive: Duration::from_secs(5),
    })
}

/// Returns an image or a snapshot as Ceph's own client reads it.
fn export(cluster: &Cluster, image: &str) -> anyhow::Result<Vec<u8>> {
    cluster.ok(&format!("rbd export --no-progress {image} - >exported"))?;
    Ok(std::fs::read(cluster.dir.join("exported"))?)
}

fn all_commands(
    cluster: &Cluster,
    [a, b]: &[Path; 2],
    image: &str,
    namespace: Namespace,
) -> anyhow::Result<()> {
    let before =
        if namespace.id == CLONE.id { pattern(0, IMAGE_BYTES) } else { vec![0; IMAGE_BYTES] };
    let after = commands::run_all([a, b], namespace, before)?;
    ensure!(export(cluster, image)? == after, "`rbd export` differs from the model");
    Ok(())
}

/// A host writes a counter through one gateway, and then to another object through the other.
fn snapshot_during_writes(cluster: &Cluster, paths: &[Path; 2]) -> anyhow::Result<()> {
    let (written, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let write = || -> anyhow::Result<()> {
        while !stop.load(SeqCst) {
            let block = (written.load(SeqCst) + 1).to_le_bytes().repeat(64);
            paths[0].io(REPLICATED.write(0, &block))?;
            paths[1].io(REPLICATED.write(OBJECT_BYTES, &block))?;
            written.fetch_add(1, SeqCst);
        }
        Ok(())
    };
    let (least, most) = std::thread::scope(|scope| {
        let writer = scope.spawn(write);
        let goes_on = || {
            let from = written.load(SeqCst);
            wait_until(
                "more writes",
                || Ok(writer.is_finished() || written.load(SeqCst) > from + 2),
            )
        };
        let bounds = goes_on().and_then(|_| {
            let least = written.load(SeqCst);
            cluster.ok("rbd snap create --no-progress replicated@during")?;
            let most = written.load(SeqCst) + 1;
            goes_on().map(|_| (least, most))
        });
        stop.store(true, SeqCst);
        writer.join().expect("the writer does not panic").and(bounds)
    })?;
    let snapshot = export(cluster, "replicated@during")?;
    let (first, second) = (snapshot.u64_at(0), snapshot.u64_at(OBJECT_BYTES));
    ensure!(
        least <= second && first <= most && (second..=second + 1).contains(&first),
        "the snapshot was taken between writes {least} and {most}, and has {first} and {second}"
    );
    Ok(())
}

fn resize(cluster: &Cluster, paths: &[Path; 2]) -> anyhow::Result<()> {
    const NAMESPACE_EVENTS: u32 = 1 << 8;
    const CHANGED_NAMESPACES: u64 = 0x04;
    let mut events = Vec::new();
    for path in paths {
        events.push(path.await_event(NAMESPACE_EVENTS)?);
    }
    // The gateways also learn of a resize that the monitors have not ordered.
    cluster.ok(&format!("rbd resize --no-progress --size {}B clone", 2 * IMAGE_BYTES))?;
    let (end, data) = (2 * IMAGE_BYTES - CLONE.block, pattern(1, CLONE.block));
    for (path, event) in paths.iter().zip(events) {
        let result = event.wait()?.0.result;
        ensure!(result >> 16 == CHANGED_NAMESPACES, "the event is {result:#x}");
        ensure!(
            path.log(CHANGED_NAMESPACES as u8)?.u64_at(0) == u64::from(CLONE.id),
            "the log names other namespaces"
        );
        let blocks = path.page(Command::new(admin::IDENTIFY, CLONE.id))?.u64_at(0);
        ensure!(
            blocks as usize * CLONE.block == 2 * IMAGE_BYTES,
            "the namespace has {blocks} blocks"
        );
    }
    paths[0].io(CLONE.write(end, &data))?;
    ensure!(paths[1].io(CLONE.read(end, data.len()))? == data, "the new blocks have lost a write");
    Ok(())
}

fn full_pool(cluster: &Cluster, paths: &[Path; 2]) -> anyhow::Result<()> {
    let data = pattern(2, CODED.block);
    let write = |path: &Path| path.start(IO, CODED.write(0, &data)).status();
    paths[0].io(CODED.write(0, &data))?;
    cluster.ok("ceph osd pool set-quota coded max_objects 1")?;
    // The second gateway is idle until the pool is full, so its map may be old.
    for path in paths {
        wait_until("a write fails", || Ok(!write(path)?.is_success()))?;
        let status = write(path)?;
        ensure!(
            status == Status::CAPACITY_EXCEEDED && status.may_retry(),
            "a write has status {status:?}"
        );
        ensure!(path.io(CODED.read(0, data.len()))? == data, "a read returns other data");
        path.io(CODED.deallocate(&[3 * OBJECT_BYTES..4 * OBJECT_BYTES, 0..0]))?;
    }
    cluster.ok("ceph osd pool set-quota coded max_objects 0")?;
    for path in paths {
        wait_until("a write succeeds again", || Ok(write(path)?.is_success()))?;
    }
    Ok(())
}

fn bench(cluster: &Cluster) -> anyhow::Result<()> {
    let bench = format!(
        "$KERMES bench nvmeof {} {} --nqn {NQN} --hostnqn {NQN}-bench --jobs 2 --depth 4 --size 2M \
         --workload mixed --seconds 1 --warm-up 0",
        address(0),
        address(1)
    );
    cluster.fails(&bench, 1, "--overwrite allows that")?;
    cluster
        .prints(&format!("{bench} --overwrite --verify"), &["IOPS", "target CPU", "verified"])?;
    Ok(())
}
