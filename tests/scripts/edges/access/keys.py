"""Restricted keys, the blocklist, the audit log and stored secrets, through Debian's librados.

The expected results are those of Ceph 16.2.15, except that Ceph lists an expired blocklist entry for longer.
"""

import base64
import contextlib
import errno
import json
import os
import struct
import subprocess
import uuid

import rados
import rbd
from harness import until


def client(name="client.admin", **conf):
    """A client that connects when a `with` block enters it."""
    return rados.Rados(conffile="", name=name, conf=conf)


admin = client()
admin.connect()


def ask(send, prefix, inbuf=b"", **args):
    return send(json.dumps({"prefix": prefix, **args}), inbuf)


def ok(prefix, inbuf=b"", **args):
    code, output, status = ask(admin.mon_command, prefix, inbuf, **args)
    assert code == 0, (prefix, code, status)
    return output.decode()


def new_key(name, **caps):
    pairs = [word for pair in caps.items() for word in pair]
    return ok("auth get-or-create-key", entity=name, caps=pairs).strip()


def user(name, conf=None, **caps):
    return client(name, key=new_key(name, **caps), **(conf or {}))


@contextlib.contextmanager
def raises(*errors):
    try:
        yield
    except errors:
        return
    raise AssertionError(f"expected {errors}")


def namespaces_separate_tenants():
    with admin.open_ioctx("rbd") as io:
        rbd.RBD().create(io, "outside", 4 << 20)
        with rbd.Image(io, "outside") as image:
            header = f"rbd_header.{image.id()}"
        rbd.RBD().namespace_create(io, "tenant")
        io.set_namespace("tenant")
        rbd.RBD().create(io, "inside", 4 << 20)
    for profile in ["rbd", "rbd-read-only"]:
        caps = f"profile {profile} pool=rbd namespace=tenant"
        cluster = user(f"client.{profile}", mon="profile rbd", osd=caps)
        with cluster, cluster.open_ioctx("rbd") as io:
            with raises(rados.PermissionError):
                io.execute(header, "rbd", "metadata_list", struct.pack("<IQ", 0, 64))
            io.set_namespace("tenant")
            with rbd.Image(io, "inside", read_only=True) as image:
                assert image.read(0, 1) == b"\0"


def a_key_for_another_network_gets_no_map():
    conf = {"rados_mon_op_timeout": "1"}
    cluster = user("client.far", conf, mon="allow r network 192.0.2.0/24", osd="allow rw")
    with cluster, raises(rados.TimedOut):
        cluster.open_ioctx("rbd").write_full("far", b"x")


def the_ceph_program_needs_mgr_caps_for_the_managers_commands():
    key = new_key("client.nomgr", mon="allow rw")
    words = ["ceph", "-n", "client.nomgr", "--key", key, "balancer", "off"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == errno.EACCES, done


def a_range_is_fenced_until_it_is_removed_or_expires():
    def can_write():
        with client() as cluster, cluster.open_ioctx("rbd") as io:
            try:
                io.write_full("fenced", b"x")
            except rados.ConnectionShutdown:
                return False
            return True

    def edit(op, addr, **more):
        ok("osd blocklist", range="range", blocklistop=op, addr=addr, **more)

    edit("add", "192.0.2.0/24")
    assert can_write()
    edit("add", "127.0.0.0/8")
    assert not can_write()
    assert "cidr:127.0.0.0:0/8 " in ok("osd blocklist ls")
    edit("rm", "127.0.0.0/8")
    assert can_write()
    edit("add", "192.0.2.0/24", expire=0.1)
    until("the blocklist is empty", lambda: not ok("osd blocklist ls"))
    for addr in ["192.0.2.1", "192.0.2.0/33", "192.0.2.0:1/24"]:
        args = {"range": "range", "blocklistop": "add", "addr": addr}
        assert ask(admin.mon_command, "osd blocklist", **args)[0] == -errno.EINVAL, addr
    ok("osd blacklist", blacklistop="add", addr="192.0.2.1:0/1")
    ok("osd blocklist clear")


def secret():
    return base64.b64encode(struct.pack("<HIIH", 1, 1, 0, 16) + os.urandom(16)).decode()


def osd_new_stores_every_secret_or_refuses():
    osd = str(uuid.uuid4())
    given = {"cephx_secret": secret(), "cephx_lockbox_secret": secret(), "dmcrypt_key": "hush"}

    def new(secrets):
        return ask(admin.mon_command, "osd new", json.dumps(secrets).encode(), uuid=osd)

    for missing in given:
        assert new({k: v for k, v in given.items() if k != missing})[0] == -errno.EINVAL, missing
    assert new({**given, "crush_device_class": "ssd"})[0] == -errno.EINVAL
    code, number, _ = new(given)
    assert code == 0 and new(given)[:2] == (0, number)
    for other in given:
        assert new({**given, other: secret()})[0] == -errno.EEXIST, other
    luks = f"dm-crypt/osd/{osd}/luks"
    with client(f"client.osd-lockbox.{osd}", key=given["cephx_lockbox_secret"]) as host:
        assert ask(host.mon_command, "config-key get", key=luks)[:2] == (0, b"hush")
    ok("osd purge-new", id=int(number), yes_i_really_mean_it=True)
    assert osd not in ok("auth ls") + ok("config-key ls")


def an_entitys_own_keyring_changes_nothing():
    bare = ok("auth get-or-create", entity="client.own", caps=["mon", "allow r"])
    ring = ok("auth get", entity="client.own")
    ok("auth add", ring.encode(), entity="client.own")
    assert ask(admin.mon_command, "auth import", bare.encode())[0] == -errno.EINVAL
    assert ok("auth get", entity="client.own") == ring


def the_audit_log_has_changes_and_denials_and_no_secrets():
    ok("config set", who="client.own", name="rgw_keystone_admin_password", value="hush")
    ok("config-key set", key="audited", val="hush")

    def audit():
        return ok("log last", num=1000, level="debug", channel="audit")

    until("the audit log has the command", lambda: "audited" in audit())
    lines = audit().splitlines()
    assert any("entity='client.admin'" in x and '"osd new"' in x and "finished" in x for x in lines)
    assert any("entity='client.nomgr'" in x and x.endswith("access denied") for x in lines)
    assert not [line for line in lines if "hush" in line]
    assert "audit [" not in ok("log last", num=1000)


for check in [
    namespaces_separate_tenants,
    a_key_for_another_network_gets_no_map,
    the_ceph_program_needs_mgr_caps_for_the_managers_commands,
    a_range_is_fenced_until_it_is_removed_or_expires,
    osd_new_stores_every_secret_or_refuses,
    an_entitys_own_keyring_changes_nothing,
    the_audit_log_has_changes_and_denials_and_no_secrets,
]:
    print(check.__name__, flush=True)
    check()
admin.shutdown()
