//! Relays sealed records from a validator to a client that makes a backup.

use api::action::ActionKind;
use api::directory::parse_genesis;
use api::hint;
use api::problem::{Code, Problem};
use axum::extract::State;
use config::PeerAddress;
use kernel::NodeId;
use kernel::model::records::RecordSet;
use rest::capacity::blocking;
use rest::input::QueryParams;
use rest::requester::Requester;
use serde::Deserialize;
use utoipa::IntoParams;
use wire::records::write_import;

use crate::App;

/// Which records a backup needs, and who has them.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct BackupRecordsQuery {
    /// The public key of the validator to ask, 64 hex digits.
    pub validator: String,
    /// Ranges of sequence numbers, each as `GENESIS:FIRST-LAST`, separated by commas.
    pub records: String,
}

pub async fn backup_records(
    State(app): State<App>,
    QueryParams(query): QueryParams<BackupRecordsQuery>,
) -> Result<Vec<u8>, Problem> {
    let node = NodeId::parse(&query.validator);
    let node = node.map_err(|error| Problem::new(Code::BadQuery, format!("validator: {error}")))?;
    let wanted = parse_ranges(&query.records)
        .ok_or_else(|| Problem::new(Code::BadQuery, "records: expected GENESIS:FIRST-LAST, separated by commas"))?;

    let (cluster, validator) =
        app.peek(move |state| (state.group.cluster.clone(), state.records.validators.get(&node).cloned())).await?;
    let validator = validator.ok_or_else(|| Problem::of(Code::UnknownValidator))?;
    let address = config::parse_address(&validator.address).map_err(|_| no_records("its address is invalid"))?;
    let address = PeerAddress { key: Some(node), ..address };

    let share = Requester::current().take(&app.capacity.backups, 1);
    let _share = share.ok_or_else(|| Problem::new(Code::Busy, "other backups are being read"))?;
    let page = Box::pin(app.part.relay.page(&cluster, &address, wanted)).await;
    let page = page.map_err(|error| no_records(&error.to_string()))?;
    blocking(move || write_import(&page)).await
}

fn no_records(why: &str) -> Problem {
    Problem::new(Code::NotReady, format!("the validator sends no records: {why}")).hint(hint![
        "ask another validator; ",
        ActionKind::ListValidators,
        " shows their addresses"
    ])
}

fn parse_ranges(text: &str) -> Option<RecordSet> {
    let mut records = RecordSet::default();
    for range in text.split(',') {
        let (genesis, sequences) = range.split_once(':')?;
        let (first, last) = sequences.split_once('-')?;
        let first: u64 = first.parse().ok()?;
        let last = last.parse::<u64>().ok().filter(|last| *last >= first)?;
        records.insert(parse_genesis(genesis)?, first..=last);
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;

    use super::*;

    #[test]
    fn only_whole_ranges_are_accepted() {
        let genesis = Genesis([1; 16]);
        let wanted = RecordSet::from_iter([(genesis, 1..=3), (genesis, 7..=7)]);
        assert_eq!(parse_ranges(&format!("{genesis}:1-3,{genesis}:7-7")), Some(wanted));

        for text in [String::new(), "1-3".into(), "ab:1-3".into(), format!("{genesis}:3-1"), format!("{genesis}:1-3,")]
        {
            assert_eq!(parse_ranges(&text), None, "{text}");
        }
    }
}
