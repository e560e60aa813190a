#!/usr/bin/python3
"""The clients of `kermes bench msgr` and of Ceph's perf_msgr each work against both servers."""

import json
import os
import socket
import subprocess
import tempfile

from _cluster import PORT, release_directory

KERMES = [os.environ["KERMES"], "bench", "msgr"]
CEPH = release_directory(18) / "bin"
ADDRESS = f"127.0.0.1:{PORT}"


def is_listening():
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", PORT)) == 0


def main():
    # `_cluster` has put the harness on the path.
    from harness import run, until

    ours, theirs = [*KERMES, "server", "--listen", ADDRESS], [CEPH / "ceph_perf_msgr_server", ADDRESS, "4", "0"]
    for command in (ours, theirs):
        with subprocess.Popen(command) as server:
            try:
                until("the server listens", is_listening)
                assert "Total op 200" in run(CEPH / "ceph_perf_msgr_client", ADDRESS, 1, 32, 200, 0, 4096, timeout=60)
                result = json.loads(run(*KERMES, "client", ADDRESS, "--seconds", 1, "--warm-up", 0, "--json"))
                assert result["messages"] > 0, result
                assert (result["server_cpu_us_per_message"] is None) == (command is theirs), result
            finally:
                server.kill()
    print("all four pairings work")


with tempfile.NamedTemporaryFile("w", buffering=1) as conf:
    conf.write("[global]\n" + "".join(f"auth_{who}_required = none\n" for who in ("client", "service", "cluster")))
    os.environ["CEPH_CONF"] = conf.name
    main()
