#!/usr/bin/python3
"""life.py [PART..]: hosts are rebooted, reinstalled, renamed, lost and retired, some by the recipes of docs/operating.md."""

import json
import os
import re
import shutil
import subprocess
import sys
import uuid
from pathlib import Path

from _machines import SOURCE, Machine, Site

CONF = "/etc/ceph/ceph.conf"
PROTECT = "echo OSD_OPTIONS=--power-loss-protected >/etc/default/kermes-osd.0"


def recipe(heading):
    """The blocks of commands in a section of the manual."""
    section = (SOURCE / "docs/operating.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```", section, re.DOTALL | re.MULTILINE)


def remedy(message):
    return re.findall("`(.*?)`", message)[-1]


def copy_conf(source, target):
    shutil.copytree(source.root / "etc/ceph", target.root / "etc/ceph", dirs_exist_ok=True)


def states(host):
    return [(row["osd"], row["state"]) for row in json.loads(host("kermes osd list --format json 2>/dev/null"))]


def wait_until_clean(host):
    host.until("""kermes status --format json | jq -e '[.pgmap.pgs_by_state[].state_name] == ["active+clean"]'""")


def wait_for_line(process, text):
    assert any(text in line for line in process.stdout), f"no line has {text}"


def single(site, name="a", size="1G"):
    """A cluster of one host, with osd.0 on /dev/sda."""
    host = Machine(site, name, 1)
    host.plug("sda", site.disk("first", size))
    host("kermes cluster bootstrap 192.0.2.1; kermes osd add /dev/sda")
    return host


def recipes(site):
    a, b, c, d = (Machine(site, name, number) for number, name in enumerate("abcd", 1))
    disks = [host.plug("nvme0n1", site.disk(host.net)) for host in (a, b, c, d)]
    a("kermes cluster bootstrap 192.0.2.1 192.0.2.2 192.0.2.3; kermes osd add --all")
    for host in (b, c):
        copy_conf(a, host)
        host(*recipe("Add a host"))
    a("ceph osd pool create rbd 16 --autoscale-mode off; for n in $(seq 9); do seq $n 9000 | kermes rados -p rbd put o$n -; done")
    call_off(a, c)

    before, after = recipe("Reboot a host")
    c(before)
    c.shut_down()
    c.boot()
    c(after)
    c.until("kermes osd list | grep -w up")

    c(before)
    c.scrap()
    c = Machine(site, "c", 3)
    c.plug("nvme0n1", disks[2])
    copy_conf(a, c)
    c(*recipe("Reinstall a host"))
    c(after)
    c.until("kermes osd list | grep -w up")
    c.refuses(*recipe("Wipe a disk"), "busy")

    copy_conf(a, d)
    d(*recipe("Add a host"))
    osds, monitor = recipe("Retire a host")
    c(osds)
    c(monitor)
    assert states(c) == [(None, "blank")] and not c("find /var/lib/kermes /etc/systemd/system -name '*osd[.@]*' -o -name '*mon[.@]*'")
    assert "host c" not in a("ceph osd tree") and "kermes/" not in a("ceph config-key ls")

    # A host is lost, and another takes over its OSD.
    d.scrap()
    a.until("ceph osd stat | grep '2 up'")
    c.refuses("kermes osd replace 3 /dev/nvme0n1", "--host-is-lost")
    c("kermes osd replace 3 /dev/nvme0n1 --host-is-lost")
    wait_until_clean(a)
    a("for n in $(seq 9); do seq $n 9000 >object; kermes rados -p rbd get o$n - | cmp - object; done")
    d = Machine(site, "d", 4)
    d.plug("nvme0n1", disks[3])
    copy_conf(a, d)
    assert states(d) == [(3, "retired")]
    d(*recipe("Wipe a disk"))
    assert states(d) == [(None, "blank")]


def call_off(a, c):
    """Three hosts cannot drain osd.2, so its removal waits."""
    weight = "ceph osd tree -f json | jq '.nodes[] | select(.id == 2).crush_weight'"
    before = a(weight)
    for is_resumed in (False, True):
        with c.start("kermes osd remove osd.2") as removal:
            wait_for_line(removal, "can take its PGs")
            removal.terminate()
        assert a(weight) == "0"
        if is_resumed:
            removal = c.start("kermes osd remove 2")
            wait_for_line(removal, "can take its PGs")
        a("ceph osd in 2")
        assert not is_resumed or "has been marked in" in removal.communicate()[0]
        assert a(weight) == before


