//! `iostat`: what clients do, line by line. The `ceph` program asks again and again and prints each answer.

use super::table::{Spec, cmd};
use super::{Args, Cx, Outcome, Reply};

pub const COMMANDS: &[Spec] = &[cmd(
    "iostat",
    "width:Int,req=false print_header:Bool,req=false",
    "mgr",
    "r",
    "client IOPS and throughput",
    iostat,
)];

const HEADING: [&str; 6] = ["Read", "Write", "Total", "Read IOPS", "Write IOPS", "Total IOPS"];
const WIDTH: i64 = 80;
const WIDTH_MAX: i64 = 1000;

fn iostat(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let width = args.int("width")?.unwrap_or(WIDTH).clamp(0, WIDTH_MAX) as usize;
    // One character is the line between the columns, one the blank before it.
    let cell = (width / HEADING.len()).saturating_sub(2);
    let row = |cells: [String; 6]| {
        let cells: String = cells.iter().map(|text| format!("{text:>cell$} |")).collect();
        format!("|{cells}\n")
    };
    let mut out = String::new();
    if args.flag("print_header") {
        let line = format!("+{}\n", format!("{}+", "-".repeat(cell + 1)).repeat(HEADING.len()));
        out = format!("{line}{}{line}", row(HEADING.map(str::to_owned)));
    }
    let io = cx.services.stats.client_io(None);
    let bytes = |kib: u64| types::units::whole_bytes(kib << 10) + "/s";
    out += &row([
        bytes(io.read_kib),
        bytes(io.write_kib),
        bytes(io.read_kib + io.write_kib),
        io.reads.to_string(),
        io.writes.to_string(),
        (io.reads + io.writes).to_string(),
    ]);
    Ok(Reply::data(out))
}
