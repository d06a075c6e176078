//! Converts rejections by the group, the state and the stream to errors of the API.

use kernel::apply::repeats::OtherTerms;
use kernel::base::format::pluralize;
use kernel::model::access::PermitError;
use kernel::model::members::{AdmissionError, HelloRejection};
use kernel::model::points::{AmountError, PayoutError};
use kernel::{Points, Rejection};
use wire::GroupError;
use wire::rejection::{RecordRejection, RejectionCode};

use super::{Code, Problem};
use crate::action::ActionKind;
use crate::hint;
use crate::restore::lost_history_hint;
use crate::sentences::{self, Sentence as _};
use crate::text::format_utc;

impl From<PermitError> for Problem {
    fn from(error: PermitError) -> Self {
        match error {
            PermitError::Unknown => Self::new(Code::NoPermit, "the token was revoked or has expired"),
            PermitError::Used(node) => {
                Self::new(Code::NoPermit, format!("the token was used already, by the node {node}"))
            }
            PermitError::Removed => Self::new(Code::NoPermit, "this validator was removed")
                .hint(hint![ActionKind::AddValidator, " adds it again"]),
            PermitError::AddressTaken(node) => Self::new(
                Code::NoPermit,
                format!(
                    "this address belongs to the key {node}; put that key back, or remove that node from the cluster"
                ),
            ),
        }
    }
}

impl Problem {
    /// Refuses a budget while `points` wait for an address. At `rate`, the same budget pays all points. `open_ms` is the
    /// time up to which they are counted, if the payout has no cut-off: later points would add to the cost.
    pub fn addresses_missing(points: i64, rate: &str, open_ms: Option<u64>) -> Self {
        let waiting = pluralize(&points, "point waits", "points wait");
        let detail = format!("{waiting} for an address, and would get nothing of this budget");

        // A time in whole seconds could lie before the end of the last payout.
        let until = open_ms.map(|ms| format_utc(ms).replace(' ', "T").replace('Z', &format!(".{:03}Z", ms % 1_000)));
        let mut terms = hint![ActionKind::Rate.of([rate])];
        if let Some(until) = &until {
            terms = hint![terms, " and ", ActionKind::Until.of([until])];
        }
        let hint = hint![
            "use ",
            terms,
            " instead, so that the same money covers all points. ",
            ActionKind::AcceptWarnings,
            " divides the budget anyway",
        ];
        Self::new(Code::AddressesMissing, detail).hint(hint).with("rate", rate).with("until", until)
    }
}

impl From<OtherTerms> for Problem {
    fn from(first: OtherTerms) -> Self {
        let (detail, hint) = match first {
            OtherTerms::Payout(payout) => (
                format!(
                    "the payout {} was closed at {} with another price, minimum or cut-off; nothing was changed",
                    payout.name,
                    format_utc(payout.time_ms)
                ),
                hint![
                    ActionKind::ShowPayout.of([&payout.name]),
                    " shows its terms. If they are wrong, and you have never sent a payout of this name, run ",
                    ActionKind::ReturnPayout.of([&payout.name]),
                    ", and close a payout with another name",
                ],
            ),
            OtherTerms::Operator(name) => (
                format!("the operator {name} has this token already, with another validity; nothing was changed"),
                "revoke the operator, and add it again".into(),
            ),
            OtherTerms::Permit(digest) => (
                format!("the join token {digest} exists with other terms; nothing was changed"),
                "create another secret for these terms".into(),
            ),
        };
        Self::new(Code::OtherTerms, detail).hint(hint)
    }
}

impl From<GroupError> for Problem {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::Stopped => Self::of(Code::Stopping),
            GroupError::NoLeader => Self::of(Code::NoLeader),
            GroupError::Unknown => Self::of(Code::OutcomeUnknown),
            GroupError::TooLong => Self::of(Code::BodyTooLarge),
            GroupError::NotInGroup => Self::of(Code::NotInGroup),
            GroupError::Excluded => Self::new(Code::NotInGroup, error.to_string())
                .hint(hint![ActionKind::Doctor, " on this super shows why, and what to do"]),
        }
    }
}

