//! The text of a message. Like changes of many nodes are one paragraph, which names the nodes by cause. If they
//! are too many to read, their groups come first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::members::{GroupCount, OutageStart, since_clause};
use api::text::{by_name, format_utc};
use kernel::base::format::format_duration;
use kernel::base::plain;

use crate::{Kind, Notification};

/// All paragraphs of a message fit into this length, if they leave out names.
pub const MIN_BYTES: usize = 1_900;
/// The least length of a paragraph about many nodes without its link: a heading, a cause and a name.
const GROUP_BYTES: usize = 400;
/// Further causes in a paragraph share a line, so that they do not displace the names.
const CAUSES: usize = 8;
const CAUSE_BYTES: usize = 200;
/// A paragraph about more nodes than this begins with their groups.
const READABLE_NAMES: usize = 20;
const NAMED_GROUPS: usize = 5;
/// Mail servers refuse lines of 1,000 bytes.
const LINE_BYTES: usize = 900;
/// Enough for "and 20000 more:".
const MORE_BYTES: usize = 20;
/// It also keeps a name that begins with `-` from becoming an option in the user's script.
const PREFIX: &str = "pingward: ";
/// These keys of the config end in a top-level domain, so a chat would link them to a stranger's host.
const KEYS_LIKE_HOSTS: [&str; 5] = ["cluster.id", "listen.rest", "node.name", "node.storage", "service.name"];

/// The paragraphs of one message.
pub struct Paragraphs<'a>(Vec<Paragraph<'a>>);

struct Paragraph<'a> {
    first: &'a Notification,
    /// All its notifications, including the first.
    all: Vec<&'a Notification>,
    /// The length that it gets in any case.
    min_bytes: usize,
}

impl<'a> Paragraphs<'a> {
    /// Takes notifications in their order, until one needs a paragraph that does not fit into a chat.
    pub fn of(notifications: impl IntoIterator<Item = &'a Notification>) -> Self {
        let mut paragraphs = Vec::<Paragraph<'a>>::new();
        let mut next_of_node = BTreeMap::new();
        let mut bytes = 0;

        for notification in notifications {
            // A node's changes stay in order, so that the last word about it is true.
            let next = next_of_node.entry(&notification.node).or_insert(0);
            let mut later = paragraphs.iter_mut().enumerate().skip(*next);
            if let Some((at, paragraph)) = later.find(|(_, paragraph)| paragraph.accepts(notification)) {
                paragraph.all.push(notification);
                *next = at + 1;
                continue;
            }

            let paragraph = Paragraph::new(notification);
            bytes += paragraph.min_bytes;
            if bytes > MIN_BYTES {
                break;
            }
            paragraphs.push(paragraph);
            *next = paragraphs.len();
        }

        Self(paragraphs)
    }

    /// Number of the notifications that were taken.
    pub fn taken(&self) -> usize {
        self.0.iter().map(|paragraph| paragraph.all.len()).sum()
    }

    pub fn text(&self, max_bytes: usize) -> String {
        let mut spare = max_bytes.saturating_sub(self.0.iter().map(|paragraph| paragraph.min_bytes).sum());
        // Small paragraphs are written first, and leave the rest of their share to the large ones.
        let mut unwritten: Vec<_> = self.0.iter().enumerate().collect();
        unwritten.sort_by_key(|(_, paragraph)| Reverse(paragraph.all.len()));

        let mut texts = BTreeMap::new();
        while let Some((at, paragraph)) = unwritten.pop() {
            let text = paragraph.text(paragraph.min_bytes - 1 + spare / (unwritten.len() + 1));
            spare = (spare + paragraph.min_bytes).saturating_sub(text.len() + 1);
            texts.insert(at, text);
        }

        Vec::from_iter(texts.into_values()).join("\n")
    }
}

impl<'a> Paragraph<'a> {
    fn new(first: &'a Notification) -> Self {
        let mut bytes = sentence(first, MIN_BYTES).len() + 1;
        if first.summary.is_some() {
            bytes = bytes.max(GROUP_BYTES + first.overview_link().unwrap_or_default().len());
        }
        Self { first, all: vec![first], min_bytes: bytes.min(MIN_BYTES) }
    }

    fn accepts(&self, other: &Notification) -> bool {
        let summaries = self.first.summary.as_ref().zip(other.summary.as_ref());
        summaries.is_some_and(|(own, other)| own.predicate == other.predicate)
    }

