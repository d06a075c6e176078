//! The `pingward policy` commands. Commands for authors are in [`author`], commands for operators here and in the
//! submodules.

mod activate;
mod apply;
pub(crate) mod author;
mod concerns;
pub mod find;
mod readiness;
mod restore_file;
mod shadow;
mod stage;
pub(crate) mod status;
pub mod switches;
pub(crate) mod trace;
mod upload;

use api::change::{EffectiveFrom, Reason};
use api::kinds::PolicyState;
use api::members::{HeldMember, MemberSummary};
use api::op;
use api::policies::{PoliciesView, PolicyView, SlotView};
use api::problem::Code;
use clap::{Args, Subcommand};
use commands::block_on;
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadOptions;
use commands::options::values::{reason, slot};
use commands::text::{Columns, NONE, capture_hint, field, pluralize, short, time};
use kernel::RoundId;
use kernel::model::policies::Slot;
use serde_json::json;

use self::activate::{Activate, handover_text};
use self::apply::Apply;
use self::author::backtest::Backtest;
use self::author::bench::Bench;
use self::author::build::Build;
use self::author::builtins::Builtins;
use self::author::capture::Capture;
use self::author::check::Check;
use self::author::inspect::Inspect;
use self::author::new::New;
use self::author::test::Test;
use self::concerns::confirm_stored;
use self::restore_file::RestoreFile;
use self::shadow::ShadowPolicy;
use self::stage::Stage;
use self::status::{Status, policies_of_slot};
use crate::approvals::approvers::Approvers;
use crate::approvals::policy::{Approve, approve_command, count_text, signers_line, signers_text, with_approve_hint};
use crate::options::change::diff_lines;

/// Write and test policies; show and change the active ones
#[derive(Debug, Subcommand)]
pub enum Policy {
    New(New),
    Check(Check),
    Inspect(Inspect),
    Build(Build),
    Test(Test),
    Bench(Bench),
    Capture(Capture),
    Backtest(Box<Backtest>),
    Builtins(Builtins),
    List(List),
    Apply(Box<Apply>),
    Stage(Box<Stage>),
    Status(Status),
    Shadow(ShadowPolicy),
    Approve(Box<Approve>),
    Approvers(Box<Approvers>),
    Activate(Activate),
    Accept(AcceptPolicy),
    Rollback(Rollback),
    RestoreFile(RestoreFile),
}

impl Policy {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::New(new) => new.run(),
            Self::Check(check) => check.run(),
            Self::Inspect(inspect) => inspect.run(),
            Self::Build(build) => build.run(),
            Self::Test(test) => test.run(),
            Self::Bench(bench) => bench.run(),
            Self::Capture(capture) => block_on(capture.run()),
            Self::Backtest(backtest) => backtest.run(),
            Self::Builtins(builtins) => builtins.run(),
            Self::List(list) => block_on(list.run()),
            Self::Apply(apply) => apply.run(),
            Self::Stage(stage) => block_on(stage.run()),
            Self::Status(status) => block_on(status.run()),
            Self::Shadow(shadow) => block_on(shadow.run()),
            Self::Approve(approve) => block_on(approve.run()),
            Self::Approvers(approvers) => block_on(approvers.run()),
            Self::Activate(activate) => block_on(activate.run()),
            Self::Accept(accept) => block_on(accept.run()),
            Self::Rollback(rollback) => block_on(rollback.run()),
            Self::RestoreFile(restore) => block_on(restore.run()),
        }
    }
}

/// Show each slot's policies, their approvals and their faults
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy list --output json")]
pub struct List {
    #[command(flatten)]
    source: ReadOptions,
}

impl List {
    async fn run(self) -> Result<(), Failure> {
        let answer = self.source.api()?.get(op::Policies).await?;
        self.source.output().show(&answer, list_text)
    }
}

