//! The URLs of services, and the mirror list that a super serves and `pingward pool watch` writes.

mod order;
mod server;
mod url;

use std::collections::BTreeSet;

pub use order::Order;
pub use server::{Server, check_transport, dns_name, is_word, title};
pub use url::{has_unchecked_name, sends_name, whole_url};

/// Stands for a node's URL in the template of a line.
pub const URL: &str = "{url}";
/// Stands for a node's name or address in the template of a line.
pub const HOST: &str = "{host}";

/// The lines of a mirror list, each with its server and its line break. No line appears twice.
///
/// They have no comments, because package managers take a comment only at the beginning of a line.
pub fn mirror_list<'a>(mut servers: Vec<&'a Server>, template: &str, order: &Order) -> Vec<(&'a Server, String)> {
    servers.sort_by_cached_key(|server| order.rank(server));
    let mut seen = BTreeSet::new();
    let lines = servers.into_iter().map(|server| (server, server.mirror_line(template) + "\n"));
    lines.filter(|(_, line)| seen.insert(line.clone())).collect()
}