impl From<Rejection> for Problem {
    fn from(reject: Rejection) -> Self {
        match reject {
            Rejection::AlreadyFounded => Self::of(Code::AlreadyFounded),
            Rejection::ClusterNotCreated => Self::of(Code::ClusterNotCreated),
            Rejection::StaleTerm { term } => Self::of(Code::StaleTerm).with("term", term.0),
            Rejection::StaleSettlement { settled, why } => {
                Self::new(Code::StaleSettlement, why).with("settled", settled.0)
            }
            Rejection::UnknownNode => Self::of(Code::UnknownNode),
            Rejection::WrongRole => Self::new(
                Code::WrongRole,
                "a super cannot be banned, compensated or given maintenance, a class or an endpoint, and a key can have only one role",
            )
            .hint(hint!["name a follower, or use another key: ", ActionKind::ListNodes, " shows each node's role"]),
            Rejection::Banned { until, reason } => {
                Self::new(Code::Banned, format!("banned through round {until}: {reason}"))
                    .with("until_round", until.0)
                    .with("reason", reason)
            }
            Rejection::OutdatedVersion { accept } => {
                Self::new(Code::Outdated, format!("accepted protocol versions: {accept}")).with("accept", accept)
            }
            Rejection::Full { what } => Self::new(Code::Full, format!("no capacity left in {what}")),
            Rejection::SlowDown => Self::of(Code::SlowDown),
            Rejection::Malformed { what, cure } => Self::new(Code::Malformed, sentences::malformed(&what, cure)),
            Rejection::Overclaim { penalty, earned } => {
                let detail = format!("nothing is paid; the penalty is {penalty}, {earned} earned points are left");
                Self::new(Code::Overclaim, detail).with("penalty", penalty.0).with("earned", earned.0)
            }
            Rejection::SequenceUsed { next, points, to } => {
                let usage = if points == Points::ZERO {
                    "a claim above the earned points: nothing was paid".to_owned()
                } else {
                    format!("{}, to the wallet {to}", pluralize(&points, "point", "points"))
                };
                Self::new(
                    Code::StaleSequence,
                    format!("this sequence was used for {usage}; the lowest free sequence is {next}"),
                )
                .with("next", next)
                .with("points", points.0)
                .with("to", to.to_string())
                .hint("this request had no effect; to move points again, sign it with a free sequence")
            }
            Rejection::PaidBefore { round, now_ms } => {
                let at = format_utc(now_ms);
                Self::new(
                    Code::PaidBefore,
                    format!("a compensation with this key was paid at {at}, after round {round}"),
                )
                .with("round", round.0)
                .with("time_ms", now_ms)
            }
            Rejection::LinePaid { node, round, points } => {
                let detail = format!("{node} got {points} points for round {round} in an earlier compensation");
                Self::new(Code::LinePaid, detail).with("node", node.to_string()).with("round", round.0).with("points", points.0)
            }
            Rejection::LostHistory => {
                Self::new(Code::RestoreUnconfirmed, "the cluster has lost history, and must be restored").hint(lost_history_hint())
            }
            Rejection::SupersAwaited(names) => {
                let detail = format!("these supers have not rejoined, and may know of a later payout: {}", names.join(", "));
                Self::new(Code::SupersAwaited, detail)
            }
            // Scripts take `paid_before` for success, but this compensation may be unpaid.
            Rejection::PossiblyPaid { through } => {
                let detail = format!(
                    "a line may have been paid before: the cluster does not know all compensations up to round {through}"
                );
                let hint = hint![
                    "nothing was paid; check ",
                    ActionKind::ShowEarnings,
                    ", then put the unpaid lines into a file of their own and add ",
                    ActionKind::Again,
                    ", or send them without a `key`",
                ];
                Self::new(Code::OutOfBounds, detail).with("field", "round").with("min", through.next().0).hint(hint)
            }
            Rejection::Payout(error) => error.into(),
            Rejection::Retired => Self::of(Code::Retired),
            Rejection::Maintenance(error) => error.into(),
            Rejection::Objection(error) => error.into(),
            Rejection::Admission(error) => error.into(),
            Rejection::Key(error) => error.into(),
            Rejection::Operator(error) => error.into(),
            Rejection::Approval(error) => error.into(),
            Rejection::Forged => Self::new(Code::Forged, "the other supers could not verify the request: nothing was done")
                .hint("send it to another super, and tell an operator: this super is faulty"),
            Rejection::Permit(error) => error.into(),
            Rejection::NotRemovable { why } => Self::new(Code::NotRemovable, why),
            Rejection::KeyUsed { now_ms } => {
                let at = format_utc(now_ms);
                Self::new(Code::KeyUsed, format!("another request with this Idempotency-Key was applied at {at}"))
                    .with("time_ms", now_ms)
            }
            Rejection::AnswerDropped { now_ms } => {
                let at = format_utc(now_ms);
                let detail =
                    format!("a transfer with this Idempotency-Key was applied at {at}; its answer is no longer stored");
                let hint = "this request had no effect; use a new key only if you want another transfer";
                Self::new(Code::KeyUsed, detail).with("time_ms", now_ms).hint(hint)
            }
            Rejection::StaleSequence { next } => {
                Self::new(Code::StaleSequence, format!("the lowest free sequence is {next}")).with("next", next)
            }
            Rejection::Expired { now_ms } => {
                let now = format_utc(now_ms);
                Self::new(Code::Expired, format!("the cluster's time is {now}")).with("now_ms", now_ms)
            }
            Rejection::ExpiresTooLate { latest_ms } => {
                let latest = format_utc(latest_ms);
                Self::new(Code::ExpiresTooLate, format!("the latest expiry is {latest} by the cluster's time"))
                    .with("latest_ms", latest_ms)
            }
            Rejection::ExpiresTooEarly { earliest_ms } => {
                Self::new(Code::ExpiresTooEarly, format!("the earliest expiry is {}", format_utc(earliest_ms)))
                    .with("earliest_ms", earliest_ms)
            }
            Rejection::NothingToPay { least, earned } => {
                let points = pluralize(&earned, "point", "points");
                Self::new(Code::NothingToPay, format!("{points} earned, but a claim needs at least {least}"))
                    .with("least", least.0)
                    .with("earned", earned.0)
            }
            Rejection::Setting { key, error } => {
                Self::new(Code::BadSetting, format!("{key}: {error}")).with("key", key)
            }
            Rejection::UnknownPolicy => Self::of(Code::UnknownPolicy),
            Rejection::NothingToRollBack => Self::of(Code::NothingToRollBack),
            Rejection::NotReady { missing } => {
                let missing: Vec<u8> = missing.iter().map(|seat| seat.0).collect();
                Self::new(
                    Code::PolicyNotReady,
                    format!("the supers on the seats {missing:?} have not acknowledged the policy"),
                )
                .with("missing", missing)
            }
            Rejection::TooEarly { earliest } => {
                Self::new(Code::TooEarly, format!("the earliest round is {earliest}")).with("earliest", earliest.0)
            }
            Rejection::BadChunk { received, why } => Self::new(Code::BadChunk, why).with("received", received),
            Rejection::EndpointTaken { node } => {
                Self::new(Code::EndpointTaken, format!("this host and port are approved for the node {node}"))
                    .with("node", node.to_string())
                    .hint(hint!["withdraw that approval first: ", ActionKind::WithdrawEndpoint.of([node.short()])])
            }
            Rejection::NothingSettled => Self::of(Code::NothingSettled),
            Rejection::NoPolicy => Self::of(Code::NoPolicy),
            Rejection::NoValidators => Self::of(Code::NoValidators),
            Rejection::RecordsFull { what } => Self::new(Code::RecordsFull, what),
            Rejection::Insufficient { needed, balance } => {
                let points = pluralize(&needed, "point", "points");
                Self::new(Code::Insufficient, format!("this costs {points}, and the wallet has {balance}"))
                    .with("needed", needed.0)
                    .with("balance", balance.0)
            }
            Rejection::UnknownBatch => Self::of(Code::UnknownBatch),
            Rejection::StaleAttempt { attempt } => {
                Self::new(Code::Unsigned, format!("the current attempt is {attempt}")).with("attempt", attempt)
            }
            Rejection::StaleSet { version } => {
                Self::new(Code::StaleSet, format!("the current set has version {version}")).with("version", version)
            }
            Rejection::Unsigned { why } => Self::new(Code::Unsigned, why),
            Rejection::UnknownValidator => Self::of(Code::UnknownValidator),
            Rejection::ValidatorsNotReady { ready, needed } => Self::new(
                Code::PolicyNotReady,
                format!("{} acknowledged the policy, but {needed} must", pluralize(&ready, "validator", "validators")),
            )
            .with("ready", ready)
            .with("needed", needed),
            Rejection::Changed { tag } => Self::changed(format!("W/\"{tag}\""), "the resource"),
            Rejection::OutOfBounds { what, min, max } => {
                Self::new(Code::OutOfBounds, format!("{what} must be from {min} to {max}"))
                    .with("field", what)
                    .with("min", min)
                    .with("max", max)
            }
        }
    }
}

