"""The clients' test with the data of all buckets in an erasure-coded pool."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _s3 import DATA_POOL, PORT, Buckets
from clients import exercise

# With two parity chunks the pool stays writable while one OSD is down.
options = ["--port", PORT, "--osds", 4, "--osd-size", "2GiB"]
with Buckets("coded", *options, "--pool", f"{DATA_POOL}:2+2:8") as cluster:
    exercise(cluster)
print("boto3, s3cmd and rclone work on erasure-coded data, also with an OSD down")
