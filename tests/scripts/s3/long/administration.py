"""The gateway's less common features, which use the classes otp, 2pc_queue and the usage log."""

import hmac
import http.server
import json
import queue
import sys
import threading
import time
from pathlib import Path

import boto3
import botocore.config
import botocore.exceptions

sys.path.insert(0, str(Path(__file__).parents[1]))
from _s3 import PORT, Buckets
from harness import until

SEED = b"12345678901234567890"
EVENTS = queue.Queue()


class Subscriber(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        EVENTS.put(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()


def password():
    mac = hmac.digest(SEED, (int(time.time()) // 30).to_bytes(8, "big"), "sha1")
    return f"{(int.from_bytes(mac[mac[-1] & 15 :][:4], 'big') & 0x7FFFFFFF) % 10**6:06}"


def mfa_delete(s3, gateway):
    token = ["--totp-serial", "device", "--totp-seed", SEED.hex()]
    gateway.admin("mfa", "create", "--uid", gateway.user, *token)
    s3.create_bucket(Bucket="guarded")

    def set_versioning(status, mfa):
        settings = {"Status": status, "MFADelete": "Enabled"}
        try:
            s3.put_bucket_versioning(
                Bucket="guarded", MFA=mfa, VersioningConfiguration=settings
            )
        except botocore.exceptions.ClientError:
            return False
        return True

    assert not set_versioning("Enabled", "device 12345678")
    valid = f"device {password()}"
    assert set_versioning("Enabled", valid)
    assert not set_versioning("Suspended", valid), "a password was accepted twice"


def persistent_notification(s3, sns):
    server = http.server.HTTPServer(("127.0.0.1", PORT + 51), Subscriber)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    attributes = {
        "push-endpoint": f"http://127.0.0.1:{PORT + 51}",
        "persistent": "true",
    }
    topic = sns.create_topic(Name="events", Attributes=attributes)["TopicArn"]
    s3.create_bucket(Bucket="watched")
    rule = {"Id": "all", "TopicArn": topic, "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(
        Bucket="watched", NotificationConfiguration={"TopicConfigurations": [rule]}
    )
    for key in ("first", "second"):
        s3.put_object(Bucket="watched", Key=key, Body=b"x")
        assert EVENTS.get(timeout=300)["Records"][0]["s3"]["object"]["key"] == key


def usage_log(gateway):
    def entries():
        return json.loads(gateway.admin("usage", "show", "--uid", gateway.user))[
            "entries"
        ]

    until("the gateway flushes its usage log", entries)
    gateway.admin("usage", "trim", "--uid", gateway.user)


cluster = Buckets()
cluster.command("config set", who="client", name="rgw_enable_usage_log", value="true")
with cluster.gateway() as gateway:
    endpoint = gateway.endpoint
    session = boto3.Session(endpoint.access_key, endpoint.secret_key, None, "us-east-1")
    url = f"http://{endpoint.host}:{endpoint.port}"
    s3 = session.client("s3", endpoint_url=url)
    version_2 = botocore.config.Config(signature_version="s3")
    mfa_delete(s3, gateway)
    persistent_notification(
        s3, session.client("sns", endpoint_url=url, config=version_2)
    )
    usage_log(gateway)
    gateway.admin("bucket", "check", "--bucket", "watched", "--fix")
    stats = json.loads(gateway.admin("bucket", "stats", "--bucket", "watched"))
    assert stats["usage"]["rgw.main"]["num_objects"] == 2, stats
print("MFA, persistent notifications, the usage log and bucket check work")
