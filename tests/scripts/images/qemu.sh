# Disks of QEMU in the pool rbd of the cluster that CEPH_CONF names: made, copied, compared, and as they were after a
# rollback. Ends at the first command that fails.
set -eu
disk() { echo "rbd:rbd/$1:conf=$CEPH_CONF"; }

if qemu-img info "$(disk none)" 2>&1 | grep -q 'Unknown protocol'; then
    echo "QEMU has no driver for images: Debian's package qemu-block-extra"
    exit 0
fi
qemu-img create -q -f raw "$(disk q)" 32M
qemu-io -f raw -c 'write -P 0x11 0 8M' -c 'write -P 0x22 8M 4M' -c flush "$(disk q)" > /dev/null
rbd snap create --no-progress q@s
qemu-io -f raw -c 'write -P 0x33 4M 6M' -c 'discard 0 4M' -c 'write -P 0x44 12345 54321' "$(disk q)" > /dev/null
qemu-img convert -f raw -O qcow2 "$(disk q)" copy.qcow2
qemu-img convert -f qcow2 -O raw copy.qcow2 "$(disk r)"
qemu-img compare -f raw -F raw "$(disk q)" "$(disk r)" > /dev/null
qemu-img bench -f raw -t none -c 2000 -d 16 -w "$(disk r)" > /dev/null
if qemu-img compare -f raw -F raw "$(disk q)" "$(disk r)" > /dev/null; then
    echo "images that differ are told to be the same"
    exit 1
fi
rbd snap rollback --no-progress q@s
patterns=$(qemu-io -f raw -c 'read -P 0x11 0 8M' -c 'read -P 0x22 8M 4M' -c 'read -P 0 12M 20M' "$(disk q)")
if [[ $patterns == *failed* ]]; then
    echo "after a rollback: $patterns"
    exit 1
fi
rbd snap purge --no-progress q
rbd rm --no-progress q
rbd rm --no-progress r
rm copy.qcow2
echo "QEMU's disks are what was written"
