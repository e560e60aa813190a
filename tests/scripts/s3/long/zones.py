"""Replication between zones on two Kermes clusters, with an outage of each."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))
from _zones import KermesSite, replicate

replicate(KermesSite, KermesSite)
