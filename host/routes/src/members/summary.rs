//! Counts of members, for clients that would otherwise read the whole list.

use api::members::MemberSummary;
use api::problem::Problem;
use api::sorting::STANDINGS;
use api::status::{MembersByActivity, NetworkHealth, PoolHealth};
use axum::extract::State;
use kernel::model::checks::CheckMode;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::capacity::blocking;
use rest::input::{QueryParams, ReadQuery};
use supernode::alerts::Health;

use crate::App;
use crate::checks::pool::{PoolCache, own_trouble};
use crate::response::ReadResponse;
use crate::status::stoppages::stoppages;

pub async fn member_summary(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<MemberSummary>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let alerts = app.part.alerts.clone();
    let supers = blocking(move || alerts.health()).await?;

    app.fold_members(freshness, Tally::new(&app, supers), add_member, Tally::finish).await
}

/// The members that were counted so far.
#[derive(Clone, Debug)]
pub(crate) struct Tally {
    summary: MemberSummary,
    by_activity: MembersByActivity,
    pool: PoolCache,
    supers_health: Box<Health>,
    now_ms: u64,
}

impl Tally {
    pub(crate) fn new(app: &App, supers: Health) -> Self {
        let summary = MemberSummary {
            standings: STANDINGS.map(|name| (name.into(), 0)).into(),
            shown_standings: STANDINGS
                .into_iter()
                .chain(["retired", "expelled"])
                .map(|name| (name.into(), 0))
                .collect(),
            ..MemberSummary::default()
        };
        let now_ms = app.part.group.now_ms();
        let pool = app.caches.pool.clone();

        Self { summary, by_activity: MembersByActivity::default(), pool, supers_health: Box::new(supers), now_ms }
    }

    /// Counts all members at once.
    pub(crate) fn count_all(mut self, state: &Cluster) -> MemberSummary {
        for (node, member) in state.members.iter() {
            add_member(&mut self, node, member, state);
        }
        self.finish(state)
    }

    fn finish(self, state: &Cluster) -> MemberSummary {
        let pool = state.running_check().map(|_| PoolHealth {
            size: self.pool.of(state).len() as u64,
            old: views::old_pool_view(state).map(|old| old.reason),
            is_enforced: state.check_mode() == CheckMode::Enforce,
        });

        // A leader keeps its title for some seconds after it has lost the majority.
        let has_leader = self.supers_health.leader.is_some() && self.supers_health.lost_majority().is_none();
        let trouble = own_trouble(state, has_leader, self.now_ms);
        let stoppages = stoppages(state, &self.supers_health);
        let health = NetworkHealth::of(&self.by_activity, pool, trouble, state.rounds.suspect, &stoppages);

        MemberSummary {
            text: self.summary.states_text(),
            health,
            held: views::first_held_members(state),
            held_total: state.held_members().len(),
            pays: state.pays_points(),
            ..self.summary
        }
    }
}

fn add_member(tally: &mut Tally, node: &NodeId, member: &Member, state: &Cluster) {
    let Tally { summary, by_activity, .. } = tally;
    views::count_activity(by_activity, node, member, state);
    *summary.states.entry(views::counted_state(node, member, state)).or_default() += 1;

    // Unlike the standing in force, the shown one can also be `retired` or `expelled`.
    let shown_standing = views::count_member(&mut summary.counts, node, member, state);
    if let Some(count) = summary.shown_standings.get_mut(shown_standing) {
        *count += 1;
    }
    if let Some(count) = summary.standings.get_mut(member.standing_in_force(state.rounds.settled).name()) {
        *count += 1;
    }
}
