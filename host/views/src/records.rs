//! The directory, and the price of a record.

mod imports;

use api::directory::{Directory, EarlierEntry, SetEntry, SuperEntry, TenureEntry, ValidatorEntry, ValidatorSet};
use api::records::{RecordFeeView, RecordRange};
use kernel::model::records::SetLimits;
use kernel::rules::records::fee::RecordFee;
use kernel::{ClusterId, NodeId, State};

pub use imports::imported_sets;

/// Builds the directory from the state. `now_ms` is ms since 1970.
pub fn directory(state: &State, now_ms: u64) -> Directory {
    let supers = state.group.seats.iter().map(|row| SuperEntry {
        node: row.holder.node.to_string(),
        name: row.holder.name.clone(),
        address: row.holder.address.clone(),
        seat: row.seat.0,
    });

    let validators = &state.records.validators;
    let set = validators.set.iter().map(|validator| ValidatorEntry {
        node: validator.node.to_string(),
        name: validator.name.clone(),
        address: validator.address.clone(),
    });

    let cluster = |genesis| ClusterId { genesis, ..state.group.cluster.clone() }.to_string();
    let earlier = validators.earlier.iter().flatten();

    Directory {
        cluster: state.group.cluster.to_string(),
        version: state.group.applied.0,
        time_ms: now_ms,
        supers: supers.collect(),
        validators: ValidatorSet {
            version: validators.version,
            quorum: state.quorum() as u64,
            set: set.collect(),
            sets: set_entries(&validators.sets, validators.limits.as_ref()),
            tenures: Some(tenure_entries(validators.limits.as_ref())),
            earlier: earlier
                .map(|incarnation| EarlierEntry {
                    cluster: cluster(incarnation.genesis),
                    sets: set_entries(&incarnation.sets, incarnation.limits.as_ref()),
                    tenures: tenure_entries(incarnation.limits.as_ref()),
                    end: incarnation.end.map(Into::into),
                    reopened: incarnation.reopened.iter().flatten().copied().collect(),
                })
                .collect(),
            sealed: RecordRange::all_of(&state.sealed_records().without(&state.given_up_records())),
            given_up: RecordRange::all_of(&state.given_up_records()),
            confirmed_ms: Some(state.clock.confirmed_ms()),
            cut_off: false,
            record_fee: Some(record_fee_view(state)),
        },
        ancestors: state.ancestors().iter().map(|genesis| cluster(*genesis)).collect(),
        closed: state.is_closed(),
    }
}

fn set_entries(sets: &[(u64, Vec<NodeId>)], limits: Option<&SetLimits>) -> Vec<SetEntry> {
    let mut entries = Vec::with_capacity(sets.len());
    for (version, keys) in sets {
        let hides_keys = limits.is_some_and(|limits| limits.hides_keys(*version));
        let keys = if hides_keys { Vec::new() } else { keys.iter().map(ToString::to_string).collect() };
        let decision = limits.and_then(|limits| limits.withdrawals.get(version));
        let withdrawn_ms = decision.filter(|it| it.is_withdrawn).map(|it| it.decided_ms);
        let reinstated_ms = decision.filter(|it| !it.is_withdrawn).map(|it| it.decided_ms);
        entries.push(SetEntry { version: *version, keys, withdrawn_ms, reinstated_ms });
    }
    entries
}

fn tenure_entries(limits: Option<&SetLimits>) -> Vec<TenureEntry> {
    let published = limits.into_iter().flat_map(SetLimits::published_tenures);
    published.map(|(sets, tenure)| TenureEntry { sets: sets.into(), tenure: tenure.into() }).collect()
}

/// The active fee.
pub fn record_fee_view(state: &State) -> RecordFeeView {
    let RecordFee { each, per_kib } = RecordFee::of(&state.policies.tariff);
    RecordFeeView { each, per_kib }
}
