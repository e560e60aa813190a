"""Two zones of radosgw 20, each on its own cluster, set up as docs/s3.md describes, and a model of their contents."""

import contextlib
import hashlib
import json
import random
import signal
import subprocess
import uuid
from pathlib import Path

import botocore.exceptions
from _s3 import PORT, client, use_release
from harness import Cluster, run, until

PLAIN, VERSIONED = "plain", "versioned"
SYSTEM_KEYS = ("--access-key", "system", "--secret", "system")
# Fewer shards and shorter intervals than the defaults, which only make the test faster.
GATEWAY_OPTIONS = """
[client]
log file =
admin socket =
rgw thread pool size = 8
rgw data log num shards = 4
rgw md log max shards = 4
rgw gc max objs = 2
rgw lc max objs = 2
rgw override bucket index max shards = 3
rgw data log window = 5
rgw sync lease period = 30
rgw data sync poll interval = 3
rgw meta sync poll interval = 3
"""


def spawn(log, *command):
    with log.open("a") as output:
        return subprocess.Popen(command, stdout=output, stderr=output)


class KermesSite:
    """One monitor and one OSD, which are killed and started together."""

    def __init__(self, name, port):
        self.cluster = Cluster(name, "--port", port, "--osds", 1, "--osd-size", "2GiB")
        self.directory = self.cluster.directory
        self.start()

    def start(self):
        self.cluster.up()

    def kill(self):
        for name in self.cluster.daemons():
            self.cluster.kill(name)


class CephSite:
    """One monitor and one OSD on the loopback address."""

    def __init__(self, name, port):
        self.directory, self.daemons = Path(name).resolve(), []
        (self.directory / "osd").mkdir(parents=True)
        self.conf = self.directory / "ceph.conf"
        fsid, monitor = str(uuid.uuid4()), f"[v2:127.0.0.1:{port}]"
        self.conf.write_text(f"""
[global]
fsid = {fsid}
mon host = {monitor}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
ms bind msgr1 = false
ms bind port min = {port + 1}
ms bind port max = {port + 29}
keyring = {self.directory}/keyring
run dir = {self.directory}
crash dir = {self.directory}
log file = {self.directory}/$name.log
mon cluster log file = {self.directory}/cluster.log
mon data = {self.directory}/mon
mon data avail crit = 1
osd data = {self.directory}/osd
osd pool default size = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
osd op queue = wpq
bluestore block size = {4 << 30}
""")
        monmap, keyring = self.directory / "monmap", self.directory / "keyring"
        run("ceph-authtool", "--create-keyring", keyring)
        caps = ["--cap", "mon", "allow *", "--cap", "osd", "allow *"]
        for entity in ("mon.", "client.admin", "osd.0"):
            run("ceph-authtool", keyring, "--gen-key", "-n", entity, *caps)
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", monitor, monmap)
        run("ceph-mon", "-c", self.conf, "-i", "a", "--mkfs", "--monmap", monmap)
        self.osd_uuid = str(uuid.uuid4())
        run(
            "ceph-osd",
            "-c",
            self.conf,
            "-i",
            "0",
            "--mkfs",
            "--no-mon-config",
            "--osd-uuid",
            self.osd_uuid,
        )
        self.start()

    def start(self):
        log = self.directory / "output"
        self.daemons = [spawn(log, "ceph-mon", "-f", "-c", self.conf, "-i", "a")]
        try:
            run("ceph", "-c", self.conf, "osd", "create", self.osd_uuid, "0")
        except BaseException:
            self.kill()
            raise
        self.daemons.append(spawn(log, "ceph-osd", "-f", "-c", self.conf, "-i", "0"))

    def kill(self):
        for daemon in self.daemons:
            daemon.kill()
            daemon.wait()


