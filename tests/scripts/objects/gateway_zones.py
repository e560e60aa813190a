"""Calls of the class cmpomap, which gateways use between zones, for gateway.py."""

from gateway_queues import optional
from wire import blob, many, struct_of, u8, u64

STRING, NUMBER = 1, 2
EQ, NE, GT, GTE, LT, LTE = range(1, 7)


def cmpomap(recorder):
    def call(method, mode, operator, default=None, **values):
        pairs = [blob(key) + blob(value) for key, value in sorted(values.items())]
        fields = [u8(mode), u8(operator), many(pairs)]
        if method != "cmp_rm_keys":
            fields.append(optional(None if default is None else blob(default)))
        recorder.call("cmpomap", "cmpomap." + method, struct_of(1, *fields))

    methods = ("cmp_vals", "cmp_set_vals", "cmp_rm_keys")
    for method in methods:
        recorder.call("cmpomap", "cmpomap." + method, b"")
        call(method, STRING, EQ, a="no object")
    # In the order of their bytes, 256 comes before the other numbers.
    stored = {"a": u64(2), "b": u64(3), "c": u64(256), "empty": "", "short": "abc"}
    for method in methods:
        for mode in (STRING, NUMBER):
            for operator in (EQ, NE, GT, GTE, LT, LTE):
                call("cmp_set_vals", STRING, NE, "missing", **stored)
                if method == "cmp_vals":
                    for key in "abc":
                        call(method, mode, operator, **{key: u64(3)})
                else:
                    call(method, mode, operator, **dict.fromkeys(stored, u64(3)))
        call("cmp_set_vals", STRING, NE, "missing", **stored)
        call(method, NUMBER, GTE, a=u64(2), b=u64(2))
        call(method, NUMBER, NE, short=u64(1))
        call(method, NUMBER, NE, short="x")
        call(method, NUMBER, EQ, empty=u64(0) + b"trailing")
        for default in (None, "abc", u64(5), ""):
            call(method, NUMBER, GT, default, **{"new" + method: u64(4)})
        for mode, operator in ((0, EQ), (3, EQ), (STRING, 0), (NUMBER, 7)):
            call(method, mode, operator, c=u64(1))
            call(method, mode, operator, none=u64(1))
        call(method, STRING, EQ)


TABLES = [cmpomap]
