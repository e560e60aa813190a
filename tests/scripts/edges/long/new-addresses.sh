#!/bin/bash
# Three monitors and their OSDs get new addresses while they are off, and keep keys, configuration and data.
# An address that is not in mon host is refused.
set -euo pipefail

dir=$PWD/moved
export CEPH_CONF=$dir/ceph.conf
start() {
  local name=$1
  shift
  "$KERMES" "$@" --conf "$CEPH_CONF" >>"$dir/log/$name.log" 2>&1 &
  echo $! >"$dir/pids/$name.pid"
}
addresses() { ceph mon dump -f json 2>/dev/null | jq -r '.mons[] | "\(.name) \(.public_addrs.addrvec[0].addr)"'; }

"$KERMES" dev up --dir "$dir" --mons 3 --osds 2 --osd-size 256MiB --pool p:2:4 --port "$PORT" --cpu-latency off >/dev/null
key=$(ceph auth get-or-create-key client.app mon 'allow r')
ceph config set osd osd_max_backfills 7
echo data | rados -p p put object -
new=$(addresses | sed 's/127\.0\.0\.1/127.0.0.2/')
python3 -m harness down "$dir"

refusal=$(timeout 60 "$KERMES" mon --name a --data "$dir/mon.a" --listen "127.0.0.2:$PORT" 2>&1) && exit 1
grep 'is not in mon host' <<<"$refusal"

sed -i 's/127\.0\.0\.1/127.0.0.2/g' "$CEPH_CONF"
for id in 0 1; do
  start "osd.$id" osd --device "$dir/osd.$id/block" --keyring "$dir/osd.$id/keyring" \
    --listen "127.0.0.2:$((PORT + 50 + 10 * id))" --cpu-latency off
done
while read -r name address; do
  start "mon.$name" mon --name "$name" --data "$dir/mon.$name" --listen "$address"
done <<<"$new"

[ "$(timeout 120 rados -p p get object -)" = data ]
echo more | timeout 120 rados -p p put other -
for _ in $(seq 120); do
  [ "$(addresses)" = "$new" ] && break
  sleep 1
done
[ "$(addresses)" = "$new" ]
[ "$(ceph auth get-key client.app)" = "$key" ]
[ "$(ceph config get osd osd_max_backfills)" = 7 ]
