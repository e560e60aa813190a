"""Replication between zones on Ceph 20 and on Kermes, with an outage of each."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _zones import CephSite, KermesSite, replicate

replicate(CephSite, KermesSite)
