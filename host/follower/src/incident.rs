//! Keeps the follower's last incident up to date.
//!
//! Most incidents begin while the node is down, so it cannot observe them. It asks a super's history instead, but only
//! when there may be news: at its first contact, after rounds without a status, and when its standing changes.

use std::path::PathBuf;
use std::time::Duration;

use api::view::IncidentView;
use config::{PeerAddress, parse_address};
use kernel::members::HelloRejection;
use kernel::{NodeId, RoundId, Standing};
use net::call::{CallError, answer_within};
use net::dial::Dialer;
use net::json_file::JsonFile;
use net::retry::RetryDelay;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Code;
use wire::convert::incident::read_incident;
use wire::pb;

use crate::role::{FollowerView, MAX_SPREAD_MS};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: RetryDelay = RetryDelay::new(Duration::from_millis(250), Duration::from_secs(300));

/// The content of the file. A node with another key may use the same data folder later.
#[derive(Serialize, Deserialize)]
struct Stored {
    node: String,
    incident: IncidentView,
}

/// What the supers have last reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    /// The round and the standing of the last status; `None` before the first.
    status: Option<(RoundId, Standing)>,
    is_refused_as_banned: bool,
}

impl Report {
    /// `None` while no super has contact with the node.
    fn of(view: &FollowerView) -> Option<Self> {
        let refusal = view.refused.as_ref().map(|refused| &refused.refusal);
        let is_refused_as_banned = matches!(refusal, Some(HelloRejection::Banned { .. }));
        let status = view.status.as_ref().map(|last| (last.status.round, last.status.standing));
        (view.is_attached() || is_refused_as_banned).then_some(Self { status, is_refused_as_banned })
    }

    /// Whether history may have changed since the report `before`. `incident` is what history had then.
    fn may_bring_news(self, before: Self, incident: Option<&IncidentView>) -> bool {
        let has_changed = match (before.status, self.status) {
            (Some((last, was)), Some((round, is))) => was != is || round.0 > last.0.saturating_add(1),
            (None, Some((_, is))) => is != Standing::Good || incident.is_some_and(|last| last.ended_ms.is_none()),
            (_, None) => false,
        };
        has_changed || self.is_refused_as_banned != before.is_refused_as_banned
    }

    /// How long to wait before asking. After an outage of a super, all its followers see a gap in their statuses at the
    /// same settlement, and each question costs a handshake. So those in good standing take turns, in an order that
    /// follows from their keys.
    fn delay(self, node: &NodeId, spread_ms: u64) -> Duration {
        if self.is_refused_as_banned || self.status.is_some_and(|(_, standing)| standing != Standing::Good) {
            return Duration::ZERO;
        }
        let [high, low, ..] = node.0;
        Duration::from_millis((spread_ms.min(MAX_SPREAD_MS) * u64::from(u16::from_be_bytes([high, low]))) >> 16)
    }
}

/// Publishes the last incident in the view, and stores it in `file` for the time before the next start reaches a super.
pub async fn run(dialer: Dialer, file: Option<PathBuf>, view: watch::Sender<FollowerView>) {
    let (mut file, stored) = JsonFile::open::<Option<Stored>>(file);
    let node = dialer.key.id().to_string();
    let mut incident = stored.filter(|stored| stored.node == node).map(|stored| stored.incident);
    let (mut views, mut last, mut retry) = (view.subscribe(), None, RETRY);
    loop {
        view.send_if_modified(|view| {
            let has_changed = view.last_incident != incident;
            view.last_incident.clone_from(&incident);
            has_changed
        });
        let report = Report::of(&views.borrow_and_update());
        if let Some(report) = report {
            if last.is_none_or(|last| report.may_bring_news(last, incident.as_ref())) {
                let spread_ms = views.borrow().reconnect_spread_ms;
                sleep(report.delay(&dialer.key.id(), spread_ms)).await;
                let supers = supers_to_ask(&views.borrow());
                let Some(answer) = ask(&dialer, &supers, report).await else {
                    sleep(retry.after_failure()).await;
                    continue;
                };
                // A super deletes old changes of standing, but an incident that has ended stays true.
                incident = answer.or(incident.filter(|last| last.ended_ms.is_some()));
                file.store(&incident.clone().map(|incident| Stored { node: node.clone(), incident })).await;
                (last, retry) = (Some(report), RETRY);
                continue;
            }
            last = Some(report);
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// The supers, those that the follower is attached to first.
fn supers_to_ask(view: &FollowerView) -> Vec<PeerAddress> {
    let mut supers: Vec<_> = view.supers.iter().collect();
    supers.sort_by_key(|known| !known.attached);
    let addresses =
        supers.into_iter().map(|known| Some(PeerAddress { key: known.key, ..parse_address(&known.address).ok()? }));
    addresses.flatten().collect()
}

/// The answer of the first super that is as far as the report; `None` if another attempt may get one.
async fn ask(dialer: &Dialer, supers: &[PeerAddress], report: Report) -> Option<Option<IncidentView>> {
    let mut are_all_too_old = true;
    for to in supers {
        match ask_super(dialer, to).await {
            Ok((settled, incident)) if report.status.is_none_or(|(round, _)| round <= settled) => {
                return Some(incident);
            }
            Ok(_) => are_all_too_old = false,
            Err(CallError::Status(status)) if status.code() == Code::Unimplemented => {}
            Err(error) => {
                tracing::debug!(%to, %error, "cannot read the last incident");
                are_all_too_old = false;
            }
        }
    }
    are_all_too_old.then_some(None)
}

async fn ask_super(dialer: &Dialer, to: &PeerAddress) -> Result<(RoundId, Option<IncidentView>), CallError> {
    let mut client = pb::setup_client::SetupClient::new(dialer.connect(to).await?.0);
    let answer = answer_within(ANSWER_TIMEOUT, client.last_incident(pb::LastIncidentRequest {})).await?.into_inner();
    Ok((RoundId(answer.settled), answer.incident.map(read_incident).transpose()?.map(Into::into)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_in_good_standing_spread_their_questions() {
        let status = |standing| Report { status: Some((RoundId(5), standing)), is_refused_as_banned: false };
        let delay_ms = |standing, key| status(standing).delay(&NodeId([key; 32]), 4_000).as_millis();
        assert_eq!([0, 0x80, 0xff].map(|key| delay_ms(Standing::Good, key)), [0, 2_007, 3_999]);
        assert_eq!(delay_ms(Standing::Warned, 0xff), 0);
    }

    #[test]
    fn a_super_is_asked_only_when_there_may_be_news() {
        let status = |round, standing| Report { status: Some((RoundId(round), standing)), is_refused_as_banned: false };
        let (good, attached) = (status(5, Standing::Good), Report { status: None, is_refused_as_banned: false });
        let banned = Report { is_refused_as_banned: true, ..good };
        for (before, after, has_news) in [
            (good, good, false),
            (good, status(6, Standing::Good), false),
            (attached, good, false),
            (banned, banned, false),
            (good, status(7, Standing::Good), true),
            (good, status(6, Standing::Warned), true),
            (attached, status(6, Standing::Warned), true),
            (good, banned, true),
            (banned, good, true),
        ] {
            assert_eq!(after.may_bring_news(before, None), has_news, "{before:?}, {after:?}");
        }
        let lasting = IncidentView {
            standing: "warned".into(),
            reason: None,
            round: 4,
            time_ms: 4,
            by_operator: false,
            began_ms: 4,
            ended_ms: None,
        };
        assert!(good.may_bring_news(attached, Some(&lasting)));
    }
}
