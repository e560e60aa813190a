#!/usr/bin/env bash
# Starts Vitastor with the settings of the published figures, and writes DIR/system.json for `cargo xtask compare systems`.
#
#   vitastor.sh BUILD DIR IMAGE_MIB DEVICE...
#
# BUILD is Vitastor's CMake build directory, and DIR is created. Each DEVICE becomes an OSD, and loses its contents: a zeroed
# file, or a zeroed block device without a volatile cache. The pool has a replica on each. To stop: kill $(cat DIR/*.pid)
# SCHEME=xor makes it a pool with one parity chunk, and META_FORMAT=2 selects Vitastor's older store.
set -euo pipefail
build=$(realpath "$1") dir=$(realpath "$2") mib=$3
shift 3
mkdir "$dir"
port=${PORT:-29379}
etcd=http://127.0.0.1:$port
cli="$build/src/cmd/vitastor-cli --config_path $dir/conf"
put() { ETCDCTL_API=3 etcdctl --endpoints="$etcd" --command-timeout=60s put "/vitastor/$1" "$2" >/dev/null; }

etcd --data-dir "$dir/etcd" --listen-client-urls "$etcd" --advertise-client-urls "$etcd" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --max-txn-ops=100000 >"$dir/etcd.log" 2>&1 &
echo $! >"$dir/etcd.pid"
# Zero-copy sends are slower on loopback.
global='"immediate_commit": "all", "min_zerocopy_send_size": -1'
put config/global "{$global}"
echo "{\"etcd_address\": \"127.0.0.1:$port\", $global}" >"$dir/conf"
put config/pools "{\"1\": {\"name\": \"rbd\", \"scheme\": \"${SCHEME:-replicated}\", \"pg_size\": $#, \"pg_minsize\": $#,
    \"pg_count\": 32, \"failure_domain\": \"osd\", \"immediate_commit\": \"all\"}}"

for osd in $(seq $#); do
    device=${!osd}
    if [[ -b $device ]]; then io=direct; else io=directsync; fi
    "$build/src/osd/vitastor-osd" --config_path "$dir/conf" --osd_num "$osd" --bind_address 127.0.0.1 \
        --data_device "$device" --meta_format "${META_FORMAT:-3}" --data_io $io --disable_data_fsync 1 --immediate_commit all \
        --data_csum_type crc32c --csum_block_size 4096 \
        --journal_offset 0 --meta_offset $((32 << 20)) --data_offset $((96 << 20)) >"$dir/osd$osd.log" 2>&1 &
    echo $! >"$dir/osd$osd.pid"
done

# No monitor runs, so the PGs are placed here.
pgs=$(for pg in $(seq 32); do echo "\"$pg\": {\"osd_set\": [$(seq -s, $#)], \"primary\": $((pg % $# + 1))}"; done | paste -sd,)
put pg/config "{\"items\": {\"1\": {$pgs}}}"
$cli create -s "${mib}M" bench
for number in {0..15}; do $cli create -s "${mib}M" "fleet$number"; done

engine="\"--ioengine=$build/src/client/libfio_vitastor.so\", \"--conf=$dir/conf\""
cat >"$dir/system.json" <<END
[{"name": "Vitastor", "pids": [$(cat "$dir"/osd*.pid | paste -sd,)], "fio": [$engine, "--image=bench"],
  "fleet": [$engine, "--image=fleet{}"],
  "images": {"fio": [$engine, "--image={image}"],
    "create": "$cli create -s {mib}M {image}",
    "snapshot": "$cli snap-create {image}@{snapshot}",
    "clone": "$cli create -s {mib}M --parent {parent}@{snapshot} {image}",
    "remove": "$cli rm {image}@s0 {image} || $cli rm {image}"}}]
END
