"""Linux's NVMe/TCP host, in a virtual machine, uses two gateways on this host."""

import contextlib
import os

import _checks
from _rig import Gateways, Guest

cluster = Gateways()
with contextlib.closing(Guest(seconds=1700)) as guest:
    guest.run("modprobe -a nvme-tcp ext4 crc32c_generic")
    checks = [_checks.digests, _checks.authentication, _checks.reservations, _checks.replaced_namespace]
    checks.append(_checks.file_system_through_faults)
    for check in checks + ([_checks.blktests] if "BLKTESTS" in os.environ else []):
        print(check.__name__, flush=True)
        check(cluster, guest)
