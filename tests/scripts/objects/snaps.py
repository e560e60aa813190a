"""Writes under snapshots for differential.py: `--table snaps` runs them. Snapshots have the numbers 1 to
SNAPS in the transcript, whatever the cluster calls them."""
import random

SNAPS = 8


def context(newest, *others):
    """What a write comes with that has to keep these snapshots."""
    return {"context": sorted({newest, *others} - {0}, reverse=True)}


def steps(t):
    """`t` is differential.py, whose functions make messages and ops."""
    def W(obj, *ops, **more): return t.W(obj, *ops, **more)

    a = "diff.snap"
    # An object that is there before the first snapshot, one that comes later, and one that goes.
    yield W(a, t.full("0123456789"))
    yield W(a, t.write(2, "ab"), **context(1))
    yield W(a, t.write(4, "cd"), **context(1))
    yield W(a, t.setx("x", "1"), t.omap_set(k="v"), **context(3, 2, 1))
    yield W(a, t.truncate(5), t.omap_clear(), **context(4, 3, 2, 1))
    yield W(a, t.remove(), **context(5, 4, 3, 2, 1))
    yield W(a, t.remove(), **context(5, 4, 3, 2, 1))
    yield W(a, t.write(3, "again"), **context(6, 5, 4))
    yield W(a, t.remove(), t.create(True), **context(7, 6))
    yield {"object": a, "rollback": 3, **context(7, 6)}
    yield {"object": a, "rollback": 5, **context(7, 6)}
    yield {"object": a, "rollback": 4, **context(8)}
    yield {"object": a, "rollback": 8, **context(8)}
    b = "diff.later"
    yield W(b, t.full("new"), **context(2, 1))
    yield W(b, t.append("er"), **context(2, 1))
    yield W(b, t.remove(), **context(2, 1))
    yield W(b, t.full("once more"), **context(4, 2, 1))
    yield W(b, t.remove(), **context(5))
    yield {"object": b, "rollback": 2, **context(5)}
    yield {"object": b, "rollback": 4, **context(5)}
    # An older context than the object's.
    yield W(b, t.append("!"), **context(3))
    yield W(b, t.append("?"))
    yield from randomly(t, random.Random(7))


def randomly(t, rng):
    newest = 1
    off = lambda: rng.choice((0, 1, 5, 4096, 5000, 8192))
    text = lambda: "".join(rng.choice("abc") for _ in range(1 + rng.randrange(9)))
    ops = (lambda: t.write(off(), text()), lambda: t.full(text()), lambda: t.append(text()), lambda: t.truncate(off()),
           lambda: t.zero(off(), 1 + off()), lambda: t.remove(t.FAILOK), lambda: t.setx("x", text()), lambda: t.omap_set(k=text()),
           lambda: t.create())
    for i in range(150):
        newest = min(SNAPS, newest + (rng.random() < 0.06))
        obj = "diff.s%d" % rng.randrange(5)
        known = rng.sample(range(1, newest + 1), rng.randrange(newest + 1))
        more = context(newest, *known) if rng.random() < 0.9 else {}
        if rng.random() < 0.15:
            yield {"object": obj, "rollback": 1 + rng.randrange(newest), **more}
        else:
            yield t.W(obj, *[rng.choice(ops)() for _ in range(1 + rng.randrange(3))], **more)
