//! A sample of each command, operation and request of an owner. A new variant does not compile until it has one.

use anyhow::{Context as _, Result, anyhow};
use kernel::base::envelope::{
    APPROVAL_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE, MAINTENANCE_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE,
};
use kernel::model::access::{Applicant, OperatorRole, TrustedRole};
use kernel::model::members::{LabelTable, OwnerAction, WindowEnd, WindowRequest};
use kernel::model::points::{PayoutAddress, PayoutRow};
use kernel::model::policies::Slot;
use kernel::model::records::{
    EarlierSets, PastRecords, PolicyReadiness, RecordFacts, RecordSet, RenewAttempt, SetId, ValidatorConnected,
};
use kernel::model::restore::{RecordBackup, Recovery, ValidatorAhead};
use kernel::model::settings::config_file::FileReading;
use kernel::model::settings::page::PageChange;
use kernel::model::time::{AdjustTime, ClockOffsets};
use kernel::testing::{self, PolicyUpload};
use kernel::{
    Command, FeatureLevel, Genesis, Leave, OperateIf, OperateOnce, Operation, Points, ProtocolVersion, Ready,
    ReportOutdated, RoundId, Seat, SettingChange, State, Unready,
};
use serde_json::json;

use super::network::{ADDRESS, BAN, Network, SIGNING, TURNS, VALID_MS, approver, only_super, validator};
use crate::cluster::{founder, join};

/// An earlier incarnation of the cluster.
const EARLIER: Genesis = Genesis([3; 16]);
/// The number of a follower that no network of this benchmark has.
const NEWCOMER: u32 = 1_000_000;

/// The members that a kind may read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Those that it names, if any.
    Few,
    /// It changes or counts all members, at least in some cases, or compares a whole list with them.
    All,
}

pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) reach: Reach,
    /// Applies what the command needs beforehand, and returns the command.
    pub(super) prepare: fn(&mut Network) -> Result<Command>,
}

/// Lists all variants of an enum. `$finish` makes a command from the value of a sample.
macro_rules! kinds {
    ($enum:ident, $finish:expr, |$network:ident| { $($name:ident: $reach:ident => $sample:expr,)* }) => {{
        let _is_exhaustive = |value: &$enum| match value {
            $($enum::$name { .. } => (),)*
        };
        vec![$(Kind {
            name: stringify!($name),
            reach: Reach::$reach,
            prepare: |$network| {
                let sample = $sample;
                Ok($finish($network, sample))
            },
        },)*]
    }};
}

pub(super) fn all() -> impl Iterator<Item = Kind> {
    commands().into_iter().chain(owner_actions()).chain(operations())
}

const fn unchanged(_: &Network, command: Command) -> Command {
    command
}

