"""Linux's NVMe/RDMA host uses two gateways in its own virtual machine, over soft RoCE."""

import contextlib

import _rdma
from _rig import Guest

with contextlib.closing(Guest(seconds=3000)) as guest, contextlib.ExitStack() as stack:
    guest.run("modprobe -a nvme-rdma nvme-tcp ext4 crc32c_generic")
    cluster = _rdma.GuestGateways(guest)
    stack.callback(cluster.client.shutdown)
    checks = [_rdma.file_system_through_faults, _rdma.transfers, _rdma.authentication]
    for check in [*checks, _rdma.other_cards, _rdma.missing_library, _rdma.lost_device]:
        print(check.__name__, flush=True)
        check(cluster, guest)
