"""Debian's librados and librbd over the legacy protocol (msgr v1), at monitors and OSDs.

librados takes the first address of a daemon, so the cluster lists its v1 addresses first. The client's own log
shows which protocol each of its connections used.
"""

import atexit
import errno
import json
import os
import re
import signal
import socket
import struct
from pathlib import Path

import rados
import rbd
from harness import Cluster, until

signal.alarm(240)
PORT = int(os.environ["PORT"])
DIRECTORY = Path("legacy").resolve()
CONF = DIRECTORY / "ceph.conf"
V2, V1, V1_OWN_PORT = f"v2:127.0.0.1:{PORT}", f"v1:127.0.0.1:{PORT}", f"v1:127.0.0.1:{PORT + 9}"
PACIFIC, TAG_BAD_AUTHORIZER = 0x3F01CFBDFFFDFFFF, 11
cluster = Cluster(DIRECTORY, "--port", PORT, "--osds", 1, "--osd-size", "512MiB", "--pool", "p:1:4")


def restart_with(options):
    cluster.down()
    CONF.write_text(CONF.read_text().replace("[global]\n", f"[global]\n{options}\n"))
    cluster.up()


def connect(**conf):
    client = rados.Rados(conffile=str(CONF), conf=conf)
    client.connect()
    atexit.register(client.shutdown)
    return client


def command(client, prefix, **args):
    code, output, status = client.mon_command(json.dumps({"prefix": prefix, "format": "json", **args}), b"")
    return code, json.loads(output) if output else status


def kinds(addrs):
    return [addr["type"] for addr in addrs["addrvec"]]


def offered(client):
    """The protocols of the monitor and of the OSD, in order."""
    mon, osd = command(client, "mon dump")[1]["mons"][0], command(client, "osd dump")[1]["osds"][0]
    return kinds(mon["public_addrs"]), kinds(osd["public_addrs"])


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def refused(**conf):
    try:
        connect(**conf)
    except rados.Error as error:
        return error.errno
    raise AssertionError(f"connected with {conf}")


def set_addrs(admin):
    assert offered(admin) == (["v2", "v1"], ["v2", "v1"]), "a new cluster offers both protocols"
    for addrs, code in [(V1, errno.EINVAL), (f"[v2:127.0.0.1:{PORT + 8},{V1}]", errno.EINVAL),
                        (f"[{V2},v1:127.0.0.1:0]", errno.EINVAL), ("nonsense", errno.EINVAL), (V2, 0)]:
        assert command(admin, "mon set-addrs", name="a", addrs=addrs)[0] == -code, addrs
    assert command(admin, "mon set-addrs", name="z", addrs=V2)[0] == -errno.ENOENT
    # The monitor is now as the releases before this one made it, and then gains a port without a restart.
    assert offered(admin)[0] == ["v2"]
    assert command(admin, "mon set-addrs", name="a", addrs=f"[{V1_OWN_PORT},{V2}]")[0] == 0
    until("the port is open", lambda: is_listening(PORT + 9))


def use(client):
    data = os.urandom(5 << 20)
    with client.open_ioctx("p") as pool:
        pool.write_full("object", data)
        assert pool.read("object", len(data)) == data
        rbd.RBD().create(pool, "image", 8 << 20, old_format=False)
        # The second handle takes the exclusive lock from the first, by watch and notify.
        with rbd.Image(pool, "image") as first, rbd.Image(pool, "image") as second:
            first.write(data[:8192], 0)
            second.write(data[8192:16384], 8192)
            assert first.read(0, 16384) == data[:16384]
            (watcher, *_) = first.watchers_list()
        assert command(client, "osd blocklist", blocklistop="add", addr=watcher["addr"])[0] == 0
        client.wait_for_latest_osdmap()
        try:
            pool.stat("object")
        except rados.Error as error:
            assert error.errno == errno.ESHUTDOWN, error
        else:
            raise AssertionError("a blocklisted client was served")


def only_v1():
    log = Path("client.log").resolve()
    client = connect(mon_host=V1_OWN_PORT, debug_ms="1", log_file=str(log), log_to_file="true", rbd_cache="false")
    assert offered(client) == (["v1", "v2"], ["v1", "v2"])
    use(client)
    client.shutdown()
    del client
    # The line of a received message names its sender by the address that the connection uses.
    until("the client is refused", lambda: "osd_op_reply" in log.read_text() and "-108" in log.read_text())
    received = re.findall(r"<== (mon|osd)\.\d+ (v\d):", log.read_text())
    assert set(received) == {("mon", "v1"), ("osd", "v1")}, set(received)
    assert "auth_reply(proto 2 0" in log.read_text(), "cephx ran in MAuth messages"
    assert refused(mon_host=V1_OWN_PORT, key="AQAAAAAAAAAAABAAAAAAAAAAAAAAAAAAAAAAAA==") == errno.EACCES


def secure_mode_excludes_v1():
    admin = connect()
    assert command(admin, "mon set-addrs", name="a", addrs=f"[{V2},{V1}]")[0] == 0
    admin.shutdown()
    until("the port is closed", lambda: not is_listening(PORT + 9))
    restart_with("ms_service_mode = secure\nms_mon_service_mode = secure\nms_client_mode = secure")
    admin = connect()
    assert offered(admin) == (["v2", "v1"], ["v2"])
    admin.shutdown()
    # librados would retry until its timeout, so the connect request is sent by hand.
    with socket.create_connection(("127.0.0.1", PORT)) as mon:
        mon.sendall(b"ceph v027" + bytes(136) + struct.pack("<Q6IB", PACIFIC, 8, 1, 0, 15, 0, 0, 1))
        assert mon.makefile("rb").read(9 + 2 * 136 + 1)[-1] == TAG_BAD_AUTHORIZER


with cluster:
    admin = connect()
    set_addrs(admin)
    admin.shutdown()
    restart_with("ms_bind_msgr2 = false")
    only_v1()
    secure_mode_excludes_v1()
