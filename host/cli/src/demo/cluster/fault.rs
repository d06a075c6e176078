//! Faults of the demo: nodes that are killed or stop answering, and a slow or partitioned network.

use std::collections::BTreeSet;
use std::time::Duration;

use config::Role;
use kernel::{NodeId, Standing, State};

use super::Cluster;
use crate::failure::Failure;
use crate::text::pluralize;

impl Cluster {
    /// Makes a follower disconnect and stay offline, or return.
    pub fn set_offline(&mut self, name: &str, offline: bool) {
        if let Ok(member) = self.member_mut(name) {
            member.faults.change(|faults| faults.offline = offline);
        }
    }

    /// Kills a node.
    pub async fn kill(&mut self, name: &str) -> Result<String, Failure> {
        let member = self.member_mut(name)?;
        let Some(node) = member.node.take() else {
            return Err(Failure::new(format!("{name} is killed already"), format!("`restart {name}` starts it again")));
        };

        member.context = None;
        let role = member.config.role;
        node.kill().await;

        if role == Role::Validator {
            return Ok(self.killed_validator(name));
        }
        if role != Role::Super {
            return Ok(format!(
                "killed {name}, as with kill -9: it will be warned, suspended, then banned; `restart {name}` starts \
                 it again"
            ));
        }

        let up = self.supers.iter().filter(|member| member.node.is_some()).count();
        let all = self.supers.len();
        Ok(if up > all / 2 {
            format!(
                "killed {name}, as with kill -9: {up} of {all} supers continue, without strikes; `restart {name}` \
                 starts it again"
            )
        } else {
            format!(
                "killed {name}, as with kill -9: without a majority ({up} of {supers}) there are no rounds, and no \
                 strikes, until `restart {name}`",
                supers = pluralize(&all, "super", "supers")
            )
        })
    }

    fn killed_validator(&self, name: &str) -> String {
        let up = self.validators.iter().filter(|member| member.node.is_some()).count();
        let quorum = self.read(State::quorum).unwrap_or_default();
        let all = self.validators.len();
        let again = format!("`restart {name}` starts it again");

        if up >= quorum {
            format!("killed {name}, as with kill -9: {up} of {all} validators continue, quorum {quorum}; {again}")
        } else {
            format!(
                "killed {name}, as with kill -9: records wait, because too few validators run ({up} of {all}, quorum \
                 {quorum}); {again}"
            )
        }
    }

    /// Restarts a node, or starts it again after a kill.
    pub async fn restart(&mut self, name: &str) -> Result<String, Failure> {
        let member = self.member_mut(name)?;
        if let Some(node) = member.node.take() {
            member.context = None;
            node.kill().await;
        }

        member.faults.change(|faults| faults.offline = false);
        let id = member.key.id();
        let is_super = member.config.role == Role::Super;
        let is_validator = member.config.role == Role::Validator;
        member.start().await?;

        if is_validator {
            return Ok(format!("restarted {name}: it fetches the records that it missed, and signs again"));
        }
        if is_super {
            return Ok(format!("restarted {name} from its disk: followers reconnect automatically"));
        }

        let banned = self
            .read(|state| state.members.get(&id).filter(|m| m.hot.standing == Standing::Banned).map(|m| m.hot.until));
        Ok(match banned.flatten() {
            Some(until) => format!(
                "restarted {name}: it is rejected until its ban ends after round {until}, then returns on probation"
            ),
            None => format!("restarted {name}: it answers from the next round on"),
        })
    }

    /// Delays all messages from and to a node.
    pub fn lag(&self, name: &str, delay: Duration) -> Result<String, Failure> {
        let node = self.member(name)?.key.id();
        self.network_faults.set_delay(node, delay);
        let length = kernel::base::format::exact_duration(delay.as_millis());
        Ok(match delay.as_millis() {
            0 => format!("messages from and to {name} are no longer delayed"),
            _ => format!("messages from and to {name} are delayed by {length}, until `lag {name} 0ms` or `heal`"),
        })
    }

    /// Cuts the network between these sides. Nodes that are on no side still reach all nodes. If there is only one
    /// side, it is disconnected from all other nodes.
    pub fn partition(&self, sides: &[Vec<String>]) -> Result<String, Failure> {
        let mut named_nodes = BTreeSet::new();
        let mut partitions = Vec::new();
        for side in sides {
            let mut nodes = BTreeSet::new();
            for name in side {
                let node = self.member(name)?.key.id();
                if !named_nodes.insert(node) {
                    return Err(Failure::new(format!("`{name}` is named twice"), "a node can be on one side only"));
                }
                nodes.insert(node);
            }
            partitions.push(nodes);
        }

        let supers = self.supers.len();
        let count_supers =
            |nodes: &BTreeSet<NodeId>| self.supers.iter().filter(|m| nodes.contains(&m.key.id())).count();
        let named: usize = partitions.iter().map(count_supers).sum();
        let rest = supers - named;
        // Supers on no side reach every side. But if there is only one side, they are the other side.
        let largest_side = partitions.iter().map(count_supers).max();
        let most = match largest_side {
            Some(count) if partitions.len() == 1 => count.max(rest),
            Some(count) => count + rest,
            None => 0,
        };

        self.network_faults.partition(partitions);

        let names = sides.iter().map(|side| side.join(", ")).collect::<Vec<_>>().join(" | ");

        let outcome = if most > supers / 2 {
            "the side with a majority of the supers continues"
        } else {
            "no side has a majority of the supers, so no rounds are settled"
        };
        let change = if sides.len() == 1 {
            format!("{names} disconnected from all other nodes")
        } else {
            format!("network partitioned into {names}")
        };
        Ok(format!("{change}: {outcome}, until `heal`"))
    }

    /// Ends all partitions and delays.
    pub fn heal(&self) -> String {
        let had_faults = self.network_faults.heal();
        if had_faults { "the network is whole again".into() } else { "the network had no faults".into() }
    }
}
