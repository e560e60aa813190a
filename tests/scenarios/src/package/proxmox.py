"""What Proxmox VE asks of a cluster, in its order and with its options: docs/orchestrators.md.

Its cluster has a pool `rbd`. Prints each request that fails, and exits with 1 if there was one.
"""
import json
import subprocess
import sys

import rados

POOL = "rbd"
failed = []


def attempt(what, function, *args, **named):
    try:
        return function(*args, **named)
    except Exception as e:  # Whatever it is, the next request is tried too.
        failed.append(what)
        print(f"{what}: {type(e).__name__}: {e}")


def run(*words):
    done = subprocess.run(words, capture_output=True, text=True, timeout=100)
    if done.returncode:
        raise RuntimeError(f"exit code {done.returncode}: {done.stderr.strip()[-300:]}")
    return done.stdout


def expect(what, found, wanted):
    if found != wanted:
        failed.append(what)
        print(f"{what}: {found!r} in place of {wanted!r}")


def proxmox(monitors, keyring):
    """RBDPlugin.pm of pve-storage with `monhost`, the form for clusters that are not its own."""

    def command(*words):
        where = ["-p", POOL, "-m", monitors, "--auth_supported", "cephx"]
        words = ["rbd", *where, "-n", "client.pve", "--keyring", keyring, *words]
        return attempt("Proxmox: rbd " + " ".join(words[11:]), run, *words) or "{}"

    disk, base = "vm-100-disk-0", "base-100-disk-0"
    command("ls")
    command("create", "--image-format", "2", "--size", "65536K", disk)
    size = json.loads(command("info", disk, "--format", "json")).get("size")
    expect("Proxmox: size of a disk", size, 64 << 20)
    command("ls", "-l", "--format", "json")
    command("du", disk, "--format", "json")
    command("config", "image", "set", disk, "rbd_cache_policy", "writeback")
    command("resize", "--size", "131072K", disk)
    command("snap", "create", "--snap", "before", disk)
    command("snap", "ls", disk, "--format", "json")
    command("snap", "rollback", "--snap", "before", disk)
    command("snap", "rm", "--snap", "before", disk)
    command("rename", f"{POOL}/{disk}", f"{POOL}/{base}")
    command("snap", "create", "--snap", "__base__", base)
    command("snap", "protect", base, "--snap", "__base__")
    command("clone", f"{POOL}/{base}", "--snap", "__base__", f"{POOL}/vm-101-disk-0")
    command("children", base, "--snap", "__base__", "--format", "json")
    command("flatten", "vm-101-disk-0")
    command("rm", "vm-101-disk-0")
    command("snap", "unprotect", base, "--snap", "__base__")
    command("snap", "purge", base)
    command("rm", base)


def mon_commands(cluster):
    """Proxmox' status of the storage."""
    for prefix in ["fsid", "df"]:
        question = json.dumps({"prefix": prefix, "format": "json"})
        result, output, status = cluster.mon_command(question, b"")
        expect(f"mon command {prefix}: {status}", result, 0)
        attempt(f"mon command {prefix}: JSON", json.loads, output)


def main():
    with rados.Rados(conffile="") as cluster:
        monitors = cluster.conf_get("mon_host").replace(" ", "")
        keyring = "pve.keyring"
        caps = ["mon", "profile rbd", "osd", f"profile rbd pool={POOL}"]
        run("ceph", "auth", "get-or-create", "client.pve", *caps, "-o", keyring)
        proxmox(monitors, keyring)
        mon_commands(cluster)
    print(f"{len(failed)} requests failed")
    sys.exit(bool(failed))


main()
