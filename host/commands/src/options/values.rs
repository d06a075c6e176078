//! Parsers for the values of options that several commands have.

use config;
use config::{PeerAddress, Role};
use kernel::NodeId;
use kernel::base::limits::{OBJECTION_CHARS, REASON_CHARS};
use kernel::base::plain;
use kernel::model::checks::{Service, ServiceError};
use kernel::model::policies::{Slot, UnknownSlot};

use crate::failure::Failure;

pub fn reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("give a short reason: it is stored in the change log".into()),
        text => plain::check_chars(text, REASON_CHARS).map(|()| text.into()).map_err(|error| error.to_string()),
    }
}

/// Parses a reason that may be left empty.
pub fn optional_reason(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Ok(String::new()) } else { reason(text) }
}

/// Parses an objection or its answer. The lines of a pasted text are joined, because the cluster accepts only one.
pub fn public_text(text: &str) -> Result<String, String> {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.is_empty() {
        return Err("the text is empty: write a sentence".into());
    }
    plain::check_chars(&line, OBJECTION_CHARS).map_err(|error| error.to_string())?;
    Ok(line)
}

/// Parses the name of a node, a cluster or a list.
pub fn name(text: &str) -> Result<String, String> {
    if kernel::is_name(text) { Ok(text.into()) } else { Err(kernel::ParseIdError::Name.to_string()) }
}

/// Parses a whole public key.
pub fn public_key(text: &str) -> Result<NodeId, String> {
    NodeId::parse(text)
        .map_err(|error| format!("{error}; `pingward key show FILE` prints the public key of a key file"))
}

/// Parses the prefix of a service's paths.
pub fn service_path(text: &str) -> Result<String, ServiceError> {
    Service::new(1, text, "").map(|service| service.path)
}

/// Parses the DNS name of a service.
pub fn server_name(text: &str) -> Result<String, ServiceError> {
    Service::new(1, "", text).map(|service| service.name)
}

/// Parses a slot's name on the command line.
pub fn slot(text: &str) -> Result<Slot, String> {
    text.parse().map_err(|error: UnknownSlot| error.to_string())
}

/// Rejects the slots that decide no rounds, for commands about rounds.
pub fn require_round_slot(slot: Slot) -> Result<(), Failure> {
    if Slot::OF_ROUNDS.contains(&slot) {
        return Ok(());
    }

    if slot == Slot::Check {
        return Err(Failure::usage(
            "a check judges the replies of services, which are not stored, so it has no rounds to replay",
            "try it on one service with `pingward check URL`, or on all nodes while checks.mode is `observe`",
        ));
    }

    Err(Failure::usage(
        format!(
            "a {slot} policy decides no rounds: it runs on validators when records arrive, and has no rounds to replay"
        ),
        "try it on the stored records with `pingward policy backtest`, or on your own with `pingward policy test`",
    ))
}

pub fn role(text: &str) -> Result<Role, String> {
    let known = || format!("the roles are {}", Role::NAMES.join(", "));
    Role::parse(text).ok_or_else(known)
}

/// Parses `KEY=VALUE` on the command line.
pub fn assignment(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("write SECTION.KEY=VALUE, such as round.interval_ms=1000")?;
    Ok((key.trim().into(), value.trim().into()))
}

/// A node's key and address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedAddress {
    pub key: NodeId,
    pub address: String,
}

pub fn parse_keyed_address(text: &str) -> Result<KeyedAddress, String> {
    let hint = "write <64 hex>@host:port, as the waiting super prints it";
    let address = config::parse_address(text).map_err(|why| format!("{why}; {hint}"))?;
    let key = address.key.ok_or_else(|| format!("the key is missing: {hint}"))?;
    Ok(KeyedAddress { key, address: PeerAddress { key: None, ..address }.to_string() })
}

/// Parses a time. It must have an offset or be in ms: a guessed time zone would mean another moment.
pub fn time_ms(text: &str) -> Result<u64, &'static str> {
    let time = api::text::parse_time(kernel::base::text::trim_copied(text));
    let ms = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    ms.ok_or("write date, time and offset, such as 2027-01-31T22:00Z for UTC, 2027-01-31T23:00+01:00, or ms since 1970")
}

/// Checks a time, a day or a month. The node reads it again, because only it knows where a period ends.
pub fn time_text(text: &str) -> Result<String, String> {
    let text = kernel::base::text::trim_copied(text);
    api::period::Period::parse(Some(text), None).map(|_| text.into()).map_err(|problem| problem.view(None).hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_the_cluster_would_refuse_is_not_signed() {
        assert_eq!(public_text(" my node\n was up "), Ok("my node was up".into()));
        for wrong in ["", " \n", "a\u{202e}b", &"x".repeat(OBJECTION_CHARS + 1)] {
            assert!(public_text(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_reason_is_one_short_line() {
        assert_eq!(reason(" gone "), Ok("gone".into()));
        for wrong in ["", "  ", "a\nb", &"x".repeat(REASON_CHARS + 1)] {
            assert!(reason(wrong).is_err(), "{wrong:?}");
        }
    }
}
