#!/bin/bash
# The manual's `ceph osd pool create NAME erasure` works on the cluster that `kermes dev up` makes by default, and a
# profile cannot ask for a placement that its rule would ignore.
set -euo pipefail

for key in ruleset-failure-domain=rack ruleset-root=ssd crush-failure-doman=rack crush-osds-per-failure-domain=2; do
  if ceph osd erasure-code-profile set refused k=2 m=1 "$key" 2> error; then
    echo "$key is accepted"
    exit 1
  fi
  grep "EINVAL: property '${key%=*}'" error
done
ceph osd erasure-code-profile set odd crush-osds-per-failure-domain=0 failure-domain=rack 2>&1 |
  grep -x 'warning: these keys have no effect: failure-domain'

ceph osd pool create bulk 4 erasure
head -c 300000 /dev/urandom > data
timeout 120 "$KERMES" rados -p bulk put object data
"$KERMES" rados -p bulk get object - | cmp - data
