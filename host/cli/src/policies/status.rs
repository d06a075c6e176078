//! `policy status`: shows the state of each policy on the supers and validators.

use api::op;
use api::policies::{PoliciesView, PolicyView};
use clap::Args;
use commands::failure::Failure;
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, short};
use kernel::model::policies::Slot;

use super::readiness::{node_name, nodes};

/// Show each policy's state on every super, and on every validator for signing policies
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy status")]
pub struct Status {
    #[command(flatten)]
    source: ReadOptions,
}

impl Status {
    pub async fn run(self) -> Result<(), Failure> {
        let answer = self.source.api()?.get(op::Policies).await?;
        self.source.output().show(&answer, status_text)
    }
}

fn status_text(answer: &PoliciesView) -> String {
    let mut columns = Columns::new(&["slot", "place", "name", "version", "digest", "node", "state", "why"]);
    for slot in Slot::ALL {
        for policy in policies_of_slot(answer, slot) {
            for node in nodes(policy) {
                columns.row([
                    slot.name().into(),
                    field(&policy.state),
                    field(&policy.name),
                    field(&policy.version),
                    short(&policy.digest),
                    node_name(node),
                    field(&node.state),
                    field(&node.why),
                ]);
            }
        }
    }
    columns.text("no slot has a policy: nobody is paid or banned, and nothing is signed")
}

/// All policies of a slot in an answer of `/v1/policies`. The same policy may occur twice, such as staged and shadow.
pub fn policies_of_slot(answer: &PoliciesView, slot: Slot) -> Vec<&PolicyView> {
    let row = answer.slots.get(slot);
    let scheduled = row.scheduled.iter().flat_map(|scheduled| &scheduled.policy);
    [&row.active, &row.previous, &row.shadow].into_iter().flatten().chain(scheduled).chain(&row.staged).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policies::stage::tests::{node, policy};

    fn policies() -> PoliciesView {
        let mut policies = PoliciesView::default();
        policies.slots.ban.active = Some(policy("sha256:aaaaaaaa11", "active"));
        policies.slots.ban.staged.push(policy("sha256:bbbbbbbb22", "staged"));
        policies
    }

    #[test]
    fn the_status_has_a_row_for_each_super_and_policy() {
        assert_eq!(
            status_text(&policies()),
            "slot  place   name    version  digest    node      state   why\n\
         ban   active  strict  0.2.0    aaaaaaaa  super-1   ready   -\n\
         ban   active  strict  0.2.0    aaaaaaaa  9b99e3dd  failed  compile: no memory\n\
         ban   staged  strict  0.2.0    bbbbbbbb  super-1   ready   -\n\
         ban   staged  strict  0.2.0    bbbbbbbb  9b99e3dd  failed  compile: no memory\n"
        );
    }

    #[test]
    fn the_status_of_a_signing_policy_includes_validators() {
        let mut answer = PoliciesView::default();
        answer.slots.signing.active = Some(PolicyView {
            name: Some("basic".into()),
            version: Some("0.1.0".into()),
            replicas: vec![node("8a88e3dd00", Some("super-1"), "ready", None)],
            validators: vec![node("8a88e3dd00", Some("validator-1"), "waiting", None)],
            ..policy("sha256:aaaaaaaa11", "active")
        });
        assert_eq!(
            status_text(&answer),
            "slot     place   name   version  digest    node         state    why\n\
         signing  active  basic  0.1.0    aaaaaaaa  super-1      ready    -\n\
         signing  active  basic  0.1.0    aaaaaaaa  validator-1  waiting  -\n"
        );
    }
}
