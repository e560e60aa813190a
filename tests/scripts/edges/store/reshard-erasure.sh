#!/bin/bash
# The chunks of an erasure-coded pool move with their PGs when OSDs get more shards, and fewer again.
set -euo pipefail
export CEPH_CONF=own/ceph.conf

up() {
  python3 -m harness up own --port "$PORT" --web-port $((PORT + 90)) "$@" > /dev/null
}
read_back() {
  for number in 1 2 3 4 5 6; do
    "$KERMES" rados -p coded get "o$number" - | cmp - data
  done
}

up --osds 3 --osd-size 256MiB
ceph osd erasure-code-profile set e21 k=2 m=1 crush-failure-domain=osd
ceph osd pool create coded 4 erasure e21
head -c 300000 /dev/urandom > data
for number in 1 2 3 4 5 6; do
  "$KERMES" rados -p coded put "o$number" data
done

# All OSDs are resharded at once, so no chunk that was left behind could be rebuilt from the others.
python3 -m harness down own
up --cores-per-osd 2
read_back

python3 -m harness down own
for osd in 0 1 2; do
  "$KERMES" store reshard --device "own/osd.$osd/block" --shards 1
done
up --cores-per-osd 1
read_back
