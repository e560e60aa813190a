#!/usr/bin/env bash
# Measures the comparisons of docs/performance.md, and writes OUT/TABLE.md for each. Run it as root, in the repository.
#
#   VITASTOR=BUILD SPDK=PATH/nvmf_tgt TRACE=vm.csv xtask/compare/published.sh KERMES OUT [TABLE...]
#
# The tables are the functions below. The OSDs' files take up to 28 GiB in $TMPDIR. ROUNDS and RUN_SECONDS shorten a trial,
# and COMPARE names a program that replaces `cargo xtask compare`.
set -euo pipefail
kermes=$(realpath "$1") out=$(realpath "$2")
shift 2
(($#)) || set -- trace trace_clone guest large_thin database database_256k database_64k aged little_cached no_flushes qemu \
    new replicas coded readers writers nvmeof shares faults pauses rebuild messenger store
read -ra compare <<<"${COMPARE:-cargo xtask compare}"
seconds=${RUN_SECONDS:-10}
runs=(--program "$kermes" --rounds "${ROUNDS:-3}" --seconds "$seconds")

zeroed_file() { # NAME GIB
    dd if=/dev/zero of="$work/$1" bs=4M count=$(($2 * 256)) oflag=direct status=none
    echo "$work/$1"
}

device_without_flushes() { # NAME
    local device
    device=$(losetup --find --show --direct-io=on "$(zeroed_file "$1" 1)") || return
    echo "$device" >>"$work/loops"
    echo "write through" >"/sys/block/${device#/dev/}/queue/write_cache" && echo "$device"
}

vitastor_on() { # DEVICE...
    "${0%/*}/peers/vitastor.sh" "$VITASTOR" "$work/vitastor" 4096 "$@" >/dev/null
}

kermes_with() { # OPTION_OF_DEV_UP...
    "$kermes" dev up --dir "$work/kermes" --osds 3 "$@" >/dev/null
    rbd --conf "$work/kermes/ceph.conf" create --size 512M bench
    cat >"$work/kermes.json" <<END
[{"name": "Kermes", "prefix": ["$kermes", "run", "--no-fallback", "--"], "env": {"CEPH_CONF": "$work/kermes/ceph.conf"},
  "fio": ["--ioengine=rbd", "--clientname=admin", "--pool=rbd", "--rbdname=bench"],
  "pid_files": [$(printf '"%s"\n' "$work"/kermes/pids/osd.*.pid | paste -sd,)]}]
END
}

# A discard punches holes into the file of a loop device, and later writes have to allocate its blocks again.
without_holes() { # OPTION_OF_DEV_UP...
    "$kermes" dev up --dir "$work/kermes" --osds 3 "$@" >/dev/null
    "$kermes" dev down --dir "$work/kermes" >/dev/null
    printf '[osd]\nbdev_enable_discard = false\n' >>"$work/kermes/ceph.conf"
    for file in "$work"/kermes[123]; do dd if="$file" of="$file" bs=4M conv=notrunc oflag=direct status=none; done
}

systems() {
    "${compare[@]}" systems "${runs[@]}" --rest 0 --dir "$work" "$@"
}

beside_vitastor() { # OSDS GIB OPTION...
    local files=()
    for osd in $(seq "$1"); do files+=("$(zeroed_file "vitastor$osd" "$2")"); done
    vitastor_on "${files[@]}"
    systems --osds "$1" --size "$1" --osd-size "$2" "${@:3}" "$work/vitastor/system.json"
}

replay() { # GIB REQUESTS LOADS [SYSTEMS]
    beside_vitastor 1 "$1" --start "${4:-kermes}" --mib 4 --trace "$TRACE" --trace-aligned --trace-requests "$2" --loads "$3"
}

trace() { replay 8 113872 trace,trace-thin; }
# Vitastor's new store aborts in this load.
trace_clone() { META_FORMAT=2 replay 14 60000 trace-clone kermes,ceph; }
guest() { beside_vitastor 1 14 --start kermes --thin-writes 80000 --loads read,clone-read,chain-read,snapshot-write,thin-write; }
large_thin() { beside_vitastor 1 14 --start kermes --thin-writes 80000 --thin-gib 16384 --loads thin-write; }
database() { beside_vitastor 1 14 --start kermes,ceph --mib 3072 --no-prefill --loads clone-database --object-size "${OBJECT_SIZE:-4M}"; }
database_256k() { OBJECT_SIZE=256K database; }
database_64k() { OBJECT_SIZE=64K database; }
aged() { beside_vitastor 1 3 --start kermes --fill 87 --precondition 1 --scatter 60000 --out "$out/aged" --loads write,first-64k,first-pass,write-4m; }
new() { beside_vitastor 1 3 --start kermes,kermes-librbd,ceph --out "$out/new" --loads write-4m,seqread,read,read-1,write,write-1; }
replicas() { beside_vitastor 3 2 --start kermes,ceph --loads write-4m,read,write; }
readers() { beside_vitastor 1 3 --start kermes --fleet one-reader,readers,shared-image,reader-among-light; }
writers() { beside_vitastor 3 2 --start kermes --mib 256 --fleet one-writer,writer-among-light,mixed; }
nvmeof() { "${compare[@]}" nvmeof "${runs[@]}" --spdk "$SPDK" --mib 128; }
faults() { "${compare[@]}" faults --program "$kermes" --start kermes,ceph --out "$out/faults"; }
pauses() { "${compare[@]}" pauses --program "$kermes" --start kermes,ceph,ceph-tuned --out "$out/pauses" | grep '^|'; }

# The image has about 4 MiB of metadata. The caches hold all of it, as much as Vitastor needs, and a third.
little_cached() {
    local file
    file=$(zeroed_file vitastor1 3)
    vitastor_on "$file"
    for bytes in 0 $((4400 << 10)) $((1300 << 10)); do
        echo "seastore_max_cache_size = $bytes"
        systems --start kermes --osd-option "seastore_max_cache_size=$bytes" --fill 87 --precondition 1 --loads read,read-1 "$work/vitastor/system.json"
    done
}

qemu() {
    local bench=(qemu-img bench -f raw -t none -d 1 -c 20000 -s 4k -S 1060864 rbd:rbd/bench)
    kermes_with --osd-size 2GiB --pool rbd:3:32 --preallocate
    systems --loads read-1,write-1 "$work/kermes.json"
    export CEPH_CONF=$work/kermes/ceph.conf
    for _ in $(seq "${ROUNDS:-3}"); do
        echo "20,000 reads on our library: $("$kermes" run --no-fallback -- "${bench[@]}" | tail -n 1)"
        echo "20,000 reads on librbd: $("${bench[@]}" | tail -n 1)"
        echo "20,000 writes on our library: $("$kermes" run --no-fallback -- "${bench[@]}" -w --pattern 1 | tail -n 1)"
        echo "20,000 writes on librbd: $("${bench[@]}" -w --pattern 1 | tail -n 1)"
    done
}

rebuild() {
    "${compare[@]}" rebuild --program "$kermes" --rounds "${ROUNDS:-3}" --dir "$work"
    "${compare[@]}" rebuild --program "$kermes" --rounds "${ROUNDS:-3}" --dir "$work" --mib 512 --object-kib 64
}

no_flushes() {
    local ours=() theirs=()
    for osd in 1 2 3; do
        ours+=("--device=$(device_without_flushes "kermes$osd")")
        theirs+=("$(device_without_flushes "vitastor$osd")")
    done
    vitastor_on "${theirs[@]}"
    without_holes "${ours[@]}" --pool rbd:3:32
    kermes_with "${ours[@]}" --pool rbd:3:32
    systems --mib 128 --loads read-1,read,write-1,write "$work/kermes.json" "$work/vitastor/system.json"
}

coded() {
    kermes_with --osd-size 2GiB --pool rbd:2+1:32 --preallocate
    SCHEME=xor beside_vitastor 3 2 --loads write-4m,read,write "$work/kermes.json"
}

shares() {
    systems --start kermes --mib 256 --neighbours backup,writes
    systems --start kermes --mib 256 --neighbours backup,writes --qos latency=700us
}

messages() { # OPTION_OF_THE_CLIENT SERVER...
    "${@:2}" >&2 &
    server=$!
    sleep 2
    for load in 4k/32 4k/1 4M/4; do
        "$kermes" bench msgr client "$address" --cpu-first 1 --server-pid "$server" --bs "${load%/*}" --depth "${load#*/}" --seconds "$seconds" "$1"
    done
    kill -KILL "$server"
    wait "$server" || server=
}

messenger() {
    address=127.0.0.1:29400
    for option in --mode=bare --mode=crc --busy-poll=200; do
        messages $option "$kermes" bench msgr server --listen $address --cpu-first 0 $option
    done
    { echo "[global]" && printf 'auth_%s_required = none\n' client service cluster; } >"$work/ceph.conf"
    CEPH_CONF=$work/ceph.conf messages --mode=crc target/tools/ceph-18/bin/ceph_perf_msgr_server $address 4 0
}

store() {
    local ours theirs mkfs=--mkfs
    ours=$(zeroed_file store 1) theirs=$(zeroed_file fio 1)
    for load in randread/4k/32 randread/4k/1 randwrite/4k/32 randwrite/4k/1 seqwrite/1M/8; do
        IFS=/ read -r workload bs depth <<<"$load"
        "$kermes" bench store --device "$ours" $mkfs --fill 50 --workload "$workload" --bs "$bs" --depth "$depth" --seconds "$seconds"
        fio --name=disk --filename="$theirs" --ioengine=io_uring --direct=1 --sync=dsync --rw="${workload#seq}" --bs="$bs" --iodepth="$depth" \
            --time_based --runtime="$seconds" | grep IOPS=
        mkfs=
    done
}

clean_up() {
    set +e
    [[ -z $server ]] || kill -KILL "$server"
    [[ ! -d $work/kermes ]] || "$kermes" dev down --dir "$work/kermes" >&2
    [[ ! -d $work/vitastor ]] || cat "$work"/vitastor/*.pid | xargs kill -KILL
    if [[ -f $work/loops ]]; then
        # The setting outlasts the device's file, and the next user may need flushes.
        while read -r device; do echo "write back" >"/sys/block/${device#/dev/}/queue/write_cache"; done <"$work/loops"
        xargs losetup --detach <"$work/loops"
    fi
    rm -r "$work"
}

mkdir -p "$out"
for table; do
    (
        work=$(mktemp -d) server=''
        trap clean_up EXIT
        sync
        "$table" >"$work/printed"
        tee "$out/$table.md" <"$work/printed"
    )
done
