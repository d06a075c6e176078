//! Reads from the change log how a slot's active policy has changed. The log also knows policies that the state has dropped.

use api::op;
use api::status::{ChangeKind, ChangeView, Changes, ReplacedPolicy};
use commands::client::ApiClient;
use commands::failure::Failure;
use kernel::RoundId;
use kernel::model::policies::Slot;

/// Most pages of the change log that are read.
const MAX_PAGES: usize = 100;
const KINDS: [ChangeKind; 3] = [ChangeKind::Activation, ChangeKind::Rollback, ChangeKind::AutomaticRollback];

/// An activation or a rollback, as it was scheduled. It may have been cancelled since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicySwitch {
    /// Digest of the policy that was active then, or [`kernel::rules::policies::NEUTRAL`].
    pub from: String,
    pub to: String,
    /// The first round of the new policy.
    pub round: RoundId,
    /// Whether it is a rollback, by an operator or by the cluster.
    pub is_rollback: bool,
    /// More about `from`, if the super still stores that policy.
    pub replaced: Option<ReplacedPolicy>,
}

impl PolicySwitch {
    fn of(change: ChangeView, slot: Slot) -> Option<Self> {
        if change.slot != Some(slot.into()) || !KINDS.into_iter().any(|kind| change.kind == kind) {
            return None;
        }

        let round = RoundId(change.round?);
        let is_rollback = change.kind != ChangeKind::Activation;
        let replaced = change.replaced.map(|policy| *policy);
        Some(Self { from: change.from?, to: change.to?, round, is_rollback, replaced })
    }
}

/// The switches of a slot, as far as they were read.
#[derive(Debug)]
pub struct Switches {
    pub newest_first: Vec<PolicySwitch>,
    /// Whether reading stopped at [`MAX_PAGES`], so that older switches may be missing.
    pub is_cut: bool,
}

/// The switches of a slot. Reading ends with the page that has one for which `is_enough` holds.
pub async fn read_switches(
    api: &ApiClient,
    slot: Slot,
    is_enough: impl Fn(&PolicySwitch) -> bool,
) -> Result<Switches, Failure> {
    let mut switches = Vec::new();
    let mut position = String::new();
    for _ in 0..MAX_PAGES {
        let page: Changes = api.read(op::Changes.with(&format!("topic=policies{position}"))).await?;
        switches.extend(page.changes.into_iter().rev().filter_map(|change| PolicySwitch::of(change, slot)));

        let Some(previous) = page.links.previous.filter(|_| !switches.iter().any(&is_enough)) else {
            return Ok(Switches { newest_first: switches, is_cut: false });
        };
        position = format!("&before={previous}");
    }
    Ok(Switches { newest_first: switches, is_cut: true })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_switch_has_its_first_round_and_belongs_to_its_slot() {
        let change = ChangeView {
            kind: ChangeKind::Activation.into(),
            slot: Some(Slot::Ban.into()),
            from: Some("old".into()),
            to: Some("new".into()),
            round: Some(12),
            ..ChangeView::default()
        };
        assert_eq!(PolicySwitch::of(change.clone(), Slot::Reward), None);
        assert_eq!(PolicySwitch::of(change, Slot::Ban).map(|switch| switch.round), Some(RoundId(12)));
    }

    /// A super whose change log has this number of pages.
    fn serve_pages(count: usize) -> ApiClient {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
        std::thread::spawn(move || {
            for (mut stream, page) in listener.incoming().flatten().zip(1..) {
                BufReader::new(&stream)
                    .lines()
                    .map_while(Result::ok)
                    .take_while(|line| !line.is_empty())
                    .for_each(drop);
                let body = if page < count { r#"{"changes":[],"previous":"1"}"# } else { r#"{"changes":[]}"# };
                write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                    .unwrap();
            }
        });
        api
    }

    #[tokio::test]
    async fn a_change_log_that_is_not_read_to_its_start_is_marked() {
        for (pages, is_cut) in [(MAX_PAGES, false), (MAX_PAGES + 1, true)] {
            let switches = read_switches(&serve_pages(pages), Slot::Ban, |_| false).await.unwrap();
            assert_eq!(switches.is_cut, is_cut, "{pages} pages");
        }
    }
}