fn list_text(answer: &PoliciesView) -> String {
    let mut all = Slot::ALL.into_iter().flat_map(|slot| policies_of_slot(answer, slot));
    let approvals = all.any(|policy| policy.approvals.is_some()).then_some("approvals");
    let headings = ["slot", "place", "name", "version", "digest"].into_iter().chain(approvals).chain(["config"]);
    let mut columns = Columns::new(&headings.collect::<Vec<_>>());

    let mut remarks = String::new();
    for slot in Slot::ALL {
        let row = answer.slots.get(slot);
        let single = [("active", &row.active), ("previous", &row.previous), ("shadow", &row.shadow)];
        let single = single.into_iter().filter_map(|(place, policy)| Some((place, policy.as_ref()?)));
        let staged = row.staged.iter().map(|policy| {
            let has_failed = row.failures.iter().any(|failure| failure.replaced && failure.digest == policy.digest);
            (if has_failed { "failed" } else { "staged" }, policy)
        });

        for (place, policy) in single.chain(staged) {
            let cells =
                [slot.name().into(), place.into(), field(&policy.name), field(&policy.version), field(&policy.digest)];
            let count = approvals.map(|_| count_text(policy.approvals.as_ref()));
            columns.row(cells.into_iter().chain(count).chain([field(&policy.config)]));
            remarks.push_str(&approvals_remark(slot, place, policy));
        }
        remarks.push_str(&slot_remarks(slot, row));
    }

    format!("{}{remarks}", columns.text("no slot has a policy: nobody is paid or banned, and nothing is signed"))
}

/// The lines below the list about a slot's scheduled policy, its faults and its paused decisions.
fn slot_remarks(slot: Slot, row: &SlotView) -> String {
    let mut remarks = String::new();
    if let Some(scheduled) = &row.scheduled {
        let digest = scheduled.policy.as_ref().map_or(NONE, |policy| &policy.digest);
        let cause = match (scheduled.returned, scheduled.emergency) {
            (true, _) => ": the active policy failed too often",
            (false, true) => ": in an emergency, without notice",
            (false, false) => "",
        };
        let round = scheduled.round;
        let date = time(scheduled.from_ms);
        remarks.push_str(&format!("{slot}: {digest} decides from round {round} on (about {date}){cause}\n"));
        remarks.extend(scheduled.policy.iter().map(|policy| approvals_remark(slot, "scheduled", policy)));
    }

    if row.faults_total > 0 {
        let faults = pluralize(&row.faults_total, "fault", "faults");
        remarks.push_str(&format!("{slot}: {faults} since the cluster was created\n"));
    }
    remarks.push_str(&faults_remark(slot, row));

    if row.held {
        remarks.push_str(&format!(
            "{slot}: decisions are paused; `pingward policy accept {slot}` applies them, `pingward policy rollback \
             {slot}` returns to the previous policy\n"
        ));
    }
    remarks
}

/// The faults of the last rounds, then each policy's latest fault of each kind. No round is listed twice.
fn faults_remark(slot: Slot, row: &SlotView) -> String {
    let faults = row.faults.iter().filter(|fault| row.failures.iter().all(|failure| failure.round != fault.round));
    let faults = faults.map(|fault| {
        (fault.round, format!("fault in round {}, {}: {}", fault.round, field(&fault.kind), field(&fault.message)))
    });
    let failures = row.failures.iter().map(|failure| (failure.round, field(&failure.summary(slot))));

    let mut remark = String::new();
    for (round, line) in faults.chain(failures) {
        remark.push_str(&format!("{slot}: {line}\n"));
        if Slot::OF_ROUNDS.contains(&slot) {
            remark.push_str(&format!("  {}\n", capture_hint(slot, RoundId(round))));
        }
    }
    remark
}

/// Who has approved a policy, and how to add approvals; empty if policies need none.
fn approvals_remark(slot: Slot, place: &str, policy: &PolicyView) -> String {
    let Some(approvals) = &policy.approvals else { return String::new() };
    let remark = format!("{slot}: {place} policy {}: {}", short(&policy.digest), signers_text(approvals));

    if approvals.approved {
        format!("{remark}\n")
    } else if place == PolicyState::Active.name() {
        format!("{remark}; it stays active, because it was activated before this list of approvers\n")
    } else {
        format!("{remark}\n  approvers run: {}\n", approve_command(slot.name(), &policy.digest))
    }
}

