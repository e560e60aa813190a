//! [`Slots`]: a table of things that wait for a completion, which finds them without a search.

use crate::bound::counter_start;

/// The low bits of a key are its slot's index plus one. Clients decide how many values wait, so
/// there are enough for memory to run out first.
const INDEX_BITS: u32 = 32;
const INDEX_MASK: u64 = (1 << INDEX_BITS) - 1;

/// Values in reused slots, under keys of `KEY_BITS` bits that are never 0.
///
/// The high bits of a key count the uses of its slot, so a late completion finds nothing. No two
/// values have the same key at once, but with all 64 bits a key comes again after 2^32 other values
/// have had its slot. A table with fewer bits must therefore keep each value until its completion.
#[derive(Debug)]
pub struct Slots<T, const KEY_BITS: u32 = 64> {
    slots: Vec<Slot<T>>,
    /// The next key of each free slot. The last one is used first, because it is in the cache.
    free: Vec<u64>,
}

#[derive(Debug)]
struct Slot<T> {
    key: u64,
    value: Option<T>,
}

impl<T, const KEY_BITS: u32> Default for Slots<T, KEY_BITS> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T, const KEY_BITS: u32> Slots<T, KEY_BITS> {
    /// The key that the next [`Slots::insert`] returns.
    #[inline]
    pub fn next(&self) -> u64 {
        self.free.last().copied().unwrap_or_else(|| self.key_of_new_slot())
    }

    #[cold]
    fn key_of_new_slot(&self) -> u64 {
        let number = self.slots.len() as u64 + 1;
        assert!(number <= INDEX_MASK, "{number} values wait at once");
        (counter_start(u64::MAX >> (64 + INDEX_BITS - KEY_BITS)) << INDEX_BITS) | number
    }

    pub fn is_empty(&self) -> bool {
        self.free.len() == self.slots.len()
    }

    /// # Panics
    /// If the table holds 2^32 - 1 values already, whose slots alone take at least 64 GiB.
    #[inline]
    pub fn insert(&mut self, value: T) -> u64 {
        let key = self.free.pop().unwrap_or_else(|| self.grow());
        let slot = &mut self.slots[index_of(key)];
        slot.key = key;
        slot.value.get_or_insert(value);
        key
    }

    #[cold]
    fn grow(&mut self) -> u64 {
        let key = self.key_of_new_slot();
        self.slots.push(Slot { key, value: None });
        key
    }

    #[inline]
    pub fn get(&self, key: u64) -> Option<&T> {
        self.slots.get(index_of(key)).filter(|slot| slot.key == key)?.value.as_ref()
    }

    #[inline]
    pub fn get_mut(&mut self, key: u64) -> Option<&mut T> {
        self.slots.get_mut(index_of(key)).filter(|slot| slot.key == key)?.value.as_mut()
    }

    pub fn contains(&self, key: u64) -> bool {
        self.get(key).is_some()
    }

    #[inline]
    pub fn remove(&mut self, key: u64) -> Option<T> {
        let slot = self.slots.get_mut(index_of(key));
        let slot = slot.filter(|slot| slot.key == key && slot.value.is_some())?;
        self.free.push(key.wrapping_add(1 << INDEX_BITS) & (u64::MAX >> (64 - KEY_BITS)));
        slot.value.take()
    }

    /// The keys of the values for which `is_wanted` holds.
    pub fn ids_where(&self, is_wanted: impl Fn(&T) -> bool) -> Vec<u64> {
        let wanted = self.used().filter(|slot| slot.value.as_ref().is_some_and(&is_wanted));
        wanted.map(|slot| slot.key).collect()
    }

