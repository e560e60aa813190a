"""A differential test of Kermes's image code against Debian's librbd.

A seed generates a sequence of operations, some of them invalid. Three worlds, each a RADOS namespace, run it: one through
librbd, one through Kermes, and one that picks either for every operation, so that they alternate on the same images and
forward operations to each other. The results, the errnos and the stored state must be the same.

Kermes may refuse to change an image that is being migrated. It must then change nothing, and librbd takes the step.

Steps on which librbd fails, or on which the two differ on purpose, are left out here. They are cases of ../long/images-backups.py,
hidden-snapshot.sh and object-maps.py."""
import random
import subprocess
import sys
import zlib

import rbd
from _clients import Refused, connect
from _drivers import Kermes, Librbd
from _state import RBD, image_ids, image_state, objects

POOL, DATA_POOL = "rbd", "differential-data"
IMAGES_MAX = 5
# The results of these operations depend on which client has the image open, and that differs between the worlds.
NEED_CLOSED = {"close", "kill", "remove", "rename", "rollback", "trash_move", "migration_prepare", "migration_step"}
# Reading the state is the main cost. After I/O it is left to a later step, and after these operations only one image is read.
IO = {"close", "read", "export", "backup", "backups", "write", "burst", "zero"}
LOCAL = {"resize", "features", "rebuild", "sparsify", "metadata", "snap", "snap_rename", "snap_limit", "rollback"}
# Every sequence begins by trying these, to reach clones with snapshots soon.
OPENING = ["create", "write", "write", "write", "snap create", "snap protect", "clone", "write", "snap create"]
# Every other one goes on to a chain of clones.
CHAIN = ["snap protect", "clone", "burst", "snap create", "snap protect", "clone", "kill"]
# Those with clones of format 2 then migrate the last image, and change it meanwhile.
MIGRATION = ["migration_prepare", "burst", "snap create", "zero", "backup", "kill", "migration_step", "write", "migration_step"]
WEIGHTS = {
    "burst": 6, "kill": 1,
    "write": 20, "zero": 6, "read": 3, "export": 2, "backup": 4, "close": 2, "create": 2, "clone": 7, "copy": 1, "remove": 3,
    "rename": 1, "resize": 8, "flatten": 2, "features": 5, "rebuild": 2, "sparsify": 1, "metadata": 2,
    "snap create": 9, "snap rm": 5, "snap protect": 3, "snap unprotect": 1, "snap_rename": 1, "snap_limit": 0.3, "rollback": 4,
    "trash_move": 2, "trash_restore": 2, "trash_remove": 1, "trash_purge": 1.5, "migration_prepare": 1, "migration_step": 10,
}


class World:
    def __init__(self, cluster, name, seed):
        self.cluster, self.name, self.random = cluster, name, random.Random(seed)
        self.io = cluster.open_ioctx(POOL)
        RBD.namespace_create(self.io, f"{name}-{seed}")
        self.io.set_namespace(f"{name}-{seed}")
        self.librbd, self.kermes = Librbd(self.io), Kermes(self.io)
        self.images = {}

    def close(self):
        self.librbd.close()
        self.kermes.close()

    def observe(self, only=None):
        if only not in self.images:
            self.images = {name: image_state(self.cluster, self.io, found) for name, found in image_ids(self.io).items()}
        else:
            self.images = self.images | {only: image_state(self.cluster, self.io, image_ids(self.io)[only])}
        return self.images

    def is_migrating(self, name):
        image = self.images.get(name) or self.images.get(f"trash/{name}") or {}
        if "migration source" in image or image.get("features", 0) & rbd.RBD_FEATURE_MIGRATING:
            return True
        return any(view["parent"] and self.is_migrating(view["parent"]) for view in [image, *image["snapshots"]]) if image else False

    def apply(self, verb, arguments):
        """Returns who took the step, and its result."""
        if verb in NEED_CLOSED:
            self.close()
        is_ours = self.name == "kermes" or self.name == "mixed" and self.random.random() < 0.5
        if is_ours and hasattr(self.kermes, verb):
            before = self.observe() if arguments and self.is_migrating(arguments[0]) else None
            result = attempt(self.kermes, verb, arguments)
            if not before or result not in (("errno", 16), ("errno", 95)) or verb in IO:
                return "kermes", result
            compare("the state after a refusal", before, self.observe())
        return "librbd", attempt(self.librbd, verb, arguments)


def attempt(driver, verb, arguments):
    try:
        result = getattr(driver, verb)(*arguments)
    except (Refused, rbd.OSError) as error:
        # The binding's own check of a shrink raises InvalidArgument without an errno.
        return "errno", error.errno or 22
    except KeyError:
        # This is how the Python binding reports missing metadata.
        return "errno", 2
    return "ok", result and zlib.crc32(result)


def compare(what, expected, found):
    if isinstance(expected, dict) and isinstance(found, dict) and expected.keys() == found.keys():
        for key in expected:
            compare(f"{what}, {key}", expected[key], found[key])
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for index, pair in enumerate(zip(expected, found)):
            compare(f"{what}, {index}", *pair)
    else:
        assert expected == found, f"{what}: expected {expected}, found {found}"


