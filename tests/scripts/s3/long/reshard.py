"""A bucket of 100,000 objects is resharded while it is written and an OSD is killed."""

import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _s3 import Buckets, reshard_under_writes

OBJECTS = int(os.environ.get("S3_OBJECTS", "100000"))

cluster = Buckets()
with cluster.gateway() as gateway:
    reshard_under_writes(cluster, gateway, OBJECTS, connections=16)
print(f"all of more than {OBJECTS} objects are listed and counted")
