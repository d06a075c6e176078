//! `pingward nodes set --from`: sets the labels of many nodes in one decision.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use api::members::{LabelChangeView, LabelTableBody, LabelsSet, Lists};
use api::op;
use clap::Args;
use kernel::base::plain;
use kernel::model::members::labels::WEIGHT;
use serde_json::{Value, json};

use super::file::LabelFile;
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::skipped_lines::SkippedLines;
use crate::spreadsheet::{ambiguous_weight, key};
use crate::text::{Columns, NONE, field, pluralize, sentence, short};

/// Most nodes in a preview. A dry run shows all.
const SHOWN_CHANGES: usize = 10;
/// Most columns that a message names, and the longest name.
const NAMED_COLUMNS: usize = 20;
const NAME_BYTES: usize = 40;

#[derive(Debug, Args)]
pub struct TableOptions {
    /// Set labels of many nodes: CSV or JSON with a column `node`, and one for each label; an empty cell removes the label
    #[arg(long, value_name = "FILE|-", group = "change")]
    #[arg(conflicts_with_all = ["node", "class", "endpoint", "endpoint_name", "labels", "removed_labels"])]
    pub from: Option<PathBuf>,
    /// With --from: make these columns public labels, also if no node has them and no policy reads them
    #[arg(long = "labels", value_name = "KEY,...", value_delimiter = ',', conflicts_with = "node")]
    columns: Vec<String>,
    /// Also remove the file's labels from the nodes that have no row in it; a file with only a header removes them from all
    #[arg(long, conflicts_with = "node")]
    remove_others: bool,
    /// Show all changes that the file would make, and make none
    #[arg(long, conflicts_with = "node")]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
}

/// A super's answer, with the lines of the file in place of the indexes of rows.
struct Outcome {
    set: LabelsSet,
    skipped: SkippedLines,
    /// See [`LabelFile::left_out`].
    left_out: Vec<String>,
    json: Value,
}

impl TableOptions {
    pub async fn run(
        &self,
        mut file: LabelFile,
        reason: String,
        connection: &ConnectionOptions,
    ) -> Result<(), Failure> {
        let api = connection.operator_api()?;
        let output = connection.output;
        self.choose_columns(&api, &mut file).await?;

        let rows = std::mem::take(&mut file.rows);
        let keys = if rows.is_empty() { file.keys.clone() } else { Vec::new() };
        let remove_others = self.remove_others;
        let mut body = LabelTableBody { rows, keys, remove_others, dry_run: true, preview_digest: None, reason };

        let preview = send(&api, &body, &file).await?;
        let text = preview_text(&preview, if self.dry_run { usize::MAX } else { SHOWN_CHANGES });
        if self.dry_run || preview.set.changed == 0 {
            output.print(&preview.json, |_| text + &summary(&preview.set))?;
            return check_complete(&preview);
        }

        self.confirm.preview(output, &text)?;
        self.confirm.ask(&format!("Change the labels of {}?", pluralize(&preview.set.changed, "node", "nodes")))?;

        body.dry_run = false;
        body.preview_digest = Some(preview.set.preview_digest.into());
        let done = send(&api, &body, &file).await?;
        output.print(&done.json, |_| summary(&done.set))?;
        check_complete(&done)
    }

    /// Labels are public, so a column that a file gains must not become one unasked.
    async fn choose_columns(&self, api: &ApiClient, file: &mut LabelFile) -> Result<(), Failure> {
        let mut chosen: BTreeSet<String> = self.columns.iter().map(|name| key(name)).collect();
        // A list in JSON without objects names no column. The super says what to send instead.
        if let Some(missing) = chosen.iter().find(|key| !file.keys.is_empty() && !file.keys.contains(key)) {
            let message = format!("--labels: the file has no column `{}`", plain::shortened(missing, NAME_BYTES));
            return Err(Failure::new(message, format!("nothing was changed; it has {}", column_names(&file.keys))));
        }

        if !file.keys.iter().all(|key| chosen.contains(key)) {
            let Lists { lists, policy_label_keys, operator_label_keys } = api.read(op::Lists).await?;
            chosen.extend(lists.into_iter().flat_map(|list| list.label_keys));
            chosen.extend(policy_label_keys.into_iter().chain(operator_label_keys));
        }

        file.keep_columns(&chosen)?;
        if file.keys.is_empty() && !file.left_out.is_empty() {
            return Err(unknown_columns(&file.left_out, "nothing was changed"));
        }
        Ok(())
    }
}

