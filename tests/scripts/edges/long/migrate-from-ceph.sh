#!/bin/bash
# Moving in from a running Ceph 20 that allows only aes256k keys, as docs/moving-in.md describes it: `kermes rados` uses that
# cluster, its keys are imported, and `rbd migration` copies an image with its snapshots while the copy is in use.
set -euo pipefail
[ -n "${CEPH_20:-}" ] || { echo "CEPH_20 is not set"; exit 77; }
export PATH=$CEPH_20/bin:$PATH

daemons=()
stop_ceph() {
  [ ${#daemons[@]} = 0 ] || kill -KILL "${daemons[@]}"
  wait
  daemons=()
}
trap stop_ceph EXIT
old() { "$1" --conf "$PWD/old.conf" "${@:2}"; }
start() {
  "$@" --conf "$PWD/old.conf" -f >>daemons.log 2>&1 &
  daemons+=($!)
}

fsid=$(cat /proc/sys/kernel/random/uuid)
cat >old.conf <<CONF
[global]
fsid = $fsid
mon host = v2:127.0.0.1:$PORT
public addr = 127.0.0.1
ms bind msgr1 = false
ms bind port min = $((PORT + 10))
ms bind port max = $((PORT + 40))
keyring = $PWD/old.keyring
run dir = $PWD
admin socket = ""
log file = ""
mon cluster log file = ""
crash dir = $PWD
mon data = $PWD/mon
mon data avail crit = 0
mon allow pool size one = true
osd data = $PWD/osd
osd objectstore = memstore
osd pool default size = 1
osd crush chooseleaf type = 0
[client.migration]
keyring = $PWD/old.client.migration.keyring
CONF
ceph-authtool --create-keyring old.keyring --gen-key -n mon. --cap mon 'allow *'
ceph-authtool old.keyring --gen-key -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
ceph-authtool old.keyring --gen-key -n osd.0 --cap mon 'allow profile osd' --cap osd 'allow *'
monmaptool --create --fsid "$fsid" --addv a "[v2:127.0.0.1:$PORT]" monmap
old ceph-mon --mkfs -i a --monmap monmap --keyring old.keyring
start ceph-mon -i a
uuid=$(cat /proc/sys/kernel/random/uuid)
old ceph osd create "$uuid"
mkdir osd
old ceph-osd -i 0 --mkfs --osd-uuid "$uuid"
start ceph-osd -i 0
old ceph osd pool create rbd 4
old rbd pool init rbd
old ceph mon dump | grep -x 'auth_allowed_ciphers aes256k'

# Our client with Ceph's daemons.
head -c 3M /dev/urandom >object
for mode in crc secure; do
  sed "s/^\[global\]/&\nms client mode = $mode\nms mon client mode = $mode/" old.conf >$mode.conf
  CEPH_CONF=$mode.conf "$KERMES" rados -p rbd put $mode object
  CEPH_CONF=$mode.conf "$KERMES" rados -p rbd get $mode - | cmp - object
  old rados -p rbd get $mode - | cmp - object
done

# A client keeps its key.
old ceph auth get-or-create client.app mon 'profile rbd' osd 'profile rbd pool=rbd' >/dev/null
old ceph auth get client.app -o app.keyring
ceph auth import -i app.keyring
app=(--id app --keyring app.keyring)

# An image with holes and two snapshots.
old rbd create vm --size 40M
old rbd bench vm --io-type write --io-pattern rand --io-size 20K --io-total 2M
old rbd snap create vm@first
old rbd bench vm --io-type write --io-pattern seq --io-size 1M --io-total 6M
old rbd snap create vm@move
for snap in first move; do old rbd export vm@$snap $snap.img; done
cmp -s first.img move.img && exit 1

old ceph auth get-or-create client.migration mon 'profile rbd' osd 'profile rbd-read-only pool=rbd' \
  -o old.client.migration.keyring
source='{"type": "native", "cluster_name": "old", "client_name": "client.migration",
  "pool_name": "rbd", "image_name": "vm", "snap_name": "move"}'
rbd "${app[@]}" migration prepare --import-only --source-spec "$source" rbd/vm

# The image is in use before it is copied: reads come from Ceph, and writes stay in Kermes.
rbd "${app[@]}" export vm - | cmp - move.img
head -c 5000 /dev/urandom >written
cp move.img expected.img
dd if=written of=expected.img bs=1 seek=4000 conv=notrunc status=none
{
  printf 'rbd diff v1\nw\xa0\x0f\0\0\0\0\0\0\x88\x13\0\0\0\0\0\0'
  cat written
  printf e
} | rbd "${app[@]}" import-diff - vm
rbd "${app[@]}" migration execute vm
rbd "${app[@]}" migration commit vm
old rbd export vm - | cmp - move.img
stop_ceph

"$KERMES" rbd "${app[@]}" export vm - | cmp - expected.img
for snap in first move; do rbd "${app[@]}" export vm@$snap - | cmp - $snap.img; done
