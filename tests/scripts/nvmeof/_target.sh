#!/bin/bash
# The NVME_TARGET_CONTROL of blktests, in the guest. $TARGET_CONFIG has its settings as NAME=VALUE, and the test on the
# host listens at $TARGET_CONTROL to admit the host and to remove it.
set -eu
if [[ $1 == config ]]; then
    for setting in $TARGET_CONFIG; do
        [[ --show-${setting%%=*} != "$2" ]] || echo "${setting#*=}"
    done
else
    exec 3<>"/dev/tcp/$TARGET_CONTROL"
    echo "$*" >&3
    read -r -u 3 _
fi
