"""boto3, s3cmd and rclone on an unmodified radosgw with default options. An OSD is killed, and stays down."""

import datetime
import filecmp
import os
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import boto3
from _s3 import DATA_POOL, Buckets, reshard_under_writes
from harness import until

MIB = 1 << 20


def keys(listing):
    return [item["Key"] for item in listing.get("Contents", [])]


def body(s3, bucket, key, **more):
    return s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def service_map(cluster, gateway):
    daemons = until(
        "the gateway registers", lambda: cluster.command("service dump")["services"]
    )["rgw"]["daemons"]
    (daemon,) = (daemon for name, daemon in daemons.items() if name != "summary")
    assert daemon["metadata"]["pid"] == str(gateway.process.pid)
    assert "rgw: 1 daemon active (1 hosts, 1 zones)" in cluster.command(
        "status", format="plain"
    )


def has_reported(cluster):
    (daemon,) = cluster.command("service status")["rgw"].values()
    (started,) = (
        d
        for d in cluster.command("service dump")["services"]["rgw"]["daemons"].values()
        if d
    )
    return daemon["last_beacon"] > started["start_stamp"]


def listing(s3):
    s3.create_bucket(Bucket="listed")
    names = ["a", "d/1", "d/2", "d/e/1", "d0", "z", "é/1", "ü"]
    for name in names:
        s3.put_object(Bucket="listed", Key=name, Body=name.encode())
    pages = s3.get_paginator("list_objects_v2")
    assert [
        key for page in pages.paginate(Bucket="listed", MaxKeys=3) for key in keys(page)
    ] == names
    found = []
    for page in pages.paginate(Bucket="listed", Delimiter="/", MaxKeys=1):
        found += keys(page) + [
            item["Prefix"] for item in page.get("CommonPrefixes", [])
        ]
    assert found == ["a", "d/", "d0", "z", "é/", "ü"], found
    assert keys(s3.list_objects_v2(Bucket="listed", Prefix="d/", Delimiter="/")) == [
        "d/1",
        "d/2",
    ]


def acls(s3, url):
    def anonymous_status():
        try:
            return urllib.request.urlopen(f"{url}/listed/a").status
        except urllib.error.HTTPError as error:
            return error.code

    assert anonymous_status() == 403
    s3.put_object_acl(Bucket="listed", Key="a", ACL="public-read")
    assert anonymous_status() == 200


def versioning(s3):
    def versions():
        pages = list(
            s3.get_paginator("list_object_versions").paginate(
                Bucket="versioned", MaxKeys=2
            )
        )
        return [
            item["VersionId"] for page in pages for item in page.get("Versions", [])
        ]

    where = {"Bucket": "versioned", "Key": "k"}
    s3.create_bucket(Bucket="versioned")
    s3.put_object(**where, Body=b"before")
    s3.put_bucket_versioning(
        Bucket="versioned", VersioningConfiguration={"Status": "Enabled"}
    )
    first, second = (
        s3.put_object(**where, Body=text)["VersionId"] for text in (b"first", b"second")
    )
    marker = s3.delete_object(**where)["VersionId"]
    assert keys(s3.list_objects_v2(Bucket="versioned")) == []
    assert versions() == [second, first, "null"]
    assert body(s3, "versioned", "k", VersionId=first) == b"first"
    for removed, current in (
        (marker, b"second"),
        (second, b"first"),
        (first, b"before"),
    ):
        s3.delete_object(**where, VersionId=removed)
        assert body(s3, "versioned", "k") == current
    s3.put_bucket_versioning(
        Bucket="versioned", VersioningConfiguration={"Status": "Suspended"}
    )
    s3.put_object(**where, Body=b"suspended")
    assert (versions(), body(s3, "versioned", "k")) == (["null"], b"suspended")
    s3.delete_object(**where, VersionId="null")
    s3.delete_bucket(Bucket="versioned")


def lifecycle(s3, gateway):
    past = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
    rule = {
        "ID": "old",
        "Status": "Enabled",
        "Filter": {"Prefix": "d/"},
        "Expiration": {"Date": past},
    }
    s3.put_bucket_lifecycle_configuration(
        Bucket="listed", LifecycleConfiguration={"Rules": [rule]}
    )
    gateway.admin("lc", "process")
    assert keys(s3.list_objects_v2(Bucket="listed")) == ["a", "d0", "z", "é/1", "ü"]


