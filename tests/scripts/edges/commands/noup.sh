#!/bin/bash
# An OSD that is marked down and cannot boot keeps sending heartbeats. Its PGs serve without it.
set -eu

echo data > file
rados -p rbd put object file
ceph osd set noup
ceph osd down 0
timeout 120 rados -p rbd put object file
timeout 120 rados -p rbd get object - | cmp - file
ceph osd dump | grep '^osd.0 down'
