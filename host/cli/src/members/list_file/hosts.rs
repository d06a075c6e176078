//! Says how to write an international host name.

use kernel::model::checks::Endpoint;
use kernel::model::checks::service::NAME_BYTES;

/// Names the `xn--` form of a URL's host, if the host has letters such as `ü`.
///
/// The operator makes the replacement, because Punycode without Unicode's tables is wrong for rare spellings.
pub fn ascii_host_hint(url: &str) -> Option<String> {
    let (_, rest) = url.split_once("://")?;
    let host = rest.split(['/', ':', '?', '#']).next()?.to_lowercase();
    let is_name = host.chars().count() <= NAME_BYTES && host.chars().all(|c| c.is_alphanumeric() || "-.".contains(c));
    if host.is_ascii() || !is_name {
        return None;
    }

    let encode = |label: &str| {
        if label.is_ascii() { Some(label.into()) } else { Some(format!("xn--{}", idna::punycode::encode_str(label)?)) }
    };
    let ascii = host.split('.').map(encode).collect::<Option<Vec<String>>>()?.join(".");
    Endpoint::parse(&format!("{ascii}:1"), "").ok()?;
    Some(format!("write the host {host} as {ascii}"))
}
