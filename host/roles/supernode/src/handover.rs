//! Transfers the leadership when [the kernel's rule](kernel::rules::group::step_down) says that this leader cannot do its work.

use std::time::Duration;

use kernel::NodeId;
use kernel::rules::group::step_down::{Obstacle, OtherVoter, Situation, StepDown, StepDownWatch};
use tokio::time::{Instant, sleep};

use crate::group::Group;
use crate::records::hub::Hub;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Never returns.
pub(crate) async fn run(group: Group, node: NodeId, hub: Hub) {
    let started = Instant::now();
    let mut watch = StepDownWatch::default();

    loop {
        sleep(CHECK_INTERVAL).await;
        let leadership = *group.leadership().borrow();
        if leadership.leader != Some(node) || !leadership.ready {
            watch = StepDownWatch::default();
            continue;
        }

        let now_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let Some(StepDown { to, obstacle }) = watch.update(now_ms, &situation(&group, node, &hub)) else { continue };
        let why = match obstacle {
            Obstacle::MissingReports => "most supers answer, but their reports do not arrive",
            Obstacle::MissingValidators => "it lacks the quorum of validators that another super has",
        };
        let hint =
            "check this super's firewall and load; `pingward doctor` here and on the other nodes tests the network";
        tracing::warn!(%to, hint, "this leader hands over, because {why}");

        // A failed attempt counts too, because it also interrupts the rounds.
        hub.bulletins().note_handover();
        if let Err(error) = group.transfer_leadership(Some(to)).await {
            tracing::warn!(%error, "leadership transfer failed");
        }
    }
}

fn situation(group: &Group, node: NodeId, hub: &Hub) -> Situation {
    // A leader has always joined its group.
    let voters: Vec<raft::Member> = group.members().into_iter().flatten().filter(|member| member.voter).collect();
    let bulletins = hub.bulletins().fresh();
    let handovers = hub.bulletins().count_handovers();
    let streams = hub.streams();

    group.read(|state| {
        let answering = voters.iter().filter(|voter| voter.key != node && voter.reachable == Some(true));
        let others = answering.filter_map(|voter| {
            let bulletin = bulletins.get(&voter.key).filter(|bulletin| bulletin.can_lead)?;
            let seat = state.group.seats.iter().find(|row| row.holder.node == voter.key)?;
            Some(OtherVoter { node: voter.key, has_reported: seat.reported, quorum_for_ms: bulletin.quorum_for_ms })
        });

        Situation {
            interval_ms: state.settings.active.interval_ms,
            voters: voters.len(),
            others: others.collect(),
            lacks_quorum: !state.records.validators.set.is_empty() && streams.len() < state.quorum(),
            handovers,
        }
    })
}
