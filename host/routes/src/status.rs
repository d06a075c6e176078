//! A super's answers to the routes of status, readiness and metrics.

use std::sync::Arc;

use api::action::ActionKind;
use api::checks::{ChecksStatus, RoundChecks};
use api::problem::Problem;
use api::rounds::HistoryReach;
use api::status::{Check, GroupStatus, Status};
use api::typed::Typed;
use api::{json as view, op};
use axum::response::{IntoResponse as _, Response};
use kernel::model::checks::CheckMode;
use kernel::model::policies::Slot;
use kernel::{Digest, State};
use rest::capacity::blocking;
use rest::metrics::Series;
use rest::{Route, Served as _};
use supernode::alerts::Health;
use supernode::metrics::backup::add_backup;
use supernode::metrics::forecast::add_forecast;
use supernode::metrics::{StateFigures, add_history, add_summary};

use self::stoppages::RecordsState;
use crate::App;
use crate::members::summary::Tally;
use crate::response::Freshness;

pub mod changes;
pub(crate) mod stoppages;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![op::Changes::route(changes::changes).query::<changes::ChangesQuery>()]
}

/// Adds the fields of a super to `common`, the status that every kind of node reports.
pub async fn status(app: &App, common: Status) -> Result<Response, Problem> {
    let part = &app.part;
    let streams = part.streams.clone();
    let in_memory = part.in_memory;
    let now_ms = part.group.now_ms();
    let public_url = part.public_url.clone();
    let alert_source = part.alerts.clone();
    let refused = part.alerts.refused_members().clone();
    let (health, alerts) = blocking(move || (alert_source.health(), alert_source.firing())).await?;

    let cluster_alerts = part.alerts.of_cluster(&app.context().name, &health.members);
    let (voters, voters_answering) = health.voters();
    let latest_checks = part.checks.latest();
    let own_part = Arc::clone(&app.part);
    let pool = app.caches.pool.clone();
    let last_checks = latest_checks.map(|latest| RoundChecks::from(&latest.checks.counts()));

    let read = app.read(Freshness::LOCAL, move |state| {
        let settled = view::nonzero_round(state.rounds.settled);
        Status {
            cluster: state.is_created().then(|| state.group.cluster.to_string()),
            leader: health.leader.map(Into::into),
            round: Some(state.rounds.settled.0),
            // Commands may have been applied since the time was read.
            time_ms: Some(now_ms.max(state.clock.stamp_ms)),
            suspect: settled.map(|_| state.rounds.suspect),
            record_fee: Some(views::record_fee_view(state)),
            group: Some(GroupStatus {
                storage: if in_memory { "memory".into() } else { "disk".into() },
                public_url,
                feature_level: state.settings.level.0,
                term: state.group.term.0,
                settled_ms: settled.map(|_| state.rounds.settled_ms),
                state_ms: state.is_created().then_some(state.clock.stamp_ms),
                suspect_rounds: state.rounds.suspect_rounds,
                trusted_round: view::nonzero_round(state.rounds.trusted),
                queue: state.members.queue.len(),
                members: state.members.len(),
                connected: streams.count(),
                held: held_slots(state),
                refused_by: limiting_settings(state),
                clock_off_ms: health.clock.off_ms(),
                settings_version: state.settings.version,
                validators: state.records.validators.set.len(),
                quorum: state.quorum(),
                records: RecordsState::of(state, &health).to_string(),
                voters,
                voters_answering,
                voters_outside_rounds: own_part.seats_outside_rounds(state).len(),
                validators_connected: health.connected_validators(),
                service_checks: (state.check_mode() != CheckMode::Off).then(|| ChecksStatus {
                    mode: state.check_mode().into(),
                    policy_name: state.active(Slot::Check).map(|(_, row)| row.description.name.clone()),
                    last: last_checks,
                    pool: pool.of(state).len(),
                }),
                closed: state.is_closed(),
                admits_loopback: state.admission_mode().admits_loopback(own_part.advertises_loopback),
                forgeries: state.open_forgeries().map(|forgery| views::forgery_view(forgery, state)).collect(),
                refusals: refused.view(state),
                history: health.history.as_ref().map(HistoryReach::from),
                backup: Some(views::backup_status(state, now_ms)),
                alerts,
                cluster_alerts,
            }),
            ..common
        }
    });

    Ok(read.await?.into_response())
}

/// The names of the slots whose moves are paused.
fn held_slots(state: &State) -> Vec<Typed<Slot>> {
    let held = Slot::ALL.into_iter().filter(|slot| state.slot(*slot).row.has_held_moves);
    held.map(Typed::from).collect()
}

/// The limits that an operator has lowered so far that a policy's last call failed, at most one per slot.
fn limiting_settings(state: &State) -> Vec<String> {
    Slot::ALL.into_iter().filter_map(|slot| state.slot(slot).row.limiting_setting.clone()).collect()
}

