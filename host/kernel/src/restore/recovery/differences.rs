//! The lines that the steps of a recovery add to the report.

use crate::SettingChange;
use crate::base::format::{format_utc, pluralize};
use crate::model::members::{KeyStatus, ListChange, Window};
use crate::model::records::Validator;
use crate::model::restore::{Difference, Recovery, Subject};

impl Recovery {
    /// The lines of the report for this step.
    pub(super) fn differences(&self, now_ms: u64) -> Vec<Difference> {
        if let Self::MemoryLayouts(layouts) = self {
            return layouts.differences();
        }

        let Self::Validators(set) = self else { return Vec::from_iter(self.difference(now_ms)) };
        let line =
            |it: &Validator| Difference::applied(Subject::Validators, &it.name, format!("{}@{}", it.node, it.address));
        set.iter().map(line).collect()
    }

    fn difference(&self, now_ms: u64) -> Option<Difference> {
        Some(match self {
            Self::Begin(..)
            | Self::Lost(_)
            | Self::Branch(_)
            | Self::Corrections(_)
            | Self::Validators(_)
            | Self::PaidLines(_)
            | Self::UnknownLines(_)
            | Self::MemoryLayouts(_)
            | Self::MemoryBlock(_)
            | Self::OpenSets(_)
            | Self::Seals(_) => {
                return None;
            }
            Self::Super(it) => {
                Difference::applied(Subject::Supers, it.display_name(), format!("{}@{}", it.node, it.address))
            }
            Self::Records(facts) => Difference::applied(Subject::Signers, facts.sets.last()?.genesis, ""),
            Self::Owner(node, ..) => Difference::applied(Subject::Owners, node, ""),
            Self::Key(old, KeyStatus::Replaced { by, .. }) | Self::NextKey(old, by) => {
                Difference::applied(Subject::KeyReplacements, old, format!("by {by}"))
            }
            Self::Key(node, _) => Difference::applied(Subject::Expulsions, node, ""),
            Self::Approvers(list) => Difference::applied(Subject::Approvers, format!("version {}", list.version), ""),
            Self::Setting(SettingChange { key, value }) => {
                Difference::applied(Subject::Settings, format!("{key} = {value}"), "")
            }
            Self::Payout(payout, _) => Difference::applied(Subject::Payouts, &payout.name, payout.paid.describe()),
            Self::Return(name, rows, _) => {
                Difference::applied(Subject::Returns, name, pluralize(&rows.len(), "row", "rows"))
            }
            Self::Member(join, _) => Difference::applied(Subject::Joins, join.node, ""),
            Self::Removal(node) => Difference::applied(Subject::Removals, node, ""),
            Self::Claim(claim) => Difference::applied(Subject::Claims, claim.node, "").with_points(claim.points),
            Self::Credit(node, points) => Difference::applied(Subject::Points, node, "").with_points(*points),
            Self::CompensationKey(paid) => Difference::applied(Subject::Compensations, format_utc(paid.now_ms), ""),
            Self::Deduction(node, points) => Difference::applied(Subject::Deductions, node, "").with_points(*points),
            Self::Wallet(key, points) => Difference::applied(Subject::Wallets, key, "its balance").with_points(*points),
            Self::Maintenance(node, windows) => {
                let next = windows.iter().find(|window| window.end_ms > now_ms);
                Difference::applied(Subject::Maintenance, node, next.copied().map(Window::describe).unwrap_or_default())
            }
            Self::OperatorMaintenance(node, windows) => {
                let next = windows.iter().map(|it| it.window).find(|window| window.end_ms > now_ms);
                Difference::applied(Subject::Maintenance, node, next.map(Window::describe).unwrap_or_default())
            }
            Self::Retirement(node, _) => Difference::applied(Subject::Retirements, node, ""),
            Self::Class(node, class) => Difference::applied(Subject::Classes, node, format!("class {class}")),
            Self::Endpoint(node, Some(endpoint)) => {
                Difference::applied(Subject::Endpoints, node, format!("{endpoint}"))
            }
            Self::Endpoint(node, None) => Difference::applied(Subject::Endpoints, node, "none"),
            Self::Ban(node, rounds, _) => {
                Difference::applied(Subject::Bans, node, format!("banned for {}", pluralize(rounds, "round", "rounds")))
            }
            Self::List(ListChange { list, dropped, rows }) => {
                Difference::applied(Subject::Lists, list, pluralize(&(dropped.len() + rows.len()), "row", "rows"))
            }
            Self::Labels(node, labels) => Difference::applied(
                Subject::Labels,
                node,
                labels.as_ref().map_or_else(|| "none".into(), |it| format!("{it}")),
            ),
            Self::Lift(node) => Difference::applied(Subject::Bans, node, "lifted"),
        })
    }
}
