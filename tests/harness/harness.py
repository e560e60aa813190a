"""What the test scripts share. `cargo xtask scripts` puts this directory into PYTHONPATH."""

import json
import os
import subprocess
import sys
import time

KERMES = os.environ["KERMES"]
# The limit of every wait. It only ends a test that hangs, so a busy machine must not reach it.
PATIENCE = 300


def until(what, condition, seconds=PATIENCE, pause=0.5):
    """Waits until `condition` returns something true, and returns that."""
    begin = time.monotonic()
    while not (result := condition()):
        waited = time.monotonic() - begin
        assert waited < seconds, f"timed out waiting until {what}"
        # Many conditions start a process, so a long wait polls less often.
        time.sleep(min(max(waited / 8, 0.01), pause))
    return result


def run(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"
    return done.stdout


def ceph(*words):
    """Returns the JSON output of a `ceph` command, or None if it prints nothing."""
    output = run("ceph", "--format=json", *words).strip()
    return json.loads(output) if output else None


def skip(reason):
    """Ends the script as skipped."""
    print(reason)
    sys.exit(77)
