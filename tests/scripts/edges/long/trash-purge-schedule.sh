#!/bin/bash
# A schedule purges expired images from the trash of a pool and its namespaces. It leaves images that
# have not expired, and namespaces with a schedule of their own. Takes up to 70 s: the shortest interval is a minute.
set -euo pipefail

trash() { rbd trash ls --pool rbd --namespace "$1" | awk '{print $2}' | xargs; }

for namespace in "" inherits own; do
  [ -z "$namespace" ] || rbd namespace create "rbd/$namespace"
  rbd create --size 1M --pool rbd --namespace "$namespace" expired
  rbd trash mv --pool rbd --namespace "$namespace" expired
done
rbd create --size 1M rbd/deferred
rbd trash mv rbd/deferred --expires-at "2099-01-01 00:00:00"
rbd trash purge schedule add --pool rbd --namespace own 36500d
rbd trash purge schedule add 1m
rbd trash purge schedule ls --recursive | grep 'own.*36500d'
rbd trash purge schedule status | grep rbd

for _ in $(seq 60); do
  [ -z "$(trash inherits)" ] && break
  sleep 5
done
left="$(trash "");$(trash inherits);$(trash own)"
echo "left in the trash: $left"
[ "$left" = "deferred;;expired" ]
