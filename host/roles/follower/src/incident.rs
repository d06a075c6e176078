//! Keeps the follower's latest outages and its last incident up to date.
//!
//! Most of them begin while the node is down, so it cannot observe them. It asks a super's history instead, but only when
//! there may be news: at its first contact, after rounds without a status, when its standing changes, and when an outage
//! begins or ends.

use std::path::PathBuf;
use std::time::Duration;

use api::members::{IncidentView, NodeState, OutageView, StateView};
use config::{PeerAddress, parse_address};
use kernel::{NodeId, RoundId, Standing};
use local::json_file::JsonFile;
use local::retry::RetryDelay;
use net::call::{CallError, answer_within};
use net::dial::Dialer;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Code;
use wire::convert::incident::read_incident;
use wire::convert::state::{read_outages, read_state};
use wire::pb;

use crate::role::{FollowerView, MAX_SPREAD_MS};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: RetryDelay = RetryDelay::new(Duration::from_millis(250), Duration::from_secs(300));

/// The content of the file. A node with another key may use the same data folder later.
#[derive(Serialize, Deserialize)]
struct Stored {
    node: String,
    #[serde(flatten)]
    history: History,
}

/// What a super has answered.
#[derive(Clone, Default, Serialize, Deserialize)]
struct History {
    incident: Option<IncidentView>,
    #[serde(default)]
    outages: Vec<OutageView>,
    #[serde(skip)]
    state: StateView,
}

impl History {
    fn publish(&self, view: &watch::Sender<FollowerView>) {
        view.send_modify(|view| {
            view.last_incident.clone_from(&self.incident);
            view.outages.clone_from(&self.outages);
            view.asked_state.clone_from(&self.state);
        });
    }
}

/// What the supers have last reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    /// The round and the standing of the last status; `None` before the first.
    status: Option<(RoundId, Standing)>,
    /// The state in that status.
    state: Option<NodeState>,
    refused_as: Option<NodeState>,
}

impl Report {
    /// `None` while no super has contact with the node.
    fn of(view: &FollowerView) -> Option<Self> {
        let refused_as = view.refused_as();
        if !view.is_attached() && refused_as.is_none() {
            return None;
        }

        let state = view.status.as_ref().and_then(|last| NodeState::parse(&last.state.as_ref()?.word));
        let status = view.status.as_ref().map(|last| (last.status.round, last.status.standing));
        Some(Self { status, state, refused_as })
    }

    /// Whether history may have changed since the report `before`. `known` is what history had then.
    fn may_bring_news(self, before: Self, known: &History) -> bool {
        let incident = known.incident.as_ref();
        let has_changed = match (before.status, self.status) {
            (Some((last, was)), Some((round, is))) => was != is || round.0 > last.0.saturating_add(1),
            (None, Some((_, is))) => is != Standing::Good || incident.is_some_and(|last| last.ended_ms.is_none()),
            (_, None) => false,
        };

        let concerns_outage = known.outages.iter().any(|outage| outage.until_ms.is_none())
            || matches!(self.state, Some(NodeState::Down | NodeState::Doubtful | NodeState::Maintenance));
        has_changed || self.refused_as != before.refused_as || concerns_outage && self.state != before.state
    }

    /// How long to wait before asking. After an outage of a super, all its followers see a gap in their statuses at the
    /// same settlement, and each question costs a handshake. So those in good standing take turns, in an order that
    /// follows from their keys.
    fn delay(self, node: &NodeId, spread_ms: u64) -> Duration {
        if self.refused_as == Some(NodeState::Banned)
            || self.status.is_some_and(|(_, standing)| standing != Standing::Good)
        {
            return Duration::ZERO;
        }
        let [high, low, ..] = node.0;
        Duration::from_millis((spread_ms.min(MAX_SPREAD_MS) * u64::from(u16::from_be_bytes([high, low]))) >> 16)
    }
}