async fn send(api: &ApiClient, body: &LabelTableBody, file: &LabelFile) -> Result<Outcome, Failure> {
    let mut json = api.send(op::SetLabelTable, body).await?;
    let mut set = decode::<LabelsSet>(&json)?;
    let mut skipped = file.skipped.clone();
    for group in &set.skipped {
        for at in group.rows.iter().map(|row| *row as usize) {
            let (Some(row), Some(line)) = (body.rows.get(at), file.lines.get(at)) else { continue };
            let weight = row.labels.get(WEIGHT).and_then(Option::as_ref).filter(|_| group.reason == "bad_label");
            let cause = weight.and_then(|weight| ambiguous_weight(&String::from(weight)));
            skipped.add(&group.reason, cause.as_deref().unwrap_or(&group.text), *line);
        }
    }

    // The super does not get a row with the wrong cells, so its node would lose its labels or keep an old number.
    let lacks_row = !file.skipped.is_empty() && (body.remove_others || !set.number_labels.is_empty());
    if body.dry_run && lacks_row {
        set = LabelsSet { refused: true, changed: 0, others: 0, changes: Vec::new(), notes: Vec::new(), ..set };
        json = json!(set);
    }

    if let Some(fields) = json.as_object_mut() {
        fields.insert("skipped".into(), skipped.json());
        fields.insert("left_out_columns".into(), file.left_out.clone().into());
        fields.insert("notes".into(), set.notes.clone().into());
    }
    Ok(Outcome { set, skipped, left_out: file.left_out.clone(), json })
}

fn column_names(keys: &[String]) -> String {
    let names: Vec<_> =
        keys.iter().take(NAMED_COLUMNS).map(|key| format!("`{}`", plain::shortened(key, NAME_BYTES))).collect();
    names.join(", ") + if keys.len() > NAMED_COLUMNS { " and more" } else { "" }
}

fn unknown_columns(keys: &[String], effect: &str) -> Failure {
    Failure::new(
        format!("left out {}: no node has such a label, and no active policy reads it; {effect}", column_names(keys)),
        "delete such a column from the file. Labels are public, so name it in --labels only if anybody may read it",
    )
}

/// Fails if a row or a column has not applied, so that a timer reports it.
fn check_complete(Outcome { set, skipped, left_out, .. }: &Outcome) -> Result<(), Failure> {
    if skipped.is_empty() {
        return if left_out.is_empty() { Ok(()) } else { Err(unknown_columns(left_out, "the other columns apply")) };
    }

    let message = if set.refused {
        "the file cannot apply without the skipped rows, so all nodes keep their old labels"
    } else {
        "the nodes of the skipped rows keep their old labels"
    };
    Err(Failure::new(message, "correct or remove these rows"))
}

fn preview_text(Outcome { set, skipped, left_out, .. }: &Outcome, limit: usize) -> String {
    let mut changes: Vec<&LabelChangeView> = set.changes.iter().collect();
    changes.sort_by_key(|change| &change.name);
    let mut columns = Columns::new(&["name", "key", "change"]);
    for LabelChangeView { node, name, from, to } in changes.iter().take(limit) {
        columns.row([field(name), short(node), field(&difference(from, to))]);
    }

    let mut text = if changes.is_empty() { String::new() } else { columns.text("") };
    if changes.len() > limit {
        text += &format!("and {} more, which --dry-run shows\n", changes.len() - limit);
    }
    text += &skipped.text();
    if !left_out.is_empty() {
        text += &sentence(&format!("columns that are left out: {}", column_names(left_out)), 2);
    }

    text.extend(set.notes.iter().map(|note| sentence(&format!("note: {note}"), 2)));
    if set.others > 0 {
        let others = pluralize(&set.others, "node without a row keeps", "nodes without a row keep");
        text += &sentence(&format!("note: {others} these labels; --remove-others removes them"), 2);
    }
    text
}

/// Such as `bytes: 5 → 7, stake: - → 1000`.
fn difference(from: &BTreeMap<String, String>, to: &BTreeMap<String, String>) -> String {
    let keys = from.keys().chain(to.keys().filter(|key| !from.contains_key(*key)));
    let change = |key: &String| {
        let [from, to] = [from, to].map(|labels| labels.get(key).map_or(NONE, String::as_str));
        format!("{key}: {from} → {to}")
    };
    keys.filter(|key| from.get(*key) != to.get(*key)).map(change).collect::<Vec<_>>().join(", ")
}

fn summary(set: &LabelsSet) -> String {
    let nodes = pluralize(&set.changed, "node", "nodes");
    match (set.changed, set.dry_run) {
        (0, _) => "nothing changed\n".into(),
        (_, true) => format!("would change the labels of {nodes}\n"),
        (_, false) => format!("changed the labels of {nodes}\n"),
    }
}