impl From<PayoutError> for Problem {
    fn from(error: PayoutError) -> Self {
        let detail = error.to_string();
        match error {
            PayoutError::Changed => Self::new(Code::Changed, detail).hint("look at a new preview, then decide again"),
            PayoutError::Unknown => Self::of(Code::UnknownPayout),
            PayoutError::FutureCutOff { now_ms } => {
                Self::new(Code::BadCutOff, format!("until: {detail}; the cluster's time is {}", format_utc(now_ms)))
                    .hint("wait for the end of the period, or choose an earlier time")
            }
            PayoutError::AfterMissing => Self::new(Code::AfterMissing, detail),
            PayoutError::AfterUnknown(_) => Self::new(Code::AfterUnknown, detail),
            PayoutError::AfterOutdated { .. } => Self::new(Code::AfterOutdated, detail),
            PayoutError::Price(error @ AmountError::TooPrecise(decimals)) => {
                let detail = format!("the price: {}", error.sentence());
                Self::new(Code::BadJson, detail).hint(hint!["set ", ActionKind::Decimals.of([decimals]), " or more"])
            }
            PayoutError::Price(_) => Self::new(Code::BadJson, detail),
            PayoutError::UnconfirmedRestore => Self::new(Code::RestoreUnconfirmed, detail),
            PayoutError::MissingRounds => Self::new(Code::RestoreUnconfirmed, detail).hint(lost_history_hint()),
            PayoutError::WrongRows => Self::new(Code::Internal, detail).hint("ask another super"),
        }
    }
}

