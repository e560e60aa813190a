#!/bin/bash
# Clients reach an OSD over RDMA, on a machine with the device DEVICE at ADDRESS: fio on libkermes_rbd.so, `kermes rbd serve`
# and `kermes bench rados`. Every byte is verified, large data moves by RDMA READ, and TCP is the fallback.
#   rdma.sh KERMES DEVICE ADDRESS
set -euo pipefail
kermes=$1 device=$2 address=$3
dir=$(mktemp -d)
cd "$dir"
export CEPH_CONF=$dir/ceph.conf
server=
finish() {
    [ -z "$server" ] || kill "$server"
    "$kermes" dev down --dir "$dir" > /dev/null
    rm -rf "$dir"
}
trap finish EXIT
"$kermes" dev up --dir "$dir" --host "$address" --osds 1 --osd-size 512MiB --pool rbd:1:4 --cpu-latency off > /dev/null
# The OSD starts again as the manual says for clients.
pid=$(cat pids/osd.0.pid)
kill "$pid"
tail --pid="$pid" -f /dev/null
"$kermes" osd --device osd.0/block --keyring osd.0/keyring --conf "$CEPH_CONF" --listen "$address:21410" --cpu-latency off \
    --rdma-device "$device" --rdma-timeout 17 --metrics-listen 127.0.0.1:21490 >> log/osd.0.log 2>&1 &
echo $! > pids/osd.0.pid
"$kermes" rbd create --size 8M disk

metric() {
    exec 3<> /dev/tcp/127.0.0.1/21490
    printf 'GET /metrics HTTP/1.1\r\nHost: osd\r\nConnection: close\r\n\r\n' >&3
    awk -v name="kermes_rdma_$1{" 'index($0, name) == 1 { print $2 }' <&3
}
received() { echo $(($(metric copied_bytes) + $(metric direct_bytes))); }
# Runs a command, which must move at least BYTES to the OSD over RDMA. It gets three attempts, because a busy
# emulator may set a connection up so slowly that the client falls back to TCP.
over_rdma() {
    local bytes=$1 before
    shift
    for _ in 1 2 3; do
        before=$(received)
        "$@"
        [ "$(received)" -lt $((before + bytes)) ] || return 0
    done
    echo "not over RDMA: $*"
    exit 1
}
verified_by_fio() {
    "$kermes" run -- fio --name=job --ioengine=rbd --pool=rbd --rbdname=disk --clientname=admin --rw=randwrite \
        --bsrange=4k-512k --io_size=2M --iodepth=8 --verify=crc32c --verify_state_save=0 --output=fio
}
verified_by_nbd() {
    rm -f served
    "$kermes" rbd serve disk --nbd "$dir/socket" --busy-poll-us 0 --transport rdma --rdma-device "$device" > served &
    server=$!
    timeout 120 sh -c 'until [ -s served ]; do sleep 0.2; done'
    qemu-io -f raw -c 'write -P 7 0 1M' -c 'read -P 7 0 1M' "nbd+unix:///?socket=$dir/socket" > /dev/null
    kill "$server"
    wait "$server"
    server=
}
verified_by_bench() {
    "$kermes" bench rados --pool rbd --settle 0 --workload randwrite --bs 64k --objects 1 --depth 4 --seconds 2 \
        --verify --cpu-latency off --transport rdma --rdma-device "$device" > /dev/null
}

over_rdma $((1 << 20)) verified_by_nbd
over_rdma $((1 << 16)) verified_by_bench
printf '[client]\nkermes transport = rdma\nms async rdma device name = %s\n' "$device" >> "$CEPH_CONF"
over_rdma $((2 << 20)) verified_by_fio
[ "$(metric offered_direct_bytes)" -gt 0 ]
[ "$(metric direct_bytes)" -gt "$(metric copied_bytes)" ]
sed -i "\$s/$device/absent0/" "$CEPH_CONF"
verified_by_fio 2> errors
grep -q 'connections go over TCP' errors
echo "clients verified their data over RDMA, and over TCP without a device"
