//! Turns the rows of a file into the members that it names. This needs no state, so a list can be tried without a cluster.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use crate::FeatureLevel;
use crate::model::checks::{Endpoint, ServiceError};
use crate::model::members::labels::Labels;
use crate::model::members::list::ID_CHARS;
use crate::model::members::{LabelError, ListRow};
use crate::observe::checks::exposure::{KEY_IN_URL, KEY_IN_URL_HINT, PublishedKeys};

/// Lists have rows with these schemes on purpose. Any other unknown scheme is taken for a typo.
const UNCHECKED_SCHEMES: [&str; 6] = ["rsync", "ftp", "ftps", "sftp", "ws", "wss"];

/// Whether a list leaves this URL out on purpose, whatever else its row has.
pub fn has_unchecked_scheme(url: &str) -> bool {
    let Some((scheme, _)) = url.trim().split_once("://") else { return false };
    UNCHECKED_SCHEMES.iter().any(|known| known.eq_ignore_ascii_case(scheme))
}

/// A row as it is in the file.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct InputRow {
    pub url: String,
    /// `None` = the [place](Endpoint::place) of the URL.
    pub id: Option<String>,
    pub labels: Vec<(String, String)>,
}

impl InputRow {
    fn own_id(&self) -> Option<String> {
        self.id.as_deref().map(str::trim).filter(|id| !id.is_empty()).map(Into::into)
    }

    /// The id and the place of the members that an unusable row may stand for; see [`Prepared::kept`].
    fn id_and_place(&self) -> impl Iterator<Item = String> {
        self.own_id().into_iter().chain(intended_place(&self.url))
    }
}

/// The [place](Endpoint::place) of a URL. It does not depend on the scheme, so it survives a typo there.
pub fn intended_place(url: &str) -> Option<String> {
    let (_, rest) = url.trim().split_once("://")?;
    Some(Endpoint::parse_url(&format!("http://{rest}"), "").ok()?.place())
}

/// Why a row changes no member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Skip {
    /// See [`has_unchecked_scheme`].
    UncheckedScheme,
    Url(ServiceError),
    Id,
    Label(LabelError),
    /// Another row has the same host and path, over TLS.
    HasTlsTwin,
    RepeatedUrl,
    RepeatedId,
    // The following reasons depend on the cluster.
    EndpointTaken,
    ClaimedElsewhere,
    MovesClaimed,
    TakenOver,
    IdInUse,
    BannedServer,
    MovesBanned,
    MovesHistory,
    Expelled,
    Retired,
    KeyInUrl,
}

impl Skip {
    /// The name in the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::UncheckedScheme => "other_scheme",
            Self::Url(_) => "bad_url",
            Self::Id => "bad_id",
            Self::Label(_) => "bad_label",
            Self::HasTlsTwin => "has_tls_twin",
            Self::RepeatedUrl => "repeated_url",
            Self::RepeatedId => "repeated_id",
            Self::EndpointTaken => "endpoint_taken",
            Self::ClaimedElsewhere => "claimed_elsewhere",
            Self::MovesClaimed => "moves_claimed",
            Self::TakenOver => "taken_over",
            Self::IdInUse => "id_in_use",
            Self::BannedServer => "banned_server",
            Self::MovesBanned => "moves_banned",
            Self::MovesHistory => "moves_history",
            Self::Expelled => "expelled",
            Self::Retired => "retired",
            Self::KeyInUrl => "key_in_url",
        }
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UncheckedScheme => ServiceError::Scheme.fmt(f),
            Self::Url(ServiceError::Scheme) => write!(f, "the URL's scheme is unknown; {}", ServiceError::Scheme),
            Self::Url(error) => error.fmt(f),
            Self::Id => write!(f, "an id is one line of at most {ID_CHARS} characters"),
            Self::Label(error) => error.fmt(f),
            Self::HasTlsTwin => f.write_str("the list has the same host and path over HTTPS, which is used instead"),
            Self::RepeatedUrl => f.write_str("an earlier row has the same host and path"),
            Self::RepeatedId => f.write_str("rows with different URLs have the same id"),
            Self::EndpointTaken => f.write_str("another node has the same host, port and path, and keeps them"),
            Self::ClaimedElsewhere => f.write_str("an owner has claimed this host and path under another id or list"),
            Self::MovesClaimed => {
                f.write_str("an owner has claimed this id, so it keeps its server; give the new URL a new id")
            }
            Self::TakenOver => f.write_str("a follower has taken this node over, so the list no longer changes it"),
            Self::IdInUse => f.write_str("a former node with this id waits for a payout; give the row another id"),
            Self::BannedServer => f.write_str("a node with this host and port is banned or expelled"),
            Self::MovesBanned => f.write_str(
                "the node with this id is banned or expelled, and another node has had this URL; give each row the id of \
                 its node",
            ),
            Self::MovesHistory => f.write_str(
                "this id belongs to another server: another node has the new URL, or another row has the old one; keep \
                 the id of each server, and give a new server a new id",
            ),
            Self::Expelled => f.write_str("an operator has expelled this node"),
            Self::Retired => f.write_str("its owner has retired this node"),
            Self::KeyInUrl => write!(f, "{KEY_IN_URL}; {KEY_IN_URL_HINT}"),
        }
    }
}

