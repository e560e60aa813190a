"""libkermes_rbd.so and `kermes rbd` read librbd's settings from the monitors, the configuration file, the pool and the image."""

import contextlib
import ctypes
import errno
import os
import subprocess
from ctypes import byref, c_size_t, c_void_p
from pathlib import Path

import rbd
from _library import (
    KERMES,
    PATIENCE,
    Client,
    Image,
    command,
    completion,
    connect_ceph,
    library,
    ok,
    restricted_key,
    result_of,
    stopped_osds,
)

SIZE = 1 << 20
LEVELS = ("monitors", "client", "pool", "image")
cluster = connect_ceph()
io = cluster.open_ioctx("rbd")
KEY = restricted_key(cluster)


@contextlib.contextmanager
def configured(name, values):
    """Yields a client for which the option has these values by level, and the image `disk` exists."""
    rbd.RBD().create(io, "disk", SIZE)
    if "monitors" in values:
        command(
            cluster, "config set", who="client", name=name, value=values["monitors"]
        )
    if "pool" in values:
        rbd.RBD().config_set(io, name, values["pool"])
    if "image" in values:
        with rbd.Image(io, "disk") as image:
            image.config_set(name, values["image"])
    client = Client(KEY, **({name: values["client"]} if "client" in values else {}))
    yield client
    client.close()
    command(cluster, "config rm", who="client", name=name)
    if "pool" in values:
        rbd.RBD().config_remove(io, name)
    for image in rbd.RBD().trash_list(io):
        rbd.RBD().trash_remove(io, image["id"], force=True)
    with contextlib.suppress(rbd.ImageNotFound):
        rbd.RBD().remove(io, "disk")


def each_level_over_the_lower_ones(value, other):
    for index, level in enumerate(LEVELS):
        yield {**dict.fromkeys(LEVELS[:index], other), level: value}


def zero_copy_is_read_at_every_level():
    for values in each_level_over_the_lower_ones("false", "true"):
        with (
            configured("rbd_disable_zero_copy_writes", values) as client,
            Image(client, "disk") as image,
        ):
            buffer, done = ctypes.create_string_buffer(b"old", 1 << 16), completion()
            # The write waits for the lock, so the change shows whether the buffer was copied.
            with stopped_osds():
                ok(image.call("aio_write", 0, len(buffer), buffer, done))
                buffer.value = b"new"
            assert (result_of(done), image.read(0, 3)) == (0, b"new"), values


def limits_are_read_at_every_level():
    for values in each_level_over_the_lower_ones("1", "0"):
        with configured("rbd_qos_write_bps_limit", values) as client:
            image, held = Image(client, "disk"), completion()
            # These bytes use up the limit for hours, so the image is never closed.
            image.write(0, bytes(1 << 16))
            ok(image.call("aio_write", SIZE - 1, 1, b"x", held))
            for _ in range(20):
                image.read(0, 1)
            assert not library.rbd_aio_is_complete(held), values
            # The abandoned client still watches its image, so that cannot be removed.
            rbd.RBD().rename(io, "disk", f"limited-{len(values)}")


def the_trash_is_read_at_every_level():
    name = "rbd_move_to_trash_on_remove"
    exempt = {"pool": "true", "image": "false"}
    for values in [*each_level_over_the_lower_ones("true", "false"), exempt]:
        with configured(name, values) as client:
            ok(library.rbd_remove(client.io, b"disk"))
            assert len(list(rbd.RBD().trash_list(io))) == 1, values
    with configured(name, {"image": "true"}):
        subprocess.run([KERMES, "rbd", "rm", "disk"], check=True, timeout=PATIENCE)
        assert len(list(rbd.RBD().trash_list(io))) == 1


def the_monitors_set_the_timeout():
    with (
        configured("rados_osd_op_timeout", {"monitors": "1"}) as client,
        stopped_osds(),
    ):
        assert library.rados_remove(client.io, b"object") == -errno.ETIMEDOUT


def an_option_counts_after_the_connection_is_made():
    client, order = Client(KEY), ctypes.c_int(0)
    ok(library.rados_conf_set(client.rados, b"rbd_default_order", b"17"))
    ok(library.rbd_create(client.io, b"late", c_size_t(SIZE), byref(order)))
    assert order.value == 17
    client.close()


def files_are_read_when_the_program_says_so():
    handle, text = c_void_p(), ctypes.create_string_buffer(200)

    def get(name):
        ok(library.rados_conf_get(handle, name, text, c_size_t(len(text))))
        return text.value

    ok(library.rados_create(byref(handle), None))
    assert (get(b"mon_host"), get(b"rbd_default_order")) == (b"", b"22")
    assert library.rados_conf_read_file(handle, b"absent.conf") == -errno.ENOENT
    ok(library.rados_conf_read_file(handle, None))
    for content in (
        "[client]\nrbd default order = 18",
        "[global]\nrbd default order = 19",
    ):
        Path("temporary").write_text(content)
        ok(library.rados_conf_read_file(handle, b"temporary"))
        os.remove("temporary")
    ok(library.rados_connect(handle))
    assert get(b"rbd_default_order") == b"19"
    library.rados_shutdown(handle)


for test in (
    zero_copy_is_read_at_every_level,
    the_trash_is_read_at_every_level,
    the_monitors_set_the_timeout,
    an_option_counts_after_the_connection_is_made,
    files_are_read_when_the_program_says_so,
    limits_are_read_at_every_level,
):
    test()
    print("PASS", test.__name__, flush=True)