def large_objects(s3, cluster, gateway):
    """Multipart uploads and copies, whose space garbage collection returns."""

    def stored_bytes():
        return next(
            pool for pool in cluster.command("df")["pools"] if pool["name"] == DATA_POOL
        )["stats"]["stored"]

    objects_before = cluster.data_objects()
    parts = [os.urandom(5 * MIB), os.urandom(MIB)]
    s3.create_bucket(Bucket="large")
    for key in ("aborted", "whole"):
        where = {"Bucket": "large", "Key": key}
        where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
        tags = [
            s3.upload_part(**where, PartNumber=n, Body=part)["ETag"]
            for n, part in enumerate(parts, 1)
        ]
        if key == "aborted":
            s3.abort_multipart_upload(**where)
        else:
            listed = [{"ETag": tag, "PartNumber": n} for n, tag in enumerate(tags, 1)]
            s3.complete_multipart_upload(**where, MultipartUpload={"Parts": listed})
    s3.copy_object(Bucket="large", Key="copy", CopySource="large/whole")
    assert keys(s3.list_objects_v2(Bucket="large")) == ["copy", "whole"]
    assert "Uploads" not in s3.list_multipart_uploads(Bucket="large")
    # The copy shares its data with the original, and must outlive it.
    s3.delete_object(Bucket="large", Key="whole")
    gateway.admin("gc", "process", "--include-all")
    assert body(s3, "large", "copy") == b"".join(parts)
    until("the pool counts the copy", lambda: stored_bytes() >= 6 * MIB)
    s3.delete_object(Bucket="large", Key="copy")
    gateway.admin("gc", "process", "--include-all")
    assert cluster.data_objects() == objects_before
    until("the space is returned", lambda: stored_bytes() < 2 * MIB)


def command_line_clients(endpoint, url):
    def s3cmd(*arguments):
        host = f"{endpoint.host}:{endpoint.port}"
        options = [
            "-c",
            "/dev/null",
            "--no-ssl",
            "--region=us-east-1",
            f"--host={host}",
            f"--host-bucket={host}",
        ]
        options += [
            f"--access_key={endpoint.access_key}",
            f"--secret_key={endpoint.secret_key}",
        ]
        subprocess.run(["s3cmd", "--quiet", *options, *arguments], check=True)

    def rclone(*arguments):
        options = [
            "--config=/dev/null",
            "--s3-provider=Ceph",
            f"--s3-endpoint={url}",
            "--retries=1",
        ]
        options += [
            f"--s3-access-key-id={endpoint.access_key}",
            f"--s3-secret-access-key={endpoint.secret_key}",
        ]
        subprocess.run(["rclone", *options, *arguments], check=True)

    files = {"empty": 0, "sub/small": 100, "sub/größer": 5 * MIB + 1}
    for name, size in files.items():
        Path("tree", name).parent.mkdir(parents=True, exist_ok=True)
        Path("tree", name).write_bytes(os.urandom(size))
    rclone("sync", "--s3-upload-cutoff=5M", "tree", ":s3:tools/rclone")
    s3cmd("sync", "s3://tools/rclone/", "by-s3cmd/")
    s3cmd("sync", "--multipart-chunk-size-mb=5", "by-s3cmd/", "s3://tools/s3cmd/")
    rclone("sync", ":s3:tools/s3cmd", "by-rclone")
    assert filecmp.cmpfiles("tree", "by-rclone", files, shallow=False)[0] == list(files)
    rclone("purge", ":s3:tools")


def exercise(cluster):
    with cluster.gateway() as gateway:
        endpoint = gateway.endpoint
        url = f"http://{endpoint.host}:{endpoint.port}"
        credentials = {
            "aws_access_key_id": endpoint.access_key,
            "aws_secret_access_key": endpoint.secret_key,
        }
        s3 = boto3.client("s3", "us-east-1", endpoint_url=url, **credentials)
        service_map(cluster, gateway)
        listing(s3)
        reshard_under_writes(cluster, gateway, objects=50, connections=2, pause=0.02)
        acls(s3, url)
        versioning(s3)
        lifecycle(s3, gateway)
        large_objects(s3, cluster, gateway)
        command_line_clients(endpoint, url)
        until("the gateway reports", lambda: has_reported(cluster))
    until(
        "the gateway leaves the service map",
        lambda: not cluster.command("service dump")["services"],
    )


if __name__ == "__main__":
    exercise(Buckets())
    print("boto3, s3cmd and rclone work, also with an OSD down")
