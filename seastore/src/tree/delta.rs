//! Deltas: the bytes by which a page differs from an earlier state of it. docs/formats.md#delta
//!
//! A delta edits the *contents* of a page: its items in order, each as the lengths of its key and its value, the key and
//! the value. So it does not depend on what the items mean, and two deltas compose without the page.

use crate::tree::page::{PAGE_BYTES, Page};
use std::cmp::Ordering;

/// The lengths of an item's key and value.
const ITEM_HEAD_BYTES: usize = 4;
/// Fewer equal bytes between two changes take less space as part of them.
const KEPT_MIN: usize = 3;
/// Two values are in step again where this many bytes are equal.
const MATCH_BYTES: usize = 8;
/// The longest insertion or removal that is found within a value that has other changes behind it.
const SHIFT_MAX: usize = 96;

/// A sequence of [`Edit`]s. What follows the last one is kept, so no bytes mean no change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Delta(Box<[u8]>);

/// Keeps some bytes, then removes some and inserts others.
#[derive(Debug, Clone, Copy, Default)]
struct Edit<'a> {
    keep: usize,
    remove: usize,
    insert: &'a [u8],
}

impl Delta {
    /// Returns `None` unless the bytes are whole edits within one block.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut edits, mut reach) = (Edits(bytes), 0);
        while !edits.0.is_empty() {
            let edit = edits.next()?;
            reach += edit.keep + edit.remove;
        }
        (reach <= PAGE_BYTES && bytes.len() <= PAGE_BYTES).then(|| Self(bytes.into()))
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The delta that turns `old` into `new`, unless it exceeds `bytes_max`. Both have one block.
    pub fn between(old: &Page, new: &Page, bytes_max: usize) -> Option<Self> {
        let (mut writer, mut i, mut j) = (Writer::with_capacity(bytes_max), 0, 0);
        while i < old.len() || j < new.len() {
            let order = match (i < old.len(), j < new.len()) {
                (true, true) => old.key(i).cmp(new.key(j)),
                (true, false) => Ordering::Less,
                (false, _) => Ordering::Greater,
            };
            match order {
                Ordering::Less => {
                    writer.remove(ITEM_HEAD_BYTES + old.key(i).len() + old.value(i).len())
                }
                Ordering::Greater => item(new, j, |part| writer.insert(part)),
                Ordering::Equal => writer.item(old.key(i).len(), old.value(i), new.value(j)),
            }
            i += usize::from(order != Ordering::Greater);
            j += usize::from(order != Ordering::Less);

            if writer.out.len() + writer.insert.len() > bytes_max {
                return None;
            }
        }
        Some(writer.finish()).filter(|delta| delta.len() <= bytes_max)
    }

    /// The delta that has the effect of this one and then of `later`. It is `None` if that reaches beyond one block,
    /// which it cannot if `later` was made from the result of this one.
    pub fn then(&self, later: &Self) -> Option<Self> {
        let mut writer = Writer::with_capacity(self.len() + later.len() + 8);
        let (mut earlier, mut current) = (Edits(&self.0), Edit::default());
        for edit in Edits(&later.0) {
            for (mut bytes, is_kept) in [(edit.keep, true), (edit.remove, false)] {
                while bytes > 0 {
                    bytes -= writer.pass(&mut current, bytes, is_kept);
                    if current.keep + current.remove + current.insert.len() == 0 {
                        let rest = Edit { keep: 2 * PAGE_BYTES, ..Edit::default() };
                        current = earlier.next().unwrap_or(rest);
                    }
                }
            }
            writer.insert(edit.insert);
        }

        for edit in std::iter::once(current).chain(earlier) {
            if edit.remove + edit.insert.len() > 0 {
                writer.keep(edit.keep);
                writer.remove(edit.remove);
                writer.insert(edit.insert);
            }
        }
        (writer.reach <= PAGE_BYTES).then(|| writer.finish())
    }

