#!/bin/bash
# Every object operation answers on a 2+1 pool as it does on a replicated pool of Ceph's.
set -euo pipefail
root=$(dirname "$0")/../../../..

ceph osd erasure-code-profile set e21 k=2 m=1 crush-failure-domain=osd
ceph osd pool create coded 4 erasure e21
ceph osd pool set coded allow_ec_overwrites true
# kermes dev raises it, and the transcripts are of Ceph's default.
ceph config rm global osd_max_object_size
for transcript in differential classes snaps; do
  CEPH_CONF_A=$CEPH_CONF /usr/bin/python3 "$root/tests/scripts/objects/differential.py" --pool coded \
    --table "${transcript/differential/ops}" --expect "$root/osd/testdata/$transcript.expected"
done
