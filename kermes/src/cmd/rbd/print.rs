//! Results as rbd prints them.

use serde_json::Value;
use types::UTime;
use types::table::{Align, Table};
pub use types::units::bytes as size;

/// `Thu Dec 24 11:30:07 2026`, UTC.
pub fn time(time: UTime) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let at = std::time::UNIX_EPOCH + time.to_duration();
    let text = humantime::format_rfc3339_seconds(at).to_string();
    let number = |range: std::ops::Range<usize>| text[range].parse::<usize>().unwrap_or(0);
    let month = MONTHS[(number(5..7).max(1) - 1) % 12];
    let day = DAYS[(time.sec / 86400 % 7) as usize];
    format!("{day} {month} {:2} {} {}", number(8..10), &text[11..19], &text[..4])
}

/// Columns under their names, two spaces apart. Cells under names that begin with '>' lie to the right.
pub fn table(names: &[&str], rows: &[Vec<String>]) {
    let add = |table: Table, name: &&str| match name.strip_prefix('>') {
        Some(name) => table.column(name, Align::Left, Align::Right),
        None => table.column(name, Align::Left, Align::Left),
    };
    let mut table = names.iter().fold(Table::default(), add);
    rows.iter().for_each(|row| table.row(row.clone()));
    print!("{}", table.render_trimmed());
}

/// Without the protocol where it is the old one.
pub fn address(addr: &types::EntityAddr) -> String {
    let text = addr.to_string();
    text.strip_prefix("v1:").map_or_else(|| text.clone(), str::to_owned)
}

pub fn json(value: &Value) {
    println!("{value}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_are_those_of_rbd() {
        let sizes = [0, 1023, 9_000_000, 18_000_000, 10 << 30, 1 << 20, 1_500_000_000, 1030 << 20];
        let said = sizes.map(size).join(", ");
        assert_eq!(said, "0 B, 1023 B, 8.6 MiB, 17 MiB, 10 GiB, 1 MiB, 1.4 GiB, 1.0 GiB");
        assert_eq!(time(UTime { sec: 1798111807, nsec: 0 }), "Thu Dec 24 11:30:07 2026");
        assert_eq!(time(UTime { sec: 0, nsec: 5 }), "Thu Jan  1 00:00:00 1970");
    }
}