/// Apply the bans that are paused, or confirm large deductions or a pause of the pay
///
/// When a policy suspends or bans more nodes than the guardrails allow over time, its further suspensions and bans are
/// paused. This command confirms that the policy is right. To reject them, use `pingward policy rollback`.
///
/// In the reward slot, it ends the alert `large_deductions`, and `pay_stopped` until the next pay.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy accept ban --dry-run
  pingward policy accept ban --reason \"they are really gone\"")]
pub struct AcceptPolicy {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "accepted by hand")]
    reason: String,
    /// Only list the nodes whose suspension or ban is paused
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl AcceptPolicy {
    pub async fn run(self) -> Result<(), Failure> {
        let api = if self.dry_run { self.connection.api()? } else { self.connection.operator_api()? };
        let policies: PoliciesView = api.read(op::Policies).await?;
        let was_held = policies.slots.get(self.slot).held;

        let MemberSummary { mut held, held_total, .. } = api.read(op::MemberSummary).await?;
        held.retain(|_| was_held);
        let total = if was_held { held_total } else { 0 };
        if self.dry_run {
            return self
                .connection
                .output
                .print(&json!({ "held": held, "held_total": total }), |_| held_text(&held, total));
        }

        let message = match self.slot {
            Slot::Reward => {
                "accepted all deductions so far, and any pause of the pay until the policy pays again".into()
            }
            slot if was_held => {
                let names =
                    if total > 0 { format!(", for {}", HeldMember::names(&held, total)) } else { String::new() };
                format!("accepted: the {slot} policy's decisions apply from the next settlement{names}")
            }
            _ => "no suspension or ban was paused, so none is applied; unless this repeats a recent `policy accept`, \
                  earlier ones no longer use the guardrails' limit"
                .to_owned(),
        };
        let call = op::AcceptPolicy(self.slot);
        let body = Reason { reason: self.reason };
        self.connection.send_change(&api, call, &body, |_| message.clone()).await
    }
}

fn held_text(held: &[HeldMember], total: usize) -> String {
    let mut columns = Columns::new(&["name", "key", "strikes"]);
    for member in held {
        columns.row([field(&member.name), short(&member.node), field(&member.strikes)]);
    }

    let more = if total > held.len() { format!("and {} more\n", total - held.len()) } else { String::new() };
    let effect = if total > 0 {
        "`policy accept` would let the policy suspend or ban them, up to the guardrails' limit; "
    } else {
        ""
    };
    format!("{}{more}{effect}nothing was changed\n", columns.whole_text("no suspension or ban is paused"))
}

/// Undo the last change of a slot's policy
///
/// If an activation is only scheduled, it is cancelled, and the active policy stays. Otherwise the previous policy
/// returns, and a further rollback changes nothing. To bring back a policy that was rolled back, use
/// `pingward policy activate`. If the cluster has approvers, the previous policy needs their approval too.
///
/// The super first tries the previous policy, as `pingward policy activate` does, and a concern stops the command.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy rollback ban --reason \"it bans every node\"")]
pub struct Rollback {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "rolled back by hand")]
    reason: String,
    #[command(flatten)]
    accept: AcceptOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Rollback {
    pub async fn run(self) -> Result<(), Failure> {
        let body = Reason { reason: self.reason };
        let call = op::Rollback(self.slot);
        let api = self.connection.operator_api()?;

        let policies: PoliciesView = api.read(op::Policies).await?;
        let before = policies.slots.get(self.slot);
        // No policy goes live through a cancellation, or through a repeat of a rollback that is scheduled.
        if let Some(previous) = before.rollback_target()
            && before
                .scheduled
                .as_ref()
                .is_none_or(|next| !next.cancellable && next.digest.as_ref() != Some(&previous.digest))
        {
            let confirmed = confirm_stored(&api, self.slot, &previous.digest, self.accept).await;
            let place = format!("the previous policy, {}", short(&previous.digest));
            confirmed.map_err(|failure| Failure { location: failure.location.or(Some(place)), ..failure })?;
        }

        let message = |answer: &EffectiveFrom| rollback_text(self.slot, before, answer);
        let sent = self.connection.send_change(&api, call, &body, message).await;
        sent.map_err(|failure| match &before.previous {
            Some(previous) if failure.has_code(Code::NotApproved) => {
                let message = format!("cannot return to {}: {}", field(&previous.name), failure.message);
                with_approve_hint(Failure { message, ..failure }, self.slot, &previous.digest)
            }
            Some(_) | None => failure,
        })
    }
}

