#!/usr/bin/env bash
# Measures how one OSD's rate grows with its cores, on a machine with too few CPUs to give each core one.
#
# usage: bench/cores.sh KERMES DIRECTORY [PERCENT [CORES...]]
#
# Each core is limited to PERCENT of a CPU (default 10), so that the cores are the bottleneck, and not the client or the
# device. The limit uses SCHED_DEADLINE, which needs root. The clusters live in DIRECTORY until the script ends.
set -euo pipefail
kermes=${1:?the kermes program} dir=${2:?a directory for the clusters} percent=${3:-10}
counts=("${@:4}")
[ ${#counts[@]} -gt 0 ] || counts=(1 2 4)
period_ns=4000000

# Every core gets the same queue depth, so that its batches are of the same size.
iops_of() {
    CEPH_CONF=$dir/$1/ceph.conf "$kermes" bench rados --pool rbd --settle 0 --objects 128 --workload "$2" --depth $((32 * $1)) --seconds 2 \
        --json 2> /dev/null | jq '.iops | round'
}

trap 'for cores in "${counts[@]}"; do "$kermes" dev down --dir "$dir/$cores" --wipe > /dev/null; done' EXIT
port=24000
for cores in "${counts[@]}"; do
    port=$((port + 200))
    "$kermes" dev up --dir "$dir/$cores" --port $port --web-port $((port + 90)) --osds 1 --cores-per-osd "$cores" --osd-size 4GiB \
        --preallocate --pool rbd:1:64 > /dev/null
    iops_of "$cores" randread > /dev/null
    for thread in $(ps -L -o tid=,comm= -p "$(cat "$dir/$cores/pids/osd.0.pid")" | awk '$2 ~ /^core-/ { print $1 }'); do
        chrt --deadline --reset-on-fork --sched-runtime $((period_ns * percent / 100)) --sched-period $period_ns --pid 0 "$thread"
    done
done
for round in 1 2 3; do
    for cores in "${counts[@]}"; do
        echo "round $round, $cores cores: $(iops_of "$cores" randread) reads and $(iops_of "$cores" randwrite) writes per second"
    done
done