/// Publishes the history in the view, and stores it in `file` for the time before the next start reaches a super.
pub async fn run(dialer: Dialer, file: Option<PathBuf>, view: watch::Sender<FollowerView>) {
    let (mut file, stored) = JsonFile::open::<Option<Stored>>(file);
    let node = dialer.key.id().to_string();
    let mut history = stored.filter(|stored| stored.node == node).map(|stored| stored.history).unwrap_or_default();
    history.publish(&view);

    let mut views = view.subscribe();
    let mut last = None;
    let mut retry = RETRY;
    loop {
        let report = Report::of(&views.borrow_and_update());
        if let Some(report) = report {
            if last.is_none_or(|last| report.may_bring_news(last, &history)) {
                let spread_ms = views.borrow().reconnect_spread_ms;
                sleep(report.delay(&dialer.key.id(), spread_ms)).await;
                let supers = supers_to_ask(&views.borrow());
                let Some(answer) = ask(&dialer, &supers, report).await else {
                    sleep(retry.after_failure()).await;
                    continue;
                };

                // A super deletes old changes of standing, but an incident that has ended stays true.
                let incident = answer.incident.or(history.incident.filter(|last| last.ended_ms.is_some()));
                history = History { incident, ..answer };
                let is_empty = history.incident.is_none() && history.outages.is_empty();
                file.store(&(!is_empty).then(|| Stored { node: node.clone(), history: history.clone() })).await;
                history.publish(&view);
                last = Some(report);
                retry = RETRY;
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
async fn ask(dialer: &Dialer, supers: &[PeerAddress], report: Report) -> Option<History> {
    let mut is_retry_useless = true;
    for to in supers {
        match ask_super(dialer, to).await {
            Ok((settled, history)) if report.status.is_none_or(|(round, _)| round <= settled) => {
                return Some(history);
            }
            Ok(_) => is_retry_useless = false,
            // A key that was refused from its first hello is no member, and has no history.
            Err(CallError::Status(status))
                if status.code() == Code::PermissionDenied && report.refused_as.is_some() => {}
            Err(error) => {
                tracing::debug!(%to, %error, "cannot read the latest outages");
                is_retry_useless = false;
            }
        }
    }
    is_retry_useless.then(History::default)
}

async fn ask_super(dialer: &Dialer, to: &PeerAddress) -> Result<(RoundId, History), CallError> {
    let mut client = pb::setup_client::SetupClient::new(dialer.connect(to).await?.0);
    let answer = answer_within(ANSWER_TIMEOUT, client.last_incident(pb::LastIncidentRequest {})).await?.into_inner();

    let now_ms = dialer.known.time().now_ms();
    let history = History {
        incident: answer.incident.map(read_incident).transpose()?.map(Into::into),
        outages: read_outages(answer.outages)?.iter().map(|outage| OutageView::of(outage, now_ms)).collect(),
        state: answer.state.map(read_state).transpose()?.as_ref().map(StateView::from).unwrap_or_default(),
    };
    Ok((RoundId(answer.settled), history))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_in_good_standing_spread_their_questions() {
        let status = |standing| Report { status: Some((RoundId(5), standing)), state: None, refused_as: None };
        let delay_ms = |standing, key| status(standing).delay(&NodeId([key; 32]), 4_000).as_millis();
        assert_eq!([0, 0x80, 0xff].map(|key| delay_ms(Standing::Good, key)), [0, 2_007, 3_999]);
        assert_eq!(delay_ms(Standing::Warned, 0xff), 0);
    }

    #[test]
    fn a_super_is_asked_only_when_there_may_be_news() {
        let status =
            |round, standing| Report { status: Some((RoundId(round), standing)), state: None, refused_as: None };
        let good = status(5, Standing::Good);
        let attached = Report { status: None, state: None, refused_as: None };
        let banned = Report { refused_as: Some(NodeState::Banned), ..good };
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
            assert_eq!(after.may_bring_news(before, &History::default()), has_news, "{before:?}, {after:?}");
        }

        let lasting = IncidentView {
            standing: Standing::Warned.into(),
            reason: None,
            round: 4,
            time_ms: 4,
            by_operator: false,
            began_ms: 4,
            ended_ms: None,
        };
        assert!(good.may_bring_news(attached, &History { incident: Some(lasting), ..History::default() }));
    }

    #[test]
    fn an_outage_without_a_strike_is_asked_for_at_its_beginning_and_its_end() {
        let [up, down, unknown] = [NodeState::Up, NodeState::Down, NodeState::Unknown].map(|state| Report {
            status: Some((RoundId(5), Standing::Good)),
            state: Some(state),
            refused_as: None,
        });
        let outages = read_outages(vec![pb::Outage::default()]).unwrap();
        let lasting = History { outages: vec![OutageView::of(&outages[0], 0)], ..History::default() };

        assert!(down.may_bring_news(up, &History::default()));
        assert!(!down.may_bring_news(down, &lasting));
        assert!(up.may_bring_news(unknown, &lasting));
        assert!(!up.may_bring_news(unknown, &History::default()));
    }
}
