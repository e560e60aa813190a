#!/usr/bin/python3
"""Commands whose effect shows in a live session: of an OSD, or of a client."""

import errno
import json
import platform
import socket

import rados
from harness import until


def command(cluster, prefix, data=b"", **arguments):
    code, output, status = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), data)
    assert code == 0, f"{prefix}: {status}"
    return output, status


def query(cluster, prefix, **arguments):
    return json.loads(command(cluster, prefix, **arguments)[0])


def an_osd_that_is_marked_down_keeps_its_place_and_class(cluster):
    command(cluster, "osd crush move", name="osd.0", args=["root=default", "host=elsewhere"])
    command(cluster, "osd crush rm-device-class", ids=["0"])
    command(cluster, "osd down", ids=["0"])
    until("osd.0 is up again", lambda: query(cluster, "osd info", id=0)["up"])
    assert query(cluster, "osd find", id=0)["crush_location"]["host"] == "elsewhere"
    assert query(cluster, "osd crush get-device-class", ids=["0"])[0]["device_class"] == ""


def a_client_gets_the_options_of_its_parents_and_its_host(cluster):
    host = socket.gethostname().split(".")[0]
    command(cluster, "config set", who="client.family", name="rbd_cache_size", value="1234567")
    command(cluster, "config set", who=f"client/host:{host}", name="rbd_cache_max_dirty", value="4321")
    command(cluster, "config set", who="client/host:another", name="rbd_cache_target_dirty", value="1")
    key = query(cluster, "auth get-or-create", entity="client.family.child", caps=["mon", "allow r"])[0]["key"]
    with rados.Rados(conffile="", name="client.family.child", conf={"key": key}) as child:
        assert child.conf_get("rbd_cache_size") == "1234567"
        assert child.conf_get("rbd_cache_max_dirty") == "4321"
        assert child.conf_get("rbd_cache_target_dirty") != "1"


def a_session_follows_the_log_at_its_last_level(cluster):
    seen = []

    def note(_, line, *rest):
        seen.append(str(line))

    def log_and_wait(text):
        command(cluster, "log", logtext=[text])
        until(f"{text} is delivered", lambda: any(text in line for line in seen))

    cluster.monitor_log("info", note, None)
    log_and_wait("first-line")
    cluster.monitor_log("err", note, None)
    command(cluster, "log", logtext=["second-line"])
    # The monitor sends in order, so this reply follows anything that it sent for the line.
    command(cluster, "status")
    cluster.monitor_log("info", note, None)
    log_and_wait("third-line")
    assert not any("second-line" in line for line in seen), seen


def setcrushmap_always_makes_the_version_that_it_reports(cluster):
    crush, version = command(cluster, "osd getcrushmap")
    for _ in range(2):
        assert int(command(cluster, "osd setcrushmap", crush, prior_version=int(version))[1]) == int(version) + 1
        assert int(command(cluster, "osd getcrushmap")[1]) == int(version) + 1


def flush_pg_stats_names_a_report_that_arrives(cluster):
    sequence = int(cluster.osd_command(1, json.dumps({"prefix": "flush_pg_stats"}), b"")[1])
    until("the report has arrived", lambda: query(cluster, "osd last-stat-seq", id=1)["seq"] >= sequence)


def daemons_describe_their_host(cluster):
    uname = platform.uname()
    expected = {
        "arch": uname.machine,
        "distro": platform.freedesktop_os_release()["ID"],
        "kernel_version": uname.release,
        "os": uname.system,
    }
    for kind in "osd", "mon", "mgr":
        metadata = query(cluster, f"{kind} metadata")[0]
        assert expected.items() <= metadata.items(), metadata
        assert int(metadata["mem_total_kb"]) > 0 and metadata["hostname"], metadata


def a_key_for_one_pool_schedules_purges_of_that_pool_only(cluster):
    caps = ["mon", "profile rbd", "mgr", "profile rbd pool=rbd"]
    key = query(cluster, "auth get-or-create", entity="client.tenant", caps=caps)[0]["key"]
    with rados.Rados(conffile="", name="client.tenant", conf={"key": key}) as tenant:
        for level, expected in [("rbd/", 0), ("", -errno.EACCES)]:
            add = {"prefix": "rbd trash purge schedule add", "level_spec": level, "interval": "1d"}
            assert tenant.mgr_command(json.dumps(add), b"")[0] == expected, level


with rados.Rados(conffile="") as admin:
    a_key_for_one_pool_schedules_purges_of_that_pool_only(admin)
    a_client_gets_the_options_of_its_parents_and_its_host(admin)
    a_session_follows_the_log_at_its_last_level(admin)
    setcrushmap_always_makes_the_version_that_it_reports(admin)
    flush_pg_stats_names_a_report_that_arrives(admin)
    daemons_describe_their_host(admin)
    an_osd_that_is_marked_down_keeps_its_place_and_class(admin)