/// A rollback clears the report of faults, which the operator may still need for a compensation.
fn faults_text(slot: Slot, before: &SlotView) -> Option<String> {
    let failure = before.failures.last()?;
    let first = failure.faulty_rounds?.first;
    let last = failure.round;
    let faults =
        if first == last { format!("a fault in round {last}") } else { format!("faults from round {first} to {last}") };
    let compensation = failure.compensation_hint(slot);
    Some(format!("\nnote: the active policy had {faults}, and can have more until the switch{compensation}"))
}

/// Describes the effect of a rollback. `before` is the slot before the request.
fn rollback_text(slot: Slot, before: &SlotView, answer: &EffectiveFrom) -> String {
    let name = |policy: Option<&PolicyView>| {
        policy.map_or_else(|| "no policy".to_owned(), |policy| format!("{} ({})", field(&policy.name), policy.digest))
    };
    let round = answer.round;
    let active = name(before.active.as_ref());
    let previous = name(before.previous.as_ref());
    let target = before.rollback_target();

    match &before.scheduled {
        Some(next) if next.returned => {
            format!("an automatic rollback is scheduled: {} decides from round {round} on", name(next.policy.as_ref()))
        }
        Some(next) if answer.cancelled.is_some() || target.is_none() => {
            let further = match target {
                Some(target) if next.digest.as_ref() == Some(&target.digest) => {
                    "\nanother rollback would return to that policy, if you accept the concern".into()
                }
                Some(_) => format!("\nanother rollback would return to {previous}"),
                None => String::new(),
            };
            format!("cancelled the activation of {}; {active} stays active{further}", name(next.policy.as_ref()))
        }
        None if let Some(digest) = &answer.cancelled => {
            format!("cancelled the activation of {}, which was just scheduled; {active} stays active", field(digest))
        }
        _ if let Some(target) = target => {
            let memory = handover_text(target.rollback_handover.as_ref());
            let changes = diff_lines(&target.diff);
            let signers = signers_line(target.approvals.as_ref());
            let faults = faults_text(slot, before).unwrap_or_default();
            format!(
                "the previous {slot} policy decides from round {round} on: {previous}{memory}{changes}{signers}{faults}"
            )
        }
        _ => format!(
            "nothing changed: {previous} was rolled back already, and {active} decides from round {round} on; \
             `pingward policy activate` brings a policy back"
        ),
    }
}

#[cfg(test)]
mod tests {
    use api::policies::{FailureView, HandoverView, ScheduledView, SlotFault};
    use kernel::model::policies::FaultKind;
    use serde_json::json;

    use super::*;
    use crate::approvals::policy::tests::approvals;
    use crate::testing::check;

    #[test]
    fn the_list_shows_who_has_approved_and_who_is_missing() {
        let policy = |digest: &str, count| PolicyView {
            digest: digest.into(),
            approvals: approvals(count),
            ..PolicyView::default()
        };
        let mut answer = PoliciesView::default();
        answer.slots.ban.active = Some(policy("sha256:aa", 0));
        answer.slots.ban.staged = vec![policy("sha256:bb", 1), policy("sha256:cc", 2)];

        check(
            &list_text(&answer),
            "
slot  place   name  version  digest     approvals  config
ban   active  -     -        sha256:aa  0 of 2     -
ban   staged  -     -        sha256:bb  1 of 2     -
ban   staged  -     -        sha256:cc  2 of 2     -
ban: active policy aa: 0 of 2 approvals; missing: alice, bob, carol; \
it stays active, because it was activated before this list of approvers
ban: staged policy bb: 1 of 2 approvals, by alice; missing: bob, carol
  approvers run: pingward policy approve ban sha256:bb --key FILE
ban: staged policy cc: approved by alice, bob
",
        );
    }