/// The checks of readiness. A super outside of a group reports only that.
pub async fn checks(app: &App) -> Result<Vec<Check>, Problem> {
    let part = &app.part;
    let leadership = *part.group.leadership().borrow();
    let is_leader = leadership.leader == Some(app.context().node);

    if let Some(why) = part.group.exclusion() {
        return Ok(vec![Check::required("in_group", Some(why.to_string()))]);
    }
    if part.group.replica().is_none() {
        let why = format!(
            "this super has not joined a group yet: its log says what it waits for, such as a {} on a super of the group",
            ActionKind::AddSuper
        );
        return Ok(vec![Check::required("in_group", Some(why))]);
    }

    let alerts = part.alerts.clone();
    let health = blocking(move || alerts.health()).await?;
    let is_catching_up = is_leader && !leadership.ready;
    let no_working_leader = leader_failure(&health, is_catching_up);

    let slots = app.read(Freshness::LOCAL, |state| Slot::ALL.map(|slot| SlotStatus::of(slot, state))).await?.body;
    let accepts_followers = part.metrics.open.get() != 0;
    let not_participating = (!accepts_followers).then(|| participation_failure(is_leader));

    Ok(vec![
        Check::required("leader", no_working_leader),
        Check::required("takes_part", not_participating),
        Check::required("policies_prepared", unprepared_policies(app, &health, &slots)),
        // All supers pause the same moves. As a required check, this would take all of them out of service at once.
        Check::optional("nothing_held", paused_moves(&slots)),
    ])
}

/// What the checks of readiness need to know about a slot.
struct SlotStatus {
    slot: Slot,
    active: Option<Digest>,
    has_held_moves: bool,
}

impl SlotStatus {
    fn of(slot: Slot, state: &State) -> Self {
        let row = &state.slot(slot).row;
        Self { slot, active: row.active, has_held_moves: row.has_held_moves }
    }
}

/// Why the group has no working leader; `None` if it has one.
fn leader_failure(health: &Health, is_catching_up: bool) -> Option<String> {
    if let Some(lost) = health.lost_majority() {
        return Some(format!("{lost}; start the others again"));
    }
    let Some(leader) = health.leader else {
        return Some("there is no leader; wait, or check the logs of the supers".to_string());
    };
    is_catching_up.then(|| format!("the new leader {leader} is still applying earlier log entries; wait"))
}

fn participation_failure(is_leader: bool) -> String {
    if is_leader {
        return "this super is the leader, but settles no rounds: check its log for errors, and its disk".into();
    }
    format!(
        "this super does not participate in rounds: check that it is a voter and can reach the leader, with {} on \
         another super",
        ActionKind::ListSupers
    )
}

/// Describes the active policies that cannot run on this super; `None` if all can.
fn unprepared_policies(app: &App, health: &Health, slots: &[SlotStatus]) -> Option<String> {
    let mut failures = Vec::new();
    for status in slots {
        let Some(digest) = status.active else { continue };
        if app.part.policies.is_prepared(&digest) {
            continue;
        }

        let slot = status.slot;
        let failed = health.unready_policies.iter().find(|unready| unready.is_here && unready.policy == digest);
        failures.push(match failed {
            Some(unready) => format!("the {slot} policy {digest} cannot run here: {}", unready.reason),
            None => format!("the {slot} policy {digest} is not compiled here yet; wait, or check the log"),
        });
    }
    join_failures(&failures)
}

/// Describes the slots whose moves are paused; `None` if there are none.
fn paused_moves(slots: &[SlotStatus]) -> Option<String> {
    let mut failures = Vec::new();
    for status in slots.iter().filter(|status| status.has_held_moves) {
        let slot = status.slot;
        failures.push(format!(
            "moves of the {slot} policy are paused; run {} or {}",
            ActionKind::AcceptPolicy.of([slot]),
            ActionKind::RollBackPolicy.of([slot])
        ));
    }
    join_failures(&failures)
}

fn join_failures(failures: &[String]) -> Option<String> {
    (!failures.is_empty()).then(|| failures.join("; "))
}

/// Adds the metrics of a super to `series`.
pub async fn add_series(app: &App, series: &mut Series) -> Result<(), Problem> {
    let part = &app.part;
    let metrics = &part.metrics;
    let leadership = *part.group.leadership().borrow();
    metrics.leading.set(i64::from(leadership.ready && leadership.leader == Some(part.node)));
    metrics.streams.set(i64::try_from(part.streams.count()).unwrap_or(i64::MAX));
    metrics.add_counts(series);

    let alerts = part.alerts.clone();
    let store = Arc::clone(&part.store);
    let (health, history_bytes) = blocking(move || (alerts.health(), store.history_bytes().ok())).await?;
    health.add_to(series);
    part.alerts.add_to(series);
    add_history(series, history_bytes, part.store.history_max_bytes(), health.history.as_ref());

    let now_ms = part.group.now_ms();
    add_backup(series, app.peek(move |state| views::backup_status(state, now_ms)).await?);

    let policies = part.policies.clone();
    let read = app.read_limited(Freshness::LOCAL, &app.capacity.counts, move |state| {
        StateFigures::of(state, |policy| policies.is_prepared(policy))
    });
    if let Some(figures) = read.await?.body {
        figures.add_to(series);
        let tally = Tally::new(app, health);
        let summary = app.read_limited(Freshness::LOCAL, &app.capacity.counts, move |state| tally.count_all(state));
        add_summary(series, &summary.await?.body);
    }

    add_forecast(
        series,
        &app.read_limited(Freshness::LOCAL, &app.capacity.counts, views::network_forecast).await?.body,
    );
    Ok(())
}
