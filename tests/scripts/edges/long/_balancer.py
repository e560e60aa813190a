"""What the tests of the balancer share."""

import os

from harness import Cluster, until


class Balanced(Cluster):
    """A cluster with one pool, `p`, whose balancer runs only in `balance`."""

    def __init__(self, osds, *options):
        layout = ["--osds", osds, "--osd-size", "256MiB", "--port", os.environ["PORT"]]
        super().__init__("balanced", *layout, *options)
        os.environ["CEPH_CONF"] = self.conf

    def create_pool(self, pg_num, **options):
        self.command("balancer off")
        self.command("config set", who="mgr", name="mgr/balancer/sleep_interval", value="1")
        self.command("osd pool create", pool="p", pg_num=pg_num, autoscale_mode="off", **options)
        until("the pool is clean", self.is_clean)

    def pgs(self):
        return self.command("pg ls")["pg_stats"]

    def is_clean(self):
        """Whether all PGs are clean where the newest map has them."""
        return self.states() == {"active+clean"} and all(
            self.command("pg map", pgid=pg["pgid"])["up"] == pg["acting"] for pg in self.pgs()
        )

    def balance(self):
        def rests():
            status = self.command("balancer status")
            return status["no_optimization_needed"] and status["last_optimize_started"] != earlier

        earlier = self.command("balancer status")["last_optimize_started"]
        self.command("balancer on")
        until("the balancer rests", rests)
        self.command("balancer off")
        until("the PGs have moved", self.is_clean)

    def osds(self):
        return self.command("osd df")["nodes"]
