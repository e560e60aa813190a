#!/usr/bin/env bash
# Measures sustained 4 KiB writes to a 2+1 pool, and then the rebuild of one OSD under the same load.
#
# usage: CEPH_CONF=... bench/erasure.sh KERMES [SECONDS [OBJECTS]]
#
# The cluster is Kermes or Ceph, with four OSDs. Discard it afterwards: osd.0 stays down and out.
set -euo pipefail
kermes=${1:?the kermes program} seconds=${2:-60} objects=${3:-256}

write_for() {
    "$kermes" bench rados --pool coded --settle 0 --objects "$objects" --workload randwrite --warm-up 0 --seconds "$1" --json 2> /dev/null
}

# Reports lag behind the map, so a PG that is clean on the OSD in $1 does not count.
is_clean_without() {
    ceph pg ls-by-pool coded --format json |
        jq -e --argjson gone "$1" '.pg_stats | length == 32 and all(.state == "active+clean" and (.acting | index($gone) | not))' > /dev/null
}

ceph osd erasure-code-profile set k2m1 k=2 m=1 crush-failure-domain=osd
ceph osd pool create coded 32 32 erasure k2m1 --autoscale-mode off
ceph osd pool set coded allow_ec_overwrites true
until is_clean_without -1; do sleep 1; done

write_for $((seconds * 3 / 4)) > /dev/null
steady=$(write_for $((seconds / 4)) | jq '.iops | round')
echo "sustained: $steady IOPS"

rates=$(mktemp)
trap 'rm -f "$rates" "$rates.end"' EXIT
ceph osd set noup
ceph osd down 0
ceph osd out 0
start=$SECONDS
until [ -e "$rates.end" ]; do write_for 3 | jq .iops >> "$rates"; done &
until is_clean_without 0; do sleep 1; done
took=$((SECONDS - start))
touch "$rates.end"
wait
echo "rebuild: $took s, with clients at $(jq -s "add / length * 100 / $steady | round" "$rates")% of that rate"
