#!/bin/bash
# A guest boots from an image through libkermes_rbd.so, in the pool rbd of the cluster that CEPH_CONF names. Its boot
# sector copies the disk's second sector to the third, and turns the machine off with the exit code 33.
set -eu
{
    printf '\x31\xc0\x8e\xc0\xbb\x00\x7e\x30\xf6' # The buffer is at 0:7e00, and the head is 0.
    printf '\xb8\x01\x02\xb9\x02\x00\xcd\x13'     # The BIOS reads sector 2,
    printf '\xb8\x01\x03\xb9\x03\x00\xcd\x13'     # and writes sector 3.
    printf '\xb0\x10\xe6\xf4\xf4'                 # QEMU exits with 2 * 0x10 + 1.
} > boot.raw
truncate -s 510 boot.raw
printf '\x55\xaa' >> boot.raw
head -c 512 /dev/urandom | tee sector >> boot.raw
truncate -s 4M boot.raw
"$KERMES" rbd import --no-progress boot.raw boot

code=0
timeout 120 "$KERMES" run -- qemu-system-x86_64 -nodefaults -display none -no-reboot \
    -device isa-debug-exit,iobase=0xf4 -drive file=rbd:rbd/boot,format=raw,if=virtio || code=$?
if [ "$code" != 33 ]; then
    echo "the guest has ended with $code"
    exit 1
fi
"$KERMES" rbd export --no-progress boot after.raw
cmp --bytes=512 --ignore-initial=0:1024 sector after.raw
