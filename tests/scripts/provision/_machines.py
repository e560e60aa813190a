"""Machines for the host commands: containers with systemd in a network without a way out, and loop devices as disks.

A machine has overlays of /usr and /etc, with the package's files. It has a node and a name in sysfs only for the disks that
are plugged into it, and cannot make nodes, so `kermes osd add --all` sees no other disk.
"""

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from harness import KERMES, PATIENCE, run, until

SOURCE = Path(__file__).resolve().parents[3]
INIT = """#!/bin/sh -e
mount --bind /mock/class /sys/class/block
mount --bind /mock/block /sys/block
cp -a /mock/dev/. /dev
exec setpriv --bounding-set -mknod /lib/systemd/systemd --unit=multi-user.target
"""
MOUNTS = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
CGROUPS = [Path(mount[1]) for mount in MOUNTS if mount[2] == "cgroup2" or "name=systemd" in mount[3]]


def shell(script):
    return run("bash", "-ec", script).strip()


class Site(contextlib.ExitStack):
    """A network. The end of a `with` block removes it, with its machines and disks."""

    def __enter__(self):
        self.top = Path(tempfile.mkdtemp(prefix="kermes-"))
        self.net = self.top.name
        self.callback(shell, f"rm -rf --one-file-system {self.top}; ip netns delete {self.net}")
        shell(f"ip netns add {self.net}; ip -n {self.net} link add br0 up type bridge; strip -o {self.top}/kermes {KERMES}")
        return self

    def disk(self, name, size="1G"):
        """Returns a new loop device. Two of one name are paths to one disk."""
        loop = shell(f"truncate -s {size} {self.top}/{name}.img; losetup --find --show {self.top}/{name}.img")
        self.callback(run, "losetup", "--detach", loop)
        return Path(loop)


class Machine:
    """A running machine at 192.0.2.`number`."""

    def __init__(self, site, name, number):
        self.site, self.nspawn, self.init = site, None, None
        self.directory = Path(tempfile.mkdtemp(dir=site.top))
        self.root, self.net = self.directory / "root", f"{site.net}-{number}"
        self.cleanup = site.enter_context(contextlib.ExitStack())
        shell(f"mkdir -p {self.root}/{{root,var/{{tmp,log}},mock/{{class,block,dev}}}}; ln -s usr/{{bin,sbin,lib,lib64}} {self.root}")
        for part in ("usr", "etc"):
            options = f"lowerdir=/{part},upperdir=upper/{part},workdir=work/{part}"
            shell(f"cd {self.directory}; mkdir -p {{root,upper,work}}/{part}; mount -t overlay -o {options} overlay root/{part}")
            self.cleanup.callback(run, "umount", self.root / part)
        (self.root / "mock/init").write_text(INIT)
        shell(f"""cd {self.root}; chmod +x mock/init
            rm -rf etc/{{systemd/system/*.wants,rc?.d,ceph,machine-id,fstab,resolv.conf,hostname}}
            mkdir etc/ceph; : >etc/machine-id; echo {name} >etc/hostname
            cp {SOURCE}/deploy/systemd/kermes* usr/lib/systemd/system; cp {SOURCE}/deploy/debian/postinst root
            ip netns add {self.net}; ip -n {self.net} link set lo up
            ip -n {self.net} link add eth0 up type veth peer name to-{number} netns {site.net}
            ip -n {site.net} link set to-{number} master br0 up
            ip -n {self.net} address add 192.0.2.{number}/24 dev eth0""")
        self.cleanup.callback(shell, f"ip -n {self.net} link delete eth0; ip netns delete {self.net}")
        self.cleanup.callback(self.cut_power)
        self.install_program()
        self.boot()
        self("sh postinst configure")

    def install_program(self):
        (self.root / "usr/bin/kermes").unlink(missing_ok=True)
        shutil.copy(self.site.top / "kermes", self.root / "usr/bin")

    def boot(self):
        script = "".join(f"mkdir -p {group / self.net}; echo $$ >{group / self.net}/cgroup.procs; " for group in CGROUPS)
        script += f"""exec systemd-nspawn -q --register=no --keep-unit --resolv-conf=off --timezone=off --link-journal=no \
            --system-call-filter='@aio @memlock' -M kermes-$$ --hostname=$(cat {self.root}/etc/hostname) \
            --network-namespace-path=/run/netns/{self.net} -D {self.root} /mock/init >{self.directory}/console 2>&1"""
        self.nspawn = subprocess.Popen(["sh", "-ec", script], stdin=subprocess.DEVNULL)
        self.init = until("systemd runs", lambda: shell(f"pgrep -x -P {self.nspawn.pid} systemd || true"))
        self.until("systemctl is-active basic.target")
        # systemd breaks a cycle by skipping any one unit of it, so most boots would hide it.
        console = (self.directory / "console").read_text(errors="replace")
        assert "ordering cycle" not in console, console

    def cut_power(self):
        if not self.nspawn:
            return
        if self.nspawn.poll() is None:
            os.kill(int(self.init or self.nspawn.pid), signal.SIGKILL)
        self.nspawn.wait()
        self.nspawn = self.init = None
        for group in CGROUPS:
            run("find", group / self.net, "-depth", "-type", "d", "-delete")

    def shut_down(self):
        self.start("systemctl poweroff").communicate()
        self.nspawn.wait(PATIENCE)
        self.cut_power()

    def scrap(self):
        self.cleanup.close()

    def nodes(self, name):
        return [self.root / "mock/dev" / name] + ([Path(f"/proc/{self.init}/root/dev/{name}")] if self.init else [])

    def plug(self, name, loop):
        shell(f"cd {self.root}/mock; ln -s /sys/devices/virtual/block/{loop.name} class/{name}; mkdir -p block/{name}/device")
        for node in self.nodes(name):
            shell(f"cp -a {loop} {node}; chgrp disk {node}; chmod 660 {node}")
        return loop

    def unplug(self, name):
        run("rm", "-r", self.root / "mock/class" / name, self.root / "mock/block" / name, *self.nodes(name))

    def start(self, script):
        confined = f"exec setpriv --bounding-set -mknod sh -ec {shlex.quote(script)}"
        command = ["timeout", str(PATIENCE), Path(__file__).with_name("ssh"), self.init, confined]
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def __call__(self, script, code=0):
        """Runs a script that must end with this code, and returns all that it printed."""
        process = self.start(script)
        output = process.communicate()[0].strip()
        assert process.returncode == code, f"{script}: exit code {process.returncode}: {output}"
        return output

    def refuses(self, script, reason):
        output = self(script, code=1)
        assert reason in output, f"{script}: {output}"
        return output

    def until(self, script):
        self(f"until {script}; do sleep 1; done")