fn commands() -> Vec<Kind> {
    kinds!(Command, unchanged, |n| {
        CreateCluster: Few => {
            n.state = State::default();
            n.creation()?
        },
        StartTerm: Few => testing::start_term(n.state.group.term.0 + 1, founder().id(), n.now_ms),
        UpdateSupers: All => testing::update_supers(u64::from(n.turn) + 1, vec![only_super()], n.now_ms),
        RaiseLevel: All => testing::raise_level(FeatureLevel::NEWEST, n.now_ms),
        AdjustTime: All => adjust_time(n, None),
        RecordBackup: Few => Command::RecordBackup(RecordBackup { now_ms: n.now_ms }),
        Restore: All => n.restore(),
        Settle: All => n.settlement(),

        Join: Few => Command::Join(join(NEWCOMER + n.turn, n.now_ms)),
        Leave: Few => Command::Leave(Leave { node: n.follower(), now_ms: n.now_ms }),
        ReportOutdated: Few => {
            let version = ProtocolVersion { major: u16::MAX, minor: 0 };
            Command::ReportOutdated(ReportOutdated { node: n.follower(), version, now_ms: n.now_ms })
        },
        BannedHello: Few => Command::BannedHello(n.follower()),
        ValidatorAhead: Few => {
            let checked = RoundId(n.now_ms);
            Command::ValidatorAhead(ValidatorAhead { validator: n.follower(), checked, is_replaced: false, now_ms: n.now_ms, certificate: None })
        },
        SpotChecks: Few => n.spot_checks()?,
        Owner: Few => n.payout_address()?,
        Claim: Few => n.claim()?,
        Transfer: Few => {
            let claim = n.claim()?;
            n.apply(&claim)?;
            n.request(TRANSFER_TYPE, json!({ "sequence": 1, "to": n.follower().to_string(), "amount": 10 }))?
        },

        Operate: Few => n.decision(set_class(n)),
        OperateIf: Few => {
            let tag = n.state.tag_for(&set_class(n)).context("no tag")?;
            Command::OperateIf(OperateIf { tag, operate: testing::decision(set_class(n), "", n.now_ms) })
        },
        OperateOnce: Few => {
            let operate = testing::decision(set_class(n), "", n.now_ms);
            let once = OperateOnce { key: n.digest("key"), request: n.digest("request"), tag: None, operate };
            Command::OperateOnce(Box::new(once))
        },

        Chunk: Few => n.candidate().chunks().pop().context("no chunk")?,
        Stage: All => {
            n.apply_all(&n.candidate().chunks())?;
            n.candidate().stage(n.now_ms)
        },
        Ready: Few => Command::Ready(Ready { seat: Seat(0), policy: n.stage(&[])? }),
        Unready: Few => Command::Unready(Unready { seat: Seat(0), policy: n.stage(&[])?, reason: "no memory".into() }),
        Approve: Few => {
            n.decide(n.approvers()?)?;
            let policy = n.stage(&[0])?.to_string();
            n.signed(APPROVAL_TYPE, json!({ "slot": "reward", "policy": policy }), &[&approver()])?
        },

        Order: Few => n.order(),
        Seal: Few => n.seal()?,
        RenewAttempt: Few => Command::RenewAttempt(RenewAttempt { batch: n.open_batch()?, attempt: 0, disputed: None }),
        SealStatement: Few => n.statement()?,
        Evidence: Few => n.evidence()?,
        ValidatorConnected: Few => Command::ValidatorConnected(ValidatorConnected { validator: validator().id() }),
        PolicyReadiness: Few => {
            let policy = PolicyUpload::native(SIGNING).digest();
            let error = Some(n.name("error"));
            Command::PolicyReadiness(PolicyReadiness { validator: validator().id(), policy, error })
        },
        AddRecordFacts: Few => add_earlier_record(n),
        RecordsReturned: Few => {
            n.apply(&add_earlier_record(n))?;
            n.decide(Operation::AcceptLoss(earlier_record(n)))?;
            Command::RecordsReturned(earlier_record(n))
        },
    })
}

fn owner_actions() -> Vec<Kind> {
    kinds!(OwnerAction, unchanged, |n| {
        DeclareMaintenance: Few => maintenance(n)?,
        EndMaintenance: Few => {
            n.apply(&maintenance(n)?)?;
            n.request(MAINTENANCE_END_TYPE, json!({ "sequence": 2 }))?
        },
        Retire: Few => n.request(RETIREMENT_TYPE, json!({ "sequence": 1 }))?,
        Object: Few => n.objection()?,
        SetOwner: Few => n.first_owner()?,
        ReplaceKey: Few => {
            n.apply(&n.first_owner()?)?;
            let next = n.key("next");
            let fields = json!({ "sequence": 1, "node": n.follower().to_string(), "new_key": next.id().to_string() });
            n.signed(KEY_REPLACEMENT_TYPE, fields, &[&n.key("owner"), &next])?
        },
        SetPayoutAddress: Few => n.payout_address()?,
    })
}

