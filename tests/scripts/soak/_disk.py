"""The disk that fails in the soak test."""

import os
import random
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "drives"))

from _drive import BLOCK, Drive
from _store import FIRST_SEGMENT, flip_bit

# Of each kind: unreadable, and with a flipped bit.
BAD_BLOCKS = 200


class FailingDisk:
    """Stands in for the file of a stopped OSD during a `with` block. Afterwards that file is empty."""

    def __init__(self, path):
        self.path, self.size = path, path.stat().st_size

    def __enter__(self):
        self.drive = Drive(self.path)
        return self

    def __exit__(self, *_):
        self.drive.remove()
        self.drive.medium.unlink()
        os.truncate(self.path, self.size)

    def decay(self):
        """Damages blocks anywhere, so also metadata and the journal."""
        blocks = random.sample(range(FIRST_SEGMENT, self.size, BLOCK), 2 * BAD_BLOCKS)
        self.drive.tell(unreadable=blocks[:BAD_BLOCKS])
        for block in blocks[BAD_BLOCKS:]:
            flip_bit(self.drive.medium, block + random.randrange(BLOCK))

    def failed_reads(self):
        return self.drive.tell()["failed_reads"]
