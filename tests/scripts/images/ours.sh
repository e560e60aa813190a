# Block images with `kermes rbd` and with Debian's `rbd` in turn, in the pool rbd of the cluster that CEPH_CONF names:
# each reads, changes and removes what the other made. Prints PASS or FAIL for each check; fails if one did.
#   CEPH_CONF=d/ceph.conf KERMES=target/debug/kermes bash ours.sh
# A pool `data` is used for the data of some images if there is one.

export CEPH_ARGS='--log-to-stderr=false --err-to-stderr=false' TZ=UTC
KERMES=${KERMES:-kermes}
failed=0

k() { timeout 240 "$KERMES" rbd "$@"; }
r() { timeout 240 rbd "$@"; }

verdict() {
    if [ "$1" = 0 ]; then echo "PASS $2"; else echo "FAIL $2"; failed=1; fi
}
# check WHAT COMMAND..: the command succeeds.
check() {
    local what=$1 said code
    shift
    said=$("$@" 2>&1)
    code=$?
    verdict $code "$what"
    [ $code = 0 ] || tail -2 <<< "$said" | sed 's/^/    /'
}
# fails CODE ARGUMENTS..: both refuse, with this exit code.
fails() {
    local code=$1
    shift
    r "$@" > /dev/null 2>&1
    local theirs=$?
    k "$@" > /dev/null 2>&1
    local ours=$?
    [ $theirs = "$code" ] && [ $ours = "$code" ]
    verdict $? "$* is refused with $code (rbd $theirs, kermes $ours)"
}
# same ARGUMENTS..: both say the same. Debian's rbd aborts now and then while it ends, and is asked again.
same() {
    local theirs ours
    for _ in 1 2 3 4 5; do
        theirs=$(r "$@" 2>&1)
        [ $? -lt 128 ] && break
    done
    theirs=$(sed 's/ *$//' <<< "$theirs")
    ours=$(k "$@" 2>&1 | sed 's/ *$//')
    [ "$theirs" = "$ours" ]
    verdict $? "$*"
    [ "$theirs" = "$ours" ] || diff <(echo "$theirs") <(echo "$ours") | sed 's/^/    /'
}
same_everywhere() {
    same info "$1"
    same info "$1" --format json
}
sum() { r export --no-progress "$1" - 2> /dev/null | sha256sum | cut -c1-16; }
# The image that rbd wrote has the bytes that it had before.
holds() {
    [ "$(sum "$1")" = "$2" ]
    verdict $? "$1 has its bytes"
}
fill() { r bench --io-type write --io-size 64K --io-total "${2:-4M}" --io-pattern rand "$1" > /dev/null 2>&1; }

check 'kermes: pool init' k pool init rbd
has_data_pool=$(rados lspools 2> /dev/null | grep -cx data)
rados -p rbd ls | sort > objects.before

# Made by kermes, used by rbd.
check 'kermes: create' k create --size 64M a
same_everywhere a
check 'rbd: write' fill a
check 'rbd: object map is right' r object-map check --no-progress a
check 'kermes: create with small objects and stripes' \
    k create --size 8M --object-size 64K --stripe-unit 16K --stripe-count 4 striped
same_everywhere striped
check 'rbd: write in stripes' fill striped
striped=$(sum striped)
[ "$has_data_pool" = 0 ] || {
    check 'kermes: create with a data pool' k create --size 8M --data-pool data apart
    same_everywhere apart
    check 'rbd: write to the data pool' fill apart
    check 'kermes: rm with a data pool' k rm apart
    [ "$(rados -p data ls | grep -vxc rbd_info)" = 0 ]
    verdict $? 'nothing is left in the data pool'
}
check 'kermes: create with one feature' k create --size 8M --image-feature layering plain
same_everywhere plain
before=$(sum a)

