#!/usr/bin/python3
"""A drive that is 60% full fails all reads for two seconds, while its cleaner works. Overwrites go on afterwards."""

import os
import random
import threading

from _rig import Rig, write_all

OBJECTS = 4400
generator = random.Random(1)
data = os.urandom(32 << 10)


def overwrite(count):
    write_all(pool, ((f"o{generator.randrange(OBJECTS)}", 0, data) for _ in range(count)))


with Rig() as rig:
    pool = rig.pool("p", 4)
    rig.stop_osd()
    drive = rig.drive()
    rig.start_osd()
    write_all(pool, ((f"o{n}", 0, data) for n in range(OBJECTS)))
    while rig.counters()["segments_cleaned"] < 20:
        overwrite(500)

    drive.tell(reads_fail=True)
    threading.Timer(2, lambda: drive.tell(reads_fail=False)).start()
    overwrite(10000)
