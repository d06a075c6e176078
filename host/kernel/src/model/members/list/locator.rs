//! Names a listed member by its host or URL, which people often know better than its id.

use crate::model::checks::Endpoint;
use crate::model::members::Member;

/// A host or URL in a normal form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Locator {
    /// All services of a host.
    Host(String),
    /// The service at one [place](Endpoint::place).
    Place(String),
}

impl Locator {
    /// Reads a host with a dot, or a URL with or without its scheme.
    pub fn parse(text: &str) -> Option<Self> {
        if !text.contains(['.', ':']) {
            return None;
        }
        let url = if text.contains("://") { text.into() } else { format!("http://{text}") };
        let [host, place] = Self::of(&Endpoint::parse_url(&url, "").ok()?);
        Some(if text.contains(['/', ':']) { place } else { host })
    }

    /// The locators that name an endpoint.
    pub fn of(endpoint: &Endpoint) -> [Self; 2] {
        [Self::Host(endpoint.host.to_string()), Self::Place(endpoint.place())]
    }
}

impl Member {
    /// The locators that name it. A follower has none, because its address may be private.
    pub fn locators(&self) -> impl Iterator<Item = Locator> {
        self.profile.approved_endpoint().filter(|_| self.is_listed()).into_iter().flat_map(Locator::of)
    }
}
