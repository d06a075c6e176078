//! Each alert about supers, validators or a restore whose hint names a command has a test here. The test raises the alert,
//! runs the commands as the hint spells them, and sees the alert end.

mod long;
mod relay;
mod supers;
mod validators;

use api::status::{Alert, AlertCode};
use cluster::kit::{Site, run, try_get, until};

/// The match is exhaustive, so a new alert does not compile until it has a test, or belongs to another subject.
#[allow(dead_code, reason = "the compiler checks this table; the tests run on their own")]
fn test_of(code: AlertCode) -> Option<fn()> {
    use AlertCode::*;
    Some(match code {
        SuperSilent => supers::a_lost_super_is_replaced,
        SuperBehind | NoRounds => supers::a_super_behind_a_faulty_link_catches_up,
        SuperOverloaded => supers::an_overloaded_super_gets_longer_rounds,
        ClockOff | TimeJumped => supers::a_jump_of_the_time_is_confirmed_or_taken_back,
        RoundsSuspect | LinkDoubted => supers::nodes_that_fall_silent_together_are_accepted_as_gone,
        MembersRefused => supers::a_member_behind_a_router_that_changes_ports_is_admitted,
        NoMajority | SuperExcluded | RestoreUnconfirmed => {
            long::restore::a_group_returns_after_the_loss_of_its_majority
        }
        OtherCluster => supers::a_super_on_an_empty_disk_returns_to_its_cluster,
        SuperFileGone => supers::a_super_whose_folder_is_deleted_confirms_nothing_and_is_rescued,
        StateDiverged => long::dishonest::a_super_with_a_wrong_state_is_replaced,
        ForgedCommand => long::dishonest::a_super_that_forges_is_removed,
        StatementRefused => long::dishonest::a_validator_accepts_a_wrong_round,
        StatementUnchecked => validators::a_validator_with_a_broken_disk_checks_again,
        ValidatorsMissing | RecordsFewCopies => validators::a_lost_validator_is_removed_and_its_records_are_imported,
        ValidatorFileGone => validators::the_only_validator_keeps_its_records_without_its_file,
        ValidatorClockOff => validators::a_wrong_clock_of_a_validator_is_set,
        BackupOld => supers::a_missing_backup_is_made,
        BatchStuck => validators::all_waiting_batches_get_sealed,
        // Their hints name a key of the config, and no command.
        SuperDistant | ValidatorDiskLow => return None,
        // The drill follows its hint.
        ValidatorUnreachable => return None,
        // No command ends it: the owners must repair their nodes.
        LargeOutage => return None,
        // These are about policies, config files, checks, history, credentials and notifications.
        MovesHeld | PolicyCannotRun | PolicyFailing | PolicyFuelHigh | LargeDeductions | PolicyUnapproved
        | PayStopped | ConfigNotApplied | ConfigNotLoaded | CheckMissing | ChecksVoid | ChecksDisagree
        | ChecksExcused | CheckFaults | PoolEmpty | PoolOld | HistoryShort | CertificateExpiring | HookFailing
        | TokenExpiring | ChangesLost => return None,
    })
}

/// `None` if the super does not answer.
fn alerts(site: &Site, code: AlertCode) -> Option<Vec<Alert>> {
    let all: Vec<Alert> = serde_json::from_value(try_get(&site.api, "/v1/status")?["alerts"].take()).ok()?;
    Some(all.into_iter().filter(|alert| alert.code == code.name()).collect())
}

#[track_caller]
fn wait_for(site: &Site, code: AlertCode) -> Alert {
    until(code.name(), || alerts(site, code)?.pop())
}

/// Waits until an alert's hint has this text. The hint follows the cause, which can differ from round to round.
#[track_caller]
fn wait_for_hint(site: &Site, code: AlertCode, text: &str) -> Alert {
    let what = format!("{} with the hint `{text}`", code.name());
    until(&what, || alerts(site, code)?.into_iter().find(|alert| alert.hint.contains(text)))
}

#[track_caller]
fn wait_for_end(site: &Site, code: AlertCode) {
    until(&format!("the end of {}", code.name()), || alerts(site, code)?.is_empty().then_some(()));
}

/// The words of the hint's command that begins like this. Each word in capitals gets the next of the values.
#[track_caller]
fn command<'a>(alert: &'a Alert, beginning: &str, values: &[&'a str]) -> Vec<&'a str> {
    let mut commands = alert.hint.split('`').filter_map(|text| text.strip_prefix("pingward "));
    let command = commands.find(|command| command.starts_with(beginning)).unwrap_or_else(|| panic!("{alert:?}"));
    let mut values = values.iter().copied();
    let fill =
        |word: &'a str| if word.bytes().all(|it| it.is_ascii_uppercase()) { values.next().unwrap() } else { word };
    command.split(' ').map(fill).collect()
}

/// Runs a command in a node's folder until it succeeds, because the group may be changing. Returns its output.
#[track_caller]
fn operate(site: &Site, words: &[&str]) -> String {
    until(&words.join(" "), || {
        let output = run(&site.folder, words);
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    })
}

pub fn wait_for_voters(site: &Site, count: u64) {
    until("the voters", || {
        let status = try_get(&site.api, "/v1/status")?;
        (status["voters"] == count && status["voters_answering"] == count).then_some(())
    });
}
