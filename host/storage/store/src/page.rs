//! Pages of lists. Every list works the same way, in the store and in the API.
//!
//! A page begins after a key, or ends before one. If the list continues, `next` and `previous` are the keys for the
//! neighbouring pages. So a client reaches every item in both directions, wherever it starts.

/// Where to read a page of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seek<K> {
    /// The first items after this key.
    After(K),
    /// The last items before this key.
    Before(K),
}

impl<K> Seek<K> {
    /// Converts the key.
    pub fn map<T>(self, convert: impl FnOnce(K) -> T) -> Seek<T> {
        match self {
            Self::After(key) => Seek::After(convert(key)),
            Self::Before(key) => Seek::Before(convert(key)),
        }
    }

    pub const fn key(&self) -> &K {
        match self {
            Self::After(key) | Self::Before(key) => key,
        }
    }

    /// The direction in which the items of the page are read.
    pub const fn direction(&self) -> Direction {
        match self {
            Self::After(_) => Direction::Forward,
            Self::Before(_) => Direction::Backward,
        }
    }
}

/// The direction in which the items of a page are read. The page itself always has the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the start of the page.
    Forward,
    /// From the end of the page.
    Backward,
}

impl Direction {
    /// The items in the order in which they are read.
    pub fn order<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Self::Forward => items.next(),
            Self::Backward => items.next_back(),
        })
    }

    /// Reads up to `count` items in this direction; returns them in the order of the list.
    pub fn take<I: DoubleEndedIterator>(self, items: I, count: usize) -> Vec<I::Item> {
        match self {
            Self::Forward => items.take(count).collect(),
            Self::Backward => {
                let mut items: Vec<_> = items.rev().take(count).collect();
                items.reverse();
                items
            }
        }
    }
}

/// Part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, K> {
    /// In the order of the list; in history, the oldest item comes first.
    pub items: Vec<T>,
    /// The next page begins after this key; `None` if no more items follow.
    pub next: Option<K>,
    /// The previous page ends before this key; `None` if no items precede this page.
    pub previous: Option<K>,
}

impl<T, K> Page<T, K> {
    /// Makes a page of items that were read in one direction. One item more than the limit shows that the list
    /// continues in this direction. `has_others` says whether it also has items on the other side of the position where
    /// the reading began.
    pub fn new(mut items: Vec<T>, limit: usize, direction: Direction, has_others: bool, key: impl Fn(&T) -> K) -> Self {
        let continues = items.len() > limit;
        let (has_next, has_previous) = match direction {
            Direction::Forward => {
                items.truncate(limit);
                (continues, has_others)
            }
            Direction::Backward => {
                items = items.split_off(items.len().saturating_sub(limit));
                (has_others, continues)
            }
        };

        let next = if has_next { items.last().map(&key) } else { None };
        let previous = if has_previous { items.first().map(&key) } else { None };
        Self { items, next, previous }
    }

    /// Lets the list continue at a key in the direction of reading, if the reading stopped there before the page was
    /// full. If the page is empty and `has_others` is set, as for [`Page::new`], the key also leads back.
    #[must_use]
    pub fn stopped_at(mut self, direction: Direction, key: Option<K>, has_others: bool) -> Self
    where
        K: Copy,
    {
        let (ahead, behind) = match direction {
            Direction::Forward => (&mut self.next, &mut self.previous),
            Direction::Backward => (&mut self.previous, &mut self.next),
        };
        if ahead.is_none() {
            *ahead = key;
        }
        if self.items.is_empty() && has_others {
            *behind = key;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page of the numbers from 1 to 10.
    fn read(seek: Option<Seek<u32>>, limit: usize) -> Page<u32, u32> {
        let wanted = |item: &u32| match seek {
            None => true,
            Some(Seek::After(key)) => *item > key,
            Some(Seek::Before(key)) => *item < key,
        };

        let direction = seek.map_or(Direction::Backward, |seek| seek.direction());
        let items = direction.take((1..=10).filter(wanted), limit + 1);
        let has_others = (1..=10).any(|item| !wanted(&item));
        Page::new(items, limit, direction, has_others, |item| *item)
    }

    #[test]
    fn a_page_has_the_keys_of_its_neighbours() {
        let page = |items: &[u32], previous, next| Page { items: items.to_vec(), next, previous };
        assert_eq!(read(None, 3), page(&[8, 9, 10], Some(8), None));
        assert_eq!(read(Some(Seek::Before(8)), 3), page(&[5, 6, 7], Some(5), Some(7)));
        assert_eq!(read(Some(Seek::Before(5)), 4), page(&[1, 2, 3, 4], None, Some(4)));
        assert_eq!(read(Some(Seek::After(0)), 3), page(&[1, 2, 3], None, Some(3)));
        assert_eq!(read(Some(Seek::After(3)), 3), page(&[4, 5, 6], Some(4), Some(6)));
        assert_eq!(read(Some(Seek::After(7)), 3), page(&[8, 9, 10], Some(8), None));
        assert_eq!(read(Some(Seek::After(10)), 3), page(&[], None, None));
        assert_eq!(read(None, 10), page(&[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], None, None));
    }

    #[test]
    fn a_page_continues_where_its_reading_stopped() {
        let empty = || Page::<u32, u32> { items: Vec::new(), next: None, previous: None };
        let links = |direction, key, has_others| {
            let page = empty().stopped_at(direction, key, has_others);
            (page.previous, page.next)
        };

        assert_eq!(links(Direction::Forward, Some(4), false), (None, Some(4)));
        assert_eq!(links(Direction::Backward, Some(4), false), (Some(4), None));
        assert_eq!(links(Direction::Forward, Some(4), true), (Some(4), Some(4)), "an empty page also leads back");
        assert_eq!(links(Direction::Backward, Some(4), true), (Some(4), Some(4)));
        assert_eq!(links(Direction::Forward, None, true), (None, None), "the end of the list");

        let full = read(Some(Seek::After(3)), 3).stopped_at(Direction::Forward, Some(9), true);
        assert_eq!((full.previous, full.next), (Some(4), Some(6)), "the keys of the items come first");
    }
}
