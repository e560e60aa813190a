"""A setting works, or is refused where it is set."""

import os
import subprocess
from pathlib import Path

from harness import KERMES, Cluster, ceph, run, until


def attempt(*words):
    return subprocess.run(["ceph", *words], capture_output=True, text=True, check=False)


socket = run("ceph-conf", "--name", "mon.a", "--show-config-value", "admin_socket").strip()
assert "sess" in run("ceph", "daemonperf", socket, 1, 1)
assert "osd set-full-ratio" in attempt("config", "set", "mon", "mon_osd_full_ratio", "0.8").stderr

Path("tuned.conf").write_text("""[osd]
osd max backfills = 4
bluestore cache size = 1G
ms async op threads = 8
ms crc data = false
public network = 127.0.0.0/8
""")
done = attempt("config", "assimilate-conf", "-i", "tuned.conf")
assert done.stdout == "\n[osd]\n\tms_crc_data = false\n\tpublic_network = 127.0.0.0/8\n", done
for text in ("bluestore_cache_size is stored, but", "ms_async_op_threads is stored, but", "only 'true'"):
    assert text in done.stderr, done
assert "osd_max_backfills" not in done.stderr, done

# The monitor of a new cluster.
address, new = f"127.0.0.1:{os.environ['PORT']}", Cluster("new")
for name in ("log", "pids"):
    (new.directory / name).mkdir(parents=True)
run(KERMES, "mon", "mkfs", "--data", "new/mon.a", "--listen", address, "--keyring", "new/keyring")
os.environ["CEPH_CONF"] = new.conf
for full_ratio in (0.8, 0.75):
    Path(new.conf).write_text(f"""[global]
mon host = v2:{address}
keyring = new/keyring
admin socket =
mon osd nearfull ratio = .6
mon osd backfillfull ratio = .7
mon osd full ratio = {full_ratio}
[osd]
osd scrub max interval = 137438953472
""")
    new.start("mon.a", [KERMES, "mon", "--data", "new/mon.a"])
    try:
        ceph("osd", "pool", "create", "first", 1)
        dump = ceph("osd", "dump")
        assert [round(dump[f"{level}full_ratio"], 2) for level in ("near", "backfill", "")] == [0.6, 0.7, 0.8], dump
        if full_ratio != 0.8:
            until("the log names the command", lambda: "set-full-ratio 0.75" in run("ceph", "log", "last"))
            assert float(run("ceph", "config", "show", "mon.a", "osd_scrub_max_interval")) == 1 << 37
    finally:
        new.stop("mon.a")
(new.directory / "pids").rmdir()
