//! The sentences about the kernel's values that name a command. The kernel does not know the commands.

use kernel::Cure;
use kernel::base::format::pluralize;
use kernel::model::points::AmountError;
use kernel::model::rounds::ExcuseKind;
use kernel::replay::rehearsal::signing::SigningConcern;
use kernel::rules::members::labels::numbers::NumberNote;
use kernel::rules::members::labels::table::LabelSkip;
use kernel::rules::members::list::rows::Skip;

/// A value whose text for people can name a command.
pub trait Sentence {
    /// The whole text.
    fn sentence(&self) -> String;
}

impl Sentence for Skip {
    fn sentence(&self) -> String {
        match self {
            Self::BannedServer => {
                format!(
                    "{self}; wait until its ban ends, or end it with `pingward bans lift` or `pingward nodes admit`"
                )
            }
            Self::KeyInUrl => format!("{self}; if the URL is no secret, add `--declare-public`"),
            _ => self.to_string(),
        }
    }
}

impl Sentence for LabelSkip {
    fn sentence(&self) -> String {
        if *self == Self::UnknownNode { format!("{self}; `pingward nodes` lists them") } else { self.to_string() }
    }
}

impl Sentence for NumberNote {
    fn sentence(&self) -> String {
        match self {
            Self::Unreadable { .. } => format!("{self}; set it again with `pingward nodes set`, or in its list"),
            Self::Rounded { .. } | Self::OtherKey { .. } => self.to_string(),
        }
    }
}

impl Sentence for AmountError {
    fn sentence(&self) -> String {
        match self {
            Self::TooPrecise(decimals) => format!("this amount needs `--decimals {decimals}` or more"),
            Self::Malformed | Self::TooLarge | Self::Zero => self.to_string(),
        }
    }
}

impl Sentence for SigningConcern {
    fn sentence(&self) -> String {
        let records = |tried: &usize| pluralize(tried, "recently signed record", "recently signed records");
        match self {
            Self::Fails { failed, tried, latest } => format!(
                "the policy would fail on {failed} of {}, such as {latest}. Validators refuse such records for good. \
                 Correct the policy or its config before you activate it",
                records(tried)
            ),
            Self::RefusesMost { refused, tried, commonest_reason } => format!(
                "the policy would refuse {refused} of {}, most often with \"{commonest_reason}\". A refusal is final. \
                 Check the config; the command `pingward policy stage signing FILE --dry-run` shows the records",
                records(tried)
            ),
            Self::NoVerdict(fault) => format!(
                "the policy gave no verdict on a recently signed record: {fault}. Validators have no time limit, but \
                 records will be slow. Try it with the command `pingward policy stage signing FILE --dry-run`"
            ),
            Self::NoRecords => {
                "the policy was not rehearsed, because this super no longer has the latest signed records. Try it on \
                 real records with `pingward policy test`"
                    .into()
            }
        }
    }
}

/// The text of a malformed request, with its cure.
pub fn malformed(what: &str, cure: Option<Cure>) -> String {
    let Some(cure) = cure else { return what.into() };
    let end = match cure {
        Cure::ImportKeys => "; first run `pingward record import --keys FILE` with keys that list them",
        Cure::ImportEarlierKeys => {
            "; first run `pingward record import --keys FILE` with keys from before the withdrawal"
        }
        Cure::TestPolicy => "; try it with `pingward policy test`",
        Cure::TryCheck => "; try it with `pingward check`, or with `checks.mode` set to `observe`",
        Cure::PayAgain => "; delete one, or pay it from a file of its own with `--again`",
        Cure::KeepOtherLabels => ". Rename the column, or add the new label without `--remove-others`",
        Cure::PassOwnerOn => ", with `pingward owner set`",
        Cure::SetOwner => " with `pingward owner set`",
        Cure::AdmitWithoutOwner => "; admit it without one, then its owner can run `pingward owner set`",
        Cure::SetNode => "; use `pingward nodes set`",
    };
    format!("{what}{end}")
}

/// When an excuse ends, as a phrase that follows "ends".
pub const fn excuse_end(kind: ExcuseKind) -> &'static str {
    match kind {
        ExcuseKind::NoResult => "with the next result",
        ExcuseKind::Leaving | ExcuseKind::Outage => "when the node leaves the queue, at the settlement",
        ExcuseKind::Reconnecting => "with the super's grace period",
        ExcuseKind::CutOff => {
            "once the link works and the node had time to connect, with `pingward rounds accept`, or after a week"
        }
        ExcuseKind::OtherSuper => "when such a super checks it again, with `pingward rounds accept`, or after a week",
        ExcuseKind::CommonCause => {
            "once the cause is over and the service had time to catch up, with `pingward rounds accept`, or after a week"
        }
        ExcuseKind::Patience => "with the third failed check, and is renewed once the service passes steadily",
        ExcuseKind::SuspectRound => "with the next trusted round, or with `pingward rounds accept`",
        ExcuseKind::Maintenance => "with the maintenance window",
        ExcuseKind::NeverPassed => "with the first passed check",
    }
}
