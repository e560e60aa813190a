#!/usr/bin/env bash
# Compares the replication schemes on three OSDs, each in a network namespace with a link of its own.
#
# usage (as root): bench/replication.sh KERMES [RATE [PGS [ROUNDS [SECONDS]]]]
#
# RATE limits what each OSD sends, in tc's syntax (1gbit), or is `none`. The output has the median IOPS of each load.
set -euo pipefail
if [ -z "${IN_NAMESPACE:-}" ]; then
    IN_NAMESPACE=1 exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi
kermes=$(readlink -f "${1:?the kermes program}")
rate=${2:-none} pgs=${3:-32} rounds=${4:-3} seconds=${5:-2}
schemes=(primary-copy chain splay)
loads=("randwrite 4k 1" "randwrite 4k 32" "seqwrite 4M 1" "seqwrite 4M 32" "randread 4k 32")

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
export CEPH_CONF=$directory/c/ceph.conf
mkdir -p /run/netns
mount -t tmpfs none /run/netns
ip link set lo up
ip link add name hub type bridge
ip address add 198.18.0.1/24 dev hub
ip link set hub up
"$kermes" dev up --dir c --host 198.18.0.1 --osds 3 --osd-size 2GiB --preallocate --pool "p:3:$pgs" > /dev/null
ceph osd pool set p pg_autoscale_mode off 2> /dev/null

for id in 0 1 2; do
    address=198.18.0.1$id
    ip netns add "osd$id"
    ip link add name "port$id" type veth peer name eth0 netns "osd$id"
    ip link set "port$id" master hub up
    ip -n "osd$id" address add "$address/24" dev eth0
    ip -n "osd$id" link set eth0 up
    ip -n "osd$id" link set lo up
    [ "$rate" = none ] || tc -n "osd$id" qdisc add dev eth0 root tbf rate "$rate" burst 256k latency 50ms
    pid=$(cat "c/pids/osd.$id.pid")
    kill "$pid"
    flock "c/osd.$id/block" true
    ip netns exec "osd$id" "$kermes" osd --device "c/osd.$id/block" --keyring "c/osd.$id/keyring" --conf "$CEPH_CONF" \
        --listen "$address:6800" --cores 1 >> "c/log/osd.$id.log" 2>&1 &
    until ceph osd dump | grep "^osd.$id up .*$address" > /dev/null; do sleep 0.2; done
done

for _ in $(seq "$rounds"); do
    for scheme in "${schemes[@]}"; do
        ceph osd pool set p replication "$scheme" 2> /dev/null
        for load in "${loads[@]}"; do
            read -r workload bs depth <<< "$load"
            "$kermes" bench rados --pool p --settle 0 --objects 32 --workload "$workload" --bs "$bs" --depth "$depth" \
                --seconds "$seconds" --json | jq .iops >> "$scheme $load"
        done
    done
done

printf '%-24s' "load, size, depth"
printf '%14s' "${schemes[@]}"
for load in "${loads[@]}"; do
    printf '\n%-24s' "$load"
    for scheme in "${schemes[@]}"; do
        printf '%14.1f' "$(jq -s 'sort | .[length / 2 | floor]' "$scheme $load")"
    done
done
echo
