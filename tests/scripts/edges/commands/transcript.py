#!/usr/bin/python3
"""Runs the commands of transcript.txt in order and compares each result with the one written there.

The expected results are Ceph's. With the argument `ceph`, the lines on which Kermes differs on
purpose are skipped, and the rest must pass on a new cluster of Ceph 16.2.15 with the pool rbd.
Commands are parsed as the `ceph` program parses them, but in one process, which is far cheaper.
"""

import atexit
import contextlib
import errno
import io
import json
import re
import shlex
import sys
import time
from pathlib import Path
from xml.etree import ElementTree

import ceph_argparse
import rados

IS_CEPH = sys.argv[1:] == ["ceph"]
PATIENCE_SECONDS = 60
FLAGS = re.MULTILINE | re.DOTALL
CODES = {"ok": 0, "EOPNOTSUPP": -errno.EOPNOTSUPP} | {name: -n for n, name in errno.errorcode.items()}


class Interpreter:
    """Parses command lines, and sends each to its daemon."""

    def __init__(self):
        timeouts = {f"rados_{kind}_op_timeout": str(PATIENCE_SECONDS) for kind in ("mon", "osd")}
        self.rados = rados.Rados(conffile="", conf=timeouts)
        self.rados.connect()
        atexit.register(self.rados.shutdown)
        self.signatures = {}

    def send(self, target, command, data=b""):
        text = json.dumps(command)
        if target is None:
            return self.rados.mon_command(text, data)
        kind, name = target.split(".")
        if kind == "osd":
            return self.rados.osd_command(int(name), text, data)
        return self.rados.mon_command(text, data, target=name)

    def parse(self, target, words):
        if target not in self.signatures:
            described = self.send(target, {"prefix": "get_command_descriptions"})[1]
            self.signatures[target] = ceph_argparse.parse_json_funcsigs(described.decode(), "cli")

        def may_match(signature):
            parts = zip(signature["sig"], words)
            return all(d.t != ceph_argparse.CephPrefix or d.instance.prefix == word for d, word in parts)

        candidates = {key: s for key, s in self.signatures[target].items() if may_match(s)}
        with contextlib.redirect_stderr(io.StringIO()):
            return candidates and ceph_argparse.validate_command(candidates, words)

    def run(self, line):
        """Returns the result of a command line, and its output followed by its status line."""
        words, target, extra = shlex.split(line), None, {}
        if words[0] == "put-omap":
            with self.rados.open_ioctx(words[1]) as pool, rados.WriteOpCtx() as op:
                pool.set_omap(op, tuple(words[3:]), (b"value",) * len(words[3:]))
                pool.operate_write_op(op, words[2])
            return 0, ""
        if words[0] == "tell":
            target, words = words[1], words[2:]
        if words[-2:-1] == ["-f"]:
            extra["format"], words = words[-1], words[:-2]
        command = self.parse(target, words)
        if not command:
            return -errno.EINVAL, "the command line does not match any signature"
        code, output, status = self.send(target, command | extra)
        output = output.decode(errors="replace")
        # Some of Ceph's own XML is not well-formed.
        if extra.get("format", "").startswith("xml") and output.startswith("<") and not IS_CEPH:
            ElementTree.fromstring(output)
        return code, output + status


def check(interpreter, line):
    """Returns what is wrong with a line of the transcript, or None."""
    expected, command = line.split(maxsplit=1)
    command, *conditions = re.split(r" (=~|!~) ", command)
    deadline = time.monotonic() + (PATIENCE_SECONDS if expected == "soon" else 0)
    while True:
        code, text = interpreter.run(command)
        pairs = zip(conditions[::2], conditions[1::2])
        holds = all(bool(re.search(pattern, text, FLAGS)) == (op == "=~") for op, pattern in pairs)
        if holds and code == CODES.get(expected, 0):
            return None
        if time.monotonic() >= deadline:
            return f"{errno.errorcode.get(-code, code)}: {text[:600]}"
        time.sleep(0.2)


def main():
    interpreter, failures = Interpreter(), 0
    lines = Path(__file__).with_suffix(".txt").read_text().splitlines()
    for number, line in enumerate(lines, 1):
        if not line or line.startswith("#") or (IS_CEPH and line.startswith("*")):
            continue
        wrong = check(interpreter, line.lstrip("*"))
        if wrong:
            failures += 1
            print(f"transcript.txt:{number}: {line}\n    got {wrong}", flush=True)
    print(f"{failures} lines failed")
    return failures != 0


sys.exit(main())
