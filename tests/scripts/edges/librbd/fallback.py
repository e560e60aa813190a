"""Under `kermes run`, a program that needs more than libkermes_rbd.so serves runs on Ceph's library, or fails cleanly."""

import ctypes.util
import errno
import subprocess
import sys
from ctypes import byref, c_uint64
from pathlib import Path

from _library import (
    KERMES,
    PATH,
    PATIENCE,
    Client,
    command,
    connect_ceph,
    library,
    ok,
    restricted_key,
)
from harness import until

NOTICE = "this program runs on Ceph's library"
# The C functions that Ceph 18 and 20 have added.
NEWER = """
    rados_aio_stat2 rados_aio_write_op_operate2 rados_read_op_stat2 rados_stat2 rbd_aio_compare_and_writev
    rbd_aio_write_with_crc32c rbd_clone4 rbd_diff_iterate3 rbd_encryption_load2 rbd_group_get_id rbd_group_snap_get_info
    rbd_group_snap_get_info_cleanup rbd_group_snap_list2 rbd_group_snap_list2_cleanup rbd_mirror_remote_namespace_get
    rbd_mirror_remote_namespace_set rbd_snap_get_trash_namespace2 rbd_snap_trash_namespace_cleanup
"""
# It connects, and calls EXTRA with its handle if it has an argument.
PROGRAM = """
int rados_create(void **, const char *), rados_conf_read_file(void *, const char *), rados_connect(void *);
void rados_shutdown(void *);
__attribute__((weak)) int EXTRA(void *, void *);
int main(int count, char **words) {
    void *cluster, *result[4] = {0};
    if (rados_create(&cluster, 0) || rados_conf_read_file(cluster, 0) || rados_connect(cluster)) return 1;
    if (count > 1) EXTRA(cluster, result);
    rados_shutdown(cluster);
    return 0;
}
"""
BINDINGS = """
import rados, rbd
with rados.Rados(conffile="") as cluster, cluster.open_ioctx("rbd") as io:
    rbd.RBD().create(io, "python", 1 << 20)
    with rbd.Image(io, "python") as image:
        image.metadata_set("key", "value")
        print(image.metadata_get("key"))
    try:
        rbd.RBD().trash_purge(io, threshold=1.5)
    except rbd.InvalidArgument:
        print("the float has arrived")
"""
OPENED_BY_NAME = """
import ctypes
ceph, cluster, io = ctypes.CDLL("librados.so.2"), ctypes.c_void_p(), ctypes.c_void_p()
assert ceph.rados_create(ctypes.byref(cluster), None) == ceph.rados_conf_read_file(cluster, None) == 0
assert ceph.rados_conf_parse_env(cluster, None) == ceph.rados_connect(cluster) == 0
assert ceph.rados_ioctx_create(cluster, b"rbd", ctypes.byref(io)) == 0
completion = ctypes.c_void_p()
assert ceph.rados_aio_create_completion(None, None, None, ctypes.byref(completion)) == 0
assert ceph.rados_aio_write_full(io, b"named", completion, b"data", ctypes.c_size_t(4)) == 0
assert ceph.rados_aio_wait_for_complete(completion) == ceph.rados_aio_get_return_value(completion) == 0
ceph.rados_ioctx_destroy(io)
ceph.rados_shutdown(cluster)
"""
cluster = connect_ceph()


