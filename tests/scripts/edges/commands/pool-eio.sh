#!/bin/bash
# While a pool has the flag `eio`, every request to it fails with EIO and changes nothing.
set -euo pipefail

echo before | rados -p rbd put object -
ceph osd pool set rbd eio true
ceph osd pool get rbd all | grep -x 'eio: true'
for command in "put object /etc/passwd" "get object -" "rm object" ls; do
  # shellcheck disable=SC2086 # The command has several words.
  if timeout 120 "$KERMES" rados -p rbd $command 2> error; then
    echo "$command succeeds"
    exit 1
  fi
  grep -i 'input/output error' error
done
ceph osd pool set rbd eio false
rados -p rbd get object - | grep -x before