class Generator:
    """Chooses operations that mostly fit the images of the reference world."""

    def __init__(self, seed, all_backups):
        self.all_backups, self.executed = all_backups, set()
        self.random, self.names, self.opening = random.Random(seed), 0, OPENING + CHAIN * (seed % 2)
        self.clone_format = self.random.choice([1, 2, 2])
        self.opening += MIGRATION * (self.clone_format == 2)

    def fresh(self, prefix):
        self.names += 1
        return f"{prefix}{self.names}"

    def size(self):
        return self.random.choice([0, 64, 64, 96, *(self.random.randrange(1, 130) for _ in range(26))]) << 10

    def shape(self, is_clone=False):
        pick, shape = self.random, {}
        if pick.random() < 0.6:
            shape["features"] = pick.choice([1, 1, 33, 5, 37, 13, 29, 61, 61, 61, *[4, 9] * (not self.opening)])
        if pick.random() < 0.6:
            shape["order"] = pick.choice([12, 13, 14])
            # librbd would keep the parent's object size as the clone's stripe unit, and fail if that is too large.
            if is_clone or pick.random() < 0.5:
                shape |= {"stripe_unit": pick.choice([1024, 4096]), "stripe_count": pick.choice([1, 2, 3])}
        if pick.random() < 0.2:
            shape["data_pool"] = pick.choice([DATA_POOL, DATA_POOL, POOL])
        return shape

    def settings(self):
        choices = {"clone_format": [self.clone_format], "order": [13, 14], "features": [61, 61, 1, 13], "data_pool": ["", "", DATA_POOL]}
        return {f"conf_rbd_default_{name}": str(self.random.choice(values)) for name, values in choices.items()}

    def migration_step(self, name):
        if self.random.random() < 0.25:
            return "abort"
        if name in self.executed:
            return "commit"
        self.executed.add(name)
        return "execute"

    def step(self, images):
        while True:
            verb = self.opening.pop(0) if self.opening else self.random.choices(list(WEIGHTS), WEIGHTS.values())[0]
            if step := self.fit(verb, images):
                return step

    def fit(self, verb, images):
        """Returns the verb with arguments, or None if it would make little sense now."""
        pick = self.random
        listed = sorted(name for name in images if not name.startswith("trash/"))
        trashed = sorted(name.removeprefix("trash/") for name in images if name.startswith("trash/"))
        is_careless = pick.random() < 0.06 and not self.opening
        if verb in ("trash_restore", "trash_remove"):
            return trashed and (verb, pick.choice(trashed), *[pick.random() < 0.5] * (verb == "trash_remove"))
        if verb in ("trash_purge", "close"):
            return (trashed or is_careless or verb == "close") and (verb,)
        target = pick.choice(listed) if listed and is_careless else self.fresh("image")
        if verb in ("create", "clone", "copy", "migration_prepare") and len(listed) >= IMAGES_MAX:
            return None
        if verb == "create" or not listed:
            return "create", target, self.size(), self.shape()
        name = pick.choice(listed + [name for name in listed if "parent" in images[name]["keys"]] * 2)
        if self.opening:
            name = max(listed, key=lambda name: int(name.removeprefix("image")))
        image = images[name]
        is_migrating = image["features"] & rbd.RBD_FEATURE_MIGRATING
        if is_migrating and verb in ("resize", "rollback"):
            # librbd cannot read the snapshots of a migration's target that has outgrown its source.
            return None
        if is_migrating and verb == "snap rm":
            # librbd aborts at the next copy-up, because the source still has that snapshot.
            return None
        snapshots = [view["name"] for view in image["snapshots"] if not view["name"].startswith("hidden/")]
        protected = [view["name"] for view in image["snapshots"] if view["protected"]]
        snapshot = pick.choice(snapshots + protected * 3 * (verb in ("clone", "snap unprotect")) or ["missing"])
        if verb in ("write", "zero", "read"):
            if not image["size"]:
                return None
            unit = pick.choice([1, 512, 4096, 16384])
            offset = pick.randrange(image["size"]) // unit * unit
            size = min(pick.choice([pick.randrange(1, 3000), 4096, 16384, 49152]), image["size"] - offset)
            return verb, name, offset, pick.randbytes(size) if verb == "write" else size
        if verb in ("burst", "kill"):
            if not image["size"]:
                return None
            # Unaligned writes that do not overlap, in a third of the image.
            start = pick.randrange(image["size"] * 2 // 3)
            edges = sorted(pick.sample(range(start, start + image["size"] // 3), 48))
            writes = [(pick.randbytes(end - offset), offset) for offset, end in zip(edges[::2], edges[1::2])]
            pick.shuffle(writes)
            return verb, name, writes, *[pick.random() / 100] * (verb == "kill")
        if verb == "snap create":
            return len(snapshots) < 3 and ("snap", name, "create", snapshot if is_careless else self.fresh("snap"))
        # librbd releases the parent of a flattened image although the removed snapshot stays for its clones.
        links = [view["name"] for view in image["snapshots"] if view["parent"] and view["children"]]
        if verb == "snap rm" and snapshot in links and not image["parent"]:
            return None
        # librbd trusts a snapshot's invalid map after a rollback, if the image's own was valid. object-maps.py has that case.
        stale = [view["name"] for view in image["snapshots"] if view["flags"] & ~image["flags"] & rbd.RBD_FLAG_OBJECT_MAP_INVALID]
        if verb == "rollback" and snapshot in stale:
            return None
        if verb.startswith("snap ") or verb in ("rollback", "clone", "snap_rename"):
            if not snapshots and not is_careless:
                return None
            more = {"clone": (target, self.shape(is_clone=True)), "snap_rename": (snapshot if is_careless else self.fresh("snap"),)}
            return ("snap", name, verb[5:], snapshot) if " " in verb else (verb, name, snapshot, *more.get(verb, ()))
        if verb == "backup":
            points = [None, *snapshots, None]
            start, end = sorted(pick.sample(range(len(points)), 2))
            return ("backups", name, snapshots) if self.all_backups else (verb, name, points[start], points[end])
        if verb == "features":
            bits = pick.choice([4, 4, 8, 8, 16, 24, 28, 28, 32, 1])
            return verb, name, bits, is_careless == bool(image["features"] & bits)
        # librbd aborts when it migrates a version 1 clone, or its parent, in a namespace.
        can_migrate = self.clone_format == 2 or "parent" not in image["keys"] and not protected
        # It also aborts when it reads a snapshot of the target, if the source was flattened after that snapshot.
        can_migrate &= bool(image["parent"]) or not any(view["parent"] for view in image["snapshots"])
        if verb == "migration_prepare":
            return can_migrate and not is_migrating and (verb, name, self.fresh("image"))
        if verb == "migration_step":
            return is_migrating and (verb, name, self.migration_step(name))
        return {
            "export": (verb, name, pick.choice([None, *snapshots])),
            "copy": (verb, name, target),
            "rename": (verb, name, target),
            "remove": (not snapshots and len(listed) > 1 or is_careless) and (verb, name),
            "resize": (verb, name, self.size(), not is_careless),
            # librbd only half detaches a clone that has shrunk to nothing.
            "flatten": (image["overlap"] or is_careless and "parent" not in image["keys"]) and (verb, name),
            # Beside a snapshot's invalid map, only Kermes as the lock's owner makes the image's valid.
            "rebuild": image["flags"] and not any(view["flags"] for view in image["snapshots"]) and (verb, name),
            "sparsify": (verb, name),
            "metadata": (verb, name, pick.choice("ab"), pick.choice(["", "one", "two"])),
            "snap_limit": (verb, name, pick.randrange(1, 4)),
            "trash_move": len(listed) > 1 and (verb, name, pick.choice([0, 0, 3600])),
        }[verb]


def compare_states(worlds, only):
    expected, *states = [world.observe(only) for world in worlds]
    for world, found in zip(worlds[1:], states):
        compare(f"the state of world {world.name}", *((expected[only], found[only]) if only else (expected, found)))


def run_seed(seed, steps, all_backups):
    cluster, generator = connect(), Generator(seed, all_backups)
    if not cluster.pool_exists(DATA_POOL):
        cluster.create_pool(DATA_POOL)
    settings = generator.settings()
    print(f"seed {seed} with {settings}", flush=True)
    with cluster.open_ioctx(POOL) as io:
        for key, value in settings.items():
            RBD.pool_metadata_set(io, key, value)
    reference, *others = worlds = [World(cluster, name, seed) for name in ("librbd", "kermes", "mixed")]
    try:
        for _ in range(steps):
            verb, *arguments = generator.step(reference.images)
            print(" ", verb, *(f"[{len(word)}]" if isinstance(word, (bytes, list)) else word for word in arguments), end=" -> ", flush=True)
            _, expected = reference.apply(verb, arguments)
            print(expected, end=" ", flush=True)
            for world in others:
                driver, result = world.apply(verb, arguments)
                compare(f"the result of {driver} in world {world.name}", expected, result)
            print("mixed by", driver, flush=True)
            if verb not in IO:
                compare_states(worlds, arguments[0] if verb in LOCAL else None)
        compare_states(worlds, None)
        for world in others:
            compare(f"the objects of world {world.name}", *(objects(cluster, each.io, DATA_POOL) for each in (reference, world)))
    finally:
        for world in worlds:
            world.close()


def run(seeds, steps, all_backups=False):
    """Runs each seed in a process of its own, and prints the steps of those that fail. Returns their number.

    With `all_backups`, a step compares the backups between all pairs of an image's states, and not one pair."""
    failed = 0
    for seed in seeds:
        line = [sys.executable, "-X", "faulthandler", __file__, str(seed), str(steps), str(int(all_backups))]
        done = subprocess.run(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        if done.returncode:
            failed += 1
            print(f"{done.stdout}FAIL seed {seed}", flush=True)
    print(f"{len(seeds) - failed} of {len(seeds)} seeds of {steps} steps agree with librbd")
    return failed


if __name__ == "__main__":
    run_seed(*map(int, sys.argv[1:]))
