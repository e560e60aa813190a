//! What a daemon says once of its configuration: settings that it cannot read, and options that no part of Kermes follows.

use super::{Conf, Entity};
use types::options::{self, By};

impl Conf {
    /// Warnings for the log: one for each invalid setting, one that lists the options that Kermes
    /// ignores, and one that lists unknown options. None of them makes the file unusable.
    pub fn remarks(&self, entity: &Entity) -> Vec<String> {
        let (mut wrong, mut idle, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        for name in self.names(entity) {
            let line = self.of_file(entity, name).filter(|_| !self.given.contains_key(name));
            let place =
                line.map_or("the environment".into(), |value| format!("line {}", value.line));
            let value = match self.lookup(entity, name) {
                Ok(value) => value.unwrap_or_default(),
                // The sentence has the line where there is one.
                Err(e) => {
                    wrong.push(format!("{e}; it is ignored"));
                    continue;
                }
            };
            match options::find(name) {
                None => unknown.push(format!("{name} ({place})")),
                Some(option) if option.by == By::NONE => idle.push(name),
                Some(option) => {
                    let refused = option.normal(&value).err().filter(|_| !value.is_empty());
                    wrong.extend(
                        refused.map(|why| format!("{place}: {name}: {why}; it is ignored")),
                    );
                }
            }
        }
        if !idle.is_empty() {
            wrong.push(format!("Kermes does not use {}", idle.join(", ")));
        }
        if !unknown.is_empty() {
            wrong.push(format!("unknown options: {}", unknown.join(", ")));
        }
        wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_no_effect_is_said_with_its_place() {
        let bytes = b"[global]\nrbd cache = true\nosd max object size = many\nbluestore min alloc size = 4K\n\
                      log file = \xe9\nosd max write sise = 1\nosd journal size = 1G\nmon host = 10.0.0.1\n";
        let mut conf = Conf::read(bytes).unwrap();
        let said = [
            "line 5: the value of 'log_file' is not in UTF-8; it is ignored",
            "line 3: osd_max_object_size: 'many' is not a size, for example 4096, 64K or 1G; it is ignored",
            "Kermes does not use bluestore_min_alloc_size, osd_journal_size",
            "unknown options: osd_max_write_sise (line 6)",
        ];
        assert_eq!(conf.remarks(&Entity::client("x")), said);
        conf = Conf::parse("[osd]\nosd max object size = x\n").unwrap();
        assert!(conf.remarks(&Entity::client("x")).is_empty());
        conf.given.insert("nosuch".into(), "1".into());
        assert_eq!(
            conf.remarks(&Entity::client("x")),
            ["unknown options: nosuch (the environment)"]
        );
    }
}