# Snapshots, made and removed by either.
check 'kermes: snap create' k snap create a@one
fill a
after=$(sum a)
holds a@one "$before"
check 'rbd: snap create' r snap create --no-progress a@two
check 'rbd: object map with snapshots' r object-map check --no-progress a@one
same snap ls a
same snap ls a --format json
same snap ls --all a --format json
same ls -l
same ls -l --format json
fails 17 snap create a@one
fails 2 snap rm a@none
check 'kermes: snap rollback' k snap rollback a@one
holds a "$before"
check 'rbd: object map after rollback' r object-map check --no-progress a
holds a@two "$after"
check 'rbd: snap rollback' r snap rollback --no-progress a@two
check 'kermes: snap rename' k snap rename a@two a@three
fails 39 rm a

# Clones.
fails 22 clone a@one early
check 'kermes: snap protect' k snap protect a@one
same_everywhere a@one
check 'kermes: clone' k clone a@one c
check 'rbd: clone' r clone a@one d
same_everywhere c
same_everywhere d
same children a@one
same children a@one --format json
same ls -l --format json
holds c "$before"
fails 16 snap unprotect a@one
fails 16 snap rm a@one
check 'rbd: write to a clone' fill c
written=$(sum c)
check 'kermes: snap create of a clone' k snap create c@kept
check 'kermes: flatten' k flatten c
same_everywhere c
holds c "$written"
holds c@kept "$written"
check 'rbd: object map of a flat clone' r object-map check --no-progress c
check 'kermes: snap rm of a clone' k snap rm c@kept
check 'rbd: flatten' r flatten --no-progress d
fails 22 flatten d
holds d "$before"
check 'rbd: clone' r clone a@one e
check 'kermes: rm of a clone' k rm e
check 'kermes: rm of a clone that rbd made flat' k rm d
check 'kermes: rm of a flat clone' k rm c
check 'kermes: snap unprotect' k snap unprotect a@one
check 'kermes: snap rm' k snap rm a@one
holds a@three "$after"
check 'kermes: snap purge' k snap purge a
same snap ls a --format json
check 'rbd: object map after snapshots' r object-map check --no-progress a

# Size, name, features.
fails 22 resize --size 8M a
check 'kermes: resize to less' k resize --size 5M --allow-shrink a
same_everywhere a
check 'kermes: resize to more' k resize --size 100M a
same_everywhere a
check 'rbd: object map after resize' r object-map check --no-progress a
[ "$(r export --no-progress a - 2> /dev/null | tail -c +$((5 * 1024 * 1024 + 1)) | tr -d '\0' | wc -c)" = 0 ]
verdict $? 'what was cut off reads as zeros'
check 'kermes: resize of stripes to less' k resize --size 3000K --allow-shrink striped
[ "$(r export --no-progress striped - 2> /dev/null | wc -c)" = 3072000 ]
verdict $? 'stripes are cut off'
fails 17 create --size 1G a
fails 2 info none
check 'kermes: mv' k mv a b
fails 17 mv b plain
same ls
same ls --format json
check 'kermes: feature disable' k feature disable b object-map fast-diff
same_everywhere b
check 'kermes: feature enable' k feature enable b object-map fast-diff
same_everywhere b
check 'rbd: object-map rebuild' r object-map rebuild --no-progress b
same_everywhere b
fails 22 feature disable b exclusive-lock

# A client that has an image open hears of changes.
mkfifo input
rbd watch b <> input > watched 2>&1 &
watch=$!
for _ in $(seq 2400); do r status b | grep -q watcher= && break; sleep 0.1; done
same status b
check 'kermes: snap create while the image is open' k snap create b@heard
for _ in $(seq 2400); do grep -q 'received notification' watched && break; sleep 0.1; done
grep -q 'received notification' watched
verdict $? 'a client that has the image open hears of it'
kill $watch
for _ in $(seq 2400); do r status b | grep -q watcher= || break; sleep 0.1; done
check 'kermes: snap rm' k snap rm b@heard

# Locks, keys and values.
check 'kermes: image-meta set' k image-meta set b key 'a value'
same image-meta ls b
same image-meta ls b --format json
same image-meta get b key
check 'kermes: image-meta remove' k image-meta remove b key
fails 2 image-meta get b key
check 'kermes: config image set' k config image set b rbd_cache false
same config image get b rbd_cache
check 'kermes: config image remove' k config image remove b rbd_cache
check 'kermes: lock add' k lock add b mine
same lock ls b
same lock ls b --format json
same ls -l
check 'kermes: lock rm' k lock rm b mine "$(r lock ls b --format json | grep -o 'client\.[0-9]*')"
same lock ls b --format json
same status b

