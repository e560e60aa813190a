//! A sorted table of small rows that takes little more memory than they do. It may have millions, so it is divided into
//! leaves: an insertion moves the rows of one leaf.

use std::ops::RangeInclusive;

/// A leaf is split when it has this many rows.
const LEAF_ROWS: usize = if cfg!(test) { 64 } else { 256 };
/// A leaf grows by this many rows at a time, which bounds its unused capacity.
const SPARE_ROWS: usize = LEAF_ROWS / 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Row {
    pub key: u64,
    /// The version of the change, counted from that at which the record begins.
    pub age: u32,
    pub value: u32,
}

/// Rows with equal keys are in the order of their insertion.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    /// No leaf is empty.
    leaves: Vec<Vec<Row>>,
    rows: usize,
}

impl Table {
    /// The leaf and the index in it behind the last row whose key is at most `key`.
    fn place_behind(&self, key: u64) -> Option<(usize, usize)> {
        let leaf = self.leaves.partition_point(|leaf| leaf[0].key <= key).saturating_sub(1);
        Some((leaf, self.leaves.get(leaf)?.partition_point(|row| row.key <= key)))
    }

    /// The row with this key that was inserted last.
    pub fn last_mut(&mut self, key: u64) -> Option<&mut Row> {
        let (leaf, behind) = self.place_behind(key)?;
        self.leaves[leaf][..behind].last_mut().filter(|row| row.key == key)
    }

    pub fn insert(&mut self, row: Row) {
        self.rows += 1;
        let Some((index, at)) = self.place_behind(row.key) else {
            return self.leaves.push(vec![row]);
        };
        let leaf = &mut self.leaves[index];
        if leaf.len() == leaf.capacity() {
            leaf.reserve_exact(SPARE_ROWS);
        }
        leaf.insert(at, row);
        if leaf.len() == LEAF_ROWS {
            let upper = leaf.split_off(LEAF_ROWS / 2);
            leaf.shrink_to_fit();
            self.leaves.insert(index + 1, upper);
        }
    }

    pub fn range(&self, keys: RangeInclusive<u64>) -> impl Iterator<Item = &Row> {
        let (first, last) = keys.into_inner();
        let leaf = self.leaves.partition_point(|leaf| leaf[leaf.len() - 1].key < first);
        let rows_of = move |leaf: &Vec<Row>| leaf.partition_point(|row| row.key < first);
        let rows = self.leaves[leaf..].iter().flat_map(move |leaf| &leaf[rows_of(leaf)..]);
        rows.take_while(move |row| row.key <= last)
    }

    /// Removes the rows that `test` returns true for, and returns them. It may change all but a row's key.
    pub fn extract(&mut self, mut test: impl FnMut(&mut Row) -> bool) -> Self {
        let mut taken = Self::default();
        self.leaves.retain_mut(|leaf| {
            let mut rows: Vec<Row> = leaf.extract_if(.., &mut test).collect();
            if !rows.is_empty() {
                rows.shrink_to_fit();
                leaf.shrink_to_fit();
                taken.rows += rows.len();
                taken.leaves.push(rows);
            }
            !leaf.is_empty()
        });
        self.rows -= taken.rows;
        taken
    }

    /// An upper bound of the table's memory, in bytes.
    pub fn bytes(&self) -> usize {
        (self.rows + self.leaves.len() * SPARE_ROWS) * size_of::<Row>()
            + self.leaves.capacity() * size_of::<Vec<Row>>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_found_in_order_and_take_what_the_table_reports() {
        let (mut table, mut model) = (Table::default(), Vec::new());
        for age in 0..5000_u32 {
            let row = Row { key: u64::from(age.wrapping_mul(2654435761) % 41), age, value: 0 };
            table.insert(row);
            model.push(row);
            assert_eq!(table.last_mut(row.key).copied(), Some(row));
        }
        model.sort_by_key(|row| row.key);
        let taken = table.extract(|row| row.key.is_multiple_of(3));
        for (table, is_taken) in [(&table, false), (&taken, true)] {
            for first in 0..45 {
                let keys = first..=first + 1;
                let is_in =
                    |row: &&Row| keys.contains(&row.key) && row.key.is_multiple_of(3) == is_taken;
                assert!(table.range(keys.clone()).eq(model.iter().filter(is_in)), "{first}");
            }
            let room: usize = table.leaves.iter().map(Vec::capacity).sum();
            assert!(room * size_of::<Row>() <= table.bytes());
        }
        assert_eq!(table.last_mut(3), None);
    }
}
