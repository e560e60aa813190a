#!/usr/bin/python3
"""hosts.py PID PID PID [PART..]: the commands of a host, each killed after every step, under a client that verifies its data.

Each PID is the systemd of a container: hosts a, b and c at 10.0.0.1 to 10.0.0.3, with three blank disks each, and with
kermes.deb and kermes.rpm in /root. tests/scenarios/src/package/hosts.rs makes them.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
INITS = dict(zip("abc", sys.argv[1:4], strict=True))
FIRST, SECOND, THIRD = "/dev/nvme0n1", "/dev/nvme1n1", "/dev/nvme2n1"
BOOTSTRAP = "kermes cluster bootstrap 10.0.0.1 10.0.0.2 10.0.0.3"
UPGRADE = "kermes cluster upgrade"
# A command writes a line to standard error before each step, so this kills it as it begins its second one.
KILL = "strace -o /dev/null -P /root/steps -e trace=write -e inject=write:signal=KILL:when=2"


def entering(host, script):
    return ["timeout", "600", HERE / "ssh", INITS[host], f"set -e; {script}"]


def attempt(host, script):
    return subprocess.run(entering(host, script), stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def on(host, script):
    done = attempt(host, script)
    assert done.returncode == 0, f"on {host}: {script}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def refused(host, script, *reasons):
    done = attempt(host, script)
    assert done.returncode == 1 and all(reason in done.stderr for reason in reasons), done


def on_all(work, hosts="abc"):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(work, hosts))


def one_step(host, command):
    """Returns whether the command has ended by itself, and what it has said."""
    done = attempt(host, f": >steps; code=0; {KILL} {command} >/dev/null 2>>steps || code=$?; cat steps; exit $code")
    assert done.returncode in (0, 137), f"on {host}: {command}: {done.stdout}"
    return done.returncode == 0, done.stdout.partition("\n")[0]


def killed(host, command):
    """Runs a command to its end, one step in each process. Returns the steps with the times of their ends."""
    steps = []
    for _ in range(200):
        is_done, line = one_step(host, command)
        if line and not line.startswith("waiting"):
            steps.append((time.monotonic(), line))
            print(f"  {host}: {line}", flush=True)
        if is_done:
            return steps
    raise AssertionError(f"on {host}: {command} does not end")


def ceph(words):
    return json.loads(on("a", f"ceph --format=json {words}") or "null")


def osds():
    return {osd["osd"]: osd for osd in ceph("osd dump")["osds"]}


def add(host, disk):
    (row,) = json.loads(on(host, f"kermes osd add {disk} --format json"))
    return row


def until(what, condition):
    end = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(1)


def wait_until_clean():
    def is_clean():
        status = json.loads(on("a", "kermes status --format json"))
        return [state["state_name"] for state in status["pgmap"]["pgs_by_state"]] == ["active+clean"]

    until("all PGs are clean", is_clean)


def root(host):
    return Path(f"/proc/{INITS[host]}/root")


def rpm():
    """The RPM has the files of the Debian package and a sysctl, and its scripts run."""
    sysctl = "/usr/lib/sysctl.d/60-kermes.conf"
    listing = "dpkg-deb --fsys-tarfile kermes.deb | tar -t | cut -c2- | grep -v /$"
    on("c", "rpm --install --nodeps kermes.rpm; rpm --verify --nodeps kermes")
    files = on("c", "rpm --query --list kermes | while read -r path; do [ -d $path ] || echo $path; done")
    assert sorted(files.split()) == sorted([*on("c", listing).split(), sysctl])
    on("c", f'grep "io_uring_disabled = [01]$" {sysctl}; grep "io_uring_group = $(id -g kermes)$" {sysctl}')
    on("c", "kermes cluster bootstrap 10.0.0.3; kermes status")
    assert "data stay" in on("c", "rpm --erase kermes; ! pidof kermes; test -s /var/lib/kermes/mon.c/store.redb")
    on("c", f"test ! -e {sysctl}; rm -r /var/lib/kermes /etc/ceph; ! ls /etc/systemd/system/*.wants/kermes*")


def monitors():
    on_all(lambda host: on(host, "dpkg --install kermes.deb"))
    refused("a", "kermes cluster bootstrap 10.0.0.2", "none of these addresses")
    assert len(killed("a", BOOTSTRAP)) == 5
    refused("b", BOOTSTRAP, "already listens on 10.0.0.1:3300")
    for host in "bc":
        shutil.copytree(root("a") / "etc/ceph", root(host) / "etc/ceph", dirs_exist_ok=True)
    refused("b", BOOTSTRAP, "this host has a cluster")
    on_all(lambda host: killed(host, "kermes cluster join"), "bc")
    assert sorted(ceph("quorum_status")["quorum_names"]) == ["a", "b", "c"]
    assert not json.loads(on("a", f"{BOOTSTRAP} --format json"))["changed"]
    assert on("a", "stat -c %a /etc/ceph/ceph.conf /etc/ceph/*.keyring").split() == ["644", "600"]


def refusals():
    state = f"for disk in {FIRST} {SECOND}; do head -c 4M $disk; tail -c 4M $disk; done | md5sum; ls /var/lib/kermes"
    other = "--id 0 --fsid 6d2c5e9e-0001-4001-8001-000000000001"
    for fill, reason in [
        (f"mkfs.ext4 -q -L home {SECOND}", 'holds ext4 "home"'),
        (f"echo label: gpt | sfdisk -q --no-reread --no-tell-kernel {SECOND}", "holds a partition table"),
        (f"echo unknown data >{SECOND}", f"{SECOND}: "),
        (f"kermes osd mkfs --device {SECOND} {other}", "holds the store of osd.0 of cluster 6d2c5e9e"),
    ]:
        before = on("a", f"{fill}; {state}")
        refused("a", f"kermes osd add {FIRST} {SECOND}", f"refused: {SECOND}", reason)
        assert on("a", f"{state}; blkdiscard --force {SECOND}") == before
    before = on("a", state)
    refused("a", f"kermes osd add {FIRST} {FIRST}", "overlap")
    refused("a", "kermes osd add kermes.deb", "is not a block device")
    refused("a", f"kermes osd replace 0 {FIRST}", "osd.0 does not exist")
    (row,) = json.loads(on("a", f"kermes osd add --dry-run {FIRST} --format json"))
    assert row["cores"] >= 1 and row["memory_bytes"] > 0 and row["class"] and row["osd"] is None, row
    assert on("a", state) == before and not osds()


def disks():
    assert all(len(steps) == 5 for steps in on_all(lambda host: killed(host, f"kermes osd add {FIRST}")))
    assert not any(add(host, FIRST)["changed"] for host in "abc")
    assert [osd["up"] for osd in osds().values()] == [1, 1, 1]
    on("a", "ceph osd pool create rbd 16; ceph osd pool application enable rbd rbd")
    wait_until_clean()


def other_names():
    """After a boot, the disk of an interrupted command may have another name, and a blank one may have its name."""
    for _ in ("reserved", "registered"):
        one_step("a", f"kermes osd add {THIRD}")
    assert "creating the store of osd.3" in one_step("a", f"kermes osd add {SECOND}")[1]
    assert [add("a", THIRD)["osd"], add("a", SECOND)["osd"]] == [4, 3]
    assert on("a", "ls /var/lib/kermes/pending") == ""


def moving():
    """A disk moves from a to b, but not while its OSD is up."""
    major, minor = on("a", f"stat -c '%Hr %Lr' {THIRD}").split()
    node = f"/dev/loop{minor}"
    on("b", f"mknod -m 660 {node} b {major} {minor}; chgrp disk {node}")
    refused("b", f"kermes osd add {node}", "holds osd.4, which is up on host a")
    refused("b", "kermes osd remove 4", "is on host a")
    on("a", "systemctl disable --now kermes-osd@4")
    assert add("b", node)["osd"] == 4
    refused("a", "kermes osd remove 4", "is on host b")
    on("b", f"kermes osd remove 4; kermes osd add --dry-run {node}")


def replacing():
    """An OSD that is up is drained; one that has failed is replaced although three hosts cannot drain it."""
    before = osds()
    assert "osd.3: marking it out" in [line for _, line in killed("a", f"kermes osd replace 3 {THIRD}")]
    assert not json.loads(on("a", f"kermes osd replace 3 {THIRD} --format json"))[0]["changed"]
    failed = add("c", FIRST)["osd"]
    wait_until_clean()
    on("c", f"systemctl stop kermes-osd@{failed}")
    killed("c", f"kermes osd replace {failed} {SECOND}")
    # The first old disk is blank; the second was not dispensable yet, and is intact.
    on("a", f"kermes osd add --dry-run {SECOND}")
    on("c", f"kermes store fsck --device {FIRST}")
    refused("c", f"kermes osd add {FIRST}", "destroyed or purged")
    after = osds()
    assert after.keys() == before.keys() and all(osd["up"] and osd["in"] for osd in after.values())
    assert {id for id in after if after[id]["uuid"] != before[id]["uuid"]} == {3, failed}
    wait_until_clean()


def install_again():
    on_all(lambda host: on(host, "cp /usr/bin/kermes /usr/bin/kermes.new; mv /usr/bin/kermes.new /usr/bin/kermes"))


def settings():
    dump = ceph("osd dump")
    return dump["flags"], [(osd["primary_affinity"], osd["state"]) for osd in dump["osds"]], ceph("config-key ls")


def upgrading():
    on("a", "ceph osd primary-affinity 3 0.3")
    before = settings()
    install_again()
    steps = sorted(step for steps in on_all(lambda host: killed(host, UPGRADE)) for step in steps)
    restarts = [line for _, line in steps if line.startswith("restarting")]
    # The two OSDs of host a share a turn.
    assert [line.split()[1][:3] for line in restarts] == 3 * ["mon"] + 3 * ["osd"], restarts
    assert settings() == before
    assert on("a", UPGRADE) == "nothing is left to restart on this host"


def failing():
    """An OSD that does not return stops the other hosts, and keeps its primary affinity."""
    before, broken = settings(), add("b", FIRST)["osd"]
    install_again()
    on_all(lambda host: on(host, f"{UPGRADE} --monitors-only"))
    on("b", f"echo OSD_OPTIONS=--no-such-option >/etc/default/kermes-osd.{broken}")
    refused("b", UPGRADE, f"osd.{broken} has not come up")
    on_all(lambda host: refused(host, UPGRADE, "has stopped on host b"), "ac")
    assert "to restart" in on("a", f"{UPGRADE} --dry-run") and osds()[broken]["primary_affinity"] == 1
    on("b", f"rm /etc/default/kermes-osd.{broken}; {UPGRADE}")
    until("primaries have moved", lambda: one_step("c", UPGRADE)[1].startswith("moving primaries away"))
    on("a", f"{UPGRADE} --release c")
    assert settings() == before
    on_all(lambda host: on(host, UPGRADE))
    assert settings() == before


def removing():
    killed("a", "kermes osd remove 3")
    assert 3 not in osds() and "osd.3" not in on("a", "ceph auth ls; ceph osd tree; ls /var/lib/kermes")
    assert on("a", f"kermes osd add --dry-run {THIRD} >/dev/null; kermes osd remove 3") == "there is no osd.3"


def make_bare():
    wipe = f"for disk in {FIRST} {SECOND} {THIRD}; do blkdiscard --force $disk; done"
    on_all(lambda host: on(host, f"dpkg --purge kermes; rm -rf /var/lib/kermes /etc/ceph; {wipe}"))


def ansible():
    """The role makes a cluster of bare hosts, and then changes nothing."""
    make_bare()
    with tempfile.TemporaryDirectory() as scratch:
        variables = {
            "kermes_package": shutil.copy(root("a") / "root/kermes.deb", scratch),
            "kermes_monitors": ["10.0.0.1", "10.0.0.2", "10.0.0.3"],
            "kermes_devices": [FIRST],
            "ansible_ssh_executable": str(HERE / "ssh"),
            "ansible_ssh_transfer_method": "piped",
            "ansible_pipelining": True,
            "ansible_user": "root",
            "ansible_python_interpreter": "/usr/bin/python3",
        }
        inventory = Path(scratch, "inventory.json")
        hosts = {host: {"ansible_host": init} for host, init in INITS.items()}
        inventory.write_text(json.dumps({"kermes": {"hosts": hosts, "vars": variables}}))
        command = ["ansible-playbook", "-v", "--forks=2", "-i", inventory, HERE.parents[2] / "deploy/ansible/site.yml"]
        environment = {**os.environ, "ANSIBLE_HOME": scratch, "LC_ALL": "C.UTF-8"}
        for unchanged in (0, 3):
            done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
            assert done.returncode == 0 and done.stdout.count("changed=0") == unchanged, done.stdout + done.stderr
            assert on("a", "ceph auth get-key client.admin") not in done.stdout
    assert [osd["up"] for osd in osds().values()] == [1, 1, 1] and len(ceph("quorum_status")["quorum"]) == 3


def released():
    """Makes a cluster with the program and the manual of 0.6.0. It has a replicated and an erasure-coded pool."""
    make_bare()
    on_all(lambda host: on(host, "dpkg --install kermes.deb; mkdir -p /etc/ceph"))
    for host in "abc":
        shutil.copy(Path(os.environ["KERMES_RELEASES"], "2462514/kermes"), root(host) / "usr/bin/kermes")
    manual = subprocess.check_output(["git", "-C", HERE, "show", "2462514:docs/install.md"], text=True)
    for hosts, script in re.findall(r"^```sh ([abc ]+)\n(.*?)^```", manual, re.DOTALL | re.MULTILINE)[1:]:
        for host in hosts.split():
            if not (root(host) / "etc/ceph/ceph.conf").exists() and host != "a":
                shutil.copytree(root("a") / "etc/ceph", root(host) / "etc/ceph", dirs_exist_ok=True)
            on(host, script)
    on("a", "ceph osd erasure-code-profile set small k=2 m=1; ceph osd pool create coded 8 8 erasure small")
    on("a", "ceph osd pool set coded allow_ec_overwrites true; ceph osd pool application enable coded rbd")
    wait_until_clean()
    assert all("kermes 0.6.0" in version for version in ceph("versions")["overall"])


def upgrading_released():
    before = settings()
    on_all(lambda host: on(host, "dpkg --install kermes.deb"))
    for host, said in zip("abc", on_all(lambda host: on(host, UPGRADE)), strict=True):
        assert said.startswith(f"restarted: mon.{host}, osd."), said
    ((version, daemons),) = ceph("versions")["overall"].items()
    assert on("a", "kermes --version").split()[1] in version and daemons >= 6, (version, daemons)
    assert settings() == before
    wait_until_clean()


def run(*parts, after=lambda: None):
    for part in parts:
        if part.__name__ in sys.argv[4:] or not sys.argv[4:]:
            print(part.__name__, flush=True)
            part()
            after()


def under_load(pools, *parts):
    shutil.copy(HERE / "_writer.py", root("a") / "root")
    writer = subprocess.Popen(entering("a", f"exec /usr/bin/python3 _writer.py 0.1 {pools}")[2:], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def has_progressed():
        print(file=writer.stdin, flush=True)
        writes, longest = writer.stdout.readline().split()
        print(f"  {writes} writes, the longest took {longest} ms", flush=True)
        return int(writes) > 0

    with writer:
        run(*parts, after=lambda: until("the client writes", has_progressed))
    assert writer.returncode == 0, "the client has failed"


run(rpm, monitors, refusals, disks)
if on("a", "ls /etc/systemd/system/*.wants/kermes-osd@* || true"):
    under_load("rbd", other_names, moving, replacing, upgrading, failing, removing)
run(ansible, released)
if "released" in sys.argv[4:] or not sys.argv[4:]:
    under_load("rbd coded", upgrading_released)
print("all commands survive a kill at each step")