    /// The page that `base` becomes. It is `None` if that is no well-formed page of one block.
    pub fn apply(&self, base: &Page) -> Option<Page> {
        let mut old = Vec::with_capacity(PAGE_BYTES);
        (0..base.len()).for_each(|i| item(base, i, |part| old.extend_from_slice(part)));

        let (mut new, mut rest) = (Vec::with_capacity(PAGE_BYTES), &old[..]);
        for edit in Edits(&self.0) {
            new.extend_from_slice(rest.get(..edit.keep)?);
            new.extend_from_slice(edit.insert);
            rest = rest.get(edit.keep + edit.remove..)?;
        }
        new.extend_from_slice(rest);
        page_of(&new, base).filter(|page| page.encoded_len() == PAGE_BYTES)
    }
}

/// Shows the parts of an item, as the contents of a page have them.
fn item(page: &Page, i: usize, mut put: impl FnMut(&[u8])) {
    let (key, value) = (page.key(i), page.value(i));
    put(&(key.len() as u32 | (value.len() as u32) << 16).to_le_bytes());
    put(key);
    put(value);
}

/// A page of the kind and level of `like`, if `contents` are those of one.
fn page_of(mut contents: &[u8], like: &Page) -> Option<Page> {
    let (mut page, mut previous) = (Page::new(like.kind(), like.level()), None);
    let is_inner = like.level() > 0;
    while !contents.is_empty() {
        let (head, rest) = contents.split_first_chunk::<ITEM_HEAD_BYTES>()?;
        let lengths = u32::from_le_bytes(*head) as usize;
        let (key, rest) = rest.split_at_checked(lengths & 0xffff)?;
        let (value, rest) = rest.split_at_checked(lengths >> 16)?;

        let is_in_order = previous.map_or(!is_inner || key.is_empty(), |previous| previous < key);
        if !is_in_order || is_inner && (value.len() != 4 || value == [0; 4]) {
            return None;
        }
        page.insert(page.len(), key, value);
        (previous, contents) = (Some(key), rest);
    }
    page.end_sequence();
    (!is_inner || !page.is_empty()).then_some(page)
}

/// Reads edits. It ends at the first that is not whole.
struct Edits<'a>(&'a [u8]);

impl Edits<'_> {
    #[inline]
    fn number(&mut self) -> Option<usize> {
        let low = usize::from(*self.0.split_off_first()?);
        if low < 0x80 {
            return Some(low);
        }
        Some(low & 0x7f | usize::from(*self.0.split_off_first()?) << 7)
    }
}

impl<'a> Iterator for Edits<'a> {
    type Item = Edit<'a>;

    #[inline]
    fn next(&mut self) -> Option<Edit<'a>> {
        let (keep, inserted) = (self.number()?, self.number()?);
        let remove = if inserted & 1 == 1 { self.number()? } else { inserted >> 1 };
        Some(Edit { keep, remove, insert: self.0.split_off(..inserted >> 1)? })
    }
}

/// Builds a delta from front to back, and joins the edits that touch.
#[derive(Default)]
struct Writer {
    out: Vec<u8>,
    /// The edit that may still grow.
    keep: usize,
    remove: usize,
    insert: Vec<u8>,
    /// The old bytes that have been kept or removed.
    reach: usize,
}

impl Writer {
    fn with_capacity(bytes: usize) -> Self {
        Self { out: Vec::with_capacity(bytes), ..Self::default() }
    }

    #[inline]
    fn keep(&mut self, bytes: usize) {
        if bytes > 0 {
            self.end_edit();
            self.keep += bytes;
            self.reach += bytes;
        }
    }

    fn remove(&mut self, bytes: usize) {
        self.remove += bytes;
        self.reach += bytes;
    }

    fn insert(&mut self, bytes: &[u8]) {
        self.insert.extend_from_slice(bytes);
    }

    fn replace(&mut self, bytes: &[u8]) {
        self.remove(bytes.len());
        self.insert(bytes);
    }

    #[inline]
    fn end_edit(&mut self) {
        if self.remove + self.insert.len() == 0 {
            return;
        }
        let changes_length = self.remove != self.insert.len();
        self.number(self.keep);
        self.number(self.insert.len() << 1 | usize::from(changes_length));
        if changes_length {
            self.number(self.remove);
        }
        self.out.append(&mut self.insert);
        (self.keep, self.remove) = (0, 0);
    }

    #[inline]
    fn number(&mut self, number: usize) {
        match u8::try_from(number) {
            Ok(short @ ..0x80) => self.out.push(short),
            _ => self.out.extend_from_slice(&[number as u8 | 0x80, (number >> 7) as u8]),
        }
    }