fn operations() -> Vec<Kind> {
    kinds!(Operation, Network::decision, |n| {
        Ban: Few => Operation::Ban { node: n.follower(), rounds: 10 },
        BanNodes: Few => Operation::BanNodes { nodes: vec![n.follower(), n.listed()], rounds: 10 },
        LiftNodes: Few => {
            n.decide(Operation::Ban { node: n.follower(), rounds: 10 })?;
            Operation::LiftNodes(vec![n.follower()])
        },
        LiftPolicy: All => Operation::LiftPolicy { policy: PolicyUpload::native(BAN).digest(), since: RoundId(1) },
        AnswerObjection: Few => {
            let objection = n.objection()?;
            n.apply(&objection)?;
            Operation::AnswerObjection { node: n.follower(), accepted: true, reason: "agreed".into(), number: None }
        },
        AcceptRound: All => Operation::AcceptRound,
        AcceptMoves: Few => Operation::AcceptMoves(Slot::Ban),

        AddMaintenance: Few => add_maintenance(n),
        LiftMaintenance: Few => {
            n.decide(add_maintenance(n))?;
            Operation::LiftMaintenance { nodes: vec![n.follower(), n.listed()], choice: Default::default() }
        },

        SetClass: Few => set_class(n),
        SetLabels: Few => Operation::SetLabels { node: n.listed(), labels: vec![("country".into(), "DE".into())] },
        SetLabelTable: Few => {
            let rows = vec![(n.listed(), vec![Some("DE".into())])];
            Operation::SetLabelTable(Box::new(LabelTable { keys: vec!["country".into()], rows }))
        },
        ApproveEndpoint: Few => Operation::ApproveEndpoint { node: n.follower(), endpoint: Some(n.endpoint()?) },
        VerifyOwner: Few => Operation::VerifyOwner { node: n.listed(), owner: n.key("owner").id() },
        Invite: Few => Operation::Invite { digest: n.digest("secret"), valid_ms: VALID_MS, uses: 1, terms: n.terms()? },
        Admit: Few => Operation::Admit { node: n.key("guest").id(), terms: n.terms()? },
        Expel: Few => Operation::Expel(n.follower()),
        RemoveMember: Few => {
            n.leave_once()?;
            Operation::RemoveMember(n.follower())
        },
        RemoveAbsentMembers: All => Operation::RemoveAbsentMembers { days: 1 },
        SyncList: All => n.state.sync_operation(&n.plan("more", n.turn + 1)?).context("no change")?,
        ChangeList: All => {
            let part = n.plan("more", n.turn + 1)?.parts().pop().context("no change")?;
            Operation::ChangeList(Box::new(part))
        },

        Compensate: Few => Operation::Compensate(n.compensation()),
        CompensateOnce: Few => Operation::CompensateOnce { key: n.digest("key"), lines: n.compensation() },
        // This kind cannot name the last payout, so it only repeats a closed name.
        ClosePayout: All => Operation::ClosePayout { name: closed_payout(n)?, minimum: 1 },
        ClosePayoutWith: All => next_payout(n)?,
        ReturnPayout: Few => return_payout(n)?,

        ChangeSettings: Few => Operation::ChangeSettings(setting(n)),
        ApplyFileSettings: Few => Operation::ApplyFileSettings(setting(n)),
        ReadFile: Few => {
            let node = founder().id();
            let reading = FileReading { node, entries: [].into(), is_new_super: false, unreported: [].into() };
            Operation::ReadFile(Box::new(reading))
        },
        SetPage: Few => {
            let change = PageChange { title: Some(n.name("title")), ..PageChange::default() };
            Operation::SetPage(Box::new(change))
        },

        Activate: All => Operation::Activate { slot: Slot::Reward, policy: n.stage(&[0])?, round: None },
        EmergencyActivate: All => {
            let policy = n.stage(&[0])?;
            Operation::EmergencyActivate { slot: Slot::Reward, policy, round: None }
        },
        ActivateAll: All => Operation::ActivateAll { policies: vec![n.stage(&[0])?], round: None, emergency: false },
        Rollback: All => {
            n.apply_all(&n.candidate().installation(&[0], n.now_ms))?;
            Operation::Rollback(Slot::Reward)
        },
        SetShadow: All => Operation::SetShadow { slot: Slot::Reward, policy: Some(n.stage(&[0])?) },
        SetBuiltin: Few => Operation::SetBuiltin { slot: Slot::Reward, policy: n.stage(&[0])? },
        StoreFilePolicy: Few => Operation::StoreFilePolicy { slot: Slot::Reward, policy: n.stage(&[0])? },
        SetApprovers: Few => n.approvers()?,
        ResetApprovers: Few => {
            n.decide(n.approvers()?)?;
            Operation::ResetApprovers
        },

        AddOperator: Few => add_operator(n),
        RevokeOperator: Few => {
            n.decide(add_operator(n))?;
            Operation::RevokeOperator(n.name("operator"))
        },
        IssuePermit: Few => issue_permit(n),
        RevokePermit: Few => {
            n.decide(issue_permit(n))?;
            Operation::RevokePermit(n.digest("secret"))
        },
        UsePermit: Few => {
            n.decide(issue_permit(n))?;
            let node = n.key("super").id();
            let address = format!("127.0.0.1:{}", 8_000 + n.turn);
            let applicant = Applicant { node, role: TrustedRole::Super, name: n.name("new"), address };
            Operation::UsePermit { digest: n.digest("secret"), applicant }
        },
        StoreGroupChange: Few => Operation::StoreGroupChange { replica: n.turn.into() },

        RewindTime: All => {
            n.apply(&adjust_time(n, Some(-60_000)))?;
            Operation::RewindTime { true_ms: n.state.clock.stamp_ms - 60_000 }
        },
        ConfirmTime: Few => Operation::ConfirmTime,
        Recover: Few => {
            n.restore_once()?;
            Operation::Recover(Box::new(Recovery::Class(n.follower(), 1)))
        },
        ConfirmRestore: Few => {
            n.restore_once()?;
            Operation::ConfirmRestore
        },
        GiveUpSupersAndConfirm: Few => Operation::GiveUpSupersAndConfirm,

        AddValidator: Few => Operation::AddValidator(n.validator_row(&validator())),
        RemoveValidator: Few => Operation::RemoveValidator(n.add_validator()?.id()),
        RetryBatch: Few => Operation::RetryBatch(n.open_batch()?),
        RetryBatches: Few => {
            n.open_batch()?;
            Operation::RetryBatches
        },
        AcceptLoss: Few => {
            n.apply(&add_earlier_record(n))?;
            Operation::AcceptLoss(earlier_record(n))
        },
        ImportSets: Few => {
            let sets = vec![(u64::from(n.turn) + 1, vec![validator().id()])];
            Operation::ImportSets(vec![EarlierSets::new(EARLIER, sets)])
        },
        WithdrawSets: Few => Operation::WithdrawSets(vec![earlier_set(n)?]),
        ReinstateSets: Few => {
            let sets = vec![earlier_set(n)?];
            n.decide(Operation::WithdrawSets(sets.clone()))?;
            Operation::ReinstateSets(sets)
        },
        ReopenSet: Few => Operation::ReopenSet { set: earlier_set(n)?, until_ms: Some(u64::from(n.turn)) },
        ReplaceSets: Few => {
            let sets = vec![(earlier_set(n)?.version, vec![n.follower()])];
            Operation::ReplaceSets(vec![EarlierSets::new(EARLIER, sets)])
        },
    })
}

