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
