//! What `record import` does with saved keys. It names each set that they change.

use std::path::Path;

use api::directory::{ImportedSets, SetChange, SetChangeKind, SetConflict};
use api::envelope::Envelope;
use api::op;
use api::operation::Call;
use api::problem::Code;
use serde_json::Value;

use crate::client::{ApiClient, decode, printable};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::records::saved::keys::read_signed_keys;
use crate::text::{note, pluralize};

const QUESTION: &str = "Do the keys of the file count for these sets? Proofs by the cluster's keys then become invalid. \
    Otherwise the cluster's keys count, and proofs by those of the file stay invalid.";

/// An admin imports keys on a super, and decides their conflicts.
pub(super) async fn vouch_for_keys(
    keys: &Path,
    confirm: ConfirmOptions,
    connection: &ConnectionOptions,
) -> Result<(), Failure> {
    let envelope = read_signed_keys(keys)?;
    let api = connection.operator_api()?;
    let answer = send_to_super(&api, op::ImportSets, &envelope).await?;
    let imported: ImportedSets = decode(&answer)?;
    if imported.conflicts.is_empty() {
        return connection.output.show(&answer, result_text);
    }

    confirm.preview(connection.output, &(result_text(&imported) + &conflicts_text(&imported.conflicts)))?;
    match confirm.ask(QUESTION) {
        Ok(()) => {
            let answer = send_to_super(&api, op::ImportSets.with("replace_keys=true"), &envelope).await?;
            connection.output.show(&answer, |replaced: &ImportedSets| changes_text(&replaced.sets))
        }
        // In a terminal, "no" is the choice of the cluster's keys.
        Err(_) if confirm.is_asking() => connection.output.print(&answer, |_| "kept the cluster's keys\n".into()),
        Err(failure) => Err(failure),
    }
}

async fn send_to_super(
    api: &ApiClient,
    call: impl Into<Call<Envelope, ImportedSets>>,
    envelope: &Envelope,
) -> Result<Value, Failure> {
    match api.send(call, envelope).await {
        // Only supers have this route. Other nodes take its name for a digest.
        Err(failure) if failure.has_code(Code::WrongMethod) => {
            let hint = "name the export as FILE, or select a super";
            Err(Failure::new("this node accepts no keys without an export", hint))
        }
        answer => answer,
    }
}

/// Names what a validator's import of keys has changed. `answer` is that of `POST /v1/records/import/keys`.
pub(super) fn note_changed_sets(answer: &Value) -> Result<(), Failure> {
    let imported: ImportedSets = decode(answer)?;
    let mut text = changes_text(&imported.sets) + &conflicts_text(&imported.conflicts);
    if !imported.conflicts.is_empty() {
        text += "hint: the cluster's keys count, unless an admin runs `pingward record import --keys FILE` on a super";
    }
    if !text.is_empty() {
        note(text.trim_end());
    }
    Ok(())
}

fn result_text(imported: &ImportedSets) -> String {
    let sets = pluralize(&imported.changed, "new set", "new sets");
    format!(
        "imported {sets} of validators, and no records: import the export on a validator\n{}",
        changes_text(&imported.sets)
    )
}

fn changes_text(changes: &[SetChange]) -> String {
    changes.iter().map(|change| change_text(change) + "\n").collect()
}

fn change_text(change: &SetChange) -> String {
    let set = printable(&change.set);
    match change.change {
        SetChangeKind::Added => format!("added the set {set}"),
        SetChangeKind::Replaced => format!("replaced the keys of the set {set}"),
        SetChangeKind::Ended => format!("ended the set {set}, which counts only for its tenure"),
        SetChangeKind::Reopened => format!("reopened the set {set}"),
        SetChangeKind::Withdrawn => format!(
            "withdrew the set {set}, so its proofs are invalid; `pingward validators withdraw {set} --undo --reason TEXT` undoes that"
        ),
        SetChangeKind::Reinstated => format!("undid the withdrawal of the set {set}"),
        SetChangeKind::EndMoved => format!("moved the end of the set {set}, and of all others of its incarnation"),
    }
}

fn conflicts_text(conflicts: &[SetConflict]) -> String {
    let mut text = String::new();
    for SetConflict { set, known, saved } in conflicts {
        text += &format!("the file has other keys for the set {}:\n", printable(set));
        for (source, keys) in [("cluster", known), ("file", saved)] {
            text.extend(keys.iter().map(|key| format!("  {source:7}  {}\n", printable(key))));
        }
    }
    text
}
