//! A core's copy of the central configuration. It may have thousands of rules, so a change costs only what it changes.

use crate::scheduler::RuleChanges;
use messenger::messages::config_changes::ConfigChanges;
use messenger::messages::qos::{RULE_PREFIX, Rule};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Options(BTreeMap<String, String>);

impl Options {
    /// What differs in a whole configuration.
    pub fn changes_to(&self, all: BTreeMap<String, String>) -> ConfigChanges {
        ConfigChanges::between(&self.0, all)
    }

    /// Applies changes, and returns the rules among them.
    pub fn apply(&mut self, ConfigChanges { set, removed }: ConfigChanges) -> RuleChanges {
        let mut rules = RuleChanges::default();
        for name in removed.iter().chain(set.keys()) {
            rules.removed.extend(self.0.remove(name).and_then(|old| Rule::of_option(name, &old)));
        }
        rules.added.extend(set.iter().filter_map(|(name, text)| Rule::of_option(name, text)));
        self.0.extend(set);
        rules
    }

    /// The options that are not rules.
    pub fn settings(&self) -> BTreeMap<String, String> {
        // The names of rules continue with a digit, and a colon follows the digits.
        let [first, end] = ['0', ':'].map(|next| format!("{RULE_PREFIX}{next}"));
        let others = self.0.range(..first).chain(self.0.range(end..));
        others.map(|(name, text)| (name.clone(), text.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rules_that_change_are_parsed() {
        for count in [100, 1000] {
            let rule = |number: u32, iops: u32| {
                (format!("{RULE_PREFIX}{number}"), format!(r#"{{"pool":{number},"iops":{iops}}}"#))
            };
            let settings = ["debug_osd", "osd_max_scrubs"].map(|name| (name.into(), "1".into()));
            let mut all: BTreeMap<_, _> = (0..count).map(|number| rule(number, 5)).collect();
            all.extend(settings.clone());
            let mut options = Options::default();
            assert_eq!(options.apply(options.changes_to(all.clone())).added.len(), count as usize);

            all.extend([rule(7, 6)]);
            all.remove(&rule(9, 0).0);
            let RuleChanges { removed, added } = options.apply(options.changes_to(all.clone()));
            let numbers = |rules: Vec<(u64, Rule)>| Vec::from_iter(rules.into_iter().map(|r| r.0));
            assert_eq!((numbers(removed), numbers(added)), (vec![9, 7], vec![7]));
            assert_eq!((options.settings(), options.0), (settings.into(), all));
        }
    }
}
