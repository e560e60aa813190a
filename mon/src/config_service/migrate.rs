//! Reads the values of options that earlier releases have stored.

use types::options::{self, Kind};

/// The normal form of a value, with the meaning that it had when it was stored.
pub fn value(name: &str, text: String) -> String {
    let Some(option) = options::find(name) else { return text };
    let nearest = match text.parse::<i128>() {
        Ok(..0) if option.kind == Kind::Secs => "0",
        // With a unit, it has meant more than any request can bring.
        Ok(65_537..) if name == "osd_max_write_size" => "65536",
        _ => &text,
    };
    option.normal(nearest).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn values_that_are_refused_now_keep_their_meaning() {
        assert_eq!(super::value("mon_osd_down_out_interval", "-1".into()), "0");
        assert_eq!(super::value("osd_max_write_size", "104857600".into()), "65536");
        assert_eq!(super::value("osd_memory_target", "4G".into()), "4294967296");
    }
}
