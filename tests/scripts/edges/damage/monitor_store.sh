#!/bin/bash
# A monitor refuses a damaged store, and root replaces it with one that the service's user owns.
set -eu
[ "$(id -u)" = 0 ] || { echo "needs root"; exit 77; }

"$KERMES" mon join --name b --data b --listen "127.0.0.1:$PORT"
chown -R nobody b
sed -i 's/allow profile osd/allow profile osc/g' b/store.redb
code=0
timeout 60 "$KERMES" mon --name b --data b 2>log || code=$?
cat log
[ "$code" = 1 ]
grep -q 'the store is damaged' log

"$KERMES" mon join --name b --data b --force
[ "$(stat -c '%U %a' b/store.redb)" = "nobody 600" ]
[ "$(ls b)" = store.redb ]
"$KERMES" mon alone --name b --data b --others-are-lost

# The store of a running monitor is never replaced.
running=$(dirname "$CEPH_CONF")/mon.a
if "$KERMES" mon join --name a --data "$running" --force 2>log; then exit 1; fi
grep -q 'the store is in use' log
