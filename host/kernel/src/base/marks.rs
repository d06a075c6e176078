//! Notes of what has changed. They are no part of a value, so comparisons ignore them.

use core::fmt;
use core::ops::{Deref, DerefMut};

/// Any two of these are equal, whatever they contain.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marks<T>(pub(crate) T);

impl<T> PartialEq for Marks<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Marks<T> {}

/// A value that every mutable access marks as changed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Marked<T> {
    value: T,
    is_changed: Marks<bool>,
}

impl<T> Marked<T> {
    pub(crate) const fn mark(&mut self) {
        self.is_changed.0 = true;
    }

    /// Whether the value was changed since the last call.
    pub(crate) fn take_mark(&mut self) -> bool {
        core::mem::take(&mut self.is_changed.0)
    }
}

impl<T: fmt::Debug> fmt::Debug for Marked<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T> From<T> for Marked<T> {
    fn from(value: T) -> Self {
        Self { value, is_changed: Marks(false) }
    }
}

impl<T> Deref for Marked<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Marked<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.mark();
        &mut self.value
    }
}
