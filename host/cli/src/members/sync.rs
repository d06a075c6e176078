//! `nodes sync`: makes the members of a list equal to a file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use api::members::{ListRowBody, ListSynced, Lists, SyncListBody};
use api::op;
use api::problem::Code;
use clap::Args;
use commands::client::{ApiClient, decode, is_outcome_unknown};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::publicity::PublicityOptions;
use commands::options::values::{name, reason};
use commands::skipped_lines::SkippedLines;
use commands::text::{Columns, field, pluralize, sentence};
use kernel::base::plain;
use kernel::model::members::labels::WEIGHT;
use serde_json::Value;

use super::cut_off::check_end;
use super::list_file::{ColumnOptions, ListFile, ListSource, ReadingOptions, names, unusable_rows};

/// Most changes of each kind in a preview. A dry run shows all.
const SHOWN_CHANGES: usize = 10;
/// Most bytes of a label's value that serves as an example.
const EXAMPLE_BYTES: usize = 40;

/// Make the nodes of a list equal to a file of URLs
///
/// The supers check a listed node in every round, and its owner needs no follower. The command shows the changes, and
/// asks before it makes them. A second run changes nothing. A node whose row is gone leaves the pool, and gets its
/// history back if the row returns. Nodes that joined with a follower are never changed.
///
/// FILE is CSV or JSON with a column `url`, or has one URL per line. A column `id` identifies a node when its URL
/// changes. `pingward check --from FILE` tries a file without a cluster.
///
/// URLs and labels are public. Without --labels, only these columns become labels: `weight`, `country`, `country_code`,
/// `region`, `continent`, the list's present labels, and those that an active policy reads. The command fails if the
/// column of a present label is missing or unusable.
///
/// If a row is unreadable, for example by a typo, or the cluster refuses it, the node with its id or URL stays as it is.
/// The other rows apply, and the exit code is 1. The cluster refuses a new URL that seems to contain a key.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward nodes sync mirrors.csv
  pingward nodes sync status.json --list arch --labels country=country_code --dry-run
  pingward nodes sync mirrorlist --include-commented --yes

Example of a CSV file:
  url,country,weight
  https://mirror.example.org/debian/,DE,10
  http://ftp.example.net/pub/debian/,FR,1")]
pub struct SyncList {
    /// The list: CSV, JSON, or lines of URLs
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// The list's name; a cluster can have several lists
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = name)]
    list: String,
    #[command(flatten)]
    reading: ReadingOptions,
    #[command(flatten)]
    columns: ColumnOptions,
    /// Accept a file that is empty, or that drops several nodes and more than a fifth of the list
    #[arg(long)]
    allow_shrink: bool,
    #[command(flatten)]
    publicity: PublicityOptions,
    /// Show all changes, and make none
    #[arg(long)]
    dry_run: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "synced from a file")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// A super's answer, with the lines of the file in place of the indexes of rows.
struct Outcome {
    synced: ListSynced,
    skipped: SkippedLines,
    json: Value,
}

