"""`kermes bench rig` on three hosts, each a network namespace with one OSD. Two generate load, and one only observes.

It refuses to touch data, fills the pool with a restricted key, leaves it empty, and writes a report without names or keys.
"""

import json
import os
import re
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from harness import KERMES, PATIENCE, ceph, run, skip, until

PORT = int(os.environ["PORT"])
# Addresses for benchmarks of networks (RFC 2544).
NETWORK = "198.18.79"
POOL = "secretpool"
LOADS = 26
# The exit codes of a complete run. The second says that the CPUs were saturated.
COMPLETE = (0, 3)
RIG = [KERMES, "bench", "rig", "--pool", POOL, "--name", "client.rig", "--keyring", "rig.keyring"]
RIG += ["--precondition", "0.1", "--seconds", "1", "--rest", "1", "--jobs", "2", "--settle", "1"]


def shell(line):
    return run(*line.split())


def on_host(number, *command, **options):
    """Starts a command on a host, and ends it with the script."""
    process = subprocess.Popen(["ip", "netns", "exec", f"host{number}", *command], text=True, **options)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


def start_host(number):
    shell(f"ip netns add host{number}")
    shell(f"ip link add port{number} type veth peer name eth0 netns host{number}")
    shell(f"ip link set port{number} master switch up")
    shell(f"ip -n host{number} address add {NETWORK}.{10 + number}/24 dev eth0")
    for card in ("lo", "eth0"):
        shell(f"ip -n host{number} link set {card} up")
    uuid = Path("/proc/sys/kernel/random/uuid").read_text().strip()
    osd = shell(f"ceph osd new {uuid}").strip()
    run("ceph", "auth", "get-or-create", f"osd.{osd}", "mon", "allow profile osd", "osd", "allow *", "-o", f"{osd}.keyring")
    shell(f"truncate -s 256M {osd}.block")
    shell(f"{KERMES} osd mkfs --device {osd}.block --id {osd} --osd-uuid {uuid} --fsid {fsid}")
    options = f"--device {osd}.block --keyring {osd}.keyring --cpu-latency off --log warn"
    on_host(number, KERMES, "osd", *options.split())


def refusal(*options):
    done = subprocess.run([*RIG, *options], capture_output=True, text=True, check=False, timeout=PATIENCE)
    assert done.returncode != 0, done.stdout
    return done.stderr


def objects_in_df():
    return sum(pool["stats"]["objects"] for pool in ceph("df")["pools"])


def check_refusals():
    Path("precious").write_text("data")
    assert "the file exists" in refusal("--html", "precious")
    assert Path("precious").read_text() == "data"
    assert "do not fit" in refusal("--size", "1T")
    assert "too little" in refusal("--size", "16M")
    # Not even an object with one of the benchmark's own names is overwritten.
    shell(f"rados -p {POOL} put kermes_bench.0 precious")
    assert "needs an empty pool" in refusal("--size", "64M")
    assert shell(f"rados -p {POOL} get kermes_bench.0 -") == "data"
    shell(f"rados -p {POOL} rm kermes_bench.0")
    shell("rados -p other put object precious")
    until("df shows the object", lambda: [p["stats"]["objects"] for p in ceph("df")["pools"]] == [0, 1])
    assert "pool other holds data" in refusal()
    shell("rados -p other rm object")
    until("df shows no object", lambda: objects_in_df() == 0)


def check_report(html):
    rows = re.findall(r"<tr><td>(\d+ [KM]iB .*?)</td>(.*?)</tr>", html)
    assert len(rows) == LOADS == html.count("<svg"), rows
    table = [re.findall(r"<td>(.*?)</td>", cells) for _, cells in rows]
    # The OSDs' CPU time is a number only if each of the three hosts has contributed that of its OSD.
    # It cannot be divided between the busy and the light images of one load.
    headings = re.findall(r"<th>(.*?)</th>", html)[1:]
    cpu, deferred = headings.index("OSD CPU us"), headings.index("deferred us")
    assert [number for number, figures in enumerate(table) if figures[cpu] == "-"] == [10, 11], table
    assert [figures.pop(deferred) != "-" for figures in table[:7]] == [False] * 4 + [True] * 3, table
    table = table[:7]
    # On a busy machine a load may complete nothing within its second.
    assert all(any(float(figure) > 0 for figure in column) for column in zip(*table, strict=True)), table
    assert (html.count("OSDs: 1; a client"), html.count("OSDs: 1; no load")) == (2, 1)
    assert html.count("<td>sleep states</td>") == 3
    assert (html.count("one OSD's drive"), html.count("one TCP connection"), html.count("<details open>")) == (3, 2, 6)
    assert re.search(r"these cores need a pool of \d+ PGs", html)
    least, most = re.search(r"aged OSDs were (\d+) to (\d+)% full", html).groups()
    assert 70 <= int(least) <= int(most) < 95, (least, most)
    key = shell("ceph auth get-key client.rig")
    for unwanted in (key, fsid, NETWORK, POOL, "client.rig", "Incomplete", "<script", "href=", "src="):
        assert unwanted not in html, unwanted


