//! Recognises a list whose download broke off within its last row.
//!
//! Many whole files have no final line end either. So such a file is refused only if its last row loses something.

use api::kinds::LabelEffect;
use api::members::{ListChange, ListSynced};
use api::op;
use api::operation::Call;
use commands::client::ApiClient;
use commands::failure::Failure;
use kernel::base::plain;
use kernel::model::checks::Endpoint;
use kernel::rules::members::list::sync::RowEffect;

use super::list_file::{LastCell, ListFile, names};

const HINT: &str = "nothing was changed; download the file again. If it is complete, end its last line";
/// Most bytes of a stored value in a message.
const SHOWN_BYTES: usize = 200;

/// Fails if the last row lacks the cell of a label, or if its last cell is only the beginning of the stored value.
pub async fn check_end(api: &ApiClient, preview: &ListSynced, file: &ListFile) -> Result<(), Failure> {
    let removals = preview.label_changes.iter().filter(|change| change.kind == LabelEffect::Removed);
    let lost: Vec<&String> = removals.map(|change| &change.key).filter(|key| file.cut_off_keys.contains(key)).collect();
    if !lost.is_empty() {
        let message = format!("the file ends within its last row, which has no cell for {}", names(&lost));
        return Err(Failure::new(message, HINT));
    }

    let (Some(cell), Some(row)) = (&file.last_cell, file.rows.last()) else { return Ok(()) };
    // A row with an invalid URL is skipped, and fails the sync later.
    let Ok(url) = Endpoint::parse_url(&row.url, "").map(|endpoint| endpoint.to_string()) else { return Ok(()) };
    let Some(change) = earlier_member(&preview.changes, cell, &url) else { return Ok(()) };

    let mut stored = api.read(Call::by_text::<op::Node>(&change.node)).await?.node;
    let (written, stored) = match cell {
        LastCell::Url => (url, stored.endpoint),
        LastCell::Id => (row.id.clone().unwrap_or_default(), stored.list.map(|list| list.id)),
        LastCell::Label(key) => {
            // A super stores semicolons as commas.
            let value = row.labels.iter().find(|(own, _)| own == key).map(|(_, value)| value.replace(';', ","));
            (value.unwrap_or_default(), stored.labels.remove(key))
        }
    };

    let Some(stored) = stored.filter(|stored| is_beginning(&written, stored)) else { return Ok(()) };
    let stored = plain::shortened(&stored, SHOWN_BYTES);
    Err(Failure::new(format!("the file ends within its last cell, which is only the beginning of `{stored}`"), HINT))
}

/// The member that the row with this URL stood for before it was cut off.
fn earlier_member<'a>(changes: &'a [ListChange], cell: &LastCell, url: &str) -> Option<&'a ListChange> {
    let own = changes.iter().find(|change| change.url == url && change.kind != RowEffect::Dropped)?;
    let mut dropped = changes.iter().filter(|change| change.kind == RowEffect::Dropped);

    // A row that has lost a part of its identity adds a member, and drops its own.
    match (cell, own.kind == RowEffect::Added) {
        (LastCell::Url, true) => dropped.find(|change| is_beginning(url, &change.url)),
        (LastCell::Id, true) => dropped.find(|change| change.url == url),
        (LastCell::Url | LastCell::Label(_), false) => Some(own),
        (LastCell::Id, false) | (LastCell::Label(_), true) => None,
    }
}

fn is_beginning(written: &str, stored: &str) -> bool {
    stored.starts_with(written) && stored != written
}
