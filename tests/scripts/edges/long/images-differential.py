"""The long form of the differential test of images against librbd: see ../images/_differential.py.

SEEDS=FIRST-LAST and STEPS=COUNT choose what runs. A seed that fails prints its operations."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "images"))
from _differential import run

first, _, last = os.environ.get("SEEDS", "1-20").partition("-")
sys.exit(run(range(int(first), int(last or first) + 1), int(os.environ.get("STEPS", "150")), all_backups=True) > 0)
