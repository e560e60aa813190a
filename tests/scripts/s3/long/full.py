"""The manual's way out of a cluster that S3 objects have filled."""

import itertools
import os
import sys
import threading
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _s3 import PORT, Buckets, load
from harness import until

# More than the gateway keeps in a head object, so that only garbage collection frees the rest.
BODY = os.urandom(5 << 20)

cluster = Buckets("small", "--port", PORT, "--osd-size", "512MiB")
cluster.up()


def is_full():
    return "OSD_FULL" in cluster.command("health")["checks"]


with cluster.gateway() as gateway:
    endpoint = gateway.endpoint
    connection = load.Connection(endpoint)
    connection.ask(endpoint.sign("PUT", "/filled"))
    stop = threading.Event()
    numbers = itertools.takewhile(lambda _: not stop.is_set(), itertools.count())
    puts = (endpoint.sign("PUT", f"/filled/{n}", body=BODY) for n in numbers)
    writer = threading.Thread(target=load.run, args=(endpoint, puts, 1), daemon=True)
    writer.start()
    until("the cluster is full", is_full, seconds=900)
    stop.set()
    assert connection.ask(endpoint.sign("GET", "/filled/0")) == BODY

    cluster.command("osd set-full-ratio", ratio=0.97)
    for number in range(10):
        connection.ask(endpoint.sign("DELETE", f"/filled/{number}"))
    gateway.admin("gc", "process", "--include-all")
    cluster.command("osd set-full-ratio", ratio=0.95)

    until("the cluster is no longer full", lambda: not is_full())
    writer.join()
    connection.ask(endpoint.sign("PUT", "/filled/after", body=BODY))
print("deleting S3 objects frees a full cluster")
