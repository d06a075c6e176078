//! What would keep a new node from starting here and now.
//!
//! `init` only warns of these, because the node may be meant for another machine, or its files may follow.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use config::{Component, Config, Role};

use super::config::{check_node, check_policy};
use crate::failure::Failure;
use crate::program::Program;

pub(super) fn find(program: &Program, config: &Config) -> Vec<Failure> {
    let mut obstacles = taken_ports(config);
    obstacles.extend(check_node(program, config).err());
    if config.role != Role::Super {
        return obstacles;
    }

    for problem in &config.missing_components {
        obstacles.push(Failure::new(&problem.message, &problem.hint));
    }
    for (slot, source) in &config.policies {
        let is_missing =
            matches!(&source.component, Component::File(file) if !config::paths::may_exist(file) || file.is_dir());
        // The defaults are valid, and compiling them would take seconds.
        if !is_missing && !config.default_policies.contains_key(slot) {
            obstacles.extend(check_policy(program, config, *slot, source).err());
        }
    }
    obstacles
}

fn taken_ports(config: &Config) -> Vec<Failure> {
    let for_nodes = if config.role == Role::Follower {
        ("follower.connect_port", SocketAddr::from((Ipv4Addr::LOCALHOST, config.connect_port)))
    } else {
        ("listen.grpc", config.grpc)
    };

    let mut taken = Vec::new();
    for (key, address) in [for_nodes, ("listen.rest", config.rest)] {
        if TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
            taken.push(Failure::new(
                format!("port {} is in use by another program", address.port()),
                format!("stop that program, or change {key} in {}", config.file.display()),
            ));
        }
    }
    taken
}
