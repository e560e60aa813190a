#!/bin/bash
# Ceph's clients read and write pools of both kinds whose OSDs are all marked out, and the guards know that those are needed.
set -euo pipefail

ceph osd pool create coded 4 erasure
head -c 2M /dev/urandom > data
for pool in coded rbd; do
  rados -p $pool put before data
done
ceph osd out 0 1 2
for pool in coded rbd; do
  timeout 120 rados -p $pool put after data
  timeout 120 rados -p $pool get before - | cmp - data
done
for try in $(seq 600); do
  ceph status -f json | jq -e '.pgmap | all(.pgs_by_state[]; .state_name == "active+clean+remapped")
    and .misplaced_objects == .misplaced_total and .misplaced_objects > 0' > /dev/null && break
  [ "$try" -lt 600 ] || { ceph status; exit 1; }
  sleep 0.2
done
ceph osd dump -f json | jq -e 'all(.pg_temp[]; .osds | sort == [0, 1, 2])'
ceph osd safe-to-destroy 0 -f json | jq -e '.active == [0]'
