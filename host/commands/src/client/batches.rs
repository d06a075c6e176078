//! Splits a list of nodes into parts that each fit into the URL of one request.

use super::query_text;

/// Maximum number of nodes in one request.
const MAX_NODES: usize = 100;
/// Maximum length of their names: that of as many keys with commas. By default, nginx accepts a request line of 8 KiB.
const MAX_BYTES: usize = MAX_NODES * 65;

/// The items of each request, with its parameter `keys`. `name` gives an item's name or key.
pub(crate) fn key_batches<T>(mut items: &[T], name: impl Fn(&T) -> String) -> Vec<(&[T], String)> {
    let mut batches = Vec::new();
    while !items.is_empty() {
        let mut names = Vec::new();
        let mut bytes = 0;
        for text in items.iter().take(MAX_NODES).map(|item| query_text(&name(item))) {
            if !names.is_empty() && bytes + text.len() > MAX_BYTES {
                break;
            }
            bytes += text.len() + 1;
            names.push(text);
        }

        let (batch, rest) = items.split_at(names.len());
        batches.push((batch, format!("keys={}", names.join(","))));
        items = rest;
    }
    batches
}