impl SyncList {
    pub async fn run(self) -> Result<(), Failure> {
        let source = ListSource::read(&self.file, &self.reading)?;
        let api = self.connection.operator_api()?;
        let file = source.into_list(&self.columns, &self.chosen_labels(&api).await?)?;
        let output = self.connection.output;

        // A super keeps the member of a row that has an id and no valid URL.
        let unreadable =
            file.unreadable_ids.iter().map(|id| ListRowBody { id: Some(id.clone()), ..ListRowBody::default() });
        let mut body = SyncListBody {
            rows: file.rows.iter().cloned().map(ListRowBody::from).chain(unreadable).collect(),
            dry_run: true,
            allow_shrink: self.allow_shrink,
            declare_public: self.publicity.declare_public,
            preview_digest: None,
            reason: self.reason.clone(),
        };

        let preview = match self.send(&api, &body, &file).await {
            Err(failure) if failure.has_code(Code::ListShrinks) => {
                // The dropped members and the skipped rows show whether the file or its reading is wrong.
                body.allow_shrink = true;
                output.explain(&self.preview_text(&self.send(&api, &body, &file).await?, &file))?;
                let hint = "nothing was changed; check that the file is complete, and then add --allow-shrink";
                return Err(Failure { hint: Some(hint.into()), ..failure });
            }
            answer => answer?,
        };

        let text = self.preview_text(&preview, &file);
        let checked_end = check_end(&api, &preview.synced, &file).await;
        if let Err(failure) = checked_end.and(self.check_label_columns(&preview.synced, &file)) {
            output.explain(&text)?;
            return Err(failure);
        }
        if self.dry_run || !has_changes(&preview.synced) {
            output.print(&preview.json, |_| text + &summary(&preview.synced))?;
            return check_complete(&preview);
        }

        self.confirm.preview(output, &text)?;
        self.confirm.ask(&format!("Change the list `{}`: {}?", self.list, counts(&preview.synced)))?;

        body.dry_run = false;
        body.preview_digest = Some(preview.synced.preview_digest.into());
        let mut done = self.send(&api, &body, &file).await.map_err(|failure| {
            let hint =
                "the sync may have been applied; it is safe to run it again, and a long list is fastest at the leader";
            if is_outcome_unknown(&failure) { Failure { hint: Some(hint.into()), ..failure } } else { failure }
        })?;

        // The first answer was lost. The digest has ensured that its changes were those of the preview.
        if done.synced.repeated {
            for name in ["changes", "label_changes"] {
                if let Some((changes, previewed)) = done.json.get_mut(name).zip(preview.json.get(name)) {
                    changes.clone_from(previewed);
                }
            }
        }

        output.print(&done.json, |_| summary(&done.synced))?;
        check_complete(&done)
    }

    /// The keys of the labels that the list has or an active policy reads; empty if `--labels` chooses them.
    async fn chosen_labels(&self, api: &ApiClient) -> Result<BTreeSet<String>, Failure> {
        if self.columns.has_labels() {
            return Ok(BTreeSet::new());
        }

        let Lists { lists, mut policy_label_keys, .. } = api.read(op::Lists).await?;
        // The weight is always chosen. Here it means that the list has weights, which an empty column must not remove.
        policy_label_keys.remove(WEIGHT);
        let present = lists.into_iter().filter(|list| list.name == self.list).flat_map(|list| list.label_keys);
        Ok(present.chain(policy_label_keys).collect())
    }

    /// Fails if nodes would lose a label because its column is missing. Only `--labels` removes a label in that way.
    fn check_label_columns(&self, preview: &ListSynced, file: &ListFile) -> Result<(), Failure> {
        let changed_keys = preview.label_changes.iter().map(|change| &change.key);
        let missing: Vec<&String> = changed_keys.filter(|key| !file.label_keys.contains(key)).collect();
        if missing.is_empty() || self.columns.has_labels() {
            return Ok(());
        }

        let remaining = if file.label_keys.is_empty() { "none".into() } else { file.label_keys.join(",") };
        Err(Failure::new(
            format!("the file has no column for these labels of the list `{}`: {}", self.list, names(&missing)),
            format!(
                "nothing was changed; restore the columns, or give a renamed one as KEY=COLUMN in --labels. To remove the \
                 labels, sync once with --labels {remaining}"
            ),
        ))
    }

    async fn send(&self, api: &ApiClient, body: &SyncListBody, file: &ListFile) -> Result<Outcome, Failure> {
        let mut json = api.send(op::SyncList(self.list.clone()), body).await?;
        let synced = decode::<ListSynced>(&json)?;
        let mut skipped = file.skipped.clone();
        for group in &synced.skipped {
            // The reader has counted the unreadable rows, which come last.
            for row in group.rows.iter().map(|row| *row as usize).filter(|row| *row < file.rows.len()) {
                file.add_skipped_row(&mut skipped, row, &group.reason, &group.text);
            }
        }

        if let Some(fields) = json.as_object_mut() {
            fields.insert("dry_run".into(), (self.dry_run || body.dry_run && has_changes(&synced)).into());
            fields.insert("skipped".into(), skipped.json());
            fields.insert("labels".into(), file.label_keys.clone().into());
            fields.insert("notes".into(), file.notes.clone().into());
        }
        Ok(Outcome { synced, skipped, json })
    }