fn earlier_set(n: &mut Network) -> Result<SetId> {
    let version = u64::from(n.turn) + 1;
    n.decide(Operation::ImportSets(vec![EarlierSets::new(EARLIER, vec![(version, vec![validator().id()])])]))?;
    Ok(SetId { genesis: EARLIER, version })
}

fn set_class(n: &Network) -> Operation {
    Operation::SetClass { node: n.follower(), class: 1 }
}

fn add_maintenance(n: &Network) -> Operation {
    let nodes = vec![n.follower(), n.listed()];
    Operation::AddMaintenance(WindowRequest { nodes, start_ms: None, end: WindowEnd::After(3_600_000) })
}

fn maintenance(n: &Network) -> Result<Command> {
    n.request(MAINTENANCE_TYPE, json!({ "sequence": 1, "duration_ms": 60_000 }))
}

fn setting(n: &Network) -> Vec<SettingChange> {
    vec![SettingChange { key: "guardrails.joins_round".into(), value: (1_000 + n.turn).to_string() }]
}

fn add_operator(n: &Network) -> Operation {
    let name = n.name("operator");
    Operation::AddOperator { name, role: OperatorRole::Operator, digest: n.digest("token"), valid_ms: None }
}

fn issue_permit(n: &Network) -> Operation {
    Operation::IssuePermit { digest: n.digest("secret"), role: TrustedRole::Super, valid_ms: VALID_MS }
}

fn adjust_time(n: &Network, majority_ms: Option<i64>) -> Command {
    let clocks = ClockOffsets { majority_ms, differing_ms: Vec::new() };
    Command::AdjustTime(AdjustTime { now_ms: n.now_ms, after: n.state.clock.time_changed_at(), jump_ms: 0, clocks })
}

fn earlier_record(n: &Network) -> RecordSet {
    let sequence = u64::from(n.turn) + 1;
    RecordSet::of(EARLIER, sequence..=sequence)
}

fn add_earlier_record(n: &Network) -> Command {
    let past = PastRecords { sealed: earlier_record(n), ..PastRecords::default() };
    Command::AddRecordFacts(Box::new(RecordFacts { sets: Vec::new(), past }))
}

/// Returns a point of a payout. All payouts are closed before the first turn, because closing one evicts the
/// processor's caches in a large network.
fn return_payout(n: &mut Network) -> Result<Operation> {
    if n.turn == 0 {
        for turn in (0..TURNS).rev() {
            n.turn = turn;
            closed_payout(n)?;
        }
    }

    let address = PayoutAddress::parse(ADDRESS).map_err(|why| anyhow!("{why}"))?;
    let node = n.follower();
    let row = PayoutRow { node, name: String::new(), owner: None, address, points: Points(1), points_before: None };
    Ok(Operation::ReturnPayout { name: n.name("payout"), rows: vec![(0, row)] })
}

fn next_payout(n: &mut Network) -> Result<Operation> {
    let name = n.await_payout()?;
    Ok(testing::close_payout(&n.state, &name, 1))
}

fn closed_payout(n: &mut Network) -> Result<String> {
    let close = next_payout(n)?;
    n.decide(close)?;
    Ok(n.name("payout"))
}
