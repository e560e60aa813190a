"""A cluster whose monitors have a wall clock that the test sets."""

import glob
import time
from pathlib import Path

from harness import skip

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
HOUR = 3600


class Clock:
    """Restarts the monitors of a cluster with libfaketime, at the next midnight."""

    def __init__(self, cluster):
        if not FAKETIME:
            skip("libfaketime is not installed")
        self.cluster, self.file = cluster, Path("clock").absolute()
        self.midnight = (int(time.time()) // (24 * HOUR) + 1) * 24 * HOUR
        self.set(0)
        for name in cluster.daemons():
            if name.startswith("mon."):
                self.start(name, cluster.stop(name))

    def start(self, name, command):
        self.cluster.start(
            name, command, LD_PRELOAD=FAKETIME[0], FAKETIME_TIMESTAMP_FILE=str(self.file),
            FAKETIME_CACHE_DURATION="1", FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1",
        )  # fmt: skip

    def set(self, hour):
        """Goes to just after the beginning of an hour, which is counted from that midnight."""
        new = self.file.with_suffix(".new")
        new.write_text(f"{self.midnight + hour * HOUR + 2 - int(time.time()):+d}\n")
        new.rename(self.file)

    def stem(self, hour):
        """How the name of a snapshot of that hour begins."""
        return time.strftime("scheduled-%Y%m%dT%H", time.gmtime(self.midnight + hour * HOUR))