    fn finish(mut self) -> Delta {
        self.end_edit();
        Delta(self.out[..].into())
    }

    /// Keeps or removes up to `bytes` bytes of what an earlier edit results in, takes them from it, and returns how many.
    #[inline]
    fn pass(&mut self, edit: &mut Edit<'_>, bytes: usize, is_kept: bool) -> usize {
        let old = bytes.min(edit.keep);
        edit.keep -= old;
        if is_kept {
            self.keep(old)
        } else {
            self.remove(old)
        }
        if edit.keep > 0 {
            return old;
        }

        self.remove(std::mem::take(&mut edit.remove));
        let (new, rest) = edit.insert.split_at((bytes - old).min(edit.insert.len()));
        edit.insert = rest;
        if is_kept {
            self.insert(new);
        }
        old + new.len()
    }

    /// Describes an item that both pages have.
    fn item(&mut self, key_bytes: usize, old: &[u8], new: &[u8]) {
        if old == new {
            return self.keep(ITEM_HEAD_BYTES + key_bytes + old.len());
        }
        if old.len() == new.len() {
            self.keep(ITEM_HEAD_BYTES + key_bytes);
        } else {
            self.keep(2);
            self.replace(&(new.len() as u16).to_le_bytes());
            self.keep(key_bytes);
        }

        let tail = common_suffix(old, new);
        self.value(&old[..old.len() - tail], &new[..new.len() - tail]);
        self.keep(tail);
    }

    /// Describes a changed value: fields that are overwritten, and short parts that are inserted or removed.
    fn value(&mut self, mut old: &[u8], mut new: &[u8]) {
        // The bytes in a row that have been replaced.
        let mut replaced = 0usize;
        while !old.is_empty() && !new.is_empty() {
            let same = common_prefix(old, new);
            if same >= KEPT_MIN {
                self.keep(same);
                (old, new, replaced) = (&old[same..], &new[same..], 0);
                continue;
            }

            // A search is dear, so a long change has one only at each doubling of its length.
            let searches = replaced == 0 || replaced >= 2 && replaced.is_power_of_two();
            let (removed, inserted) =
                if searches { shift(old, new).unwrap_or((1, 1)) } else { (1, 1) };
            self.remove(removed);
            self.insert(&new[..inserted]);
            (old, new, replaced) = (&old[removed..], &new[inserted..], replaced + 1);
        }
        self.remove(old.len());
        self.insert(new);
    }
}

/// The fewest bytes to remove from `old`, or else to insert from `new`, after which both go on alike. It is `None` if
/// they do so sooner when as many bytes are replaced.
fn shift(old: &[u8], new: &[u8]) -> Option<(usize, usize)> {
    let word = |bytes: &[u8], at: usize| bytes.get(at..)?.first_chunk::<MATCH_BYTES>().copied();
    let (first_old, first_new) = (word(old, 0), word(new, 0));
    for distance in 1..=SHIFT_MAX {
        match (word(old, distance), word(new, distance)) {
            (old, new) if old == new => return None,
            (old @ Some(_), _) if old == first_new => return Some((distance, 0)),
            (_, new @ Some(_)) if new == first_old => return Some((0, distance)),
            _ => {}
        }
    }
    None
}

fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    let words = a.as_chunks::<8>().0.iter().zip(b.as_chunks::<8>().0);
    let whole = 8 * words.take_while(|(a, b)| a == b).count();
    whole + a[whole..].iter().zip(&b[whole..]).take_while(|(a, b)| a == b).count()
}

