//! Lets log filters name modules as earlier releases did. In 0.5.0 the crate `node` contained every role, and in 0.6.0
//! `supernode` contained its routes.

/// The names of modules that log, in an earlier release and today. A submodule keeps its name unless it has a row.
const ALIASES: &[(&str, &str)] = &[
    ("commands::hooks", "notify::delivery"),
    ("node::alerts", "supernode::alerts"),
    ("node::announce", "net::announce"),
    ("node::group", "supernode::group"),
    ("node::grpc", "net::grpc"),
    ("node::grpc", "supernode::grpc"),
    ("node::joining", "net::joining"),
    ("node::joining::service", "supernode::joining"),
    ("node::known_peers", "net::known_peers"),
    ("node::listen", "net::listen"),
    ("node::policy_compiler", "compiler"),
    ("node::policy_manager", "supernode::policy_manager"),
    ("node::records", "records"),
    ("node::records", "supernode::records"),
    ("node::records::directory_cache", "net::directory_cache"),
    ("node::records::record_server", "validator::record_server"),
    ("node::records::signer", "validator::signer"),
    ("node::records::signer::judge", "validator::signer::evaluate"),
    ("node::records::super_streams", "validator::super_streams"),
    ("node::rest", "rest"),
    ("node::rest", "routes"),
    ("node::rest::backup", "routes::cluster::backup"),
    ("node::rest::profile", "rest::profiling"),
    ("node::roles", "supernode::rounds"),
    ("node::roles::follower", "follower::role"),
    ("node::roles::supernode", "supernode::rounds::main_loop"),
    ("node::server", "server"),
    ("node::server::addresses", "net::addresses"),
    ("node::server::addresses", "supernode::addresses"),
    ("node::server::bootstrap", "bootstrap::start"),
    ("node::server::cluster_events", "supernode::start::cluster_events"),
    ("node::server::follower", "follower::start"),
    ("node::server::process", "supernode::reload"),
    ("node::server::supernode", "supernode::start"),
    ("node::server::validator", "validator::start"),
    ("node::shadow", "supernode::shadow"),
    ("node::statements", "supernode::statements"),
    ("node::statements::validator", "validator::statements"),
    ("node::tasks", "net::tasks"),
    ("pingward::commands::log_writer", "commands::options::log_writer"),
    ("pingward::commands::notify", "commands::owner::notify"),
    ("pingward::hooks", "commands::hooks"),
    ("pingward::hooks", "notify::delivery"),
    ("supernode::rounds::availability", "supernode::rounds::observing"),
    ("supernode::rounds::walks", "supernode::rounds::observing"),
    ("supernode::routes", "routes"),
    ("supernode::routes::backup", "routes::cluster::backup"),
    ("supernode::routes::payouts", "routes::points::payouts"),
    ("supernode::start::addresses", "supernode::addresses"),
    ("validator::signer::judge", "validator::signer::evaluate"),
];

/// Adds a directive for each module that the filter names by an alias.
pub(super) fn expand(filter: &str) -> String {
    let split = |directive: &str| directive.find(['[', '=']).unwrap_or(directive.len());
    let mut named: Vec<_> = filter.split(',').map(|directive| directive.split_at(split(directive))).collect();
    named.retain(|(target, _)| !target.is_empty());
    // The longest target applies, and of two directives with the same target the last one.
    named.sort_by_key(|(target, _)| target.len());

    let mut expanded = filter.to_owned();
    for (target, level) in named {
        for (alias, module) in ALIASES {
            // A target matches every name that begins with it.
            if let Some(rest) = target.strip_prefix(alias) {
                expanded.extend([",", module, rest, level]);
            } else if alias.starts_with(target) {
                expanded.extend([",", module, level]);
            }
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    fn logs(filter: &str, module: &str, level: Level) -> bool {
        expand(filter).parse::<Targets>().unwrap().would_enable(module, &level)
    }

    #[test]
    fn the_crate_node_stands_for_all_roles() {
        for module in ["follower::role::link", "supernode::rounds::leader", "rest::serve", "net::listen::http"] {
            assert!(logs("node=debug,warn", module, Level::DEBUG), "{module}");
        }
        assert!(!logs("node=debug,warn", "raft::group", Level::INFO));
    }

    #[test]
    fn the_crate_supernode_stands_for_its_routes_too() {
        for filter in ["supernode=debug,warn", "supernode::routes::backup=debug,warn", "node::rest=debug,warn"] {
            assert!(logs(filter, "routes::cluster::backup", Level::DEBUG), "{filter}");
        }
    }

    #[test]
    fn the_longest_target_applies_in_any_order() {
        for filter in ["node=debug,node::records=error", "node::records=error,node=debug"] {
            for module in ["records::sync", "supernode::records::hub", "validator::signer::evaluate"] {
                assert!(!logs(filter, module, Level::WARN) && logs(filter, module, Level::ERROR), "{filter} {module}");
            }
            assert!(logs(filter, "validator::statements", Level::DEBUG), "{filter}");
        }

        let filter = "error,node::roles::follower::link=debug";
        assert!(logs(filter, "follower::role::link", Level::DEBUG));
        assert!(!logs(filter, "follower::role::discovery", Level::WARN));
    }

    #[test]
    fn other_filters_stay_as_they_are() {
        for filter in ["info", "supernode::rounds::leader=debug,warn", "[round]=trace,openraft=error"] {
            assert_eq!(expand(filter), filter);
        }
    }

    #[test]
    fn every_alias_names_a_module() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let manifest: toml::Table = std::fs::read_to_string(root.join("Cargo.toml")).unwrap().parse().unwrap();
        for (_, module) in ALIASES {
            let (name, path) = module.split_once("::").unwrap_or((module, "lib"));
            // This log target differs from the path of its module.
            let name = if *module == "net::tasks" { "local" } else { name };
            let folder = manifest["workspace"]["dependencies"][name]["path"].as_str().unwrap();
            let file = format!("{folder}/src/{}.rs", path.replace("::", "/"));
            assert!(root.join(file).exists(), "{module} has moved");
        }
    }
}