impl From<&HelloRejection> for Problem {
    fn from(refusal: &HelloRejection) -> Self {
        match refusal {
            HelloRejection::WrongCluster { ours, .. } => {
                Self::new(Code::WrongCluster, format!("the super belongs to {ours}")).hint(hint![
                    "correct cluster.id; if the cluster was created again, run ",
                    ActionKind::Join,
                    " with a new token"
                ])
            }
            HelloRejection::Outdated { accept } => {
                Self::new(Code::Outdated, format!("accepted protocol versions: {accept}"))
                    .with("accept", accept.clone())
            }
            HelloRejection::Banned { until, until_ms, reason } => {
                Self::new(Code::Banned, format!("banned through round {until}: {reason}"))
                    .with("until_round", until.0)
                    .with("until_ms", *until_ms)
                    .with("reason", reason.clone())
            }
            HelloRejection::PortMismatch { declared, seen } => Self::new(
                Code::PortMismatch,
                format!("the node declares port {declared}, but connects from port {seen}"),
            )
            .with("declared", *declared)
            .with("seen", *seen),
            HelloRejection::Retired => Self::of(Code::Retired),
            HelloRejection::NotAdmitted(error @ AdmissionError::Replaced(by)) => {
                Self::from(*error).hint(format!("stop this node, or put the key {by} into its node.key_file"))
            }
            HelloRejection::NotAdmitted(error) => (*error).into(),
            HelloRejection::PortTaken => Self::of(Code::PortTaken),
            HelloRejection::Busy { retry_ms } => {
                Self::new(Code::Busy, format!("retry after {retry_ms} ms")).with("retry_ms", *retry_ms)
            }
            HelloRejection::Full { what, retry_ms } => {
                Self::new(Code::Full, format!("no capacity left in {what}; retry after {retry_ms} ms"))
                    .with("retry_ms", *retry_ms)
            }
            HelloRejection::SlowDown { retry_ms } => {
                Self::new(Code::SlowDown, format!("retry after {retry_ms} ms")).with("retry_ms", *retry_ms)
            }
            HelloRejection::WrongRole => Self::new(Code::WrongRole, "the key belongs to a super or a validator")
                .hint("give the follower its own key: name another file in node.key_file"),
            HelloRejection::SameKey { from } => {
                Self::new(Code::SameKey, format!("another machine connects with the same key from {from}"))
                    .with("from", from.clone())
            }
            HelloRejection::Malformed { what } => Self::new(Code::Malformed, what.clone()),
        }
    }
}

impl From<RecordRejection> for Problem {
    fn from(rejection: RecordRejection) -> Self {
        let code = match rejection.code {
            // The author of a record cannot restore the cluster.
            RejectionCode::LostHistory => {
                return Self::from(Rejection::LostHistory)
                    .hint("tell the cluster's operator, and submit the record again after the restore");
            }
            RejectionCode::WrongCluster => Code::WrongCluster,
            RejectionCode::Busy => Code::Busy,
            RejectionCode::Stopping => Code::Stopping,
            RejectionCode::OutcomeUnknown => Code::OutcomeUnknown,
            RejectionCode::NoLeader => Code::NoLeader,
            RejectionCode::Forged => Code::Forged,
            RejectionCode::Expired => Code::Expired,
            RejectionCode::NotANode | RejectionCode::NoSuper => Code::NoSuper,
            RejectionCode::Refused
            | RejectionCode::Internal
            | RejectionCode::NotAValidator
            | RejectionCode::Malformed
            | RejectionCode::Other(_) => Code::Internal,
        };
        Self::new(code, rejection.detail)
    }
}
