//! `service ...`: the daemons in the service map.

use super::answer_json;
use super::table::{Spec, cmd};

pub const COMMANDS: &[Spec] = &[
    cmd("service dump", "", "mgr", "r", "registered daemons and their metadata", |cx, args| {
        answer_json(args, cx.services.service_map.dump(cx.now.wall))
    }),
    cmd(
        "service status",
        "",
        "mgr",
        "r",
        "the status that registered daemons report",
        |cx, args| answer_json(args, cx.services.service_map.status(cx.now.wall)),
    ),
];
