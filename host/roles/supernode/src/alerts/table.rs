//! The function behind each alert code. It returns absent, unknown or facts, and [`Wording`] turns facts into an alert.

use std::collections::BTreeMap;

use api::status::{Alert, AlertCode};

use super::{Attention, Health, Wording, clock, decisions, network, supers, validators};
use crate::findings::{Answer, Answers, Subject};

/// The answers by the name of their code.
pub(super) type Findings = BTreeMap<&'static str, Answers<Alert>>;

pub(super) fn findings(health: &Health, attention: &Attention) -> Findings {
    let of_code = |code: &AlertCode| {
        let is_current = attention.is_steady() || !relies_on_state(*code, health);
        (code.name(), answers(*code, health, attention).conclusive_if(is_current))
    };
    AlertCode::ALL.iter().map(of_code).collect()
}

/// Whether an old state could hide the problem. A super that waits to be added to a group has no state.
fn relies_on_state(code: AlertCode, health: &Health) -> bool {
    match code {
        AlertCode::NoMajority | AlertCode::CertificateExpiring | AlertCode::HookFailing => false,
        AlertCode::ConfigNotLoaded => !health.members.is_empty(),
        _ => true,
    }
}

fn answers(code: AlertCode, health: &Health, attention: &Attention) -> Answers<Alert> {
    use AlertCode::*;

    match code {
        SuperSilent => word(supers::silent(health)),
        SuperBehind => word(supers::behind(health)),
        SuperExcluded => word(supers::excluded(health)),
        SuperFileGone => word(supers::file_gone(health)),
        NoMajority => word(supers::no_majority(health)),
        NoRounds => word(supers::no_rounds(health, attention)),
        SuperDistant => word(supers::distant(health)),
        SuperOverloaded => word(health.overload),
        StateDiverged => word(supers::diverged(health, attention)),
        ForgedCommand => word(supers::forgeries(health)),
        HookFailing => word(supers::failing_hooks(health)),
        HistoryShort => word(supers::short_history(health)),
        BackupOld => word(Answer::of(health.old_backup)),
        CertificateExpiring => word(Answer::of(health.expiring_certificate.as_ref())),
        TokenExpiring => word_all(&health.expiring_tokens, |token| token.until_ms),
        ClockOff => word(clock::clock_off(health)),
        TimeJumped => word(clock::time_jumped(health)),

        RestoreUnconfirmed => word(Answer::of(health.payout_hold.as_ref())),
        OtherCluster => word(network::other_cluster(health, attention)),
        RoundsSuspect => word(Answer::of(health.suspect_rounds.as_ref())),
        LargeOutage => word_all(&health.large_outages, |outage| outage.about.clone()),
        LinkDoubted => word(network::link_doubted(health, attention)),
        MembersRefused => word(network::members_refused(health, attention)),

        MovesHeld => word(decisions::held_moves(health)),
        PolicyCannotRun => word_all(&health.unready_policies, |it| format!("{} on {}", it.policy, it.node_name)),
        PolicyFailing => word_all(&health.failing_policies, |policy| policy.slot),
        PolicyFuelHigh => word_all(&health.high_fuel, |policy| policy.slot),
        PayStopped => word(Answer::of(health.stopped_pay.as_ref())),
        LargeDeductions => word_all(&health.large_deductions, |deductions| deductions.policy),
        PolicyUnapproved => word(health.config_files.policy_unapproved()),
        ConfigNotApplied => word(health.config_files.config_not_applied()),
        ConfigNotLoaded => word(health.config_files.config_not_loaded()),
        CheckMissing | ChecksVoid | ChecksDisagree | ChecksExcused | CheckFaults | PoolEmpty | PoolOld => {
            word(health.checks.answers(code))
        }

        ValidatorsMissing => word(validators::missing(health)),
        ValidatorUnreachable => word(validators::unreachable(health)),
        ValidatorFileGone => word(validators::file_gone(health)),
        ValidatorClockOff => word(validators::clock_off(health)),
        BatchStuck => word(validators::batch_stuck(health, attention)),
        ValidatorDiskLow => word(validators::low_disks(health)),
        RecordsFewCopies => word(health.copies.few_copies(health.leads)),
        StatementRefused | StatementUnchecked => word(validators::unsigned_statements(health, code)),

        // The sender of notifications raises this alert for the moment in which it loses events.
        ChangesLost => Answers::default(),
    }
}

fn word<F: Wording>(answers: impl Into<Answers<F>>) -> Answers<Alert> {
    let Answers { subjects, can_rule_out } = answers.into();
    let subjects = subjects.into_iter().map(|Subject { about, node, answer }| {
        let answer = answer.map(|facts| facts.alert().about(&about));
        Subject { about, node, answer }
    });
    Answers { subjects: subjects.collect(), can_rule_out }
}

/// For a source that sees all its problems at any moment.
fn word_all<F: Wording, A: ToString>(all: &[F], about: impl Fn(&F) -> A) -> Answers<Alert> {
    let answers: Answers<&F> = all.iter().map(|facts| (about(facts), Answer::Present(facts))).collect();
    word(answers)
}
