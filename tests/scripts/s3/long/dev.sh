#!/bin/bash
# `kermes dev up --s3`: the commands that it prints work, and the gateway stops and starts with its cluster.
set -euo pipefail
export AWS_EC2_METADATA_DISABLED=true no_proxy=127.0.0.1 HOME=$PWD
if [[ -n ${CEPH_20:-} ]]; then export PATH=$CEPH_20/bin:$PATH; fi
s3_port=$((PORT + 50))
up() { "$KERMES" dev up --dir own --port "$PORT" --osd-size 1GiB --cpu-latency off "$@"; }

if PATH=/nonexistent up --s3 2> refusal; then exit 1; fi
grep -q 'apt install .*radosgw' refusal
test ! -e own

up --s3 "$s3_port" > usage
eval "$(grep 'export ' usage)"
echo hello > FILE
put=$(grep ' s3cmd ' usage)
eval "$put"
"$KERMES" dev status --dir own | grep 'rgw.a .*running'
until ceph -c own/ceph.conf service dump | grep frontend_config > frontend; do sleep 1; done
grep tcp_nodelay=1 frontend
python3 -m harness down own 2> complaints
if grep killed complaints; then exit 1; fi
test -z "$(ss -Hltn "sport = :$s3_port")"

up | diff usage -
eval "${put% put *} get s3://dev/FILE back"
cmp FILE back
echo "the gateway keeps its port, its keys and its objects"
