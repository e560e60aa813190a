"""What operators do to served images leads no host to other data, and leaves images that librbd reads correctly."""
import contextlib
import struct

import rados
import rbd
from _clients import Refused, connect, kermes
from _nvme import IDENTIFY, INVALID_NAMESPACE, MIB, OUT_OF_RANGE, Disk, Target
from harness import until

cluster = connect()
pool, images, target = cluster.open_ioctx("rbd"), rbd.RBD(), Target(cluster)


def create(name, **options):
    images.create(pool, name, 16 * MIB, **options)
    return name


def physical_block_bytes(host):
    """As Linux computes it: the preferred write granularity, as far as such a write is atomic."""
    features, atomic, preferred = struct.unpack_from("<24xB11xH26xH", host.ask(IDENTIFY, length=4096, nsid=host.nsid)[2])
    return 512 * (1 + min(preferred, atomic if features & 2 else 0))


# Physical blocks have 4 KiB, unless striping spreads one over several objects.
for unit, expected in ((4096, 4096), (2048, 512)):
    striped = create(f"striped{unit}", features=3, stripe_unit=unit, stripe_count=2)
    host = Disk(target.nvmeof("namespace add", rbd_image_name=striped)[0]["nsid"])
    until(f"physical blocks have {expected} bytes", lambda host=host, size=expected: physical_block_bytes(host) == size)
    target.remove(host.nsid)

# A write that a host has queued for a removed namespace reaches no other image.
old = target.serve(create("scratch"))
target.remove(old)
nsid = target.serve(create("disk"))
assert nsid != old and Disk(old).write(0, b"scratch") == INVALID_NAMESPACE
assert "warning" in target.nvmeof("namespace add", rbd_image_name="scratch", nsid=old)[1]

# Hosts see librbd's rollback at once, and a smaller size.
disk = Disk(nsid)
assert [disk.write(offset, b"good") for offset in (0, 12 * MIB)] == [0, 0]
with rbd.Image(pool, "disk") as image:
    image.create_snap("good")
    assert disk.write(0, b"bad") == 0
    image.resize(8 * MIB)
    until("the host has the new size", lambda: disk.size() == 8 * MIB)
    assert (disk.read(12 * MIB), disk.write(12 * MIB, b"bad")) == (OUT_OF_RANGE, OUT_OF_RANGE)
    with contextlib.suppress(Refused):
        kermes("snap", "rollback", "disk@good")
    assert disk.read(0) == b"bad"
    image.rollback_to_snap("good")
    until("the host has the old size", lambda: disk.size() == 16 * MIB)
    assert (disk.read(0), disk.read(12 * MIB)) == (b"good", b"good")

# A served image stays out of the trash, where it could be purged while no gateway is up.
with contextlib.suppress(rbd.ImageBusy):
    images.trash_move(pool, "disk")
assert not list(images.trash_list(pool)) and disk.read(0) == b"good"

images.create(pool, "marked", MIB)
with rbd.Image(pool, "marked", read_only=True) as image, rados.WriteOpCtx() as mark:
    pool.set_omap(mark, (f"served_{image.id()}",), (b"",))
    pool.operate_write_op(mark, "rbd_trash")
with contextlib.suppress(rbd.ImageBusy):
    images.remove(pool, "marked")
with contextlib.suppress(Refused):
    kermes("rm", "marked")
assert "marked" in images.list(pool), "it was removed without a watcher"

# Another image with its former name is another namespace.
images.rename(pool, "disk", "restored")
assert "repeat the command" in target.refusal(create("disk"), block_size=4096)
assert Disk(target.serve("disk")).read(0) == b"" and disk.read(0) == b"good"
target.remove(nsid)
target.remove(old)
images.remove(pool, "scratch")

# librbd's rollback copies the object map that the snapshot has got from `namespace del`.
with rbd.Image(pool, "restored") as image:
    assert image.features() & rbd.RBD_FEATURE_OBJECT_MAP and image.flags() == 0
    image.rollback_to_snap("good")
    image.write(b"g", 0)
    assert (image.read(0, 4), image.read(12 * MIB, 4)) == (b"good", b"good")

# The key must open the data pools of an image and of its parent.
assert target.command("osd pool create", pool="data", pg_num=1)[0] == 0
assert "pool data" in target.refusal("new", create_image=True, size="16M", rbd_data_pool="data")
assert "new" not in images.list(pool)
with rbd.Image(pool, create("parent", data_pool="data")) as image:
    image.create_snap("base")
    image.protect_snap("base")
images.clone(pool, "parent", "base", pool, "clone")
assert "write its data in pool data" in target.refusal("parent")
assert "read its data in pool data" in target.refusal("clone")

# A gateway with another key than the one that has added an image reports it.
target.start("b", "profile rbd pool=other")
until("the other gateway reports", lambda: "on gateway b" in target.unusable())
