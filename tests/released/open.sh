#!/bin/bash
# open.sh KERMES DIR: unpacks each released cluster into DIR, starts it with the binary KERMES, and checks every object,
# snapshot and image with Debian's python3-rados and python3-rbd; then checks that KERMES still takes every released
# command and flag. Exit code 0: all there.
set -euo pipefail
kermes=$(readlink -f "$1"); mkdir -p "$2"; top=$(readlink -f "$2"); here=$(dirname "$(readlink -f "$0")")
dir=
trap '[ -z "$dir" ] || "$kermes" dev down --dir "$dir/c" >/dev/null' EXIT
clusters=0
for archive in "$here"/*.tar.xz; do
  name=$(basename "$archive" .tar.xz); dir=$top/$name; mkdir -p "$dir"
  tar -C "$dir" -xJf "$archive"
  sed -i "s#@DIR@#$dir/c#g" "$dir/c/ceph.conf"
  "$kermes" dev up --dir "$dir/c" >/dev/null
  echo -n "$name: "
  CEPH_CONF=$dir/c/ceph.conf timeout 80 /usr/bin/python3 "$here/verify.py" "$dir/manifest.json"
  KERMES=$kermes /usr/bin/python3 "$here/../harness/harness.py" down "$dir/c"; dir=
  clusters=$((clusters + 1))
done
gone=0
while IFS=: read -r command flags; do
  read -ra words <<<"$command"
  help=$("$kermes" "${words[@]}" --help 2>&1) || { echo "gone: kermes $command"; gone=$((gone + 1)); continue; }
  for flag in $flags; do
    grep -qE -- "$flag([^a-z0-9-]|\$)" <<<"$help" || { echo "gone: kermes $command $flag"; gone=$((gone + 1)); }
  done
done <"$here/commands.txt"
echo "$clusters released clusters intact; commands and flags: $gone bad, $(wc -l <"$here/commands.txt") commands checked"
[ "$gone" = 0 ]
