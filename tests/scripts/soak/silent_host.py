#!/usr/bin/python3
"""silent_host.py SCENARIOS [HOSTS..]: each host goes silent with its daemons and guests, and returns.

No write may wait for long, and no OSD of another host may go down. SCENARIOS is the program of tests/scenarios, which
has the NVMe-oF host. HOSTS are sizes of clusters. docs/method.md#a-silent-host
"""

import sys
import time

from harness import KERMES, until

from _guests import LIBRARIES, Guest, Pauses, create_image, start_writer, using_monitor
from _hosts import PORT, Kermes
from _network import Network

# The grace and one second.
PAUSE_MAX = 7
# Without a fence, the grace is followed by the dead owner's watch of 30 s, and by one more request for its lock.
UNFENCED_PAUSE_MAX = PAUSE_MAX + 30 + 6
# Longer than the leader waits for a beacon.
SILENCE = 25
# A gateway then returns while TCP is waiting for 13 s to retransmit.
SHORT_SILENCE = 14
NAMES = ["h1", "h2", "h3", "h4", "h5"]
GATEWAYS = NAMES[:2]
NQN = "nqn.2026-01.io.kermes:silent"
# The keep-alive timeouts of the NVMe-oF hosts, and their longest pauses. The last is Linux's default: a write that
# was held up continues only with the host's next keep-alive, which comes after half the timeout.
KEEP_ALIVES = {2: PAUSE_MAX, 5: PAUSE_MAX + 1.5}


def start_nvme_hosts(hosts, scenarios):
    """Starts two gateways, and hosts that use both. Returns those by their keep-alive timeouts."""
    keyring = hosts.directory / "nvmeof.keyring"
    capabilities = ["mon", 'profile rbd, allow command "nvmeof beacon"', "osd", "profile rbd pool=rbd"]
    hosts.create_key("client.nvmeof", keyring, *capabilities)
    for host in GATEWAYS:
        identity = ["--name", "client.nvmeof", "--keyring", keyring, "--conf", hosts.conf_with(NAMES[0])]
        hosts.start(f"nvmeof.{host}", host, [KERMES, "nvmeof", *identity, "--cores", 1])
    until("the gateways are up", lambda: all(host in hosts.shell("ceph nvmeof gateway info") for host in GATEWAYS))

    commands = [f"subsystem add --nqn {NQN}", f"host add --nqn {NQN} --host-nqn '*'"]
    for seconds in KEEP_ALIVES:
        create_image(hosts, f"nvme{seconds}")
        commands.append(f"namespace add --nqn {NQN} --rbd-pool rbd --rbd-image-name nvme{seconds} --nsid {seconds}")
    for host in GATEWAYS:
        address = hosts.network.addresses[host]
        commands.append(f"listener add --nqn {NQN} --host-name {host} --traddr {address} --trsvcid {PORT + 1}")
    hosts.shell("\n".join(f"ceph nvmeof {command}" for command in commands))

    paths = [f"{hosts.network.addresses[host]}:{PORT + 1}" for host in GATEWAYS]
    command = [scenarios, "nvmeof-writer", *paths, "--nqn", NQN]
    return {
        seconds: Guest(hosts, f"nvme{seconds}", [*command, "--nsid", seconds, "--keep-alive", seconds])
        for seconds in KEEP_ALIVES
    }


def start_writers(hosts, role, *arguments, host=None):
    """Starts a writer on each library. Those of one role use the same images."""
    images = {library: f"{role}-{library.split()[0]}" for library in LIBRARIES}
    for image in images.values():
        if not hosts.log(image).exists():
            create_image(hosts, image)
    return {name: start_writer(hosts, LIBRARIES[name], image, *arguments, host=host) for name, image in images.items()}


def cut_power(hosts, host):
    """Silences a host while two guests on it own their images' locks. Returns the time."""
    owners = start_writers(hosts, "guest", host=host).values()
    for owner in owners:
        owner.longest_wait()

    hosts.network.disconnect(host)
    cut_at = time.monotonic()
    for owner in owners:
        owner.kill()
    return cut_at


def check_leaving(log):
    assert "has been silent for" in log.read_text(), f"{log.stem} has not logged that it left its monitor"


def lose(hosts, host, silence, nvme_hosts, pauses):
    def record(event):
        pauses.record(event, writers, PAUSE_MAX)
        for seconds, guest in nvme_hosts.items():
            pauses.record(event, {f"NVMe-oF with a keep-alive timeout of {seconds} s": guest}, KEEP_ALIVES[seconds])

    writers = start_writers(hosts, f"client-of-{host}", *using_monitor(hosts, host))
    for guest in [*writers.values(), *nvme_hosts.values()]:
        guest.longest_wait()
    before, address = hosts.boots(), hosts.network.addresses[host]
    which = f"{host} of {len(hosts.osds)}" + ", the leader," * (hosts.ask("quorum_status")["quorum_leader_name"] == host)

    cut_at = cut_power(hosts, host)
    hosts.ask("osd blocklist", blocklistop="add", addr=address)
    fenced = f"{which} is fenced after {time.monotonic() - cut_at:.1f} s"
    restarted = start_writers(hosts, "guest", "--since", cut_at)
    pauses.record(f"{fenced}, and its guests restart", restarted, PAUSE_MAX)
    for guest in restarted.values():
        guest.finish()
    time.sleep(max(0, cut_at + silence - time.monotonic()))
    record(f"{which} is silent")

    hosts.ask("osd blocklist", blocklistop="rm", addr=address)
    hosts.network.connect(host)
    hosts.await_health()
    record(f"{which} has returned")
    for writer in writers.values():
        writer.finish()

    rebooted = [name for name, epoch in hosts.boots().items() if epoch != before[name]]
    assert rebooted == [host], f"the OSDs of {rebooted} have been down"
    check_leaving(writers["our library"].log)


def lose_without_fence(hosts, host, pauses):
    restarted = start_writers(hosts, "guest", "--since", cut_power(hosts, host))
    pauses.record(f"{host} is not fenced, and its guests restart", restarted, UNFENCED_PAUSE_MAX)
    for guest in restarted.values():
        guest.finish()

    hosts.network.connect(host)
    hosts.await_health()


def main(scenarios, *sizes):
    network, pauses = Network(NAMES), Pauses()
    for size in map(int, sizes or (3, 5)):
        with Kermes(network, NAMES[:size], NAMES[:size]) as hosts:
            nvme_hosts = start_nvme_hosts(hosts, scenarios)
            for host in hosts.osds:
                lose(hosts, host, SILENCE, nvme_hosts, pauses)
            lose(hosts, GATEWAYS[0], SHORT_SILENCE, nvme_hosts, pauses)
            for guest in nvme_hosts.values():
                guest.finish()
            for name in "osd.1", f"nvmeof.{GATEWAYS[1]}":
                check_leaving(hosts.log(name))

            lose_without_fence(hosts, hosts.osds[0], pauses)
    pauses.check()


if __name__ == "__main__":
    main(*sys.argv[1:])
