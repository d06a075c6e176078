//! The latest rounds of the nodes on the first web page. The page draws a strip for each node, which shows its
//! condition in each round, and its moves (changes of standing).

use api::members::{NodeStrip, PageRound, PageRounds, StripMove};
use api::problem::Problem;
use axum::extract::State;
use kernel::model::rounds::Condition;
use kernel::{MemberNumber, NodeId, RoundId, Standing, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use store::{Store, StoreError};

use super::overview::Tally;
use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};

const ROUNDS: usize = 50;
/// A member can move twice in a round: it returns from a penalty, and is then judged again.
const MAX_MOVES: usize = 2 * ROUNDS;

/// What the state knows about a member of the page.
struct ShownMember {
    node: NodeId,
    number: MemberNumber,
    joined: RoundId,
    standing: Standing,
}

pub async fn page_rounds(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.caches.strips.get(&app, freshness, read(&app, freshness)).await
}

async fn read(app: &App, freshness: Freshness) -> Result<ReadResponse<PageRounds>, Problem> {
    let members = app.fold_members(freshness, Tally::default(), Tally::add, shown_members).await?.body;
    app.history(freshness, move |store| read_strips(store, &members), |strips, _| strips).await
}

fn shown_members(tally: Tally, state: &Cluster) -> Vec<ShownMember> {
    let mut shown = Vec::new();
    for node in tally.named_nodes() {
        let Some(member) = state.members.get(&node) else { continue };
        let profile = &member.profile;
        shown.push(ShownMember {
            node,
            number: profile.number,
            joined: profile.joined,
            standing: member.imposed_standing(),
        });
    }
    shown
}

fn read_strips(store: &Store, members: &[ShownMember]) -> Result<PageRounds, StoreError> {
    let mut page = PageRounds::default();
    if members.is_empty() {
        return Ok(page);
    }

    let numbers: Vec<MemberNumber> = members.iter().map(|member| member.number).collect();
    let mut conditions: Vec<Vec<&'static str>> = vec![Vec::new(); members.len()];
    for head in store.rounds(None, ROUNDS)?.items {
        // History may have deleted the round meanwhile.
        let Some(record) = store.round_of_members(head.round, &numbers)? else { continue };
        page.rounds.push(PageRound { round: record.round.0, time_ms: record.now_ms });

        for (member, strip) in members.iter().zip(&mut conditions) {
            if record.round > member.joined {
                strip.push(record.facts_of(member.number).map_or(Condition::Out, |facts| facts.condition).name());
            }
        }
    }

    let Some(first) = page.rounds.first().map(|first| RoundId(first.round)) else { return Ok(page) };
    for (member, conditions) in members.iter().zip(conditions) {
        let moves = read_moves(store, member.node, first)?;
        page.nodes.insert(member.node.to_string(), NodeStrip { conditions, standing: member.standing.name(), moves });
    }
    Ok(page)
}

/// A member's moves from the round `first` on, and the last one before, which gives its standing at the start.
fn read_moves(store: &Store, node: NodeId, first: RoundId) -> Result<Vec<StripMove>, StoreError> {
    let moves = store.moves(Some(node), None, MAX_MOVES)?.items;
    let earlier = moves.partition_point(|moved| moved.round < first);

    let views = moves.iter().skip(earlier.saturating_sub(1)).map(|moved| StripMove {
        round: moved.round.0,
        from: moved.from.name(),
        to: moved.to.name(),
        until_round: moved.until.map(|until| until.0),
    });
    Ok(views.collect())
}
