#!/bin/bash
# Encrypted OSDs under systemd and udev, in a virtual machine, because they need a kernel with dm-crypt.
# Without arguments it boots the guest and runs itself there.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
case ${1:-} in
    '') exec "$KERMES_VM" -t 7200 -- "$here/encryption.sh" boot "$KERMES" ;;
    boot)
        # The package's files, and none of the host's services.
        rm -rf /etc/systemd/system/*.wants /etc/ceph /var/lib/kermes /.dockerenv
        : >/etc/fstab
        mkdir /etc/ceph
        strip -o /usr/bin/kermes "$2"
        cp "$here"/../../../deploy/systemd/kermes{*.target,-mon@.service,-osd@.service} /usr/lib/systemd/system/
        sh "$here/../../../deploy/debian/postinst" configure
        modprobe dm-crypt
        echo guest >/etc/hostname
        unshare --pid --fork --mount-proc --propagation shared /lib/systemd/systemd --unit=basic.target &
        until init=$(pgrep -P $!) && nsenter -t "$init" -m -p systemctl -q is-active basic.target 2>/dev/null; do sleep 1; done
        nsenter -t "$init" -m -p udevadm settle --timeout=600
        exec nsenter -t "$init" -m -p "$here/encryption.sh" test "$(readlink -f /dev/vm/data)" "$(readlink -f /dev/vm/data4k)"
        ;;
esac

first=$2 second=$3
cd /root
# Under emulation, a reload of systemd can outlast the default of 25 seconds.
export SYSTEMD_BUS_TIMEOUT=600
trap 'echo "failed in line $LINENO"; journalctl --no-pager -n 30 -u "kermes-*"' ERR
fails() { # REASON COMMAND..
    if "${@:2}" >said 2>&1 || ! grep -q -- "$1" said; then cat said; false; fi
}
# Runs a command to its end, and kills it each time that it begins a second step.
killed() {
    local code=137 line=2
    for _ in {1..30}; do
        code=0
        : >steps
        strace -o /dev/null -P /root/steps -e trace=write -e "inject=write:signal=KILL:when=$line" "$@" 2>>steps || code=$?
        # A run that has only waited gets one more line next time.
        if grep -qv '^waiting' steps; then line=2; else line=$((line + 1)); fi
        cat steps
        ((code == 137)) || break
    done 2>/dev/null
    ((code == 0))
}
# Sends commands as a client with a keyring. The program `ceph` takes too long to start under emulation.
mon() { # NAME KEYRING JSON..
    /usr/bin/python3 -c '
import rados, sys
with rados.Rados(name=sys.argv[1], conffile="", conf={"keyring": sys.argv[2]}) as cluster:
    for command in sys.argv[3:]:
        code, output, status = cluster.mon_command(command, b"")
        assert code == 0, status
        print(output.decode())' "$@"
}
admin() { mon client.admin /etc/ceph/ceph.client.admin.keyring "$@"; }
setting() { echo "{\"prefix\": \"osd pool set\", \"pool\": \"p\", \"var\": \"$1\", \"val\": \"$2\", \"yes_i_really_mean_it\": true}"; }
uuid_of() { cat "/var/lib/kermes/osd.$1/fsid"; }
shut() { systemctl stop "kermes-osd@$1" && cryptsetup close "kermes-$(uuid_of "$1")"; }
reads() { timeout 200 kermes rados -p p get name-that-is-secret - | cmp - object; }
on_disk() { LC_ALL=C grep -qaF -e -that-is-secret "$1"; }
requests() { awk '{ print $1 " reads, " $5 " writes of " $7 " sectors, " $16 " flushes" }' "/sys/class/block/$(basename "$(readlink -f "$1")")/stat"; }

echo '== --all takes the blank disk, and names the other'
kermes cluster bootstrap 10.0.2.15
mkswap -q "$second"
kermes osd add --all --dry-run 2>said
grep "skipped: $second holds swap" said
kermes osd add --all
admin '{"prefix": "osd crush rule create-replicated", "name": "any", "root": "default", "type": "osd"}' \
    '{"prefix": "osd pool create", "pool": "p", "pg_num": 4, "rule": "any", "autoscale_mode": "off"}' \
    "$(setting size 2)" "$(setting min_size 1)"
printf 'data-that-is-secret %s\n' $(seq 4000) >object
kermes rados -p p put name-that-is-secret object
on_disk "$first"

echo '== an encrypted OSD, killed after each step'
blkdiscard --force --zeroout --length 1M "$second"
fails 'without encryption' kermes osd add --encrypt "$first"
killed kermes osd add --encrypt "$second"
until kermes status | grep -q ' 4 active+clean$'; do sleep 2; done
volume=/dev/mapper/kermes-$(uuid_of 1)
on_disk "$volume"
if on_disk "$second"; then false; fi

echo '== the cost'
for device in "$volume" "$second"; do echo "before, $device: $(requests "$device")"; done
kermes rados -p p bench 5 write -b 4096 -t 4 | tail -n 12
for device in "$volume" "$second"; do echo "after, $device: $(requests "$device")"; done

echo '== an OSD is encrypted on its own disk'
systemctl stop kermes-osd@0
# The disk has no discard, and data far from its ends.
echo 0 >"/sys/class/block/${first##*/}/queue/discard_max_bytes"
dd if=object of="$first" bs=4k seek=200001 conv=fsync status=none
kermes osd replace 0 "$first" --encrypt
if on_disk "$first"; then false; fi
until kermes status | grep -q ' 4 active+clean$'; do sleep 2; done
reads

