"""What the S3 tests share: the cluster of the script, a gateway on it, and writers that run in the background."""

import itertools
import json
import os
import struct
import sys
import threading
import time
from pathlib import Path

import boto3
import botocore.config
from harness import Cluster, skip, until

sys.path.insert(0, str(Path(__file__).parents[3] / "bench" / "s3"))
import load
from gateway import Gateway

PORT = int(os.environ["PORT"])
DATA_POOL = "default.rgw.buckets.data"
# The clients get explicit keys, and must look for no others.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ["no_proxy"] = "127.0.0.1"
os.environ.pop("AWS_CA_BUNDLE", None)


def use_release(release):
    """Makes the script run the programs of a newer release of Ceph, or skips it."""
    if not (directory := os.environ.get(f"CEPH_{release}")):
        skip(f"CEPH_{release} is not set")
    os.environ.update(PATH=f"{directory}/bin:{os.environ['PATH']}", LC_ALL="C")


def client(url, access_key, secret_key, region="us-east-1", service="s3"):
    """A boto3 client that repeats no request, so that every failure is seen."""
    config = botocore.config.Config(read_timeout=300, retries={"max_attempts": 0})
    session = boto3.Session(access_key, secret_key, None, region)
    return session.client(service, endpoint_url=url, config=config)


class Buckets(Cluster):
    """A cluster that stores the buckets of a gateway."""

    def gateway(self):
        return Gateway(Path(self.conf), Path("gateway").resolve(), PORT + 50)

    def data_objects(self):
        with self.client.open_ioctx(DATA_POOL) as pool:
            return sum(1 for _ in pool.list_objects())


class Writer(threading.Thread):
    """Writes new objects to a bucket within a `with` block. Any failed write fails the test."""

    def __init__(self, endpoint, bucket, connections, pause=0.0):
        super().__init__(daemon=True)
        self.endpoint, self.bucket, self.connections, self.pause = (
            endpoint,
            bucket,
            connections,
            pause,
        )
        self.keys, self.stopping, self.succeeded = [], False, False

    def requests(self):
        for number in itertools.takewhile(
            lambda _: not self.stopping, itertools.count()
        ):
            # Some names sort after the reserved keys of the index.
            key = f"{'aé'[number % 2]}/{number}"
            self.keys.append(key.encode())
            yield self.endpoint.sign("PUT", f"/{self.bucket}/{key}", body=key.encode())
            time.sleep(self.pause)

    def run(self):
        load.run(self.endpoint, self.requests(), self.connections)
        self.succeeded = True

    def wait_for(self, more):
        goal = len(self.keys) + more
        # Each thousand has its own limit, so that a stall fails and a busy machine does not.
        for count in [*range(len(self.keys), goal, 1000), goal]:
            until(
                f"{count} of {goal} objects are written",
                lambda count=count: len(self.keys) >= count or not self.is_alive(),
            )

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping = True
        self.join()
        assert self.succeeded, "a write has failed"


def reshard_under_writes(cluster, gateway, objects, connections, pause=0.0):
    """Reshards a bucket of `objects` objects while it is written and an OSD is killed."""
    endpoint = gateway.endpoint
    connection = load.Connection(endpoint)
    connection.ask(endpoint.sign("PUT", "/resharded"))
    with Writer(endpoint, "resharded", connections, pause) as writer:
        writer.wait_for(objects)
        killer = threading.Timer(0.5, cluster.kill, ["osd.1"])
        killer.start()
        gateway.admin(
            "bucket", "reshard", "--bucket", "resharded", "--num-shards", "17"
        )
        killer.join()
        writer.wait_for(20)
    assert load.list_keys(endpoint, "resharded") == sorted(writer.keys)
    stats = json.loads(gateway.admin("bucket", "stats", "--bucket", "resharded"))
    assert stats["num_shards"] == 17
    connection = load.Connection(endpoint)

    def counts_all():
        load.list_keys(endpoint, "resharded")
        connection.ask(endpoint.sign("HEAD", "/resharded"))
        return b"x-rgw-object-count: %d\r" % len(writer.keys) in connection.head

    # The gateway drops the completions that were in flight during the reshard. A listing
    # repairs their entries after the tag timeout, which is lowered here from 120 s to 1 s.
    with cluster.client.open_ioctx("default.rgw.buckets.index") as pool:
        one_second = struct.pack("<BBIQ", 1, 1, 8, 1)
        for shard in range(17):
            name = f".dir.{stats['id']}.{shard}"
            pool.execute(name, "rgw", "bucket_set_tag_timeout", one_second)
    until("the index counts every object", counts_all)
    for key in writer.keys[-200:]:
        assert connection.ask(endpoint.sign("GET", f"/resharded/{key.decode()}")) == key
