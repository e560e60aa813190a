"""Python's bindings create the same images on our library as on librbd, and fail in the same way."""
import os
import sys

import rados
import rbd
from harness import KERMES, run

SHAPES = [
    {}, {"order": 16}, {"order": 5}, {"features": 1}, {"features": 9}, {"stripe_unit": 4096, "stripe_count": 3},
    {"stripe_unit": 4096}, {"data_pool": "rbd"}, {"data_pool": "missing"},
]


def describe(pool, shape):
    try:
        rbd.RBD().create(pool, "new", 1 << 24, **shape)
    except rbd.OSError as error:
        return error.errno
    with rbd.Image(pool, "new") as image:
        image.write(b"data", 0)
        image.create_snap("s")
        image.remove_snap("s")
        facts = image.features(), image.stat()["order"], image.stripe_unit(), image.stripe_count(), image.read(0, 4)
    rbd.RBD().remove(pool, "new")
    return facts


if sys.argv[1:]:
    with rados.Rados(conffile=os.environ["CEPH_CONF"]) as cluster, cluster.open_ioctx("rbd") as io:
        print([describe(io, shape) for shape in SHAPES])
else:
    theirs, ours = (run(*front, sys.executable, __file__, "describe") for front in ([], [KERMES, "run", "--"]))
    assert theirs == ours, f"\n{theirs}{ours}"