echo '== a lockbox key reads only its own passphrase, and no secret is in a log or a public file'
kermes osd export-keys keys.json
fails 'already exists' kermes osd export-keys keys.json
other="{\"prefix\": \"config-key get\", \"key\": \"dm-crypt/osd/$(uuid_of 0)/luks\"}"
fails 'denied' mon "client.osd-lockbox.$(uuid_of 1)" /var/lib/kermes/osd.1/lockbox.keyring "$other"
fails 'denied' mon osd.1 /var/lib/kermes/osd.1/keyring "$other"
jq -r '.[] | .dmcrypt_key, .cephx_lockbox_secret' keys.json >secrets
{ journalctl --no-pager; admin '{"prefix": "log last", "num": 1000, "channel": "audit"}'; } >logs
if grep -qFf secrets logs; then false; fi
[[ $(find keys.json /var/lib/kermes -type f -perm /077) == '' ]]

echo '== lost keys are imported, and a disk opens without its first header'
admin "{\"prefix\": \"config-key rm\", \"key\": \"dm-crypt/osd/$(uuid_of 1)/luks\"}" \
    "{\"prefix\": \"auth rm\", \"entity\": \"client.osd-lockbox.$(uuid_of 1)\"}"
kermes osd import-keys keys.json | grep 'of 1 disks'
shut 1
dd if=/dev/zero of="$second" bs=4k count=1 oflag=direct status=none
systemctl start kermes-osd@1

echo '== the unit opens the disk, as at boot; so do the offline tools, and a host without its directory'
shut 1
systemctl start kermes-osd@1
shut 1
kermes store fsck --device "$second"
shut 1
rm -r /var/lib/kermes/osd.1
kermes osd add "$second"

echo '== the monitor is rebuilt from the disks and the exported keys'
shut 0
shut 1
systemctl stop kermes-mon@guest
rm -r /var/lib/kermes/mon.guest
rebuild=(kermes mon rebuild --name guest --data /var/lib/kermes/mon.guest --listen 10.0.2.15:3300
    --keyring /etc/ceph/*.keyring /var/lib/kermes/osd.*/keyring --device "$first" "$second")
fails 'is encrypted' "${rebuild[@]}"
kermes store info --device "$first" --disk-keys keys.json
"${rebuild[@]}" --disk-keys keys.json
shut 0
shut 1
systemctl start kermes-mon@guest kermes-osd@0 kermes-osd@1
reads

echo '== a reinstalled host encrypts a replacement too, and the disk that is kept still opens'
until kermes status | grep -q ' 4 active+clean$'; do sleep 2; done
kept=$(uuid_of 1)
systemctl stop kermes-osd@1
rm -r /var/lib/kermes/osd.1
modprobe loop
truncate -s 512M /tmp/disk
third=$(losetup --find --show /tmp/disk)
kermes osd replace 1 "$third"
cryptsetup isLuks "$third"
[[ ! -e /dev/mapper/kermes-$kept ]]
kermes store fsck --device "$second"
cryptsetup close "kermes-$kept"

echo '== a disk grows by a part of a sector'
shut 1
truncate -s +$((64 * 1024 * 1024 + 512)) /tmp/disk
losetup --set-capacity "$third"
kermes store grow --device "$third" | grep 'has grown'
systemctl start kermes-osd@1
shut 1
# An interrupted start has left the mapping that hides that part.
udevadm settle
dmsetup create "kermes-$(uuid_of 1)-aligned" --table "0 8 linear $third 0"
systemctl start kermes-osd@1
kermes osd list | tee said
grep -q "^$second .* retired" said
[[ $(grep -c ' yes ' said) == 3 ]]

echo '== removal makes the disk blank'
admin '{"prefix": "config set", "who": "mon", "name": "mon_allow_pool_size_one", "value": "true"}' "$(setting size 1)"
kermes osd remove 1
[[ $(admin '{"prefix": "config-key ls"}') != *kept* && $(dmsetup ls | wc -l) == 1 ]]
kermes osd add --dry-run "$third"
reads
echo 'no name or data is readable on an encrypted disk'
