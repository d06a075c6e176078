//! The route that lists the policies of all slots, and its `ETag`. The submodules stage, approve, simulate and
//! activate policies, and report their decisions.

pub mod activation;
pub mod decisions;
pub mod overview;
pub mod shadow;
pub mod stage;
pub mod warnings;
mod withheld;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use api::op;
use api::policies::PoliciesView;
use api::problem::Problem;
use axum::extract::State;
use kernel::model::policies::Slot;
use kernel::rules::policies::memory::memories::Memories;
use kernel::{Digest, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use rest::parameters::DryRunQuery;
use rest::tag::{IfNoneMatch, Tag};
use rest::{Route, Served as _};

use crate::App;
use crate::conditions::Tagged;
use crate::rounds::series::SeriesQuery;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::PageDecisions::route(overview::page_decisions).query::<ReadQuery>(),
        op::Policies::route(policies).query::<ReadQuery>(),
        op::Decisions::route(decisions::decisions).query::<SeriesQuery>(),
        op::Stage::route(stage::stage).query::<stage::StageQuery>(),
        op::PolicyWarnings::route(warnings::warnings).query::<warnings::WarningsQuery>(),
        op::Activate::route(activation::activate),
        op::ActivateAll::route(activation::activate_all).query::<DryRunQuery>(),
        op::Shadow::route(shadow::report),
        op::SetShadow::route(shadow::set_shadow),
        op::AcceptPolicy::route(activation::accept_policy),
        op::Rollback::route(activation::rollback),
    ]
}

/// The `ETag` of the policies, which has two parts. `tag` is the kernel's digest of what operators have decided. The
/// variant covers other parts of the view.
///
/// `If-Match` compares only the digest, so a new variant does not make a change fail. `If-None-Match` compares both
/// parts, so a new variant gives the reader a fresh view.
pub fn etag(tag: Digest, state: &Cluster) -> Tag {
    Tag::with_variant(tag, variant(state))
}

/// A number for the parts of the view that can change while the tag stays: the progress of uploads, the interval of
/// rounds, the dates of scheduled activations, and the memories of policies.
///
/// The number is never decoded. The values are mixed only so that it changes when one of them does.
fn variant(state: &Cluster) -> u64 {
    // The interval fits into the lower 32 bits and the uploaded bytes get the upper ones, so they cannot cancel out.
    let uploaded: u64 = state.policies.uploads.values().map(|(_, bytes)| bytes.len() as u64).sum();
    let base = (uploaded << 32) + state.settings.active.interval_ms;

    let scheduled = Slot::ALL.into_iter().filter_map(|slot| state.slot(slot).row.scheduled);
    let dates = scheduled.map(|scheduled| state.round_start_ms(scheduled.round));
    let memories = Slot::OF_ROUNDS.map(|slot| memory_variant(&state.memories(slot)));
    dates.chain(memories).fold(base, u64::wrapping_add)
}

/// Covers what rounds change about the memory of a slot.
fn memory_variant(memories: &Memories) -> u64 {
    let present =
        memories.present.as_ref().map(|present| (present.has_bytes, present.members_with_strikes, present.age_ms));
    let saved: Vec<_> = memories.saved.iter().map(|saved| saved.age_ms).collect();
    BuildHasherDefault::<DefaultHasher>::default().hash_one((present, saved))
}

pub async fn policies(
    State(app): State<App>,
    known: IfNoneMatch,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<PoliciesView>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let round_ids = app.read(freshness, views::rounds_with_faults).await?.body;

    let part = app.part.clone();
    let read = app.history(
        freshness,
        move |store| {
            round_ids.into_iter().filter_map(|round| store.round(round).transpose()).collect::<Result<Vec<_>, _>>()
        },
        move |rounds, state| {
            let compiling: Vec<Digest> =
                state.policies.keys().copied().filter(|policy| part.policies.is_compiling(policy)).collect();
            let mut view = views::policies_view(state, &rounds);
            views::show_compiling(&mut view, part.node, &compiling);

            // The end of a compilation changes the answer, but not the state. So the number of compilations is mixed
            // in too. Reversed, it lands in the highest bits, where it does not cancel out the other values.
            let variant = variant(state) ^ (compiling.len() as u64).reverse_bits();
            (Tag::with_variant(state.policies_tag(), variant), view)
        },
    );
    Ok(Tagged::cacheable(read.await?, &known))
}
