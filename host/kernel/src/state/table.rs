//! A table of rows that records which of them change, so that no rule can forget to store one.

use core::ops::Deref;
use std::collections::{BTreeMap, BTreeSet, btree_map};

use super::effects::Effects;
use crate::RowWrite;
use crate::base::marks::Marks;
use crate::base::shared::Shared;

/// Rows by key. Copies of the state share them until one changes.
#[derive(Clone, Debug, PartialEq)]
pub struct Table<K, V> {
    rows: Shared<BTreeMap<K, V>>,
    changed: Marks<BTreeSet<K>>,
}

impl<K: Copy + Ord, V: Clone> Table<K, V> {
    pub fn insert(&mut self, key: K, row: V) {
        self.changed.0.insert(key);
        self.rows.insert(key, row);
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.mark(*key)?;
        self.rows.remove(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.mark(*key)?;
        self.rows.get_mut(key)
    }

    pub fn get_or_insert(&mut self, key: K, row: V) -> &mut V {
        self.changed.0.insert(key);
        self.rows.entry(key).or_insert(row)
    }

    /// Changes the rows that `selects` accepts.
    pub fn update(&mut self, selects: impl Fn(&V) -> bool, mut change: impl FnMut(&mut V)) {
        for (key, row) in self.rows.iter_mut().filter(|(_, row)| selects(row)) {
            self.changed.0.insert(*key);
            change(row);
        }
    }

    /// Removes the rows that `selects` accepts.
    pub fn remove_if(&mut self, selects: impl Fn(&K, &V) -> bool) {
        let removed = self.rows.extract_if(.., |key, row| selects(key, row));
        self.changed.0.extend(removed.map(|(key, _)| key));
    }

    fn mark(&mut self, key: K) -> Option<bool> {
        self.rows.contains_key(&key).then(|| self.changed.0.insert(key))
    }

    /// Sets or removes a row that is stored already.
    pub(super) fn load(&mut self, key: K, row: Option<V>) {
        match row {
            Some(row) => self.rows.insert(key, row),
            None => self.rows.remove(&key),
        };
    }

    /// Hands over the rows that have changed since the last call; `None` for one that was removed.
    pub(super) fn store_changes(&mut self, effects: &mut Effects, write: impl Fn(K, Option<V>) -> RowWrite) {
        for key in core::mem::take(&mut self.changed.0) {
            effects.store(|| write(key, self.rows.get(&key).cloned()));
        }
    }
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self { rows: Shared::default(), changed: Marks::default() }
    }
}

impl<K, V> Deref for Table<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &BTreeMap<K, V> {
        &self.rows
    }
}

impl<'a, K, V> IntoIterator for &'a Table<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = btree_map::Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.rows.iter()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for Table<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(rows: I) -> Self {
        Self { rows: BTreeMap::from_iter(rows).into(), changed: Marks::default() }
    }
}