class Zone:
    def __init__(self, name, cluster, port):
        self.name, self.cluster, self.gateway = name, cluster, None
        self.address = f"127.0.0.1:{port}"
        self.url = f"http://{self.address}"
        self.s3 = client(self.url, "user", "user", "group")
        self.conf = Path(f"{name}.conf").resolve()
        text = (cluster.directory / "ceph.conf").read_text()
        self.conf.write_text(text + GATEWAY_OPTIONS)
        self.ceph("config", "set", "global", "osd_pool_default_pg_num", "2")
        self.keyring = self.conf.with_suffix(".keyring")
        caps = "mon", "allow rw", "osd", "allow rwx"
        self.ceph("auth", "get-or-create", "client.rgw", *caps, "-o", self.keyring)

    def ceph(self, *words):
        return run("ceph", "-c", self.conf, *words)

    def admin(self, words, *more):
        return run("radosgw-admin", "-c", self.conf, *words.split(), *more)

    def start_gateway(self):
        home = self.cluster.directory
        self.gateway = spawn(
            self.conf.with_suffix(".log"),
            *("radosgw", "-d", "-c", self.conf, "-n", "client.rgw", "-k", self.keyring),
            *("--rgw-zone", self.name, "--rgw-data", home, "--run-dir", home),
            *("--rgw-frontends", f"beast endpoint={self.address} tcp_nodelay=1"),
        )
        until(f"the gateway of {self.name} serves", self.serves)

    def serves(self):
        assert self.gateway.poll() is None, self.conf.with_suffix(".log").read_text()
        with contextlib.suppress(
            botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError
        ):
            return len(self.s3.list_buckets()["Buckets"]) >= 0

    def kill(self):
        if self.gateway:
            self.gateway.kill()
            self.gateway.wait()
        self.cluster.kill()

    def is_caught_up(self):
        status = self.admin("sync status")
        problems = ("behind", "recovering", "failed")
        return "data is caught up" in status and not any(p in status for p in problems)

    def contents(self):
        """What the listings show, in the form of `Model.contents`."""
        found = {}
        for bucket in (PLAIN, VERSIONED):
            pages = self.s3.get_paginator("list_object_versions")
            try:
                for page in pages.paginate(Bucket=bucket):
                    for item in page.get("Versions", []) + page.get(
                        "DeleteMarkers", []
                    ):
                        version = bucket, item["Key"], item["VersionId"]
                        found[version] = item.get("ETag"), item["IsLatest"]
            # The second is the reply for a bucket whose index is not there yet.
            except (self.s3.exceptions.NoSuchBucket, self.s3.exceptions.NoSuchKey):
                pass
        return found


class Model:
    """Writes to the zones, and remembers what they have acknowledged. Each zone writes keys of its own."""

    def __init__(self):
        self.random = random.Random(1)
        # For each bucket and key, the versions from old to new: ID, ETag and digest. A delete marker has only an ID.
        self.versions = {}

    def write(self, zone, count):
        for _ in range(count):
            bucket = self.random.choice((PLAIN, VERSIONED))
            number = self.random.randrange(40 if bucket == PLAIN else 8)
            key = f"{'aé'[number % 2]}/{zone.name}/{number}"
            versions = self.versions.setdefault((bucket, key), [])
            target, choice = {"Bucket": bucket, "Key": key}, self.random.random()
            if choice < 0.65 or not versions:
                body = self.random.randbytes(self.random.choice((0, 100, 200_000)))
                reply = zone.s3.put_object(**target, Body=body)
                self.record(bucket, key, reply, body)
            elif bucket == PLAIN:
                zone.s3.delete_object(**target)
                versions.clear()
            elif choice < 0.85:
                marker = zone.s3.delete_object(**target)["VersionId"]
                versions.append((marker, None, None))
            else:
                removed = versions.pop(self.random.randrange(len(versions)))
                zone.s3.delete_object(**target, VersionId=removed[0])

    def upload_in_parts(self, zone, key):
        target = {"Bucket": PLAIN, "Key": key}
        target["UploadId"] = zone.s3.create_multipart_upload(**target)["UploadId"]
        bodies, parts = [self.random.randbytes(5 << 20), b"end"], []
        for number, body in enumerate(bodies, 1):
            etag = zone.s3.upload_part(**target, PartNumber=number, Body=body)["ETag"]
            parts.append({"PartNumber": number, "ETag": etag})
        listed = {"Parts": parts}
        reply = zone.s3.complete_multipart_upload(**target, MultipartUpload=listed)
        self.record(PLAIN, key, reply, b"".join(bodies))

    def record(self, bucket, key, reply, body):
        versions = self.versions.setdefault((bucket, key), [])
        if bucket == PLAIN:
            versions.clear()
        etag, digest = reply["ETag"].strip('"'), hashlib.sha256(body).digest()
        versions.append((reply.get("VersionId", "null"), f'"{etag}"', digest))

    def contents(self):
        """For each version its ETag, and whether it is the current one."""
        return {
            (bucket, key, version): (etag, version == versions[-1][0])
            for (bucket, key), versions in self.versions.items()
            for version, etag, _ in versions
        }

    def check(self, zones, phase):
        """Waits until both zones have caught up, and compares every version and every deleted key."""
        expected = self.contents()
        for zone in zones:
            try:
                until(phase, lambda z=zone: z.contents() == expected, 500, pause=3)
            except AssertionError:
                print(zone.admin("sync status"), zone.admin("sync error list"))
                print(zone.name, sorted(zone.contents().items() - expected.items()))
                print("model", sorted(expected.items() - zone.contents().items()))
                raise
        for zone in zones:
            until(
                f"{zone.name} reports that it has caught up",
                zone.is_caught_up,
                500,
                pause=5,
            )
            assert zone.contents() == expected
            for (bucket, key), versions in self.versions.items():
                self.check_key(zone, bucket, key, versions)
        print(f"{phase}: both zones have the same {len(expected)} versions", flush=True)

    def check_key(self, zone, bucket, key, versions):
        def digest(**version):
            with contextlib.suppress(zone.s3.exceptions.NoSuchKey):
                body = zone.s3.get_object(Bucket=bucket, Key=key, **version)["Body"]
                return hashlib.sha256(body.read()).digest()

        assert digest() == (versions[-1][2] if versions else None), (zone.name, key)
        for version, _, expected in versions[:-1]:
            assert not expected or digest(VersionId=version) == expected, (key, version)


