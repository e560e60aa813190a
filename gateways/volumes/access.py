"""Keys that may use a subvolume, which Manila manages with `fs subvolume authorize`.

Two kinds of JSON file in /volumes record them: `$ID.meta` lists the subvolumes of a key, and `_GROUP:NAME.meta` the
keys of a subvolume. They are written before capabilities are granted and after they are revoked, so repeating an
interrupted command completes it.
"""

import contextlib
import errno
import json
import re
from typing import Any

import cephfs  # type: ignore[import-not-found]

from layout import NAMESPACE, POOL, ROOT, Group, Refused, Subvolume, Volume, checked_name

LEVELS = ("r", "rw")
FORMAT_VERSION = 6


def _load(volume: Volume, path: str) -> Any:
    return json.loads(volume.read(path) or "{}") if volume.exists(path) else {}


def _store(volume: Volume, path: str, record: dict[str, Any], entries: str) -> None:
    """Writes a record, or removes it if its field `entries` is empty."""
    if record[entries]:
        volume.replace(path, json.dumps({**record, "version": FORMAT_VERSION}))
    else:
        with contextlib.suppress(cephfs.ObjectNotFound):
            volume.fs.unlink(path)


def _key_file(auth_id: str) -> str:
    return f"{ROOT}/${checked_name(auth_id)}.meta"


def _subvolume_file(subvolume: Subvolume) -> str:
    group = "" if subvolume.group.is_default else subvolume.group.name
    return f"{ROOT}/_{group}:{subvolume.name}.meta"


def _label(subvolume: Subvolume) -> str:
    return f"{'None' if subvolume.group.is_default else subvolume.group.name}/{subvolume.name}"


def _grants(subvolume: Subvolume, level: str) -> dict[str, str]:
    volume, path = subvolume.volume, subvolume.path
    namespace = volume.xattr(path, NAMESPACE)
    objects = f"pool={volume.inherited(path, POOL)}" + (f" namespace={namespace}" if namespace else "")
    return {"mds": f"allow {level} path={path}", "osd": f"allow {level} {objects}"}


def _key(volume: Volume, auth_id: str) -> Any:
    try:
        return volume.cluster.command("auth get", entity=f"client.{auth_id}")[0]
    except Refused as error:
        if error.errno != errno.ENOENT:
            raise
        return None


def _set_caps(subvolume: Subvolume, auth_id: str, others: dict[str, Any], level: str | None) -> None:
    """Replaces a key's grants for this subvolume. Those that its `others` subvolumes need too are kept."""
    volume, entity = subvolume.volume, f"client.{auth_id}"
    key = _key(volume, auth_id)
    caps = key["caps"] if key else {}
    # These are never added, because the name of a removed subvolume may now be that of another tenant's.
    needed = []
    for label, entry in others.items():
        group, name = label.split("/")
        other = Subvolume(Group(volume, None if group == "None" else group), name)
        if other.exists and other.path:
            needed.append(_grants(other, entry["access_level"]))
    for service in ("mds", "osd"):
        old = {_grants(subvolume, any_level)[service] for any_level in LEVELS} - {grants[service] for grants in needed}
        new = [_grants(subvolume, level)[service]] if level else []
        kept = [grant.strip() for grant in caps.get(service, "").split(",") if grant.strip() not in (*old, "")]
        caps[service] = ",".join(dict.fromkeys(kept + new))
    caps.setdefault("mon", "allow r")
    words = [word for pair in caps.items() if pair[1] for word in pair]
    if words == ["mon", "allow r"]:
        volume.cluster.command("auth rm", entity=entity)
    else:
        volume.cluster.command("auth caps" if key else "auth get-or-create", entity=entity, caps=words)


def authorize(subvolume: Subvolume, auth_id: str, level: str, tenant: str | None, *, allow_existing: bool) -> str:
    """Lets a key use the subvolume, and returns its secret."""
    volume = subvolume.volume
    if level not in LEVELS:
        raise Refused(errno.EINVAL, f"access level '{level}' is neither r nor rw")
    if not re.fullmatch(r"[\w./-]+", subvolume.path, re.ASCII):
        raise Refused(errno.EINVAL, f"the path {subvolume.path} has characters that capabilities cannot have")
    record = _load(volume, _key_file(auth_id))
    if not record and _key(volume, auth_id) and not allow_existing:
        raise Refused(errno.EPERM, f"auth ID: {auth_id} exists and not created by mgr plugin. Not allowed to modify")
    if record and str(record["tenant_id"]) != str(tenant):
        raise Refused(errno.EPERM, f"auth ID: {auth_id} is already in use")
    record = record or {"dirty": False, "tenant_id": tenant, "subvolumes": {}, "compat_version": FORMAT_VERSION}
    others = {label: entry for label, entry in record["subvolumes"].items() if label != _label(subvolume)}
    entry = {"access_level": level, "dirty": False}
    _store(volume, _key_file(auth_id), {**record, "subvolumes": {**others, _label(subvolume): entry}}, "subvolumes")
    keys = _load(volume, _subvolume_file(subvolume)).get("auths", {})
    _store(volume, _subvolume_file(subvolume), {"auths": {**keys, auth_id: entry}, "compat_version": 1}, "auths")
    _set_caps(subvolume, auth_id, others, level)
    return str(_key(volume, auth_id)["key"])


def deauthorize(subvolume: Subvolume, auth_id: str) -> None:
    volume = subvolume.volume
    record = _load(volume, _key_file(auth_id))
    if not record:
        raise Refused(errno.ENOENT, f"auth ID: {auth_id} doesn't exist")
    if record["subvolumes"].pop(_label(subvolume), None):
        _set_caps(subvolume, auth_id, record["subvolumes"], None)
    keys = _load(volume, _subvolume_file(subvolume)).get("auths", {})
    keys.pop(auth_id, None)
    _store(volume, _subvolume_file(subvolume), {"auths": keys, "compat_version": 1}, "auths")
    _store(volume, _key_file(auth_id), record, "subvolumes")


def authorized(subvolume: Subvolume) -> list[dict[str, str]]:
    keys = _load(subvolume.volume, _subvolume_file(subvolume)).get("auths", {})
    return [{auth_id: entry["access_level"]} for auth_id, entry in keys.items()]


def forget(subvolume: Subvolume) -> None:
    """Removes the list of keys of a removed subvolume, so that a new one of its name starts without any."""
    _store(subvolume.volume, _subvolume_file(subvolume), {"auths": {}}, "auths")


def evict(subvolume: Subvolume, auth_id: str) -> None:
    """Ends the sessions of the clients that have mounted the subvolume with this key."""
    volume = subvolume.volume
    filters = [f"auth_name={auth_id}", f"client_metadata.root={subvolume.path}"]
    for gid in volume.cluster.command("fs get", fs_name=volume.name)["mdsmap"]["up"].values():
        request = json.dumps({"prefix": "session evict", "filters": filters})
        code, _, status = volume.fs.mds_command(str(gid), request, b"")
        if code != 0:
            raise Refused(-code, f"cannot evict the clients of {auth_id}: {status}")