    #[test]
    fn a_rollback_names_the_policy_and_a_second_one_says_that_nothing_changed() {
        let policy =
            |name: &str| Some(PolicyView { digest: "d".into(), name: Some(name.into()), ..PolicyView::default() });
        let answer = EffectiveFrom { round: 9, memory_empty: 0, strikes_reset: 0, cancelled: None };
        let first = SlotView { active: policy("new"), previous: policy("old"), ..SlotView::default() };
        assert_eq!(
            rollback_text(Slot::Ban, &first, &answer),
            "the previous ban policy decides from round 9 on: old (d)"
        );

        let summary = Some("strikes of 2 nodes start at 0".into());
        let mut restarting = first.clone();
        restarting.previous.as_mut().unwrap().rollback_handover =
            Some(HandoverView { summary, ..HandoverView::default() });
        let restarted = rollback_text(Slot::Ban, &restarting, &answer);
        assert!(restarted.contains("old (d); strikes of 2 nodes start at 0"), "{restarted}");

        let digest = Some("e".into());
        let emergency = false;
        let next = ScheduledView {
            digest,
            policy: policy("next"),
            round: 99,
            from_ms: 0,
            returned: false,
            emergency,
            cancellable: true,
        };
        let waiting = SlotView { scheduled: Some(next), ..first.clone() };
        assert_eq!(
            rollback_text(Slot::Ban, &waiting, &EffectiveFrom { cancelled: Some("d".into()), ..answer.clone() }),
            "cancelled the activation of next (d); new (d) stays active\nanother rollback would return to old (d)"
        );

        let second = SlotView { active: policy("old"), previous: policy("new"), rolled_back: true, ..first };
        assert!(rollback_text(Slot::Ban, &second, &answer).starts_with("nothing changed: new (d) was rolled back"));
    }

    #[test]
    fn the_list_says_why_a_policy_was_replaced() {
        let mut answer = PoliciesView::default();
        answer.slots.ban.staged = vec![PolicyView { digest: "sha256:bb".into(), ..PolicyView::default() }];
        answer.slots.ban.failures = vec![FailureView {
            digest: "sha256:bb".into(),
            name: Some("loop".into()),
            round: 8,
            time_ms: 0,
            kind: Some(FaultKind::Fuel.into()),
            message: Some("it never ends".into()),
            replaced: true,
            faulty_rounds: None,
            stays_because: None,
        }];

        let text = list_text(&answer);
        assert!(text.contains("\nban   failed  "), "{text}");
        assert!(text.contains("the ban policy loop (bb) failed in round 8 (1970-01-01"), "{text}");
        assert!(
            text.contains("was replaced automatically, with a fault of the kind `fuel`: it never ends\n"),
            "{text}"
        );
    }

    #[test]
    fn the_list_has_a_row_for_each_policy() {
        let policy = |digest: &str| PolicyView {
            digest: digest.into(),
            name: Some("ban-strikes".into()),
            version: Some("0.1.0".into()),
            config: json!({}),
            ..PolicyView::default()
        };

        let mut answer = PoliciesView::default();
        answer.slots.ban = SlotView {
            active: Some(policy("sha256:aa")),
            staged: vec![policy("sha256:aa")],
            scheduled: Some(ScheduledView {
                digest: Some("sha256:bb".into()),
                policy: Some(policy("sha256:bb")),
                round: 9,
                from_ms: 86_400_000,
                returned: false,
                emergency: false,
                cancellable: true,
            }),
            faults: vec![SlotFault { round: 8, kind: Some(FaultKind::Trap.into()), message: Some("it fell".into()) }],
            faults_total: 2,
            held: true,
            ..SlotView::default()
        };

        assert_eq!(
            list_text(&answer),
            "slot  place   name         version  digest     config\n\
             ban   active  ban-strikes  0.1.0    sha256:aa  {}\n\
             ban   staged  ban-strikes  0.1.0    sha256:aa  {}\n\
             ban: sha256:bb decides from round 9 on (about 1970-01-02 00:00:00Z)\n\
             ban: 2 faults since the cluster was created\n\
             ban: fault in round 8, trap: it fell\n\
             \x20 `pingward policy capture --slot ban --round 8` saves the call as a test case\n\
             ban: decisions are paused; `pingward policy accept ban` applies them, `pingward policy rollback ban` \
             returns to the previous policy\n"
        );
    }
}
