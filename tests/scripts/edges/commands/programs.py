"""docs/reference/programs.md lists exactly the commands that the programs have, and its refusals are real."""

import os
import re
import subprocess
from pathlib import Path

REFERENCE = Path(__file__).parents[4] / "docs/reference/programs.md"
# The arguments of the refused commands, where they are more than an object.
ARGUMENTS = {
    "set-redirect": "o --target-pool rbd target",
    "set-chunk": "o 0 1 --target-pool rbd target 0 --with-reference",
    "cache-flush-evict-all": "",
    "cache-try-flush-evict-all": "",
}


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False)


def quoted(program, text):
    """Returns the commands of a program that stand between backticks, without its name."""
    return set(re.findall(rf"`{program} ([^`]+)`", text))


def rados_commands():
    usage = run("rados", "--help").stdout.partition("GLOBAL OPTIONS")[0]
    return set(
        re.findall(r"^   ((?:lock )?[a-z][a-z0-9-]*)(?: |$)", usage, re.MULTILINE)
    )


def rbd_commands():
    usage = run("rbd", "help").stdout.partition("Optional arguments")[0]
    return set(re.findall(r"^    ([a-z-]+(?: [a-z-]+)*)", usage, re.MULTILINE))


def kermes_commands(*words):
    usage = run(os.environ["KERMES"], *words, "-h").stdout
    listed = usage.partition("\nCommands:\n")[2].partition("\n\n")[0]
    names = set(re.findall(r"^  ([a-z-]+)", listed, re.MULTILINE)) - {"help"}
    if not names:
        return {" ".join(["kermes", *words])}
    return {command for name in names for command in kermes_commands(*words, name)}


def main():
    page = REFERENCE.read_text()
    for program, commands in (("rados", rados_commands()), ("rbd", rbd_commands())):
        listed = quoted(program, page)
        assert listed == commands, f"{program}: {sorted(listed ^ commands)}"
    listed = {f"kermes {command}" for command in quoted("kermes", page)}
    commands = kermes_commands("rados") | kermes_commands("rbd")
    assert listed == commands, sorted(listed ^ commands)

    for name in ("o", "target"):
        assert run("rados", "-p", "rbd", "put", name, __file__).returncode == 0
    refused = page.partition("\n## Refused\n")[2]
    assert quoted("rados", refused), "the page lists no refused commands"
    for program in ("rados", "rbd"):
        for command in sorted(quoted(program, refused)):
            done = run(
                program, "-p", "rbd", command, *ARGUMENTS.get(command, "o").split()
            )
            assert done.returncode and "(95)" in done.stderr, (command, done.stderr)
    print("the reference has all commands")


if __name__ == "__main__":
    main()