    fn preview_text(&self, outcome: &Outcome, file: &ListFile) -> String {
        let mut text = changes_text(&outcome.synced, if self.dry_run { usize::MAX } else { SHOWN_CHANGES });
        text.extend(outcome.synced.label_changes.iter().map(|change| sentence(&change.text, 2)));
        text += &outcome.skipped.text();
        if !file.label_keys.is_empty() {
            text += &labels_text(file);
        }
        text.extend(file.notes.iter().map(|note| sentence(&format!("note: {note}"), 2)));
        text.extend(outcome.synced.warnings.iter().map(|warning| sentence(&format!("warning: {warning}"), 2)));
        text
    }
}

/// Fails if a row is unusable or a node does not follow the file, so that a timer reports it.
fn check_complete(outcome: &Outcome) -> Result<(), Failure> {
    let mut problems = Vec::from_iter(unusable_rows(&outcome.skipped));
    let ids = &outcome.synced.not_updated;
    if !ids.is_empty() {
        let nodes = pluralize(&ids.len(), "node keeps its", "nodes keep their");
        problems.push(format!("{nodes} old URL and labels: {}", names(ids)));
    }

    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::new(problems.join("; "), "correct the skipped rows, and sync again; removing a row drops its node"))
}

const fn has_changes(synced: &ListSynced) -> bool {
    synced.added + synced.returned + synced.changed + synced.dropped > 0
}

/// A table with at most `limit` changes of each kind, so that many new members cannot hide the dropped ones.
fn changes_text(synced: &ListSynced, limit: usize) -> String {
    if synced.changes.is_empty() {
        return String::new();
    }

    let mut columns = Columns::new(&["change", "name", "url"]);
    let mut hidden = 0;
    let mut changes: Vec<_> = synced.changes.iter().collect();
    changes.sort_by_key(|change| change.kind.as_str());
    for of_kind in changes.chunk_by(|one, next| one.kind == next.kind) {
        of_kind.iter().take(limit).for_each(|it| columns.row([field(&it.kind), field(&it.name), field(&it.url)]));
        hidden += of_kind.len().saturating_sub(limit);
    }

    let more = if hidden > 0 { format!("and {hidden} more, which --dry-run shows\n") } else { String::new() };
    columns.text("") + &more
}

/// Names each label with a value, so that the operator sees what becomes public.
fn labels_text(file: &ListFile) -> String {
    let label = |key: &String| match file.first_value(key) {
        Some(value) => format!("{key} (such as {})", plain::shortened(value, EXAMPLE_BYTES)),
        None => format!("{key} (empty)"),
    };
    sentence(&format!("labels: {}", file.label_keys.iter().map(label).collect::<Vec<_>>().join(", ")), 2)
}

/// Such as `3 added, 1 dropped`.
fn counts(synced: &ListSynced) -> String {
    let ListSynced { added, returned, changed, dropped, unchanged, .. } = *synced;
    let all = [
        (added, "added"),
        (returned, "returned"),
        (changed, "changed"),
        (dropped, "dropped"),
        (unchanged, "unchanged"),
    ];
    let shown = all.into_iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}"));
    shown.collect::<Vec<_>>().join(", ")
}

fn summary(synced: &ListSynced) -> String {
    let list = &synced.list;
    let members = pluralize(&synced.members, "node", "nodes");
    let line = match (has_changes(synced), synced.dry_run) {
        (false, _) => format!("nothing changed: the list `{list}` has {members}"),
        (true, true) => format!("the list `{list}` would have {members}: {}", counts(synced)),
        (true, false) => format!("the list `{list}` has {members}: {}", counts(synced)),
    };
    sentence(&line, 2)
}

#[cfg(test)]
mod tests {
    use api::members::ListChange;
    use api::typed::Typed;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn many_new_members_do_not_hide_a_dropped_one() {
        let change = |(kind, name): (&'static str, &str)| ListChange {
            kind: Typed::read(kind.into()),
            node: KEY.into(),
            name: Some(name.into()),
            url: format!("http://{name}"),
        };

        let changes = [("added", "a"), ("added", "b"), ("dropped", "c"), ("added", "d")].map(change).into();
        let synced = ListSynced {
            list: "x".into(),
            dry_run: true,
            members: 3,
            added: 3,
            dropped: 1,
            changes,
            ..ListSynced::default()
        };

        check(
            &(changes_text(&synced, 1) + &summary(&synced)),
            "
change   name  url
added    a     http://a
dropped  c     http://c
and 2 more, which --dry-run shows
the list `x` would have 3 nodes: 3 added, 1 dropped
",
        );
    }
}