# Files and copies.
fill b
b=$(sum b)
[ "$(k export b - | sha256sum | cut -c1-16)" = "$b" ]
verdict $? 'kermes: export to stdout'
check 'kermes: export' k export b exported
[ "$(sha256sum < exported | cut -c1-16)" = "$b" ]
verdict $? 'the file has the bytes of the image'
check 'kermes: import' k import exported imported
same info imported
holds imported "$b"
check 'rbd: object map of what was imported' r object-map check --no-progress imported
r export --no-progress b - 2> /dev/null | k import - piped
verdict $? 'kermes: import from stdin'
same info piped
holds piped "$b"
check 'kermes: cp' k cp b copied
same info copied
holds copied "$b"
fails 17 cp b copied
for image in imported piped copied; do check "kermes: rm $image" k rm $image; done
rm -f exported

# Deep copies: of an image that shrinks and grows between its snapshots, and of a clone that does.
k create --size 16M own && fill own && k snap create own@base && k snap protect own@base && k clone own@base cloned
for image in cloned own; do
    fill $image 256K && k snap create $image@one && k image-meta set $image owner me
    k resize --no-progress --allow-shrink --size 5M $image && k resize --size 24M $image && k snap create $image@two
    verdict $? "$image shrinks and grows"
    fill $image 256K
    check "kermes: deep cp $image" k deep cp $image deep
    for at in @one @two ''; do holds deep$at "$(sum $image$at)"; done
    check 'rbd: the deep copy has the metadata' r image-meta get deep owner
    check 'rbd: object map of the deep copy' r object-map check --no-progress deep
    for gone in deep $image; do
        [ $image = cloned ] || check "rbd: $gone@base is protected" r snap unprotect $gone@base
        k snap purge $gone && k rm $gone
    done
done

# How much space images take: by object maps, by objects, by bytes.
check 'rbd: create' r create --size 30M usage
check 'kermes: create without object map' k create --size 30M --image-feature layering mapless
check 'kermes: create with stripes' k create --size 10M --stripe-unit 64K --stripe-count 3 wide
for image in usage mapless wide; do
    fill $image 1M
    check 'kermes: snap create' k snap create $image@one
    check 'rbd: snap create' r snap create --no-progress $image@two
    r bench --io-type write --io-size 4K --io-total 64K $image > /dev/null 2>&1
    same du $image
    same du $image --format json
    same du --exact $image
    same du $image@two
    same du --from-snap one $image
done
same du
same du --format json
same du --merge-snapshots
same du --exact
check 'kermes: resize to less' k resize --size 5M --allow-shrink usage
same du usage
check 'rbd: resize to more' r resize --no-progress --size 20M usage
same du --exact usage
fails 2 du none
fails 2 du usage@none
fails 22 du --from-snap one
for image in usage mapless wide; do
    k snap purge $image
    check "kermes: rm $image" k rm $image
done