def leftovers(site):
    a = single(site, size="2G")
    a("flock --shared --nonblock /dev/sda true")
    a("rm /var/lib/kermes/osd.0/keyring; kermes osd add /dev/sda; test -s /var/lib/kermes/osd.0/keyring")
    settings = f"{PROTECT}; mkdir /etc/systemd/system/kermes-osd@0.service.d; ceph config set osd.0 osd_max_backfills 7"
    no_files = "test ! -e /etc/default/kermes-osd.0; test ! -e /etc/systemd/system/kermes-osd@0.service.d"
    a(f"{settings}; kermes osd remove 0; {no_files}; ! ceph config dump | grep osd.0")
    a(f"{settings}; printf '[osd.0]\\nbdev power loss protected = true\\n' >>{CONF}")
    a.refuses("kermes osd add /dev/sda", "would inherit")
    a(f"sed -i /protected/d {CONF}; kermes osd add /dev/sda; {no_files}; ! ceph config dump | grep osd.0")

    # The host gets another name, and the OSD a smaller disk.
    a(f"{PROTECT}; ceph osd crush rename-bucket a store; echo store >/etc/hostname")
    a.shut_down()
    a.unplug("sda")
    a.plug("sdb", site.disk("second"))
    a.boot()
    assert states(a) == [(None, "blank"), (0, "missing")]
    a(remedy(a.refuses("kermes osd replace 0 /dev/sdb", "CRUSH weight")))
    a(f"kermes osd replace 0 /dev/sdb; {no_files}")
    # Its monitor has kept the old name, and is the only one.
    with a.start(recipe("Reboot a host")[0]) as reboot:
        wait_for_line(reboot, "not enough monitors")
        reboot.terminate()

    # The process of a purged OSD still runs, and the next disk has two paths.
    a("systemctl stop kermes-osd@0; ceph osd purge 0 --force; systemctl start --no-block kermes-osd@0")
    for name in ("sdc", "sdd"):
        a.plug(name, site.disk("third"))
    a.refuses("kermes osd add --all", "multipath")
    a.unplug("sdd")
    a("kermes osd add /dev/sdc")
    assert states(a) == [(0, "retired"), (0, "up")]


def neighbours(site):
    a, b = single(site, "node.east"), Machine(site, "node.west", 2)
    disk = b.plug("sda", site.disk("second"))
    copy_conf(a, b)
    b.refuses("kermes osd add /dev/sda", "rename this host")
    b.refuses("kermes osd remove 0", "stays in service")
    b(f"echo b >/etc/hostname; hostname b; sed -i 's/^mon host.*/&, 192.0.2.2/' {CONF}; kermes cluster join; kermes osd add /dev/sda")

    # Its monitor is removed, and its disk moves while it is off.
    a("ceph mon rm b")
    b.until("! systemctl is-active kermes-mon@b")
    b.shut_down()
    b.unplug("sda")
    a.plug("sdb", disk)
    a("kermes osd add /dev/sdb")
    b.boot()
    b.until("systemctl is-failed kermes-mon@b && systemctl is-active kermes-osd@1 | grep -xE 'inactive|failed'")
    assert states(b) == [(1, "moved")]
    b.refuses("kermes osd remove 1", "stays in service")
    assert states(b) == [] and states(a) == [(0, "up"), (1, "up")]
    b(remedy(b.refuses("kermes cluster join", "holds a store")))
    b("kermes cluster join")


