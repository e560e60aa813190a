#!/bin/bash
# A server that is told to end does so, with an error, although no OSD takes back its lock and its watch.
set -eu
"$KERMES" rbd create --size 16M i
"$KERMES" rbd serve rbd/i --nbd "$PWD/socket" > served 2>&1 &
server=$!
until grep -q serving served; do sleep 0.1; done
for osd in 0 1 2; do python3 -m harness kill "$(dirname "$CEPH_CONF")" "osd.$osd"; done
kill "$server"
if wait "$server"; then exit 1; fi
grep 'was not closed' served