    fn text(&self, max_bytes: usize) -> String {
        if self.all.len() == 1 {
            return sentence(self.first, max_bytes);
        }

        let earliest = self.all.iter().min_by_key(|one| one.outage.as_ref().map(|outage| outage.from_ms));
        let link = earliest.and_then(|one| one.overview_link());
        let mut text =
            format!("{PREFIX}{} nodes {}{}:", self.all.len(), self.predicate(), self.time().unwrap_or_default());

        let end_bytes = MORE_BYTES + link.as_ref().map_or(0, String::len);
        for line in self.group_lines() {
            if text.len() + line.len() + end_bytes > max_bytes {
                break;
            }
            text += &line;
        }

        let fixed_bytes = text.len() + end_bytes;
        let (names, named) = fill(&self.causes(), max_bytes.saturating_sub(fixed_bytes));
        text += &names;
        if named < self.all.len() {
            let link = link.map(|link| format!(": {link}")).unwrap_or_default();
            return format!("{text}\nand {} more{link}", self.all.len() - named);
        }

        let advice = self.advice().filter(|advice| fixed_bytes + names.len() + advice.len() <= max_bytes);
        Vec::from_iter([text].into_iter().chain(advice).chain(link)).join("\n")
    }

    fn predicate(&self) -> String {
        if let Some(predicate) = self.first.summary.as_ref().and_then(|summary| summary.predicate.as_deref()) {
            return predicate.into();
        }
        let states: BTreeSet<String> = self.all.iter().filter_map(|one| Some(one.state?.to_string())).collect();
        format!("are {}", Vec::from_iter(states).join(" or "))
    }

    fn time(&self) -> Option<String> {
        let outages = self.all.iter().filter_map(|one| one.outage.as_ref()).filter(|outage| !outage.never_served);
        match self.first.kind {
            Kind::Down => {
                let since_ms = failed_since_ms(&self.all)?;
                let most = if outages.map(|outage| outage.from_ms).min()? < since_ms { "most " } else { "" };
                Some(format!(" ({most}since {})", format_utc(since_ms)))
            }
            Kind::Up => {
                Some(format!(" after up to {}", format_duration(outages.map(|outage| outage.duration_ms).max()?)))
            }
            _ => None,
        }
    }

    /// A line for each group that has a notable part of the nodes, the largest part first.
    fn group_lines(&self) -> Vec<String> {
        if self.all.len() <= READABLE_NAMES {
            return Vec::new();
        }

        let mut by_value = BTreeMap::<&str, (&GroupCount, Vec<&Notification>)>::new();
        for one in self.all.iter().copied() {
            for group in &one.groups {
                let (latest, nodes) = by_value.entry(&group.value).or_insert((group, Vec::new()));
                *latest = group;
                nodes.push(one);
            }
        }

        // In a large network, single nodes of other groups fail at the same time.
        let mut groups = Vec::from_iter(by_value.into_values().filter(|(_, nodes)| 20 * nodes.len() >= self.all.len()));
        groups.sort_by_key(|(_, nodes)| Reverse(nodes.len()));

        let line = |(group, nodes): &(&GroupCount, Vec<&Notification>)| {
            let since_ms = failed_since_ms(nodes).filter(|_| self.first.kind == Kind::Down);
            format!("\n{}{}", plain::for_chat(&group.to_string()), since_clause(since_ms))
        };
        groups.iter().take(NAMED_GROUPS).map(line).collect()
    }

    /// The advice, if it is the same for all.
    fn advice(&self) -> Option<String> {
        let advice = &self.first.summary.as_ref()?.advice;
        let is_common = self.all.iter().filter_map(|one| one.summary.as_ref()).all(|other| other.advice == *advice);
        (is_common && !advice.is_empty()).then(|| for_chat(advice))
    }

    /// The nodes by cause, the most frequent cause first.
    fn causes(&self) -> Vec<NamesOfCause> {
        let mut namesakes = BTreeMap::<_, usize>::new();
        self.all.iter().for_each(|one| *namesakes.entry(&one.name).or_default() += 1);

        let mut by_cause = BTreeMap::<_, NamesOfCause>::new();
        for one in by_name(self.all.iter().copied(), |one| one.name.as_deref()) {
            let Some(summary) = &one.summary else { continue };
            let detail = summary.detail_without_end.as_ref().unwrap_or(&summary.detail);
            let has_end = summary.until_ms.is_some();
            let likeness = (summary.timed_reason, summary.timed_reason.is_none().then_some((detail, has_end)));

            let cause = by_cause.entry(likeness).or_insert_with(|| NamesOfCause::new(&summary.detail));
            cause.is_example |= cause.text != summary.detail;
            // The line names the last end, by which all these nodes may return.
            if summary.until_ms > cause.until_ms {
                cause.until_ms = summary.until_ms;
                cause.text.clone_from(&summary.detail);
            }
            cause.names.push(name(one, namesakes.get(&one.name) == Some(&1)));
        }

        let mut causes = Vec::from_iter(by_cause.into_values());
        causes.sort_by_key(|cause| Reverse(cause.names.len()));
        if causes.len() > CAUSES {
            let names = causes.drain(CAUSES - 1..).flat_map(|cause| cause.names).collect();
            causes.push(NamesOfCause { names, ..NamesOfCause::new("others") });
        }
        causes
    }
}