def booting(site):
    a, address = single(site), "ip address {} 198.51.100.1/24 dev eth0"
    a(f"{address.format('add')}; echo cluster network = 198.51.100.0/24 >>{CONF}; systemctl restart kermes-osd@0")
    assert "cycle" not in a("systemctl enable kermes-nvmeof kermes-volumes; systemd-analyze verify --man=no multi-user.target")
    # The gateway and the OSD stop slowly, and then count the daemons that are left.
    count = "[Service]\nExecStop=+sh -c 'sleep 3; pgrep -cx kermes >>/var/lib/kermes/osd.0/left'\n"
    units = a.root / "etc/systemd/system"
    (units / "gateway.service").write_text((SOURCE / "deploy/systemd/after-kermes.conf").read_text() + count + "ExecStart=sleep 1d\n")
    (units / "kermes-osd@.service.d").mkdir()
    (units / "kermes-osd@.service.d/slow.conf").write_text(count)
    a(f"systemctl daemon-reload; systemctl start gateway; systemctl disable kermes-mon@a; {address.format('delete')}")
    a.shut_down()
    assert (a.root / "var/lib/kermes/osd.0/left").read_text().split() == ["2", "2"]
    a.boot()
    status = "systemctl show -p StatusText kermes-osd@0 | grep"
    a.until(f"{status} 'waits for an address' && systemctl is-active kermes.target")
    # This outlasts the wait for an unknown network.
    a(f"sleep 15; {address.format('add')}")
    a.until(f"{status} 'waits for the monitors'")
    a("kermes cluster join")
    a.until(f"{status} Serves")
    assert "198.51.100.1" in a("ceph osd dump")


def same_pid(site):
    """Two processes of an OSD with one PID have different addresses."""
    a = single(site)
    a("systemctl stop kermes-osd@0")
    addresses = set()
    for _ in range(2):
        with a.start("exec unshare --pid --fork kermes osd --id 0 --keyring /var/lib/kermes/osd.0/keyring") as osd:
            wait_for_line(osd, "is up at")
            addresses.add(a("ceph osd dump -f json | jq .osds[0].public_addr"))
            a("kill -KILL $(pgrep -P $(pidof unshare))")
        # The kernel releases the disk a moment later.
        a.until("kermes store info --device /dev/sda")
    assert len(addresses) == 2, addresses


def upgrades(site):
    a = single(site)
    a.plug("sdb", site.disk("second"))
    a("kermes osd add /dev/sdb")
    a.install_program()
    a.unplug("sdb")
    a.refuses("kermes cluster upgrade", "osd.1 has not come up")
    a("kermes osd remove 1; kermes cluster upgrade")
    a("ceph config set mon mon_allow_pool_size_one true; ceph osd pool create one 4; ceph osd pool set one size 1 --yes-i-really-mean-it")
    wait_until_clean(a)
    a.install_program()
    upgrade = a.start("kermes cluster upgrade")
    a(remedy(next(line for line in upgrade.stdout if "unsafe to stop" in line)))
    assert "restarted: " in upgrade.communicate()[0]


def keys(site):
    """Encryption up to the opening of the volume, which a container cannot do. encryption.sh has the rest."""
    a = single(site)
    a("ln -sf /usr/bin/true /usr/sbin/modprobe; systemctl stop kermes-osd@0")
    a("echo secret | dd of=/dev/sda bs=4k seek=200001 conv=fsync")
    a.refuses("kermes osd replace 0 /dev/sda --encrypt", "opening the encrypted disk")
    a("cmp -i 16M -n 1008M /dev/sda /dev/zero; kermes osd export-keys keys")
    (key,) = json.loads(a("cat keys"))
    name, lockbox = f"dm-crypt/osd/{key['uuid']}/luks", f"client.osd-lockbox.{key['uuid']}"
    a(f"ceph config-key set {name} other; ceph auth rm {lockbox}")
    a.refuses("kermes osd import-keys keys", "does not match")
    a(f"ceph config-key rm {name}; kermes osd import-keys keys; kermes osd export-keys again; cmp keys again")

    # With a degraded pool the old disk is kept. Only the monitors know that it was encrypted.
    a.plug("sdb", site.disk("second"))
    a.plug("sdc", site.disk("third"))
    a("rm /var/lib/kermes/pending/* /var/lib/kermes/encrypt-*; kermes osd add /dev/sdb; ceph osd out 0")
    a("ceph osd pool create two 2 --size 2; ceph osd pool set two min_size 1")
    a.refuses("kermes osd replace 0 /dev/sdc --host-is-lost", "keeps its key")
    assert "cryptsetup open" in a("cryptsetup isLuks /dev/sdc; kermes store info --device /dev/sda", code=2)
    assert key["dmcrypt_key"] in a("kermes osd export-keys kept; cat kept")

    # A rebuilt monitor has the key of the kept disk under the name that `export-keys` and `remove` know.
    names = "ceph config-key ls | grep dm-crypt; ceph auth ls 2>&1 | grep lockbox"
    before, data = a(names), "/var/lib/kermes/mon.a"
    # An OSD stores its map at once when a pool is created.
    a("ceph osd out 0; ceph osd pool create last 1 --size 2; ceph osd pool set last min_size 1; kermes rados -p last put keys keys")
    a(f"""systemctl stop kermes-osd@1 kermes-mon@a; rm -r {data}
        kermes mon rebuild --data {data} --listen 192.0.2.1:3300 --keyring /etc/ceph/*.keyring --device /dev/sdb --disk-keys kept
        systemctl start kermes-mon@a""")
    assert a(names) == before


