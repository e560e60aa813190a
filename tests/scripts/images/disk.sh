# The disk with serial number "image" of a virtual machine, which is killed.
#   disk.sh fill      makes a file system and files on it, and names each that is stored, until it is killed
#   disk.sh check N   the file system is whole, and has the first N files
set -eu
modprobe virtio_blk
for disk in /sys/block/vd*; do
    [ "$(cat "$disk/serial")" = image ] && device=/dev/${disk##*/}
done
content() { yes "line of file $1" | head -c $((200000 + $1)); }

mkdir -p /tmp/image
if [ "$1" = fill ]; then
    mkfs.ext4 -q "$device"
    mount "$device" /tmp/image
    for n in $(seq 10000); do
        content "$n" | dd of="/tmp/image/$n" bs=64K conv=fsync status=none
        echo "stored $n"
    done
fi
# The journal is replayed; after that there is nothing to mend.
e2fsck -p "$device" > /tmp/said 2>&1 || { cat /tmp/said; exit 1; }
e2fsck -fn "$device" > /tmp/said 2>&1 || { cat /tmp/said; exit 1; }
mount "$device" /tmp/image
for n in $(seq "$2"); do
    content "$n" | cmp - "/tmp/image/$n"
done
echo "all $2 files are there"
