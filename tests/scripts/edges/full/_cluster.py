"""A cluster of three small OSDs for one test."""

import os

from harness import Cluster


def cluster(pool):
    return Cluster("small", "--port", os.environ["PORT"], "--osds", 3, "--osd-size", "128MiB", "--pool", pool)
