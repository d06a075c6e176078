//! Properties of all commands: the name in logs, when and by whom it may be proposed, its time stamp and its author.

use super::{Author, Command, Operate, Operation};
use crate::model::operation_properties::InDispute;
use crate::{Feature, NodeId};

impl Command {
    /// Its name in logs and counters.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::CreateCluster(_) => "found",
            Self::StartTerm(_) => "lead",
            Self::Join(_) => "join",
            Self::Leave(_) => "leave",
            Self::ReportOutdated(_) => "outdated",
            Self::BannedHello(_) => "banned_hello",
            Self::Settle(_) => "settle",
            Self::Claim(_) => "claim",
            Self::Owner(_) => "owner",
            Self::Approve(_) => "approve",
            Self::Operate(_) => "operate",
            Self::Chunk(_) => "chunk",
            Self::Stage(_) => "stage",
            Self::Ready(_) => "ready",
            Self::UpdateSupers(_) => "supers",
            Self::OperateIf(_) => "operate_if",
            Self::Restore(_) => "restore",
            Self::Unready(_) => "unready",
            Self::Order(_) => "order",
            Self::Seal(_) => "seal",
            Self::SealStatement(_) => "seal_statement",
            Self::Transfer(_) => "transfer",
            Self::Evidence(_) => "evidence",
            Self::ValidatorConnected(_) => "came",
            Self::PolicyReadiness(_) => "able",
            Self::RaiseLevel(_) => "raise",
            Self::AdjustTime(_) => "adjust_time",
            Self::SpotChecks(_) => "spot_checks",
            Self::RenewAttempt(_) => "renew_attempt",
            Self::AddRecordFacts(_) => "add_record_facts",
            Self::RecordsReturned(_) => "records_returned",
            Self::RecordBackup(_) => "record_backup",
            Self::ValidatorAhead(_) => "validator_ahead",
            Self::OperateOnce(_) => "operate_once",
        }
    }

    /// The newest feature that the cluster must have before a super proposes it. A super of an earlier release could
    /// not decode the command, or would apply it differently.
    pub fn feature(&self) -> Feature {
        match self {
            Self::Operate(operate) => operate.operation.feature(),
            Self::OperateIf(conditional) => conditional.operate.operation.feature(),
            Self::OperateOnce(once) => once.operate.operation.feature().max(Feature::IdempotencyKeys),
            Self::Owner(request) => request.action.feature(),
            Self::Stage(stage) => stage.slot.feature().max(stage.description.feature()),
            Self::SealStatement(_) => Feature::Statements,
            Self::Approve(approval) => approval.feature(),
            Self::AdjustTime(_) => Feature::TimeCorrections,
            Self::SpotChecks(_) => Feature::SpotChecks,
            Self::RecordBackup(_) => Feature::BackupTime,
            Self::RenewAttempt(renewal) => renewal.feature(),
            Self::AddRecordFacts(_) => Feature::KeptRecords,
            Self::RecordsReturned(_) => Feature::ReturnedRecords,
            Self::BannedHello(_) => Feature::LoneBans,
            Self::ValidatorAhead(ahead) => ahead.feature(),
            Self::CreateCluster(_)
            | Self::StartTerm(_)
            | Self::Join(_)
            | Self::Leave(_)
            | Self::ReportOutdated(_)
            | Self::Settle(_)
            | Self::Claim(_)
            | Self::Transfer(_)
            | Self::Chunk(_)
            | Self::Ready(_)
            | Self::Unready(_)
            | Self::UpdateSupers(_)
            | Self::Restore(_)
            | Self::Order(_)
            | Self::Seal(_)
            | Self::Evidence(_)
            | Self::ValidatorConnected(_)
            | Self::PolicyReadiness(_)
            | Self::RaiseLevel(_) => Feature::Original,
        }
    }

    pub(crate) fn in_dispute(&self) -> InDispute {
        match self.operation() {
            Some(operation) => operation.properties().in_dispute,
            None if matches!(self, Self::Claim(_) | Self::Transfer(_)) => InDispute::Refused,
            None => InDispute::Allowed,
        }
    }

    /// The operator's decision that it contains.
    pub fn operation(&self) -> Option<&Operation> {
        self.operate().map(|operate| &operate.operation)
    }

    fn operate(&self) -> Option<&Operate> {
        if let Self::Operate(operate) = self {
            Some(operate)
        } else if let Self::OperateIf(conditional) = self {
            Some(&conditional.operate)
        } else if let Self::OperateOnce(once) = self {
            Some(&once.operate)
        } else {
            None
        }
    }

    /// Who asked for it, if it is an operator's command.
    pub(crate) fn author(&self) -> Option<&Author> {
        if let Self::Stage(stage) = self {
            stage.author.as_ref()
        } else if let Self::UpdateSupers(supers) = self {
            supers.author.as_ref()
        } else {
            self.operate()?.author.as_ref()
        }
    }

    /// The super that proposed it, if it is a signed request.
    pub(crate) fn via(&self) -> Option<NodeId> {
        if let Self::Claim(claim) = self {
            claim.via
        } else if let Self::Transfer(transfer) = self {
            transfer.via
        } else if let Self::Owner(request) = self {
            request.via
        } else if let Self::Approve(approval) = self {
            approval.via
        } else {
            None
        }
    }

    /// Records which super proposes a signed request or an operator's command. The leader calls this with the key of the
    /// connection, so that a super cannot name another.
    pub fn set_via(&mut self, node: NodeId) {
        let via = match self {
            Self::Claim(claim) => &mut claim.via,
            Self::Transfer(transfer) => &mut transfer.via,
            Self::Owner(request) => &mut request.via,
            Self::Approve(approval) => &mut approval.via,
            Self::Order(order) => &mut order.via,
            Self::SpotChecks(checks) => &mut checks.via,
            Self::Operate(operate) => &mut operate.author.get_or_insert_default().via,
            Self::OperateIf(conditional) => &mut conditional.operate.author.get_or_insert_default().via,
            Self::OperateOnce(once) => &mut once.operate.author.get_or_insert_default().via,
            Self::Stage(stage) => &mut stage.author.get_or_insert_default().via,
            Self::CreateCluster(_)
            | Self::StartTerm(_)
            | Self::Join(_)
            | Self::Leave(_)
            | Self::ReportOutdated(_)
            | Self::Settle(_)
            | Self::Chunk(_)
            | Self::Ready(_)
            | Self::Unready(_)
            | Self::UpdateSupers(_)
            | Self::Restore(_)
            | Self::Seal(_)
            | Self::SealStatement(_)
            | Self::Evidence(_)
            | Self::ValidatorConnected(_)
            | Self::PolicyReadiness(_)
            | Self::RaiseLevel(_)
            | Self::RecordBackup(_)
            | Self::RenewAttempt(_)
            | Self::AddRecordFacts(_)
            | Self::RecordsReturned(_)
            | Self::BannedHello(_)
            | Self::ValidatorAhead(_)
            | Self::AdjustTime(_) => return,
        };
        *via = Some(node);
    }

    /// Whether only the leader may propose it, in its own term. Other nodes cannot submit such a command.
    pub const fn is_leader_only(&self) -> bool {
        matches!(
            self,
            Self::CreateCluster(_)
                | Self::StartTerm(_)
                | Self::Settle(_)
                | Self::UpdateSupers(_)
                | Self::Restore(_)
                | Self::RaiseLevel(_)
                | Self::AdjustTime(_)
        )
    }

    /// Sets the command's time to the leader's time. The clock of the super that submitted the command does not count.
    pub fn stamp(&mut self, now_ms: u64) {
        let stamp = match self {
            Self::CreateCluster(create) => &mut create.now_ms,
            Self::StartTerm(start) => &mut start.now_ms,
            Self::Join(join) => &mut join.now_ms,
            Self::Leave(leave) => &mut leave.now_ms,
            Self::ReportOutdated(outdated) => &mut outdated.now_ms,
            Self::Settle(settle) => &mut settle.now_ms,
            Self::Claim(claim) => &mut claim.now_ms,
            Self::Owner(request) => &mut request.now_ms,
            Self::Approve(approval) => &mut approval.now_ms,
            Self::Operate(operate) => &mut operate.now_ms,
            Self::Stage(stage) => &mut stage.now_ms,
            Self::UpdateSupers(supers) => &mut supers.now_ms,
            Self::OperateIf(conditional) => &mut conditional.operate.now_ms,
            Self::Restore(restore) => &mut restore.now_ms,
            Self::Order(order) => &mut order.now_ms,
            Self::Transfer(transfer) => &mut transfer.now_ms,
            Self::Evidence(evidence) => &mut evidence.now_ms,
            Self::RaiseLevel(raise) => &mut raise.now_ms,
            Self::AdjustTime(adjust) => &mut adjust.now_ms,
            Self::SpotChecks(checks) => &mut checks.now_ms,
            Self::RecordBackup(backup) => &mut backup.now_ms,
            Self::ValidatorAhead(ahead) => &mut ahead.now_ms,
            Self::OperateOnce(once) => &mut once.operate.now_ms,
            Self::Chunk(_)
            | Self::Ready(_)
            | Self::Unready(_)
            | Self::Seal(_)
            | Self::SealStatement(_)
            | Self::ValidatorConnected(_)
            | Self::RenewAttempt(_)
            | Self::AddRecordFacts(_)
            | Self::RecordsReturned(_)
            | Self::BannedHello(_)
            | Self::PolicyReadiness(_) => {
                return;
            }
        };
        *stamp = now_ms;
    }
}
