//! Sizes and counts for people. The formats differ in their rounding, because scripts parse what each command prints.

const BINARY: &[&str] = &[" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"];
const DECIMAL: &[&str] = &["", "k", "M", "G", "T", "P", "E"];

/// A unit and the number that it stands for.
struct Unit {
    name: &'static str,
    multiple: u64,
}

impl Unit {
    /// Returns the largest unit that is not above `value`.
    fn of(value: u64, base: u64, names: &[&'static str]) -> Self {
        let power = value.max(1).ilog(base);
        Self { name: names[power as usize], multiple: base.pow(power) }
    }

    fn rounded(&self, value: u64, digits: usize) -> String {
        format!("{:.digits$}{}", value as f64 / self.multiple as f64, self.name)
    }

    /// Ceph's format: a fraction only if there is one, and as far as it fits into seven characters.
    fn short(&self, value: u64) -> String {
        let fits = |text: &String| text.len() <= 7 && !value.is_multiple_of(self.multiple);
        let with_fraction = [2, 1].into_iter().map(|digits| self.rounded(value, digits)).find(fits);
        with_fraction.unwrap_or_else(|| self.rounded(value, 0))
    }
}

/// `5.1 GiB`, `17 MiB`: as `ceph` and `rbd` print sizes.
pub fn bytes(value: u64) -> String {
    Unit::of(value, 1024, BINARY).short(value)
}

/// `10.05k`: as `ceph` prints counts.
pub fn count(value: u64) -> String {
    Unit::of(value, 1000, DECIMAL).short(value)
}

/// `4.0 MiB`: as our own commands print sizes.
pub fn bytes_in_tenths(value: u64) -> String {
    let unit = Unit::of(value, 1024, BINARY);
    unit.rounded(value, usize::from(unit.multiple > 1))
}

/// `1950 KiB`: rounded down, in a unit of which there are more than ten, as `ceph iostat` prints sizes.
pub fn whole_bytes(value: u64) -> String {
    let unit = Unit::of(value.saturating_sub(1) / 10, 1024, BINARY);
    format!("{}{}", value / unit.multiple, unit.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_changes_its_unit_at_its_own_size() {
        let all =
            |format: fn(u64) -> String| [0, 1023, 10_240, 10_241, u64::MAX].map(format).join(", ");
        assert_eq!(all(bytes), "0 B, 1023 B, 10 KiB, 10 KiB, 16 EiB");
        assert_eq!(all(count), "0, 1.02k, 10.24k, 10.24k, 18.45E");
        assert_eq!(all(bytes_in_tenths), "0 B, 1023 B, 10.0 KiB, 10.0 KiB, 16.0 EiB");
        assert_eq!(all(whole_bytes), "0 B, 1023 B, 10240 B, 10 KiB, 15 EiB");
    }
}
