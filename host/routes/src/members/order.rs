//! Orders of the list of nodes other than that of the public keys.

use api::members::points_of;
use api::problem::Problem;
use api::sorting::{NodeField, SortValue, parse_sort};
use kernel::{NodeId, State as Cluster};
use views::last_answer_ms;

use super::list::Row;
use super::observations::Observations;

/// An order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    field: NodeField,
    pub is_descending: bool,
}

impl Order {
    /// Parses the parameter `sort`.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        parse_sort(text, &NodeField::ALL).map(|(field, is_descending)| Self { field, is_descending })
    }

    /// The value by which a node is sorted. It must give the same order as [`NodeField::value`].
    pub fn value(self, node: &NodeId, row: Row<'_>, observations: &Observations, state: &Cluster) -> Option<SortValue> {
        let member = match row {
            Row::Member(member) => Some(member),
            Row::Other(_) => None,
        };
        // The list shows no uptimes, failures or forecast of a retired member.
        let with_figures = member.filter(|member| member.retirement().is_none());

        match self.field {
            NodeField::Name => SortValue::of_name(row.name()),
            NodeField::Role => Some(SortValue::Text(row.role().name().into())),
            NodeField::Standing => {
                let member = member?;
                let settled = state.rounds.settled;
                let ban_ended = member.ban(settled).is_some_and(|ban| ban.is_over);
                SortValue::of_standing(member.hot.standing, member.is_banned(settled), ban_ended)
            }
            NodeField::Connected => Some(SortValue::Number(row.is_connected(node, observations, state).into())),
            NodeField::ConnectedFirst => {
                Some(SortValue::connected_first(row.is_connected(node, observations, state), row.name()))
            }
            NodeField::JoinedRound => {
                member.map(|member| member.profile.joined.0).filter(|round| *round != 0).map(SortValue::Number)
            }
            // The age changes all the time, so the order uses the time itself: the later it is, the lower is the age.
            NodeField::LastAnswer => member
                .and_then(|member| last_answer_ms(member, &observations.of_node(node, state), state))
                .map(|at| SortValue::Number(u64::MAX - at)),
            NodeField::Uptime(period) => with_figures
                .and_then(|member| state.uptimes(member).get(period)?.millionths())
                .map(|share| SortValue::Number(share.into())),
            NodeField::Failures => with_figures
                .and_then(|member| state.past(member))
                .map(|past| SortValue::Number(past.failures_in_week().into())),
            NodeField::Points => member.map(points_of).and_then(SortValue::of_points),
            NodeField::Forecast(horizon) => with_figures
                .and_then(|member| state.forecast(member).ok()?.by_horizon().get(horizon).copied())
                .map(|chance| SortValue::Number(chance.into())),
        }
    }
}
