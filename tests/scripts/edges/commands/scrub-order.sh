#!/bin/bash
# A deep scrub that was ordered happens although the primary dies before it has begun, and the PG
# keeps the record of that scrub when it moves to other OSDs.
set -euo pipefail

directory=$(dirname "$CEPH_CONF")
field() { python3 -c "import json, sys; print(json.load(sys.stdin)$1)"; }
first_pg() { ceph pg ls-by-pool one -f json | field "['pg_stats'][0]['$1']"; }

until_true() {
    local deadline=$((SECONDS + 240))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || { echo "timed out waiting for: $*"; exit 1; }
        sleep 0.3
    done
}
has() { [ "$(first_pg "$1")" = "$2" ]; }
is_scrubbed() { ! has last_deep_scrub "0'0"; }

ceph osd pool create one 1 --autoscale-mode off
echo data | rados -p one put object -
until_true has state active+clean
pg=$(first_pg pgid)
primary=osd.$(first_pg acting_primary)

kill -STOP "$(cat "$directory/pids/$primary.pid")"
ceph pg deep-scrub "$pg"
python3 -m harness kill "$directory" "$primary"
python3 -m harness up "$directory"
until_true is_scrubbed

ceph osd pool set one size 1 --yes-i-really-mean-it
until_true has state active+clean
osd=$(ceph osd map one object -f json | field "['up_primary']")
next=$(((osd + 1) % 3))
ceph osd set-require-min-compat-client luminous
ceph osd pg-upmap "$pg" $next
until_true has acting "[$next]"
until_true has state active+clean
is_scrubbed
