"""The short form of the differential test of images against librbd: see _differential.py."""

import sys

from _differential import run

sys.exit(run(seeds=[1], steps=60) > 0)