def run(*words, code=0, flags=()):
    done = subprocess.run(
        [KERMES, "run", *flags, "--", *words],
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == code, done
    return done


def program_that_imports(symbol):
    words = ["cc", "-w", f"-DEXTRA={symbol}", "-x", "c", "-", "-l:librados.so.2"]
    subprocess.run([*words, "-o", "program"], input=PROGRAM, text=True, check=True)
    return "./program"


def functions(path):
    lines = subprocess.check_output(["nm", "-D", "--defined-only", path], text=True)
    names = {line.split()[-1].split("@")[0] for line in lines.splitlines()}
    return {name for name in names if name.startswith(("rbd_", "rados_"))}


def no_function_is_left_to_ceph():
    maps = Path("/proc/self/maps").read_text().splitlines()
    names = tuple(ctypes.util.find_library(name) for name in ("rbd", "rados"))
    loaded = {line.split()[-1] for line in maps}
    ceph = [path for path in loaded if Path(path).name.startswith(names)]
    assert len(ceph) == 2, ceph
    assert functions(PATH) == {*functions(ceph[0]), *functions(ceph[1]), *NEWER.split()}


def cephs_programs_and_bindings_work():
    fsid = command(cluster, "fsid")["fsid"]
    assert fsid in run("sh", "-c", "ceph -s && true").stdout
    assert (
        run("env", sys.executable, "-c", BINDINGS).stdout
        == "value\nthe float has arrived\n"
    )
    done = run("rbd", "ls")
    assert (done.stdout, done.stderr.count(NOTICE)) == ("python\n", 1), done
    run(sys.executable, "-c", OPENED_BY_NAME)
    assert run("rados", "-p", "rbd", "get", "named", "-").stdout == "data"


def the_imports_of_a_program_choose_its_library():
    for symbol, is_served in (
        ("rados_cluster_stat", True),
        ("rbd_encryption_load2", True),
        ("rados_pool_delete", False),
        ("rbd_function_of_a_future_release", False),
    ):
        said = run(program_that_imports(symbol)).stderr
        assert (NOTICE in said, symbol in said) == (not is_served, not is_served), said


def without_the_fallback_they_fail_cleanly():
    flags, unsupported = ["--no-fallback"], errno.EOPNOTSUPP
    assert "is not supported" in run("ceph", "-s", code=unsupported, flags=flags).stderr
    assert "is not supported" in run("rbd", "ls", code=unsupported, flags=flags).stderr
    program = program_that_imports("_ZN8librados7v14_2_05Rados12from_rados_tEPvRS1_")
    said = run(program, "call", code=unsupported, flags=flags).stderr
    assert "from_rados_t" in said, said


def an_interpreter_that_the_user_names_stays_on_our_library():
    script = BINDINGS.replace('"python"', '"named"')
    done = run(sys.executable, "-c", script, code=1)
    assert "rbd_metadata_set is not supported" in done.stderr, done
    # The bindings repeat this call forever if it fails.
    pools = (
        "import rados; c = rados.Rados(conffile=''); c.connect(); print(c.list_pools())"
    )
    assert run(sys.executable, "-c", pools).stdout == f"{cluster.list_pools()}\n"
    child = "import subprocess; subprocess.run(['ceph', 'fsid'], check=True)"
    assert NOTICE in run(sys.executable, "-c", child).stderr


def a_program_that_opens_our_library_gets_it():
    client = Client(restricted_key(cluster))
    assert library.rbd_list2(client.io, None, None) == -errno.EOPNOTSUPP
    total, pool = (c_uint64 * 4)(), (c_uint64 * 16)()

    def agrees():
        ok(library.rados_cluster_stat(client.rados, byref(total)))
        ok(library.rados_ioctx_pool_stat(client.io, byref(pool)))
        names = ("num_bytes", "num_kb", "num_objects", "num_object_clones")
        return (
            pool[2] > 0
            and pool[:4] == [io.get_stats()[name] for name in names]
            and total[:] == list(cluster.get_cluster_stats().values())
        )

    with cluster.open_ioctx("rbd") as io:
        until("the usage is what librados reports", agrees)
    client.close()


for test in (
    no_function_is_left_to_ceph,
    cephs_programs_and_bindings_work,
    the_imports_of_a_program_choose_its_library,
    without_the_fallback_they_fail_cleanly,
    an_interpreter_that_the_user_names_stays_on_our_library,
    a_program_that_opens_our_library_gets_it,
):
    test()
    print("PASS", test.__name__, flush=True)
