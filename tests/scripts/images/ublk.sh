# `kermes rbd serve --ublk`, in a virtual machine: an image of a cluster outside has a file system, whose files are
# there when it is served again.
#   ublk.sh KERMES MONITOR KEY IMAGE
set -eu
kermes=$1 image=$4
export CEPH_CONF=/tmp/ceph.conf
printf '[global]\nmon host = %s\nkeyring = /tmp/keyring\n' "$2" > $CEPH_CONF
(umask 077; printf '[client.admin]\nkey = %s\n' "$3" > /tmp/keyring)
modprobe ublk_drv
serve() {
    rm -f /tmp/served
    "$kermes" rbd serve "$image" --ublk --threads 2 "$@" > /tmp/served 2> /tmp/warned &
    timeout 60 sh -c 'until grep -qs ublkb /tmp/served; do sleep 0.1; done'
    disk=$(grep -o '/dev/.*' /tmp/served)
}
stop() {
    kill $!
    wait $!
    [ ! -e "$disk" ]
    [ ! -e "${disk/ublkb/ublkc}" ]
}
mkdir -p /tmp/image
serve
[ "$(ls "/sys/block/${disk#/dev/}/mq" | wc -l)" -gt 1 ]
[ "$(blockdev --getpbsz "$disk")" = 4096 ]
mkfs.ext4 -q "$disk"
mount "$disk" /tmp/image
head -c 30000000 /dev/urandom | tee /tmp/image/file | sha256sum > /tmp/sum
fstrim /tmp/image
umount /tmp/image
stop
serve --read-only
[ "$(blockdev --getro "$disk")" = 1 ]
e2fsck -fn "$disk" > /tmp/said 2>&1 || { cat /tmp/said; exit 1; }
mount -o ro "$disk" /tmp/image
sha256sum < /tmp/image/file | cmp - /tmp/sum
umount /tmp/image
stop
serve
blkdiscard -f --zeroout --length 1M "$disk" 2> /dev/null
blkdiscard -f --offset 1M "$disk" 2> /dev/null
cmp -n 64M "$disk" /dev/zero
# A kernel that can resize the device does so, and with another the server warns.
"$kermes" rbd resize --size 512M "$image" 2> /dev/null
if printf '6.16\n%s\n' "$(uname -r)" | sort -VC; then
    timeout 60 sh -c "until [ \$(blockdev --getsize64 $disk) = $((512 << 20)) ]; do sleep 0.1; done"
    dd if=/dev/urandom of="$disk" bs=1M seek=511 count=1 oflag=direct status=none
else
    timeout 60 sh -c 'until grep -q "keeps its size" /tmp/warned; do sleep 0.1; done'
fi
stop
# After a kill the disk keeps its name, although a lower number is free. A live server keeps its own.
serve --read-only
lower=$!
serve --read-only
name=$disk
kill $lower
wait $lower
kill -KILL $!
wait $! || true
serve --read-only
[ "$disk" = "$name" ]
cmp -n 1M "$disk" /dev/zero
# A disk that is still open cannot give up its number, and does not keep the next server from starting.
exec 3< "$disk"
kill -KILL $!
wait $! || true
serve --read-only
[ "$disk" != "$name" ]
stop
