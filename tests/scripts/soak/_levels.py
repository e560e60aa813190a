"""The rule by which a figure is level.

The third and the fourth quarter of a run have the same faults. A figure is *level* if its value in the fourth exceeds
that in the third by no more than its allowance. A quarter's value is the median of its samples, or for bytes per write
the quotient of its totals.
"""

import statistics
from typing import NamedTuple

MEMORY, DESCRIPTORS, STORE, WRITE_COST = "memory, KiB", "descriptors", "store, KiB", "device bytes per write"
ALLOWANCES = {
    # A monitor's memory rises and falls by 2 MiB with its log.
    MEMORY: lambda third: max(0.05 * third, 2048),
    DESCRIPTORS: lambda _: 2,
    STORE: lambda third: 0.1 * third,
    WRITE_COST: lambda third: 0.1 * third,
}


class Sample(NamedTuple):
    # By kind of figure, then by process.
    gauges: dict
    # These two count from the start of the run, the first for each OSD.
    device_bytes: dict
    writes: int
    percent_full: float
    percent_of_fullest: float


def figures(before, samples):
    """The value of each figure in a quarter. `before` is the last sample that precedes it."""
    last, values = samples[-1], {}
    for kind, names in last.gauges.items():
        for name in names:
            values[kind, name] = statistics.median(sample.gauges[kind][name] for sample in samples)
    for osd, total in last.device_bytes.items():
        values[WRITE_COST, osd] = (total - before.device_bytes[osd]) / (last.writes - before.writes)
    return values


def judge(halfway, third_samples, fourth_samples):
    """Prints all figures, and returns a sentence for each that is not level."""
    thirds, fourths = figures(halfway, third_samples), figures(third_samples[-1], fourth_samples)
    problems = []
    print(f"{'quarter':40}{'third':>9}{'fourth':>9}{'limit':>9}")
    for (kind, name), third in thirds.items():
        fourth, limit = fourths[kind, name], third + ALLOWANCES[kind](third)
        print(f"{kind:24}{name:16}{third:9.0f}{fourth:9.0f}{limit:9.0f}")
        if fourth > limit:
            problems.append(f"{name} is not level: {kind}: from {third:.0f} to {fourth:.0f}")
    return problems