if sys.argv[1:] != ["isolated"]:
    isolation = ["unshare", "--net", "--mount", "--uts"]
    if subprocess.run([*isolation, "true"], check=False).returncode != 0:
        skip("this user may not create a network namespace")
    os.execvp("unshare", [*isolation, sys.executable, __file__, "isolated"])

socket.sethostname("secrethost")
# The names of the namespaces end with this mount namespace.
shell("mount -t tmpfs none /run")
Path("/run/ceph").mkdir()
shell("ip link add switch type bridge")
shell(f"ip address add {NETWORK}.1/24 dev switch")
shell("ip link set switch up")
shell("ip link set lo up")
Path("ceph.conf").write_text(f"[global]\nmon host = v2:{NETWORK}.1:{PORT}\nkeyring = admin.keyring\n")
os.environ["CEPH_CONF"] = "ceph.conf"
shell(f"{KERMES} mon mkfs --data mon --listen {NETWORK}.1:{PORT} --keyring admin.keyring --chooseleaf-type 0")

with ExitStack() as cleanup:
    monitor = subprocess.Popen([KERMES, "mon", "--data", "mon", "--log", "warn"])
    cleanup.callback(monitor.wait)
    cleanup.callback(monitor.kill)
    fsid = shell("ceph fsid").strip()
    for host in range(3):
        start_host(host)
    for pool in (POOL, "other"):
        shell(f"ceph osd pool create {pool} 8")
    until("all PGs are clean", lambda: "16 active+clean" in shell("ceph pg stat"))
    run("ceph", "auth", "get-or-create", "client.rig", "mon", "allow r", "osd", f"allow rw pool={POOL}", "-o", "rig.keyring")
    check_refusals()
    # A key that may not call object classes runs all loads but those of guests.
    options = ["--size", "64M", "--rounds", "2", "--json", "--html", "plain.html"]
    done = subprocess.run([*RIG, *options], stdout=subprocess.PIPE, text=True, check=False)
    plain = Path("plain.html").read_text()
    assert "guests were left out" in plain and "Incomplete" not in plain and re.search(r"\d \(\d+ to \d+\)", plain)
    assert done.returncode == (3 if "% busy" in plain else 0), done
    assert [len(load["rounds"]) for load in json.loads(done.stdout)["loads"]] == [2] * (LOADS - 6)
    assert not any(secret in done.stdout for secret in (POOL, "secrethost", fsid, NETWORK))
    Path("rig.json").write_text(done.stdout)
    assert "nothing is worse" in run(KERMES, "bench", "compare", "rig.json", "rig.json")
    run("ceph", "auth", "caps", "client.rig", "mon", "allow r", "osd", f"allow rwx pool={POOL}")
    until("df shows no object", lambda: objects_in_df() == 0)

    leader = f"{NETWORK}.10:{PORT + 1}"
    benchmarks = [
        on_host(0, *RIG, "--lead", leader, "--hosts", "3", "--html", "rig.html"),
        on_host(1, *RIG, "--follow", leader, stdout=subprocess.DEVNULL),
        on_host(2, *RIG, "--follow", leader, "--no-load", stdout=subprocess.DEVNULL),
    ]
    assert all(benchmark.wait(timeout=PATIENCE) in COMPLETE for benchmark in benchmarks)
    report = Path("rig.html").read_text()
    check_report(report)
    assert "secrethost" not in report
    assert shell(f"rados -p {POOL} ls") == ""

    until("df shows no object", lambda: objects_in_df() == 0)
    with subprocess.Popen([*RIG, "--size", "64M", "--html", "changed.html"], stdout=subprocess.PIPE, text=True) as benchmark:
        next(line for line in benchmark.stdout if line.startswith("new "))
        shell("ceph osd down 2")
        benchmark.communicate(timeout=PATIENCE)
    assert benchmark.returncode == 1 and "osd.2 went down" in Path("changed.html").read_text()
