//! The policies that tests write into config files.

use config::{Component, PolicySource, builtin};
use kernel::Digest;
use kernel::model::policies::Slot;
use serde_json::json;
use server::Node;
use supernode::SuperPart;
use supernode::policy_manager::FileAlerts;

/// How a super learns of an edit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trigger {
    Start,
    Reload,
}

/// A builtin of the slot, with a config that differs for each number.
pub fn source(slot: Slot, number: u32) -> PolicySource {
    let (name, config) = match slot {
        Slot::Reward => ("reward-flat", json!({ "points_per_round": 10 + number })),
        Slot::Ban => ("ban-strikes", json!({ "ban": 5, "ban_rounds": 60 + number, "suspend": 3, "warn": 2 })),
        Slot::Signing => ("sign-basic", json!({ "max_bytes": 1000 + number })),
        Slot::Check => ("check-http", json!({ "path": format!("/{number}") })),
    };
    PolicySource { component: Component::Builtin(name.into()), config: config.to_string() }
}

pub fn bytes(component: &Component) -> Vec<u8> {
    match component {
        Component::Builtin(name) => builtin::find(name).unwrap().component.to_vec(),
        Component::File(path) => std::fs::read(path).unwrap(),
    }
}

pub fn digest(source: &PolicySource) -> Digest {
    Digest::of_policy(Digest::of(&bytes(&source.component)), Digest::of(source.config.as_bytes()))
}

pub fn file_alerts(node: &Node) -> FileAlerts {
    node.context().part::<SuperPart>().unwrap().policies.file_alerts()
}