fn common_suffix(a: &[u8], b: &[u8]) -> usize {
    let words = a.as_rchunks::<8>().1.iter().rev().zip(b.as_rchunks::<8>().1.iter().rev());
    let whole = 8 * words.take_while(|(a, b)| a == b).count();
    let (a, b) = (&a[..a.len() - whole], &b[..b.len() - whole]);
    whole + a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
#[allow(clippy::disallowed_types)] // Macros of proptest use Arc.
mod tests {
    use super::*;
    use crate::tree::page::PageKind;
    use crate::tree::pages::PageId;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    type Items = BTreeMap<u8, Vec<u8>>;

    fn page(items: &Items) -> Page {
        let mut page = Page::new(PageKind::Omap, 0);
        items.iter().for_each(|(key, value)| page.insert(page.len(), &[*key], value));
        page
    }

    fn noise(seed: u64, bytes: u64) -> Vec<u8> {
        let byte = |i: u64| twox_hash::XxHash3_64::oneshot_with_seed(seed, &i.to_le_bytes()) as u8;
        (0..bytes).map(byte).collect()
    }

    fn bytes_between(old: &[u8], new: &[u8]) -> usize {
        let [old, new] = [old, new].map(|value| page(&[(1, value.to_vec())].into()));
        Delta::between(&old, &new, PAGE_BYTES).unwrap().len()
    }

    /// The key, where its value changes, the bytes that go, and those that come. No bytes at all remove the item.
    fn edit() -> impl Strategy<Value = (u8, usize, usize, Vec<u8>)> {
        let bytes = prop::collection::vec(prop_oneof![0..2u8, any::<u8>()], 0..90);
        (0..10u8, 0..300usize, 0..40usize, bytes)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        #[test]
        fn composed_deltas_lead_from_the_first_state_to_the_last(
            steps in prop::collection::vec(prop::collection::vec(edit(), 0..5), 1..12),
        ) {
            let mut items: Items = (0..6).map(|key| (key, noise(key.into(), 200))).collect();
            let (base, mut total) = (page(&items), Delta::default());
            for edits in steps {
                let before = page(&items);
                for (key, at, removed, inserted) in edits {
                    let value = items.entry(key).or_default();
                    let at = at.min(value.len());
                    let is_removal = inserted.len() < 5;
                    value.splice(at..value.len().min(at + removed), inserted);
                    value.truncate(380);
                    items.retain(|other, _| *other != key || !is_removal);
                }

                let step = Delta::between(&before, &page(&items), PAGE_BYTES).unwrap();
                total = total.then(&step).unwrap();
                prop_assert_eq!(&Delta::decode(total.as_bytes()).unwrap(), &total);
                let id = PageId(1);
                prop_assert_eq!(total.apply(&base).unwrap().encode(id), page(&items).encode(id));
            }
        }

        #[test]
        fn any_bytes_are_refused_or_make_a_valid_page(
            first in prop::collection::vec(prop_oneof![0..9u8, any::<u8>()], 0..12),
            second in prop::collection::vec(prop_oneof![0..9u8, any::<u8>()], 0..12),
        ) {
            let base = page(&(0..6).map(|key| (key, noise(0, 3))).collect());
            let both = Delta::decode(&first).zip(Delta::decode(&second));
            if let Some(page) = both.and_then(|(first, second)| first.then(&second)?.apply(&base)) {
                prop_assert!(Page::decode(&page.encode(PageId(1)), PageId(1), page.kind()).is_ok());
            }
        }
    }

    #[test]
    fn a_change_costs_its_bytes_and_two_or_three_more() {
        let old = noise(1, 600);
        let mut new = old.clone();
        new[200..204].copy_from_slice(&noise(2, 4));
        assert_eq!(bytes_between(&old, &new), 7);

        // The value's length, the first change, an insertion, and a change behind that.
        new.splice(300..300, noise(3, SHIFT_MAX as u64));
        new[600] ^= 1;
        assert_eq!(bytes_between(&old, &new), 4 + 7 + (4 + SHIFT_MAX) + 4);
        new.insert(300, 7);
        assert!(bytes_between(&old, &new) > 300, "a longer insertion is not recognised");
    }

    #[test]
    fn a_field_that_changes_again_takes_no_more_space() {
        let state =
            |seed| page(&[(1, [noise(0, 50), noise(seed, 8), noise(0, 50)].concat())].into());
        let mut total = Delta::default();
        for seed in 1..100 {
            let step = Delta::between(&state(seed), &state(seed + 1), 100).unwrap();
            total = total.then(&step).unwrap();
        }
        assert_eq!(total.len(), 10);
    }

    #[test]
    fn a_delta_beyond_its_limit_is_not_made() {
        let [old, new] = [1, 2].map(|seed| page(&[(1, noise(seed, 100))].into()));
        assert_eq!(Delta::between(&old, &new, 103).unwrap().len(), 103);
        assert_eq!(Delta::between(&old, &new, 102), None);
    }
}
