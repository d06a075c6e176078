//! Pages of lists. Every list has the same parameters, and the same links to the neighbouring pages.
//!
//! A client reads a whole list from `after=0` on, with `next`, and goes back with `before` and `previous`. Without a
//! position, a list of the past returns its newest page, and every other list its first one. Within a page, the order
//! is always that of the list.

use std::collections::BTreeMap;
use std::ops::Bound;

use api::paging::{HistoryLinks, PageLinks, SinceView};
use api::problem::{Code, Problem};
use kernel::base::node_table::NodeTable;
use kernel::{LogIndex, MemberNumber, NodeId, RoundId, State as Cluster};
use store::{Direction, LineKey, MoveKey, OutageKey, Page, Seek, Since};

/// Maximum number of items per page.
pub const MAX_PAGE_ITEMS: u16 = 1_000;
/// Default number of items per page of history.
pub const HISTORY_PAGE: u16 = 100;

/// The value of `after` that begins every list. No page has it as its `next`.
pub const START: &str = "0";

/// Declares the query of a list. `..page` stands for `limit`, `after` and `before`, and `read` is added at the end.
///
/// A flattened struct cannot do this: serde would not parse its numbers.
#[macro_export]
macro_rules! list_query {
    (
        $(#[$($about:tt)*])*
        pub struct $name:ident {
            $($(#[$($first_about:tt)*])* pub $first:ident: Option<$first_type:ident>,)*
            ..page,
            $($last:tt)*
        }
    ) => {
        $(#[$($about)*])*
        #[derive(Clone, Debug, Default, ::serde::Deserialize, ::utoipa::IntoParams)]
        #[into_params(parameter_in = Query)]
        pub struct $name {
            $($(#[$($first_about)*])* pub $first: Option<$first_type>,)*
            /// Maximum number of items per page, 1 to 1000.
            #[param(minimum = 1, maximum = 1000)]
            pub limit: Option<u16>,
            /// Continue after this position, the `next` of the previous page. 0 starts with the first item.
            pub after: Option<String>,
            /// Return the items before this position, the `previous` of the page that follows.
            pub before: Option<String>,
            $($last)*
            /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
            /// used and the applied log index.
            pub read: Option<$crate::input::ReadLevel>,
        }

        impl $name {
            pub fn level(&self) -> $crate::input::ReadLevel {
                self.read.unwrap_or_default()
            }

            /// The maximum number of items for the page.
            pub fn limit(&self, default: u16) -> Result<usize, ::api::problem::Problem> {
                $crate::paging::limit(self.limit, default)
            }

            /// The position of the page; `None` if the client names none.
            pub fn seek<T: $crate::paging::Cursor>(&self) -> Result<Option<::store::Seek<T>>, ::api::problem::Problem> {
                $crate::paging::seek(self.after.as_deref(), self.before.as_deref())
            }
        }
    };
}

list_query! {
    /// Parameters of a list without filters.
    pub struct ListQuery {
        ..page,
    }
}

/// The maximum number of items for a page.
///
/// # Errors
/// `bad_query` if the number is out of bounds.
pub fn limit(limit: Option<u16>, default: u16) -> Result<usize, Problem> {
    match limit.unwrap_or(default) {
        limit @ 1..=MAX_PAGE_ITEMS => Ok(limit.into()),
        limit => Err(Problem::new(Code::BadQuery, format!("limit: {limit} is not from 1 to {MAX_PAGE_ITEMS}"))),
    }
}

/// The position of a page; `None` if the client names none.
///
/// # Errors
/// `bad_query` if it is not a position in this list, or if there are two.
pub fn seek<T: Cursor>(after: Option<&str>, before: Option<&str>) -> Result<Option<Seek<T>>, Problem> {
    let read = |name: &str, text: &str| {
        let detail = || format!("{name}: `{text}` is not a position in this list");
        T::read(text).ok_or_else(|| Problem::new(Code::BadQuery, detail()))
    };

    match (after, before) {
        (None, None) => Ok(None),
        (Some(START), None) => Ok(T::before_first().map(Seek::After)),
        (Some(after), None) => Ok(Some(Seek::After(read("after", after)?))),
        (None, Some(before)) => Ok(Some(Seek::Before(read("before", before)?))),
        (Some(_), Some(_)) => Err(Problem::new(Code::BadQuery, "`after` and `before` cannot be used together")
            .hint("use `after` for the next page, or `before` for the previous one")),
    }
}

pub fn page_links<T, K: Cursor>(page: &Page<T, K>) -> PageLinks {
    PageLinks { next: page.next.as_ref().map(Cursor::write), previous: page.previous.as_ref().map(Cursor::write) }
}

/// The links of a page that was read at `seek`.
pub fn history_links<T, K: HistoryCursor>(
    page: &Page<T, K>,
    seek: Option<&Seek<K>>,
    since: Option<Since>,
    state: &Cluster,
) -> HistoryLinks {
    let PageLinks { next, previous } = page_links(page);
    let end = K::end(state);
    let is_beyond = matches!(seek, Some(Seek::After(after)) if after.is_beyond(&end));

    HistoryLinks {
        next,
        previous,
        ends_at: is_beyond.then(|| end.write()),
        since: since.map(|since| SinceView { round: since.round.map(|round| round.0), time_ms: since.now_ms }),
    }
}

/// A map that can be read in pages.
pub trait OrderedMap<K> {
    /// The type of the map's values.
    type Value;

    /// The entries of a range, in ascending order of key.
    fn range<'a>(&'a self, keys: KeyRange<K>) -> impl DoubleEndedIterator<Item = (&'a K, &'a Self::Value)>
    where
        K: 'a;
}

impl<K: Ord, V> OrderedMap<K> for BTreeMap<K, V> {
    type Value = V;

    fn range<'a>(&'a self, keys: KeyRange<K>) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)>
    where
        K: 'a,
    {
        Self::range(self, keys)
    }
}

impl<V> OrderedMap<NodeId> for NodeTable<V> {
    type Value = V;

    fn range<'a>(&'a self, keys: KeyRange<NodeId>) -> impl DoubleEndedIterator<Item = (&'a NodeId, &'a V)>
    where
        NodeId: 'a,
    {
        Self::range(self, keys)
    }
}

/// A page of a map. Without a position, it is the first page.
pub fn page_of_map<K: Copy + Ord, M: OrderedMap<K>>(
    map: &M,
    seek: Option<Seek<K>>,
    limit: usize,
) -> Page<(&K, &M::Value), K> {
    let direction = seek.map_or(Direction::Forward, |seek| seek.direction());
    let (range, others) = ranges(seek);
    let has_others = others.is_some_and(|others| map.range(others).next().is_some());
    Page::new(direction.take(map.range(range), limit + 1), limit, direction, has_others, |(key, _)| **key)
}

/// A page of the items that `select` returns for the entries of a map.
pub fn filtered_page_of_map<K: Copy + Ord + Cursor, M: OrderedMap<K>, T>(
    map: &M,
    seek: Option<Seek<K>>,
    limit: usize,
    select: impl Fn(&K, &M::Value) -> Option<T>,
) -> (Vec<T>, PageLinks) {
    let direction = seek.map_or(Direction::Forward, |seek| seek.direction());
    let (range, others) = ranges(seek);
    let items = |range: KeyRange<K>| map.range(range).filter_map(|(key, value)| Some((*key, select(key, value)?)));
    let has_others = others.is_some_and(|others| items(others).next().is_some());
    let page = Page::new(direction.take(items(range), limit + 1), limit, direction, has_others, |(key, _)| *key);
    let links = page_links(&page);
    (page.items.into_iter().map(|(_, item)| item).collect(), links)
}

/// The range of keys that belong to a page or to those that follow in its direction, and the range of all other keys.
pub fn ranges<K: Copy>(seek: Option<Seek<K>>) -> (KeyRange<K>, Option<KeyRange<K>>) {
    use Bound::{Excluded, Included, Unbounded};
    match seek {
        None => ((Unbounded, Unbounded), None),
        Some(Seek::After(key)) => ((Excluded(key), Unbounded), Some((Unbounded, Included(key)))),
        Some(Seek::Before(key)) => ((Unbounded, Excluded(key)), Some((Included(key), Unbounded))),
    }
}

type KeyRange<K> = (Bound<K>, Bound<K>);

/// A position in a list, as text that clients send back.
pub trait Cursor: Sized {
    /// The position before the first item; `None` if a page without a position begins with that item.
    fn before_first() -> Option<Self>;
    /// Parses a position.
    fn read(text: &str) -> Option<Self>;
    /// Formats the position.
    fn write(&self) -> String;
}

impl Cursor for NodeId {
    fn before_first() -> Option<Self> {
        None
    }
    fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
    fn write(&self) -> String {
        self.to_string()
    }
}

impl Cursor for MemberNumber {
    fn before_first() -> Option<Self> {
        None
    }
    fn read(text: &str) -> Option<Self> {
        text.parse::<u64>().ok().map(|number| Self(number.try_into().unwrap_or(u32::MAX)))
    }
    /// The first member has the number 0, whose position must differ from [`START`].
    fn write(&self) -> String {
        if self.0 == 0 { "00".into() } else { self.0.to_string() }
    }
}

impl Cursor for RoundId {
    fn before_first() -> Option<Self> {
        Some(Self(0))
    }
    fn read(text: &str) -> Option<Self> {
        text.parse().ok().map(Self)
    }
    fn write(&self) -> String {
        self.to_string()
    }
}

/// A sequence number.
impl Cursor for u64 {
    fn before_first() -> Option<Self> {
        Some(0)
    }
    fn read(text: &str) -> Option<Self> {
        text.parse().ok()
    }
    fn write(&self) -> String {
        self.to_string()
    }
}

impl Cursor for LineKey {
    fn before_first() -> Option<Self> {
        Self::read(START)
    }
    fn read(text: &str) -> Option<Self> {
        let (index, part) = if text == START { ("0", "0") } else { text.split_once('-')? };
        Some(Self { index: LogIndex(index.parse().ok()?), part: part.parse().ok()? })
    }
    fn write(&self) -> String {
        format!("{}-{}", self.index, self.part)
    }
}

impl Cursor for OutageKey {
    fn before_first() -> Option<Self> {
        Self::read(START)
    }
    fn read(text: &str) -> Option<Self> {
        LineKey::read(text).map(|LineKey { index, part }| Self { index, number: MemberNumber(part) })
    }

    fn write(&self) -> String {
        LineKey { index: self.index, part: self.number.0 }.write()
    }
}

impl Cursor for MoveKey {
    fn before_first() -> Option<Self> {
        Self::read(START)
    }
    fn read(text: &str) -> Option<Self> {
        if text == START {
            return Some(Self { round: RoundId(0), index: LogIndex(0), node: NodeId([0; 32]) });
        }

        let mut parts = text.splitn(3, '-');
        let round = parts.next()?.parse().ok()?;
        let index = parts.next()?.parse().ok()?;
        Some(Self { round: RoundId(round), index: LogIndex(index), node: NodeId::parse(parts.next()?).ok()? })
    }
    fn write(&self) -> String {
        format!("{}-{}-{}", self.round, self.index, self.node)
    }
}

/// A position in a list of history. It can be beyond the end of the list: after the cluster was restored from a backup,
/// or if this super is behind the one that returned the position.
pub trait HistoryCursor: Cursor {
    /// The last possible position.
    fn end(state: &Cluster) -> Self;
    /// Whether this position is after `end`.
    fn is_beyond(&self, end: &Self) -> bool;
}

impl HistoryCursor for RoundId {
    fn end(state: &Cluster) -> Self {
        state.rounds.settled
    }
    fn is_beyond(&self, end: &Self) -> bool {
        self > end
    }
}

impl HistoryCursor for LineKey {
    fn end(state: &Cluster) -> Self {
        Self { index: state.group.applied, part: u32::MAX }
    }
    fn is_beyond(&self, end: &Self) -> bool {
        self.index > end.index
    }
}

impl HistoryCursor for MoveKey {
    fn end(state: &Cluster) -> Self {
        Self { round: state.rounds.settled, index: state.group.applied, node: NodeId([0xff; 32]) }
    }
    fn is_beyond(&self, end: &Self) -> bool {
        self.index > end.index
    }
}
