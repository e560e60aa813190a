"""Pools compress as Ceph's options and hints say, and their OSDs can be drained, resharded and exported.

Each OSD holds more data than it has space.
"""

import json
import os
import random
from pathlib import Path

from harness import Cluster, run, until

KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
KIB, MIB, OBJECTS = 1 << 10, 1 << 20, 40
generator = random.Random(1)
OBJECT = b"".join(generator.randbytes(KIB) + b"text" * 768 for _ in range(1024))
options = "--osds", 4, "--osd-size", "160MiB", "--pool", "rbd:3:4", "--pool", "hinted:1:1"
cluster = Cluster("own", "--port", PORT, "--web-port", PORT + 90, *options)


def set_option(pool, name, value):
    cluster.command("osd pool set", pool=pool, var=name, val=value)


def compressed(pool):
    """USED, USED COMPR and UNDER COMPR."""
    pools = cluster.command("df", detail="detail")["pools"]
    stats = next(found["stats"] for found in pools if found["name"] == pool)
    return stats["bytes_used"], stats["compress_bytes_used"], stats["compress_under_bytes"]


def store(command, osd, *args):
    return json.loads(run(KERMES, "store", command, "--device", f"own/osd.{osd}/block", "--format", "json", *args))


def verify():
    assert all(io.read(f"o{n}", 4 * MIB) == bytes([n]) + OBJECT[1:] for n in range(OBJECTS))
    assert coded.read("o", 4 * MIB) == OBJECT


def import_image(hint, size):
    rbd = KERMES, "rbd", "--conf", "own/ceph.conf"
    Path("image").write_bytes(OBJECT[:size])
    run("rbd", *rbd[2:], "config", "pool", "set", "hinted", "rbd_compression_hint", hint)
    run(*rbd, "import", "image", f"hinted/{hint}")


def move_store(osd):
    """To a new device of the same size, as docs/rescue.md says."""
    info, device = store("info", osd), Path(f"own/osd.{osd}/block")
    pgs = [pg for shard in info["shards"] for pg in shard["pgs"]]
    for pg in pgs:
        store("export", osd, "--pg", pg, "--file", f"{pg}.export")

    ids = "--id", osd, "--fsid", info["cluster"], "--osd-uuid", info["osd_uuid"]
    run(KERMES, "store", "mkfs", "--device", device, *ids, "--shards", len(info["shards"]), "--force")
    for pg in pgs:
        store("import", osd, "--file", f"{pg}.export", "--compress", "lz4")


def holders():
    """The OSDs that serve any PG."""
    return {osd for pg in cluster.command("pg ls")["pg_stats"] for osd in pg["acting"]}


with cluster:
    cluster.command("osd out", ids=["3"])
    cluster.command("osd erasure-code-profile set", name="two", profile=["k=2", "m=1", "crush-failure-domain=osd"])
    cluster.command("osd pool create", pool="coded", pg_num=1, pool_type="erasure", erasure_code_profile="two")
    io, coded = map(cluster.client.open_ioctx, ["rbd", "coded"])

    # This pool has its data before the option, and takes its algorithm from the OSDs.
    coded.write_full("o", OBJECT)
    cluster.command("config set", who="osd", name="bluestore_compression_algorithm", value="zlib")
    set_option("coded", "compression_mode", "aggressive")
    set_option("rbd", "compression_algorithm", "lz4")
    set_option("rbd", "compression_mode", "force")
    set_option("hinted", "compression_mode", "passive")
    import_image("none", MIB)
    import_image("compressible", 2 * MIB)
    for n in range(OBJECTS):
        io.write_full(f"o{n}", bytes([n]) + OBJECT[1:])

    until("all replicas are compressed", lambda: compressed("rbd")[2] == 3 * OBJECTS * 4 * MIB)
    until("all chunks are compressed", lambda: compressed("coded")[2] == 6 * MIB)
    until("the hinted image is compressed", lambda: compressed("hinted")[2] == 2 * MIB)
    used, allocated, original = compressed("rbd")
    assert used == allocated < 0.3 * original, (used, allocated, original)
    verify()

    cluster.command("osd in", ids=["3"])
    cluster.command("osd out", ids=["0"])
    until("osd.0 is drained", lambda: holders() == {1, 2, 3} and set(cluster.states()) == {"active+clean"})
    until("only the new copies count", lambda: compressed("rbd")[2] == 3 * OBJECTS * 4 * MIB)

    cluster.down()
    store("reshard", 3, "--shards", 2)
    store("export", 1, "--pg", "1.0", "--file", "exported")
    store("import", 1, "--file", "exported", "--force")
    move_store(2)
    for osd in range(1, 4):
        assert store("fsck", osd, "--deep")["faults"] == []
    cluster.up()
    set_option("rbd", "compression_mode", "none")
    verify()
    until("the copies are still compressed", lambda: compressed("rbd")[2] == 3 * OBJECTS * 4 * MIB)
