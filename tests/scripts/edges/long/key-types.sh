#!/bin/bash
# Moves a running cluster from aes to aes256k keys as docs/security.md describes it, while Ceph 16 and Ceph 20 write to it.
# Then Ceph 20 and our clients use it in each protocol and mode, and a forced lockout is undone.
set -euo pipefail
[ -n "${CEPH_20:-}" ] || { echo "CEPH_20 is not set"; exit 77; }
ceph16=$(command -v ceph) rados16=$(command -v rados)
export PATH=$CEPH_20/bin:$PATH

dir=$PWD/keys
export CEPH_CONF=$dir/ceph.conf
trap 'touch stop; jobs -p | xargs -r kill' EXIT
up() { python3 -m harness up "$dir" --mons 3 --osds 2 --osd-size 512MiB --pool p:2:4 --port "$PORT" >/dev/null; }
until_true() {
  for _ in $(seq 600); do "$@" && return; sleep 0.3; done
  echo "timed out: $*" && return 1
}
stop() { python3 -m harness stop "$dir" "$1"; }
restart_with() {
  python3 -m harness down "$dir"
  sed -i "s/^\[global\]/&\n$1/" "$CEPH_CONF"
  up
}
refused() {
  local text
  text=$("${@:2}" 2>&1) && { echo "not refused: ${*:2}"; return 1; }
  grep -- "$1" <<<"$text" || { echo "$text"; return 1; }
}
write_pending_key() {
  key=$(ceph auth get-or-create-pending "$1" -f json | jq -er '.[0].pending_key')
  printf '[%s]\n\tkey = %s\n' "$1" "$key" >"$2"
}
aes_keys() {
  ceph auth dump-keys -f json |
    jq -r '.data.secrets[] | select(.auth.key.type_str == "aes") | .entity | "\(.type_str).\(.id)"'
}
aes_keys_are() { [ "$(aes_keys | xargs)" = "$1" ]; }

# One client that lasts: it appends a line whenever it can, and the object must hold all of them in the end.
writer() {
  local name=$1
  "${@:2}" - "$name" <<'PYTHON'
import os, sys, time, rados
name, lines = sys.argv[1], b""
with rados.Rados(conffile=os.environ["CEPH_CONF"], rados_id=name, conf={"keyring": f"{name}.keyring"}) as cluster:
    with cluster.open_ioctx("p") as pool:
        while not os.path.exists("stop"):
            line = b"%d\n" % len(lines)
            pool.append(name, line)
            lines += line
            open(f"{name}.wrote", "w").close()
            time.sleep(0.2)
        assert pool.read(name, len(lines) + 1) == lines
PYTHON
}
both_write() {
  rm -f old.wrote new.wrote
  until_true test -e old.wrote -a -e new.wrote
}

up
"$ceph16" auth get-or-create client.old mon 'allow r' osd 'allow rw' -o old.keyring
"$ceph16" auth get-or-create client.new mon 'allow r' osd 'allow rwx' --key-type aes256k -o new.keyring
grep 'key = AQ' old.keyring && grep 'key = Ag' new.keyring
writer old /usr/bin/python3 &
old=$!
writer new "$CEPH_20/run" python3 &
new=$!
both_write
refused 'would lock out client.admin' ceph mon set auth_allowed_ciphers aes256k

ceph mon set auth_preferred_cipher aes256k
for id in 0 1; do
  write_pending_key osd.$id "$dir/osd.$id/keyring"
  stop osd.$id
  up
  both_write
done
stop mon.c
has_two() { [ "$(ceph quorum_status | jq '.quorum | length')" = 2 ]; }
until_true has_two
refused 'would lock out mon.c' ceph auth rotate mon.
ceph-authtool --create-keyring other-mon --gen-key -n mon. --cap mon 'allow *' >/dev/null
refused 'would lock out mon.c' ceph auth import -i other-mon
refused 'without the key mon.' ceph auth rm mon.
up
until_true ceph auth rotate mon. -o /dev/null
for mon in a b c; do
  stop mon.$mon
  up
done
ceph mon set auth_service_cipher aes256k
ceph auth wipe-rotating-service-keys
both_write
# A restarted OSD sees the tickets again, so these must be new ones.
stop osd.0
up
both_write
"$rados16" --id old --keyring old.keyring -p p stat old
touch stop
wait $old
wait $new

# A follower that sees the first use of a pending key reports it to the leader.
write_pending_key client.old old.keyring
follower=$(ceph quorum_status | jq -r '.quorum_leader_name as $leader | [.monmap.mons[] | select(.name != $leader)][0].public_addrs.addrvec[0].addr')
rados -m "v2:$follower" --id old --keyring old.keyring -p p stat old
until_true aes_keys_are client.admin
write_pending_key client.admin "$(ceph-conf --name client.admin keyring)"
until_true aes_keys_are ''
ceph mon set auth_allowed_ciphers aes256k
ceph mon dump | grep -x 'auth_allowed_ciphers aes256k'
refused 'could not use a key of type aes' ceph auth add client.weak --key-type aes

head -c 1M /dev/urandom >data
for mode in crc secure; do
  sed "s/^\[global\]/&\nms client mode = $mode\nms mon client mode = $mode/" "$CEPH_CONF" >$mode.conf
  rados --conf $mode.conf -p p put $mode data
  CEPH_CONF=$mode.conf "$KERMES" rados -p p get $mode - | cmp - data
done
"$KERMES" rbd import data p/image
"$KERMES" run --no-fallback qemu-img compare -f raw -F raw data rbd:p/image

# The legacy protocol. Signatures are required, until the OSDs are told otherwise.
restart_with 'ms_bind_msgr2 = false'
legacy() { timeout "${patience:-120}" rados -m "v1:127.0.0.1:$PORT" -p p get crc - "$@"; }
legacy --debug-ms 1 --log-file "$PWD/legacy.log" | cmp - data
grep -q -- '--> \[\?v1:.*osd_op(' legacy.log
patience=10 legacy --cephx-sign-messages=false >/dev/null && exit 1
restart_with 'cephx_sign_messages = false'
legacy --cephx-sign-messages=false | cmp - data
legacy | cmp - data

ceph mon set auth_allowed_ciphers aes --yes-i-really-mean-it
refused 'denied' ceph fsid
restart_with 'mon_auth_emergency_allowed_ciphers = aes, aes256k'
ceph mon set auth_allowed_ciphers aes256k --yes-i-really-mean-it
rados -p p get crc - | cmp - data
