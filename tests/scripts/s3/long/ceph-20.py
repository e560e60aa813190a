"""radosgw 20: lifecycle, resharding under writes, accounts, repeated parts and the statistics of a topic."""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _s3 import PORT, Buckets, Writer, client, use_release
from harness import until

# isort: split
import load

OPTIONS = {
    "osd_pool_default_pg_num": "4",
    "rgw_override_bucket_index_max_shards": "1",
    "rgw_max_objs_per_shard": "300",
    "rgw_reshard_thread_interval": "10",
    "rgw_bucket_quota_ttl": "1",
    "rgw_lc_max_objs": "2",
    "rgw_gc_max_objs": "2",
}


def admin(words):
    return json.loads(gateway.admin(*words.split()) or "null")


def lifecycle():
    s3.create_bucket(Bucket="expiring")
    for key in ("old/a", "kept"):
        s3.put_object(Bucket="expiring", Key=key, Body=b"x")
    rule = {"Status": "Enabled", "Filter": {"Prefix": "old/"}}
    rule["Expiration"] = {"Date": "2020-01-01T00:00:00Z"}
    s3.put_bucket_lifecycle_configuration(
        Bucket="expiring", LifecycleConfiguration={"Rules": [rule]}
    )
    admin("lc process")
    assert load.list_keys(endpoint, "expiring") == [b"kept"]
    assert [entry["status"] for entry in admin("lc list")] == ["COMPLETE"]


def resharding():
    def shards():
        return admin("bucket stats --bucket growing")["num_shards"]

    s3.create_bucket(Bucket="growing")
    with Writer(endpoint, "growing", connections=4, pause=0.02) as writer:
        writer.wait_for(300)
        until("the gateway reshards by itself", lambda: shards() > 1, pause=5)
        admin("reshard add --bucket growing --num-shards 97")

        def is_processed():
            gateway.admin("reshard", "process")
            return shards() == 97

        # The gateway may hold the lock of the queue, and then does the work itself.
        until("the queued reshard is done", is_processed, pause=2)
        writer.wait_for(20)
    assert load.list_keys(endpoint, "growing") == sorted(writer.keys)

    def counts_all():
        load.list_keys(endpoint, "growing")
        usage = admin("bucket stats --bucket growing")["usage"]
        return usage["rgw.main"]["num_objects"] == len(writer.keys)

    until("the index counts every object", counts_all, pause=10)
    print(f"{len(writer.keys)} objects were written during two reshards")


def accounts():
    account = admin("account create --account-name company")["id"]
    keys = "--access-key root --secret root"
    admin(
        f"user create --uid root --display-name root {keys} --account-id {account} --account-root"
    )
    iam = client(url, "root", "root", service="iam")
    for name in ("Alice", "Bob"):
        iam.create_user(UserName=name, Path=f"/{name}/")
    iam.create_group(GroupName="staff")
    iam.add_user_to_group(GroupName="staff", UserName="alice")
    iam.delete_user(UserName="Bob")
    assert [user["UserName"] for user in iam.list_users()["Users"]] == ["Alice"]
    assert [user["UserName"] for user in iam.get_group(GroupName="staff")["Users"]] == [
        "Alice"
    ]


def repeated_part():
    """The data of a part that was uploaded again are collected with the upload."""
    before = cluster.data_objects()
    target = {"Bucket": "expiring", "Key": "parts"}
    target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
    for body in (b"first", b"second", b"third"):
        etag = s3.upload_part(**target, PartNumber=1, Body=body)["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    s3.complete_multipart_upload(**target, MultipartUpload=parts)
    assert s3.get_object(Bucket="expiring", Key="parts")["Body"].read() == b"third"
    s3.delete_object(Bucket="expiring", Key="parts")
    admin("gc process --include-all")
    assert cluster.data_objects() == before


def topic_statistics():
    """Nothing listens at the endpoint, so the notifications stay in the queue."""
    sns = client(url, endpoint.access_key, endpoint.secret_key, service="sns")
    attributes = {
        "push-endpoint": f"http://127.0.0.1:{PORT + 51}",
        "persistent": "true",
    }
    attributes["retry_sleep_duration"] = "60"
    topic = sns.create_topic(Name="events", Attributes=attributes)["TopicArn"]
    rule = {"Id": "all", "TopicArn": topic, "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(
        Bucket="expiring", NotificationConfiguration={"TopicConfigurations": [rule]}
    )
    for key in "abc":
        s3.put_object(Bucket="expiring", Key=key, Body=b"x")
    until(
        "the topic counts its notifications",
        lambda: admin("topic stats --topic events")["Topic Stats"]["Entries"] == 3,
    )


use_release(20)
cluster = Buckets()
for name, value in OPTIONS.items():
    cluster.command("config set", who="global", name=name, value=value)
with cluster.gateway() as gateway:
    endpoint = gateway.endpoint
    url = f"http://{endpoint.host}:{endpoint.port}"
    s3 = client(url, endpoint.access_key, endpoint.secret_key)
    for check in (lifecycle, repeated_part, accounts, topic_statistics, resharding):
        check()
        print(f"{check.__name__}: passed", flush=True)