def refused_play(hosts, monitors, reason):
    top = hosts[0].site.top
    variables = {
        "kermes_monitors": monitors,
        "ansible_ssh_executable": str(Path(__file__).resolve().with_name("ssh")),
        "ansible_pipelining": True,
        "ansible_user": "root",
        "ansible_python_interpreter": "/usr/bin/python3",
    }
    (top / "inventory.json").write_text(json.dumps({"kermes": {"hosts": {host.init: {} for host in hosts}, "vars": variables}}))
    command = ["ansible-playbook", "-i", top / "inventory.json", SOURCE / "deploy/ansible/site.yml"]
    environment = {**os.environ, "ANSIBLE_HOME": str(top), "ANSIBLE_GATHERING": "explicit", "LC_ALL": "C.UTF-8"}
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert reason in done.stdout and "Copy the package" not in done.stdout, done.stdout + done.stderr


def other_clusters(site):
    a, b, c = single(site), Machine(site, "b", 2), Machine(site, "b", 3)
    refused_play([b, c], ["192.0.2.2"], "one failure domain")
    c("hostname c")
    copy_conf(a, c)
    for monitors in (["192.0.2.2"], []):
        refused_play([b, c], monitors, "Move it away")
    fsid = uuid.uuid4()
    c.refuses(f"sed -i 's/^fsid.*/fsid = {fsid}/' {CONF}; kermes cluster join", str(fsid))

    b("kermes cluster bootstrap 192.0.2.2")
    copy_conf(b, a)
    a.refuses("kermes osd remove 0", "this host has osd.0 of cluster")
    # A directory that was made by hand has no UUID.
    a.refuses("rm /var/lib/kermes/osd.0/fsid; kermes osd remove 0", "this host has osd.0 of cluster")
    assert states(a) == [(0, "foreign")]

    c(f"""printf '[global]\\nfsid = {fsid}\\nmon host = v2:192.0.2.3:3300\\n' >{CONF}
        ceph-authtool -C keys -g -n client.admin --cap mon 'allow *'; cp keys /etc/ceph/ceph.client.admin.keyring
        ceph-authtool keys -g -n mon. --cap mon 'allow *'; monmaptool --create --fsid {fsid} --addv x '[v2:192.0.2.3:3300]' map
        mkdir -p /var/lib/ceph/mon /run/ceph /var/log/ceph; ceph-mon --mkfs -i x --monmap map --keyring keys
        systemd-run ceph-mon -f -i x; ceph mon stat""")
    c.plug("sda", site.disk("second"))
    join = "mon join --name c --data mon --listen 192.0.2.3:3301"
    for command in ("cluster join", "cluster upgrade", "osd add --all", "osd remove 0", "osd replace 0 /dev/sda", join):
        c.refuses(f"kermes {command}", "a cluster of Ceph")
    assert "1 mons" in c("ceph mon stat") and not c("ceph osd ls; ls /var/lib/kermes")

    # Neither Ceph nor Kermes warns of an OSD that has never been up.
    for host in (c, b):
        said = host(f"ceph osd new {uuid.uuid4()}; ceph osd tree down; ceph health detail")
        assert "osd.0" in said and "OSD_DOWN" not in said, said


for part in (leftovers, neighbours, booting, same_pid, upgrades, keys, other_clusters, recipes):
    if part.__name__ in sys.argv[1:] or not sys.argv[1:]:
        print(part.__name__, flush=True)
        with Site() as new_site:
            part(new_site)
