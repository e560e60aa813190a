# Block images with Debian's rbd, one command after the other, in the pool rbd of the cluster that CEPH_CONF names.
# What changes from run to run is left out of what they say. `commands.expected` is what Ceph 16.2.15 says:
#   CEPH_CONF=real/ceph.conf bash commands.sh > commands.expected

# Lines of librbd's own log would come between others, now here and now there.
export CEPH_ARGS='--log-to-stderr=false --err-to-stderr=false'

said() {
    tr '\r' '\n' | grep -v '% complete\.\.\.$' | sed -E \
        -e 's#:0/[0-9]+#:0/N#g' -e 's/[0-9a-f]{9,}/ID/g' -e 's/(Mon|Tue|Wed|Thu|Fri|Sat|Sun) .* 20[0-9][0-9]/TIME/' \
        -e 's/client\.[0-9]+/client.N/g' -e 's/cookie=[0-9]+/cookie=N/' -e 's/in [0-9]+ sec.*/in N sec/' -e 's/^ +[0-9]+  /    N  /' \
        -e 's/ +$//' -e 's/ {2,}/  /g'
}
r() {
    echo "\$ rbd $*" | said
    timeout 240 rbd "$@" 2>&1 | said
    echo "-> ${PIPESTATUS[0]}"
}
# The bytes of an image or a snapshot.
sum() {
    echo "$1: $(timeout 240 rbd export --no-progress "$1" - 2> /dev/null | sha256sum | cut -c1-16)"
}

head -c 9000000 < <(yes 'a line of text') > image
r create --size 10G i
r info i
r ls -l
r du
r resize --size 12G i
r resize --size 1G i
r resize --allow-shrink --size 1G i
r create --size 1G i
r create --size 1G --order 20 --image-feature layering small
r info small
r import --no-progress image j
sum j
r snap create j@one --no-progress
r bench --io-type write --io-size 65536 --io-total 1M --io-threads 2 --io-pattern seq j | grep -v '^ *[0-9]\|elapsed\|SEC'
sum j@one
r snap create j@two --no-progress
r snap ls j
r du j
r export-diff --no-progress --from-snap one j@two diff
r snap rollback --no-progress j@one
sum j
r import-diff --no-progress diff j
r clone j@one c
r snap protect j@one
r clone j@one c
r clone j@one d
r children j@one
r info c
sum c
r bench --io-type write --io-size 4096 --io-total 64K --io-threads 1 --io-pattern seq c | grep -v '^ *[0-9]\|elapsed\|SEC'
r snap unprotect j@one
r rm --no-progress j
r flatten --no-progress c
r flatten --no-progress d
r children j@one
r info d
sum d
r snap unprotect j@one
r snap rename j@two j@three
r snap rm --no-progress j@one
r snap limit set --limit 1 j
r snap create j@four --no-progress
r snap purge --no-progress j
r object-map check --no-progress j
r object-map check --no-progress c
r mv j k
r cp --no-progress k l
r deep cp --no-progress k m
r ls
r feature disable i fast-diff object-map
r info i
r feature enable i object-map fast-diff
r object-map rebuild --no-progress i
r lock add i mine
r lock ls i
r lock rm i mine "$(rbd lock ls i --format json | grep -o 'client\.[0-9]*')"
r status i
r image-meta set i key value
r image-meta ls i
r image-meta get i key
r image-meta remove i key
r config image set i rbd_cache false
r config image get i rbd_cache
r trash mv l
r trash ls
r trash restore "$(rbd trash ls | cut -d' ' -f1)"
r trash mv l
r trash purge --no-progress
r namespace create --namespace n
r create --size 1G rbd/n/x
r ls rbd/n
r namespace rm --namespace n
r rm --no-progress rbd/n/x
r namespace rm --namespace n
r group create g
r group image add g i
r group snap create g@s
r group snap ls g
r group image ls g
r group snap rm g@s
r group image rm g i
r group rm g
for image in i small c d k m; do r rm --no-progress $image; done
r ls
rados -p rbd ls | sort | said