/// When most of these nodes stopped serving, ms since 1970.
fn failed_since_ms(notifications: &[&Notification]) -> Option<u64> {
    let outages = notifications.iter().filter_map(|one| one.outage.as_ref()).filter(|outage| !outage.never_served);
    let starts = outages.map(|outage| OutageStart { from_ms: outage.from_ms, round: outage.round });
    OutageStart::of_most(&Vec::from_iter(starts))
}

struct NamesOfCause {
    text: String,
    /// Whether the text has another time for some of the nodes.
    is_example: bool,
    until_ms: Option<u64>,
    names: Vec<String>,
}

impl NamesOfCause {
    fn new(text: &str) -> Self {
        Self { text: text.into(), is_example: false, until_ms: None, names: Vec::new() }
    }

    fn heading(&self) -> String {
        if self.text.is_empty() {
            return "\n- ".into();
        }

        let text = plain::shortened(&for_chat(&self.text), CAUSE_BYTES);
        let text = match (self.is_example, self.until_ms.map(format_utc)) {
            (false, _) => text,
            (true, None) => format!("{text}, or similar"),
            (true, Some(until)) => text.replace(&until, &format!("{until} at the latest")),
        };
        format!("\n- {text} ({}): ", self.names.len())
    }
}

/// A line for each cause, and the number of names in them. The causes take turns, so that a rare one is named too.
fn fill(causes: &[NamesOfCause], mut max_bytes: usize) -> (String, usize) {
    let mut lines = vec![String::new(); causes.len()];
    let mut named = 0;
    for turn in 0..causes.iter().map(|cause| cause.names.len()).max().unwrap_or(0) {
        for (cause, line) in causes.iter().zip(&mut lines) {
            let Some(name) = cause.names.get(turn) else { continue };
            let addition = match line.rsplit_once('\n') {
                None => cause.heading() + name,
                Some((_, last)) if last.len() + name.len() > LINE_BYTES => format!(",\n  {name}"),
                Some(_) => format!(", {name}"),
            };

            let Some(rest) = max_bytes.checked_sub(addition.len()) else { return (lines.concat(), named) };
            max_bytes = rest;
            line.push_str(&addition);
            named += 1;
        }
    }

    (lines.concat(), named)
}

fn name(notification: &Notification, is_unique: bool) -> String {
    let key = notification.node.as_deref().and_then(|key| key.get(..8)).unwrap_or_default();
    match notification.name.as_deref().map(plain::for_chat) {
        Some(name) if is_unique => name,
        Some(name) => format!("{name} ({key})"),
        None => key.into(),
    }
}

/// The line of a single notification.
fn sentence(notification: &Notification, max_bytes: usize) -> String {
    // The link stays clickable. It is built from a checked URL and a key, so it needs no filter.
    let link = notification.link.as_ref().map(|link| format!(" {link}")).unwrap_or_default();
    let mut text = for_chat(&notification.text);
    let text_bytes = max_bytes.saturating_sub(PREFIX.len() + link.len());
    if text.len() > text_bytes {
        text = plain::shortened(&text, text_bytes.saturating_sub('…'.len_utf8()));
    }
    format!("{PREFIX}{text}{link}")
}

/// [`plain::for_chat`] for a sentence. The keys of the config stay as they are, so that its commands can be pasted.
fn for_chat(text: &str) -> String {
    let mut safe = String::new();
    for word in plain::line(text).split_inclusive(' ') {
        let start = word.trim_start_matches(['`', '(']);
        let inner = start.trim_end_matches([' ', '`', ')', ',', '.', ':', ';']);
        let is_key = config::schema::schema().iter().any(|key| key.name == inner);
        if is_key && !KEYS_LIKE_HOSTS.contains(&inner) {
            safe += word;
        } else {
            safe += &plain::for_chat(word);
        }
    }
    safe
}
