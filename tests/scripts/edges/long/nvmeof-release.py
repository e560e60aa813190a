"""`namespace del` enables the object map only when no other client has the image open."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "images"))
import rbd
from _clients import connect
from _nvme import MIB, Target

cluster = connect()
pool, target = cluster.open_ioctx("rbd"), Target(cluster)

# This client does what the kernel's driver does with an image that had no object map when it was mapped.
nsid = target.serve("mapped", create_image=True, size="16M")
with rbd.Image(pool, "mapped", read_only=True) as image:
    header, prefix = f"rbd_header.{image.id()}", image.block_name_prefix()
with pool.watch(header, lambda *_: None):
    assert "disabled on image mapped, because it is in use by client." in target.remove(nsid)
    pool.write(f"{prefix}.{2:016x}", b"later")
with rbd.Image(pool, "mapped") as image:
    image.write(b"x", 0)
    assert image.read(8 * MIB, 5) == b"later"

# The watch of a dead gateway outlasts the monitors' wait for it, and does not count.
other = target.start("b", "profile rbd pool=rbd")
nsid = target.serve("watched", create_image=True, size="16M")
other.kill()
assert "enabled exclusive-lock, object-map, fast-diff on image watched again" in target.remove(nsid)