# What has changed, in files: either writes them, and either changes an image by them.
le64() { for byte in 0 1 2 3 4 5 6 7; do printf "\\x$(printf %02x $(($1 >> 8 * byte & 255)))"; done; }
# discard IMAGE OFFSET LENGTH
discard() { { printf 'rbd diff v1\nz'; le64 "$2"; le64 "$3"; printf e; } | r import-diff --no-progress - "$1"; }
# changes FROM TO WRITER READER: one step of `copy`, which follows `source` from snapshot to snapshot.
changes() {
    $3 export-diff --no-progress ${1:+--from-snap "$1"} source@"$2" changes && $4 import-diff --no-progress changes copy &&
        [ "$(sum copy@"$2")" = "$(sum source@"$2")" ]
    verdict $? "$kind: changes from '$1' to '$2', written by $3 and read by $4"
    rm -f changes
}
check 'rbd: create' r create --size 20M base
fill base 2M
check 'rbd: snap create' r snap create --no-progress base@one
check 'rbd: snap protect' r snap protect base@one
for kind in plain mapless wide clone; do
    case $kind in
        plain) r create --size 20M source ;;
        mapless) k create --size 20M --image-feature layering source ;;
        wide) k create --size 20M --stripe-unit 64K --stripe-count 3 source ;;
        clone) k clone base@one source ;;
    esac
    verdict $? "create: $kind"
    [ $kind = clone ] || fill source 2M
    check "$kind: snap create" k snap create source@one
    check "$kind: discard of objects" discard source 4194304 8388608
    check "$kind: discard of a part" discard source 100000 300000
    fill source 512K
    check "$kind: snap create" r snap create --no-progress source@two
    check "$kind: resize to less" r resize --no-progress --allow-shrink --size 9M source
    check "$kind: snap create" r snap create --no-progress source@small
    check "$kind: resize to more" r resize --no-progress --size 25M source
    fill source 512K
    check "$kind: snap create" k snap create source@three
    fill source 256K
    for pair in 'k r' 'r k' 'k k'; do
        r create --size 1M copy
        changes '' one $pair
        changes one two $pair
        changes two small $pair
        changes small three $pair
        # Over all of it: what was cut off in between are zeros.
        r snap rollback --no-progress copy@one
        r snap rm --no-progress copy@three
        changes one three $pair
        k export-diff --from-snap three source - | r import-diff --no-progress - copy
        [ "$(sum copy)" = "$(sum source)" ]
        verdict $? "$kind: changes since the last snapshot, through a pipe"
        [ $kind != plain ] && [ $kind != wide ] || check "$kind: object map" r object-map check --no-progress copy
        r snap purge --no-progress copy
        r rm --no-progress copy
    done
    # With object maps, of whole objects; without them, of bytes. Otherwise the records differ, but not what they say.
    case $kind in plain | clone) whole=--whole-object ;; *) whole= ;; esac
    r export-diff --no-progress $whole --from-snap one source@two theirs
    k export-diff --no-checksum $whole --from-snap one source@two ours
    [ $kind = wide ] || {
        cmp ours theirs
        verdict $? "$kind: both write the same file"
    }
    [ $kind = clone ] || {
        rm -f ours theirs
        r snap purge --no-progress source
        r rm --no-progress source
    }
done
check 'rbd: create' r create --size 20M copy
fails 22 import-diff ours copy
fails 2 import-diff none copy
fails 2 import-diff ours none
fails 22 import-diff "$0" copy
fails 17 export-diff source@one ours
fails 2 export-diff --from-snap none source new
fails 22 export-diff --from-snap two source@one new
k export-diff source@one - 2> /dev/null | head -c 100000 > cut
fails 74 import-diff cut copy
# Ceph's rbd knows neither the checksum nor check-diff.
we_fail() {
    local code=0
    k "${@:2}" > /dev/null 2>&1 || code=$?
    [ "$code" = "$1" ]
    verdict $? "kermes: ${*:2} is refused with $1 ($code)"
}
k export-diff source@one damaged
check 'kermes: check-diff' k check-diff damaged theirs
we_fail 22 check-diff theirs damaged
cat damaged theirs > both
we_fail 22 check-diff both
printf 'corrupt!' | dd of=damaged bs=1 seek=1000 conv=notrunc status=none
we_fail 74 check-diff damaged
we_fail 74 import-diff damaged copy
we_fail 74 import-diff - copy < <(cat damaged)
# The record that announces the checksum turns into the end.
printf e | dd of=damaged bs=1 seek=29 conv=notrunc status=none
we_fail 74 import-diff - copy < <(cat damaged)
we_fail 21 check-diff .
[ -z "$(r snap ls copy)" ]
verdict $? 'a damaged file makes no snapshot'
# The file of a whole image has changes in version 2.
r export --no-progress --export-format 2 source whole
tail -c +$(($(grep -abom1 'rbd diff v2' whole | head -1 | cut -d: -f1) + 1)) whole > second
check 'kermes: import-diff of version 2' k import-diff second copy
[ "$(sum copy@one)" = "$(sum source@one)" ]
verdict $? 'the image has its bytes'
k export-diff source@one second-time
fails 17 import-diff second-time copy
rm -f ours theirs cut whole second second-time
for image in copy source; do
    k snap purge $image
    check "kermes: rm $image" k rm $image