/// The rows of a file, each with its position in the input.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Prepared {
    /// In the order of the input. No two have the same id, or the same place.
    pub rows: Vec<(usize, ListRow)>,
    pub skipped: Vec<(usize, Skip)>,
    /// The ids and places in the unusable rows. A member that has one is not dropped, because a typo must not drop a server.
    pub kept: BTreeSet<String>,
}

impl Prepared {
    /// Skips the rows whose URLs would publish a key. The members with their ids stay as they are.
    pub fn skip_new_keys(&mut self, published: &PublishedKeys) {
        for (at, row) in self.rows.extract_if(.., |(_, row)| published.is_new_key(&row.endpoint)) {
            self.skipped.push((at, Skip::KeyInUrl));
            self.kept.insert(row.id);
        }
    }
}

impl ListRow {
    fn without_labels(input: &InputRow) -> Result<Self, Skip> {
        let endpoint = Endpoint::parse_url(input.url.trim(), "").map_err(Skip::Url)?;
        let id = input.own_id().unwrap_or_else(|| endpoint.place());
        let row = Self { id, endpoint, labels: Labels::default() };
        if row.is_valid() { Ok(row) } else { Err(Skip::Id) }
    }

    /// Checks that all supers of a feature level accept a valid row.
    pub(super) fn check_level(&self, level: FeatureLevel) -> Result<(), Skip> {
        self.endpoint.service.check_level(level).map_err(Skip::Url)?;
        self.labels.check_level(level).map_err(Skip::Label)
    }
}

/// Reads the rows of a list. Of several with one place, the first one over TLS applies, or else the first one. None applies
/// of those that give one id to different places.
pub fn prepare(input: &[InputRow]) -> Prepared {
    let mut valid = Vec::with_capacity(input.len());
    let mut prepared = Prepared::default();
    for (at, row) in input.iter().enumerate() {
        let labels = Labels::new(row.labels.iter().map(|(key, value)| (key.as_str(), value)));
        match (ListRow::without_labels(row), labels) {
            (Ok(row), Ok(labels)) => valid.push((at, ListRow { labels, ..row })),
            (Ok(row), Err(error)) => {
                prepared.skipped.push((at, Skip::Label(error)));
                prepared.kept.extend([row.endpoint.place(), row.id]);
            }
            (Err(_), _) if has_unchecked_scheme(&row.url) => prepared.skipped.push((at, Skip::UncheckedScheme)),
            (Err(skip), _) => {
                prepared.skipped.push((at, skip));
                prepared.kept.extend(row.id_and_place());
            }
        }
    }

    let repeated_ids = ids_of_several_places(valid.iter().map(|(_, row)| row));
    valid.sort_by_key(|(_, row)| !row.uses_tls());

    // For the place of each accepted row, whether that row uses TLS, and its id.
    let mut places = BTreeMap::new();
    for (at, row) in valid {
        let place = row.endpoint.place();
        match places.get(&place) {
            _ if repeated_ids.contains(&row.id) => {
                prepared.skipped.push((at, Skip::RepeatedId));
                prepared.kept.extend([place, row.id]);
            }
            Some((true, _)) if !row.uses_tls() => prepared.skipped.push((at, Skip::HasTlsTwin)),
            Some((_, id)) => {
                prepared.skipped.push((at, Skip::RepeatedUrl));
                // With an id of its own, the row may have been given its neighbour's URL by mistake.
                prepared.kept.extend((*id != row.id).then_some(row.id));
            }
            None => {
                places.insert(place, (row.uses_tls(), row.id.clone()));
                prepared.rows.push((at, row));
            }
        }
    }

    prepared.rows.sort_by_key(|(at, _)| *at);
    prepared.skipped.sort_unstable();
    prepared
}

fn ids_of_several_places<'a>(rows: impl Iterator<Item = &'a ListRow>) -> BTreeSet<String> {
    let mut endpoints = BTreeMap::new();
    let differs = |row: &&'a ListRow| {
        let earlier = endpoints.insert(row.id.as_str(), &row.endpoint);
        earlier.is_some_and(|endpoint| endpoint.place() != row.endpoint.place())
    };
    rows.filter(differs).map(|row| row.id.clone()).collect()
}