def create_master(zone):
    endpoint = "--endpoints", zone.url
    zone.admin("realm create --rgw-realm realm --default")
    zone.admin("zonegroup create --rgw-zonegroup group --master --default", *endpoint)
    words = (
        f"zone create --rgw-zonegroup group --rgw-zone {zone.name} --master --default"
    )
    zone.admin(words, *endpoint, *SYSTEM_KEYS)
    zone.admin("period update --commit")
    zone.admin("user create --uid system --display-name system --system", *SYSTEM_KEYS)
    zone.admin(
        "user create --uid user --display-name user --access-key user --secret user"
    )
    zone.start_gateway()


def join(zone, master):
    zone.admin(f"realm pull --url {master.url} --default", *SYSTEM_KEYS)
    words = f"zone create --rgw-zonegroup group --rgw-zone {zone.name} --default"
    zone.admin(words, "--endpoints", zone.url, *SYSTEM_KEYS)
    zone.admin("period update --commit")
    zone.start_gateway()


def outage(model, victim, survivor):
    """The victim's gateway and cluster die while the survivor fetches a backlog from them."""
    survivor.gateway.send_signal(signal.SIGSTOP)
    model.write(victim, 100)
    before = model.contents()
    survivor.gateway.send_signal(signal.SIGCONT)
    seen = survivor.contents()
    until("replication resumes", lambda: seen == before or survivor.contents() != seen)
    victim.kill()
    missing = len(before.items() - survivor.contents().items())
    print(
        f"{victim.name} is killed while {missing} versions are not replicated",
        flush=True,
    )
    model.write(survivor, 60)
    victim.cluster.start()
    victim.start_gateway()


def replicate(master_kind, secondary_kind):
    use_release(20)
    with contextlib.ExitStack() as stack:
        zones = []
        for index, kind in enumerate((master_kind, secondary_kind)):
            cluster = kind(f"cluster-{index}", PORT + 30 * index)
            stack.callback(cluster.kill)
            zones.append(Zone(("east", "west")[index], cluster, PORT + 70 + index))
            stack.callback(zones[-1].kill)
        (east, west), model = zones, Model()

        create_master(east)
        for bucket in (PLAIN, VERSIONED):
            east.s3.create_bucket(Bucket=bucket)
        enabled = {"Status": "Enabled"}
        east.s3.put_bucket_versioning(Bucket=VERSIONED, VersioningConfiguration=enabled)
        model.write(east, 40)
        join(west, east)
        model.check(zones, "the first copy")

        for victim, survivor in ((east, west), (west, east)):
            model.upload_in_parts(victim, f"parts of {victim.name}")
            outage(model, victim, survivor)
            # The other zone now has to read the index logs of the old and of the new shards.
            survivor.admin(f"bucket reshard --bucket {PLAIN} --num-shards 7")
            model.write(survivor, 20)
            model.check(zones, f"after the outage of {victim.name}")
            stats = json.loads(survivor.admin(f"bucket stats --bucket {PLAIN}"))
            assert stats["num_shards"] == 7, stats
