#!/usr/bin/env bash
# A removed snapshot that still has a clone keeps its own parent's snapshot, also after its image was flattened.
# librbd 16.2.15 releases the parent here, so the differential test cannot cover this.
set -euo pipefail

head -c 1M /dev/urandom > data
rbd import --no-progress data first
rbd snap create --no-progress first@s
rbd clone --rbd-default-clone-format 2 --image-feature layering first@s second
rbd snap create --no-progress second@s
rbd clone --rbd-default-clone-format 2 second@s third
rbd flatten --no-progress second

"$KERMES" rbd snap rm second@s
"$KERMES" rbd snap rm first@s
rbd export --no-progress third - | cmp - data

# A key that may only read the parent flattens or removes the last clone. The snapshot stays hidden.
rbd namespace create rbd/tenant
ceph auth get-or-create client.tenant mon 'profile rbd' \
    osd 'profile rbd pool=rbd namespace=tenant, profile rbd-read-only pool=rbd' -o tenant.keyring
for command in flatten rm; do
    rbd snap create --no-progress "first@$command"
    rbd clone --rbd-default-clone-format 2 "first@$command" "rbd/tenant/$command"
    rbd snap rm --no-progress "first@$command"
    "$KERMES" rbd --id tenant --keyring tenant.keyring "$command" "rbd/tenant/$command"
done
rbd export --no-progress rbd/tenant/flatten - | cmp - data
