# The kernel's rbd driver, in a virtual machine: an image of a cluster outside has a file system, whose files are there
# when it is mapped again.
#   kernel.sh MONITOR KEY IMAGE
set -eu
modprobe rbd
map() {
    echo "$1 name=admin,secret=$2,ms_mode=crc rbd $3 -" > /sys/bus/rbd/add_single_major
    timeout 20 sh -c 'until [ -b /dev/rbd0 ]; do sleep 0.1; done'
}
unmap() {
    umount /tmp/image
    echo 0 > /sys/bus/rbd/remove_single_major
}
mkdir -p /tmp/image
map "$@"
mkfs.ext4 -q /dev/rbd0
mount /dev/rbd0 /tmp/image
head -c 30000000 /dev/urandom | tee /tmp/image/file | sha256sum > /tmp/sum
unmap
map "$@"
e2fsck -fn /dev/rbd0 > /tmp/said 2>&1 || { cat /tmp/said; exit 1; }
mount /dev/rbd0 /tmp/image
sha256sum < /tmp/image/file | cmp - /tmp/sum
fstrim /tmp/image
unmap
echo "the kernel's driver has a file system on an image"
