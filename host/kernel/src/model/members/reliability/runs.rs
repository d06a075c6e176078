//! A series of limited length that stores equal neighbours once. Most members are always up or always down, so their
//! month takes a few bytes.

use minicbor::{Decode, Encode};

#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub(super) struct Runs<T> {
    /// Each value with its number of repetitions, oldest first.
    #[n(0)]
    runs: Vec<(T, u16)>,
    /// The sum of the repetitions.
    #[n(1)]
    len: u16,
}

impl<T: Copy + PartialEq> Runs<T> {
    /// Appends a value `count` times, but at most `max_len` times. Passes the values that no longer fit to `dropped`,
    /// oldest first.
    pub(super) fn push(&mut self, value: T, count: u64, max_len: u64, mut dropped: impl FnMut(T)) {
        let count = count.min(max_len) as u16;
        match self.runs.last_mut() {
            _ if count == 0 => return,
            Some((last, repetitions)) if *last == value => *repetitions = repetitions.saturating_add(count),
            Some(_) | None => self.runs.push((value, count)),
        }
        self.len = self.len.saturating_add(count);

        while u64::from(self.len) > max_len
            && let Some((oldest, repetitions)) = self.runs.first_mut()
        {
            dropped(*oldest);
            self.len -= 1;
            *repetitions = repetitions.saturating_sub(1);
            if *repetitions == 0 {
                self.runs.remove(0);
            }
        }
    }

    /// Each value with its number of repetitions.
    pub(super) fn newest_first(&self) -> impl Iterator<Item = (T, usize)> {
        self.runs.iter().rev().map(|(value, repetitions)| (*value, usize::from(*repetitions)))
    }
}
