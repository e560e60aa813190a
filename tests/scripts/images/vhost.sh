# An image as the disk of virtual machines, by `kermes rbd serve --vhost-user-blk`, in the pool rbd of the cluster that
# CEPH_CONF names. Prints PASS or FAIL for each check; fails if one did. Two machines boot, which takes some minutes.
#   CEPH_CONF=d/ceph.conf KERMES=target/debug/kermes KERMES_VM=tests/vm/run bash vhost.sh
# KERMES_VM boots a machine of QEMU: see docs/testing.md.

export CEPH_ARGS='--log-to-stderr=false --err-to-stderr=false'
KERMES=${KERMES:-kermes}
folder=$(mktemp -d)
failed=0

check() {
    local what=$1 said
    shift
    if said=$("$@" 2>&1); then
        echo "PASS $what"
    else
        echo "FAIL $what"
        tail -5 <<< "$said" | sed 's/^/    /'
        failed=1
    fi
}
same() { [ -n "$1" ] && [ "$1" = "$2" ] || { echo "$1"; echo "$2"; return 1; }; }

# The device whose serial number is the image's name.
device() {
    local disk
    for disk in /sys/block/vd*; do
        [ "$(cat "$disk/serial")" = "$1" ] && echo "${disk##*/}"
    done
}

# In the first machine.
fill() {
    set -eu
    modprobe virtio_blk
    disk=$(device vhost)
    echo "queues $(ls "/sys/block/$disk/mq" | wc -l)"
    echo "discards $(cat "/sys/block/$disk/queue/discard_max_bytes")"
    if command -v fio > /dev/null; then
        # Many requests at a time, whose blocks say where they belong.
        fio --name=blocks --filename="/dev/$disk" --direct=1 --ioengine=libaio --rw=randwrite --bs=4k --iodepth=32 \
            --numjobs=2 --size=8M --offset_increment=8M --verify=crc32c --output=/tmp/fio
    fi
    mkfs.ext4 -q "/dev/$disk"
    mkdir -p /tmp/disk
    mount "/dev/$disk" /tmp/disk
    for n in $(seq 20); do
        head -c $((n * 100000)) /dev/urandom > "/tmp/disk/$n"
    done
    sync
    rm /tmp/disk/1?
    fstrim -v /tmp/disk
    (cd /tmp/disk && sha256sum [0-9]* > sums && sha256sum sums)
    umount /tmp/disk
    echo "disk $(sha256sum < "/dev/$disk")"
}

# In the second one, which also has a snapshot.
read_again() {
    set -eu
    modprobe virtio_blk
    disk=$(device vhost) snapshot=$(device vhost@filled)
    e2fsck -fn "/dev/$disk" > /tmp/said 2>&1 || { cat /tmp/said; exit 1; }
    mkdir -p /tmp/disk /tmp/snapshot
    mount "/dev/$disk" /tmp/disk
    (cd /tmp/disk && sha256sum --quiet -c sums && sha256sum sums)
    rm /tmp/disk/2
    umount /tmp/disk
    echo "read-only $(cat "/sys/block/$disk/ro") $(cat "/sys/block/$snapshot/ro")"
    mount -o ro "/dev/$snapshot" /tmp/snapshot
    (cd /tmp/snapshot && sha256sum --quiet -c sums)
    if dd if=/dev/zero of="/dev/$snapshot" bs=4k count=1 oflag=direct 2> /dev/null; then exit 1; fi
    echo "snapshot whole"
}

# serve IMAGE SOCKET
serve() {
    "$KERMES" rbd serve "$1" --vhost-user-blk "$folder/$2" --threads 2 > "$folder/$2.said" 2>&1 &
    servers+=($!)
    for _ in $(seq 100); do
        [ -S "$folder/$2" ] && return
        sleep 0.1
    done
}
# machine FUNCTION SOCKET..: runs it in a machine with these disks.
machine() {
    local function=$1 socket
    local options="-m 2G -object memory-backend-memfd,id=m,size=2G,share=on -numa node,memdev=m"
    shift
    for socket in "$@"; do
        options+=" -chardev socket,id=$socket,path=$folder/$socket"
        options+=" -device vhost-user-blk-pci,chardev=$socket,num-queues=2"
    done
    "$KERMES_VM" -t 400 -Q "$options" -- bash -c "$(declare -f device "$function"); $function"
}
said() { sed -n "s/^$1 //p" "$folder/$2"; }

servers=()
trap 'kill "${servers[@]}" 2> /dev/null; wait; rm -rf "$folder"' EXIT
timeout 60 rbd create --size 256M vhost || exit 1
serve rbd/vhost disk
machine fill disk > "$folder/first" 2>&1
check "a machine has a file system on the image" grep -q '^disk ' "$folder/first"
grep -q '^disk ' "$folder/first" || tail -20 "$folder/first"
check "it has the queues that it asked for" same 2 "$(said queues first)"
check "it frees what is not used" grep -q '/tmp/disk: .* trimmed' "$folder/first"
exported=$(timeout 120 rbd export --no-progress vhost - | sha256sum)
check "the image is what the machine wrote" same "$(said disk first)" "$exported"
check "the object map is right" timeout 60 rbd object-map check --no-progress vhost
check "a snapshot while it is served" timeout 60 rbd snap create --no-progress vhost@filled

serve rbd/vhost@filled snapshot
machine read_again disk snapshot > "$folder/second" 2>&1
check "the next machine reads the files" same "$(grep ' sums$' "$folder/first")" "$(grep ' sums$' "$folder/second")"
check "a snapshot is for reading only" same "0 1" "$(said read-only second)"
check "and shows the files" grep -q '^snapshot whole$' "$folder/second"
grep -q '^snapshot whole$' "$folder/second" || tail -20 "$folder/second"
check "the servers have nothing to complain of" same 2 "$(cat "$folder"/*.said | wc -l)"
kill -TERM "${servers[@]}"
check "they end when they are asked to" timeout 20 tail --pid="${servers[0]}" -f /dev/null
wait
check "their sockets are gone" test ! -e "$folder/disk" -a ! -e "$folder/snapshot"
check "the object map is right at the end" timeout 60 rbd object-map check --no-progress vhost
timeout 60 rbd snap rm --no-progress vhost@filled
timeout 60 rbd rm --no-progress vhost
exit $failed