done
check 'rbd: snap unprotect' r snap unprotect base@one
k snap purge base
check 'kermes: rm base' k rm base

# Speed. Both say it in the same words, where the numbers are others.
words() { sed 's/[0-9.]\+ [KMG]\?i\?B/N/g; s/[0-9.]\+/N/g'; }
check 'kermes: create' k create --size 20M speed
for type in write read rw; do
    run=(bench --io-type $type --io-size 16K --io-total 1M --io-pattern rand speed)
    # In turn: waiting for the other's lock can last a second, which adds a line of progress.
    said=$(r "${run[@]}" 2>&1 | words)
    k "${run[@]}" 2>&1 | words | diff <(echo "$said") -
    verdict $? "bench --io-type $type"
done
k bench --io-type write --io-total 1M --io-threads 4 --format json speed | grep -q '"ops":256,.*"p99":'
verdict $? 'kermes: bench with percentiles'
check 'rbd: object map after kermes: bench' r object-map check --no-progress speed
fails 22 bench --io-type write --io-size 30M speed
fails 22 bench --io-type write --io-size 0 speed
check 'kermes: rm speed' k rm speed

# Trash.
check 'kermes: trash mv' k trash mv b
same trash ls
same trash ls --format json
id=$(r trash ls | cut -d' ' -f1)
check 'rbd: trash restore' r trash restore "$id"
check 'rbd: trash mv' r trash mv b
check 'kermes: trash restore' k trash restore "$id"
check 'kermes: trash mv' k trash mv b
check 'kermes: trash purge' k trash purge
check 'rbd: create' r create --size 64M e
check 'rbd: write' fill e
same_everywhere e
check 'kermes: rm' k rm e

# Namespaces.
check 'kermes: namespace create' k namespace create --namespace n
same namespace ls
same namespace ls --format json
fails 17 namespace create --namespace n
check 'kermes: create in a namespace' k create --size 8M rbd/n/x
same_everywhere rbd/n/x
fails 16 namespace rm --namespace n
check 'rbd: rm in a namespace' r rm --no-progress rbd/n/x
check 'kermes: namespace rm' k namespace rm --namespace n
same namespace ls --format json

# Clones of snapshots that are not protected, for which all clients have to know them.
oldest=$(ceph osd get-require-min-compat-client)
ceph osd set-require-min-compat-client mimic > /dev/null 2>&1
check 'rbd: create' r create --size 8M parent
check 'rbd: write' fill parent
before=$(sum parent)
check 'kermes: snap create' k snap create parent@one
check 'kermes: clone without protection' k clone parent@one c
check 'rbd: clone without protection' r clone parent@one d
same_everywhere c
same_everywhere d
same_everywhere parent
same children parent@one
check 'kermes: snap rm hides a snapshot with clones' k snap rm parent@one
same snap ls --all parent
same snap ls --all parent --format json
same_everywhere c
same ls -l
holds c "$before"
fails 39 rm parent
check 'kermes: flatten' k flatten c
holds c "$before"
check 'kermes: rm of the last clone' k rm d
same snap ls --all parent --format json
check 'kermes: the hidden snapshot is gone' k rm parent
check 'rbd: rm' r rm --no-progress c
ceph osd set-require-min-compat-client "$oldest" > /dev/null 2>&1

check 'rbd: rm' r rm --no-progress striped
check 'kermes: rm' k rm plain
left=$(rados -p rbd ls | grep -vxE 'rbd_(directory|info|children|trash|namespace)' | sort | comm -13 objects.before -)
[ -z "$left" ]
verdict $? "no object is left ${left//$'\n'/ }"
exit $failed