    /// In no order that means anything, but the same in every run.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.used().filter_map(|slot| slot.value.as_ref())
    }

    /// Removes and returns the values for which `is_wanted` holds.
    pub fn extract(&mut self, is_wanted: impl Fn(&T) -> bool) -> Vec<T> {
        self.ids_where(is_wanted).into_iter().filter_map(|key| self.remove(key)).collect()
    }

    /// Removes everything.
    pub fn drain(&mut self) -> impl Iterator<Item = T> + use<T, KEY_BITS> {
        self.extract(|_| true).into_iter()
    }

    /// The slots that have a value. It stops at the last of them.
    fn used(&self) -> impl Iterator<Item = &Slot<T>> {
        let count = self.slots.len() - self.free.len();
        self.slots.iter().filter(|slot| slot.value.is_some()).take(count)
    }
}

/// The key 0 gives an index that no table has.
#[inline]
fn index_of(key: u64) -> usize {
    ((key & INDEX_MASK) as usize).wrapping_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_names_one_value() {
        let mut slots = Slots::<char>::default();
        let expected = slots.next();
        let a = slots.insert('a');
        let b = slots.insert('b');
        assert_eq!(a, expected);
        assert_eq!(slots.remove(a), Some('a'));
        assert_eq!(slots.remove(a), None);

        let expected = slots.next();
        assert_eq!(slots.remove(expected), None, "it has not been given out");
        let c = slots.insert('c');
        assert_eq!(c, expected);
        assert_ne!(a, c, "the slot is the same, the key is not");
        assert_eq!(slots.get(a), None);
        assert_eq!(slots.get_mut(a), None);
        assert_eq!(slots.remove(a), None);

        *slots.get_mut(b).unwrap() = 'B';
        assert_eq!(slots.values().copied().collect::<String>(), "cB");
        assert_eq!(slots.extract(|value| value.is_uppercase()), ['B']);
        assert_eq!(slots.drain().collect::<String>(), "c");
        assert_eq!((slots.remove(b), slots.remove(0), slots.remove(77)), (None, None, None));
        assert!(slots.is_empty() && slots.values().count() == 0);
    }

    #[test]
    fn keys_stay_within_their_bits_and_then_come_again() {
        let mut slots = Slots::<(), { INDEX_BITS + 2 }>::default();
        let keys = [(); 5].map(|()| {
            let key = slots.insert(());
            slots.remove(key).map(|()| key >> INDEX_BITS)
        });
        assert_eq!(keys, [0, 1, 2, 3, 0].map(Some));
    }

    #[test]
    fn the_last_key_of_a_slot_is_followed_by_its_first() {
        fn check<const KEY_BITS: u32>() {
            let last = ((u64::MAX >> (64 - KEY_BITS)) & !INDEX_MASK) + 1;
            let slots = vec![Slot { key: 0, value: None }];
            let mut slots = Slots::<char, KEY_BITS> { slots, free: vec![last] };
            assert_eq!(slots.insert('a'), last);
            assert_eq!(slots.remove(last), Some('a'));

            assert_eq!((slots.insert('b'), slots.insert('c')), (1, 2));
            assert_eq!((slots.remove(last), slots.get(1)), (None, Some(&'b')));
        }
        check::<48>();
        check::<64>();
    }

    #[test]
    fn in_a_simulated_world_the_keys_wrap_at_once() {
        let _shrunk = crate::bound::Shrunk::by(5);
        let mut slots = Slots::<(), 48>::default();
        let keys = [(); 3].map(|()| {
            let (expected, key) = (slots.next(), slots.insert(()));
            assert_eq!(key, expected);
            slots.remove(key).map(|()| key >> INDEX_BITS)
        });
        assert_eq!(keys, [0xfffe, 0xffff, 0].map(Some));
    }

    /// One connection may have 2^17 small reads in flight.
    #[test]
    fn a_table_holds_the_reads_of_more_than_128_connections() {
        let count = 128 << 17;
        let mut slots = Slots::<(), 48>::default();
        slots.slots.extend((1..count).map(|key| Slot { key, value: Some(()) }));

        let keys = [(); 2].map(|()| slots.insert(()));
        assert_eq!(keys, [count, count + 1]);
        assert_eq!(keys.map(|key| slots.remove(key)), [Some(()); 2]);
        assert!(slots.contains(1) && !slots.contains(count + 1));
    }
}
