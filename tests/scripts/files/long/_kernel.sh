#!/bin/bash
# The kernel's CephFS client, in a virtual machine. Files and a snapshot are there after a second mount, first with the
# default options, which mean msgr v1, and then with msgr2.
#   _kernel.sh MONITOR USER KEY
set -eu
modprobe ceph
mkdir -p /tmp/files
for mode in "" ",ms_mode=crc"; do
    options="name=$2,secret=$3$mode"
    directory="/tmp/files/with$mode"
    mount -i -t ceph "$1:/" /tmp/files -o "$options"
    mkdir "$directory"
    head -c 30000000 /dev/urandom | tee "$directory/file" | sha256sum >/tmp/sum
    mkdir "$directory/.snap/before"
    echo changed >"$directory/file"
    umount /tmp/files

    mount -i -t ceph "$1:/" /tmp/files -o "$options"
    sha256sum <"$directory/.snap/before/file" | cmp - /tmp/sum
    test "$(cat "$directory/file")" = changed
    rmdir "$directory/.snap/before"
    umount /tmp/files
done
