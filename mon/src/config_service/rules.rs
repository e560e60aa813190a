//! The rules of `osd qos` among the options, indexed so that a change costs no more with many.

use crate::kv;
use messenger::messages::qos::{RULE_PREFIX, Rule};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::PoolId;
use types::node::KvChange;

/// The pool, the namespace and the image to which a rule applies.
type Subject = (PoolId, Option<String>, Option<String>);

fn subject_of(rule: &Rule) -> Subject {
    (rule.pool, rule.namespace.clone(), rule.image.clone())
}

/// The committed rules.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    by_number: BTreeMap<u64, Rc<Rule>>,
    /// A renamed image can have two.
    by_subject: BTreeSet<(Subject, u64)>,
    /// The rules that have yet to be compared with the images and the pools.
    unchecked: BTreeSet<u64>,
}

impl Rules {
    pub(super) fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((number, rule)) = read(key, value) else { return };
        if let Some(old) = self.by_number.remove(&number) {
            self.by_subject.remove(&(subject_of(&old), number));
            self.unchecked.remove(&number);
        }
        if let Some(rule) = rule {
            self.by_subject.insert((subject_of(&rule), number));
            self.unchecked.insert(number);
            self.by_number.insert(number, rule);
        }
    }

    pub(super) fn with(&self, staged: &[KvChange]) -> Latest<'_> {
        let read = |change: &KvChange| match change {
            KvChange::Put { key, value } => read(key, Some(value)),
            KvChange::Delete { key } => read(key, None),
        };
        Latest { committed: self, staged: staged.iter().filter_map(read).collect() }
    }

    pub fn check_all_again(&mut self) {
        self.unchecked.extend(self.by_number.keys());
    }

    pub fn take_unchecked(&mut self, count: usize) -> Vec<u64> {
        std::iter::from_fn(|| self.unchecked.pop_first()).take(count).collect()
    }
}

/// The number of the rule that an option is, and that rule unless it is removed.
fn read(key: &[u8], value: Option<&[u8]>) -> Option<(u64, Option<Rc<Rule>>)> {
    let name = kv::name_in(key, "config")?.strip_prefix("osd/")?;
    let number = name.strip_prefix(RULE_PREFIX)?.parse().ok()?;
    let rule = value.and_then(|value| Rule::of_option(name, &String::from_utf8_lossy(value)));
    Some((number, rule.map(|(_, rule)| Rc::new(rule))))
}

/// The rules with the changes that wait for the log.
pub struct Latest<'a> {
    committed: &'a Rules,
    staged: BTreeMap<u64, Option<Rc<Rule>>>,
}

impl Latest<'_> {
    pub fn get(&self, number: u64) -> Option<Rc<Rule>> {
        let committed = || self.committed.by_number.get(&number).cloned();
        self.staged.get(&number).cloned().unwrap_or_else(committed)
    }

    pub fn all(&self) -> BTreeMap<u64, Rc<Rule>> {
        self.among(self.committed.by_number.keys().copied()).collect()
    }

    /// The rules with the same pool, namespace and image as `rule`.
    pub fn like(&self, rule: &Rule) -> BTreeMap<u64, Rc<Rule>> {
        let subject = subject_of(rule);
        let known =
            self.committed.by_subject.range((subject.clone(), 0)..=(subject.clone(), u64::MAX));
        let found = self.among(known.map(|(_, number)| *number));
        found.filter(|(_, rule)| subject_of(rule) == subject).collect()
    }

    fn among(&self, numbers: impl Iterator<Item = u64>) -> impl Iterator<Item = (u64, Rc<Rule>)> {
        let numbers = numbers.chain(self.staged.keys().copied());
        numbers.filter_map(|number| Some((number, self.get(number)?)))
    }

    pub fn count(&self) -> usize {
        let committed = &self.committed.by_number;
        let replaced = self.staged.keys().filter(|number| committed.contains_key(number)).count();
        committed.len() - replaced + self.staged.values().flatten().count()
    }

    pub fn free_number(&self) -> u64 {
        let last = self.committed.by_number.keys().next_back().max(self.staged.keys().next_back());
        let after = last.and_then(|last| last.checked_add(1)).unwrap_or(1);
        (after..).find(|number| self.get(*number).is_none()).expect("the rules are few")
    }
}
