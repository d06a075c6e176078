use std::collections::BTreeMap;
use std::path::Path;

use kernel::model::policies::Slot;
use kernel::{NodeId, Settings};

use super::*;
use crate::{
    Audience, Component, Config, ConfigError, DEFAULT_HISTORY_BYTES, DEFAULT_MAX_FOLLOWERS, PeerAddress, PolicyFile,
    RecordsConfig, Role, TlsFiles, explain, json, load_complete, parse, parse_address, schema, template, value,
};

mod reference;

fn read(text: &str) -> Result<Config, ConfigError> {
    read_with(text, &[])
}

fn read_with(text: &str, env: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let env: Vec<_> = env.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    parse(Path::new("lab/node.toml"), text, &env)
}

/// Checks the error message for a file with this text.
#[track_caller]
fn check(text: &str, expected: &str) {
    let error = read(text).expect_err("a problem");
    assert_eq!(error.to_string(), expected.trim_matches('\n'));
}

#[test]
fn long_rounds_shorten_the_periods_that_the_file_leaves_out() {
    let config = read("node.role = \"super\"\nround.interval_ms = 900000\nstatements.rounds = 360").unwrap();
    assert_eq!((config.settings.moves_rounds, config.settings.statement_rounds), (24, 360));
}

#[test]
fn a_role_is_the_only_required_key() {
    let config = read("[node]\nrole = \"super\"").unwrap();
    assert_eq!(config.name, "super");
    assert_eq!(config.data_dir, Path::new("lab/data"));
    assert_eq!(config.key_file, Path::new("lab/node.key"));
    assert_eq!(config.grpc.to_string(), "127.0.0.1:7001");
    assert_eq!(config.rest.to_string(), "127.0.0.1:8080");
    assert_eq!(config.settings, Settings::of_new_cluster());
    assert!(config.supers.is_empty() && config.configured_settings.is_empty() && config.warnings.is_empty());

    let ban = &config.policies[&Slot::Ban];
    assert_eq!(ban.component.to_string(), "builtin:ban-strikes");
    assert_eq!(ban.config, r#"{"ban":5,"suspend":3,"warn":2}"#);
    let signing = &config.policies[&Slot::Signing];
    assert_eq!(
        (signing.component.to_string().as_str(), signing.config.as_str()),
        ("builtin:sign-basic", r#"{"max_bytes":65536}"#)
    );

    let follower = read("[node]\nrole = \"follower\"").unwrap();
    assert_eq!(follower.connect_port, 7_101);
    assert_eq!(follower.supers[0].to_string(), "127.0.0.1:7001");
}

#[test]
fn every_default_is_valid_for_its_key() {
    for entry in schema::schema() {
        let Some(default) = &entry.default else { continue };
        let default = toml::de::DeValue::parse(default).unwrap();
        assert!(value::from_toml(entry.kind, &default).is_ok(), "{}", entry.name);
    }
}

#[test]
fn an_invalid_value_is_not_also_reported_as_missing() {
    for (text, env) in [
        ("", &[("PINGWARD_NODE__ROLE", "supper")][..]),
        ("node.role = \"follower\"\nservice.path = \"/a\"", &[("PINGWARD_SERVICE__PORT", "70000")]),
        ("node.role = \"super\"\n[rest]\ntls_cert = \"a.pem\"\ntls_key = 5", &[]),
    ] {
        let error = read_with(text, env).unwrap_err();
        assert_eq!(error.problems.len(), 1, "{error}");
    }
}

#[test]
fn an_unknown_key_is_reported_with_the_most_similar_one() {
    check(
        "[node]\nrole = \"super\"\n[round]\nintervall_ms = 1000\n",
        "
lab/node.toml:4:1: there is no key `intervall_ms` in [round]
   |
 4 | intervall_ms = 1000
   | ^^^^^^^^^^^^
   = did you mean `interval_ms`?
",
    );

    check(
        "[node]\nrole = \"super\"\ninterval_ms = 1000\n",
        "
lab/node.toml:3:1: there is no key `interval_ms` in [node]
   |
 3 | interval_ms = 1000
   | ^^^^^^^^^^^
   = `interval_ms` belongs to [round]
",
    );

    check(
        "[node]\nrole = \"super\"\n[policy.rewards]\n",
        "
lab/node.toml:3:9: there is no section [policy.rewards]
   |
 3 | [policy.rewards]
   |         ^^^^^^^
   = did you mean [policy.reward]?
",
    );

    check(
        "role = \"super\"\n[node]\nrole = \"super\"\n",
        "
lab/node.toml:1:1: there is no key `role` outside a section
   |
 1 | role = \"super\"
   | ^^^^
   = `role` belongs to [node]
",
    );
}

#[test]
fn a_wrong_type_is_reported_with_the_expected_one() {
    check(
        "[node]\nrole = \"super\"\n[round]\ninterval_ms = \"1000\"\n",
        "
lab/node.toml:4:15: `round.interval_ms` is text, expected a whole number, 500 to 3600000
   |
 4 | interval_ms = \"1000\"
   |               ^^^^^^
   = write 1000 without quotes
",
    );

    check(
        "[node]\nrole = \"super\"\n[round]\nsuspect_share_bp = 0.3\nrequire_declared_port = 1\n",
        "
lab/node.toml:4:20: `round.suspect_share_bp` is a number with a fraction, expected a whole number, 500 to 10000
   |
 4 | suspect_share_bp = 0.3
   |                    ^^^
   = basis points are hundredths of a percent: 30 % is 3000

lab/node.toml:5:25: `round.require_declared_port` is a whole number, expected true or false
   |
 5 | require_declared_port = 1
   |                         ^
",
    );

    check(
        "round = 3\n[node]\nrole = \"super\"\n",
        "
lab/node.toml:1:9: `round` is a section, found a whole number
   |
 1 | round = 3
   |         ^
   = write [round] and its keys below it
",
    );
}

#[test]
fn all_problems_are_reported_in_the_order_of_the_file() {
    let error = read_with(
        "[node]\nrole = \"supper\"\nnane = \"a\"\n[listen]\nrest = \"localhost:80\"\n[history]\nmax_bytes = 5\n",
        &[("PINGWARD_ROUND__INTERVAL", "5"), ("PINGWARD_SERVICE_HOST", "10.0.0.1")],
    )
    .unwrap_err();
    let messages: Vec<(String, String)> =
        error.problems.iter().map(|problem| (problem.message.clone(), problem.hint.clone())).collect();

    let expected = [
        ("`node.role` is `supper`", "did you mean \"super\"?"),
        ("there is no key `nane` in [node]", "did you mean `name`?"),
        ("`listen.rest` is `localhost:80`", "use an IP address: \"127.0.0.1:80\""),
        ("`history.max_bytes` is 5, out of bounds", "expected a whole number, 1048576 to 1125899906842624"),
        ("there is no key `round.interval`", "did you mean PINGWARD_ROUND__INTERVAL_MS?"),
    ];
    assert_eq!(messages, expected.map(|(what, hint)| (what.to_string(), hint.to_string())));
}

#[test]
fn a_missing_or_unknown_role_is_reported() {
    check(
        "[node]\nname = \"a\"\n",
        "
lab/node.toml: `node.role` is missing; it is the only key without a default
 = write, in a section [node]: role = \"super\", or \"follower\", \"validator\", \"bootstrap\"
",
    );

    check(
        "[node]\nrole = \"observer\"\n",
        "
lab/node.toml:2:8: `node.role` is `observer`
   |
 2 | role = \"observer\"
   |        ^^^^^^^^^^
   = expected \"super\", \"follower\", \"validator\", \"bootstrap\"
",
    );
}

#[test]
fn invalid_toml_is_reported_with_its_line() {
    let error = read("[node]\nrole = \n[round\n").unwrap_err();
    assert!(error.problems.len() >= 2, "{error}");
    assert!(error.to_string().starts_with("lab/node.toml:2:"), "{error}");
    assert!(error.problems.iter().all(|problem| problem.message.starts_with("this is not TOML: ")), "{error}");
}

#[test]
fn a_whole_number_with_a_point_gets_its_plain_form() {
    let error = read("[node]\nrole = \"super\"\n[round]\ninterval_ms = 5000.0\n").unwrap_err().to_string();
    assert!(error.contains("= write 5000 without a point"), "{error}");
}

#[test]
fn a_character_that_looks_like_another_one_is_reported_with_its_line() {
    for text in ["[node]\nrole =\u{a0}\"super\"\n", "[node]\nrole = “super”\n"] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.starts_with("lab/node.toml:2:") && error.contains("this is not TOML"), "{error}");
        assert_eq!(error.contains("curly quotes"), text.contains('“'), "{error}");
    }
}

#[test]
fn a_file_is_read_in_the_encodings_of_common_programs() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.toml");
    let text = "\u{feff}[node]\r\nrole = \"super\"\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(load(&path, &[]).unwrap().role, Role::Super);
        assert!(explain(&path, &[]).unwrap().iter().any(|value| value.key == "node.role" && value.source != "default"));
    }

    std::fs::write(&path, b"[node]\nname = \"M\xfcller\"\n").unwrap();
    let error = load(&path, &[]).unwrap_err();
    assert_eq!(error.problems[0].message, "cannot be read: line 2 is not UTF-8");
    assert_eq!(error.problems[0].hint, "save it as UTF-8");
}

#[test]
fn a_syntax_error_is_reported_once() {
    let error = read("[node]\nrole = \"super\"\n[policy.ban]\nconfig = { warn = }\n").unwrap_err();
    assert_eq!(error.problems.len(), 1, "{error}");
}

#[test]
fn variables_override_the_file() {
    let config = read_with(
        "[node]\nrole = \"super\"\n[round]\ninterval_ms = 10000\n",
        &[
            ("PINGWARD_NODE__ROLE", "follower"),
            ("PINGWARD_ROUND__INTERVAL_MS", "1_000"),
            ("PINGWARD_ROUND__REQUIRE_DECLARED_PORT", "false"),
            ("PINGWARD_CLUSTER__SUPERS", "10.0.0.1:7001, [::1]:7002"),
            ("PINGWARD_POLICY__BAN__CONFIG", r#"{"warn": 1, "ban": 4}"#),
            ("PINGWARD_POLICY__REWARD__CONFIG", "{ points_per_round = 3 }"),
            ("PINGWARD_FOLLOWER__CONNECT_PORT", "0"),
        ],
    )
    .unwrap();

    assert_eq!(
        (config.role, config.settings.interval_ms, config.settings.requires_declared_port()),
        (Role::Follower, 1_000, false)
    );
    assert_eq!(config.supers[1], PeerAddress { key: None, host: "::1".into(), port: 7_002 });
    assert_eq!(config.supers[1].to_string(), "[::1]:7002");
    assert_eq!(config.policies[&Slot::Ban].config, r#"{"ban":4,"warn":1}"#);
    assert_eq!(config.policies[&Slot::Reward].config, r#"{"points_per_round":3}"#);
    assert_eq!(
        config.configured_settings,
        [("round.interval_ms", "1000"), ("round.require_declared_port", "false")].map(|(k, v)| (k.into(), v.into()))
    );

    let error = read_with("[node]\nrole = \"super\"", &[("PINGWARD_ROUND__INTERVAL_MS", "fast")]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "environment variable PINGWARD_ROUND__INTERVAL_MS: `fast` is not valid, expected a whole number, 500 to 3600000"
    );
}

#[test]
fn a_timeout_above_half_the_interval_is_reported_at_its_line() {
    check(
        "[node]\nrole = \"super\"\n[round]\nping_timeout_ms = 501\ninterval_ms = 1000\n",
        "
lab/node.toml:4:19: round.ping_timeout_ms 501 is more than half of round.interval_ms 1000; use at most 500 or leave it out
   |
 4 | ping_timeout_ms = 501
   |                   ^^^
",
    );
    assert!(read("[node]\nrole = \"super\"\n[round]\nping_timeout_ms = 500\ninterval_ms = 1000\n").is_ok());
}

#[test]
fn conflicting_ports_are_rejected() {
    check(
        "[node]\nrole = \"follower\"\n[listen]\nrest = \"127.0.0.1:7101\"\n[follower]\nconnect_port = 7101\n",
        "
lab/node.toml:6:16: `follower.connect_port` 7101 is the port of `listen.rest` 127.0.0.1:7101
   |
 6 | connect_port = 7101
   |                ^^^^
   = one port cannot do both: change one of them, or use 0 for any free port
",
    );

    check(
        "[node]\nrole = \"super\"\n[listen]\nrest = \"0.0.0.0:7001\"\n",
        "
lab/node.toml:4:8: `listen.grpc` 127.0.0.1:7001 and `listen.rest` 0.0.0.0:7001 are the same port
   |
 4 | rest = \"0.0.0.0:7001\"
   |        ^^^^^^^^^^^^^^
   = give each its own port
",
    );
}

#[test]
fn a_node_that_joins_needs_a_super_or_a_bootstrap_node() {
    let bootstrap = "[cluster]\nbootstrap = [\"10.0.0.1:7001\"]";
    let supers = "[cluster]\nsupers = []";
    for role in ["follower", "validator"] {
        let config = read(&format!("[node]\nrole = \"{role}\"\n{bootstrap}\n")).unwrap();
        assert_eq!((config.supers.len(), config.bootstrap.len()), (0, 1), "{role}");
        let error = read(&format!("[node]\nrole = \"{role}\"\n{supers}\n")).unwrap_err();
        assert!(error.to_string().contains(&format!("a {role} must know a super")), "{error}");
    }

    let config = read(&format!("[node]\nrole = \"super\"\n{bootstrap}\n")).unwrap();
    assert!(config.warnings[0].contains("`cluster.bootstrap` is not read by a super"), "{:?}", config.warnings);

    let error = read(&format!("[node]\nrole = \"bootstrap\"\n{supers}\n")).unwrap_err();
    assert!(error.to_string().contains("a bootstrap must know a super"), "{error}");
}

#[test]
fn only_a_validator_stores_records_without_limit_by_default() {
    let records = |role: &str, more: &str| read(&format!("[node]\nrole = \"{role}\"\n{more}")).unwrap().records;
    assert_eq!(records("validator", "").keep_bytes, 0);
    assert_eq!(records("follower", "").keep_bytes, 1 << 30);
    assert_eq!(records("follower", "storage = \"memory\"").keep_bytes, 32 << 20);
    assert_eq!(records("validator", "storage = \"memory\"").keep_bytes, 0);

    let configured =
        records("validator", "[records]\nkeep_bytes = 5\nkeep = \"none\"\nraw = \"open\"\nkeep_days = 2\n");
    let expected = RecordsConfig { keep: false, keep_bytes: 5, keep_days: 2, raw_open: true, streams: 64 };
    assert_eq!(configured, expected);
}

#[test]
fn invalid_addresses_get_a_hint() {
    let key = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";
    let pinned = format!("[node]\nrole = \"follower\"\n[cluster]\nsupers = [\"{key}@a.example:1\"]\n");
    assert_eq!(read(&pinned).unwrap().supers[0].key, NodeId::parse(key).ok());

    let copied = format!(" 0x{}@ a.example:1 ", key.to_uppercase());
    assert_eq!(parse_address(&copied), parse_address(&format!("{key}@a.example:1")));

    let pinned_url = format!("{key}@https://a:1");
    for (address, hint) in [
        ("a.example", "write host:port, such as 10.0.0.1:7001"),
        ("a.example:0", "the port is a number, 1 to 65535"),
        ("::1:7001", "put an IPv6 address in brackets: [::1]:7001"),
        ("abc@a:1", "the key before @: expected 64 hex digits, found 3 characters"),
        ("8a88e3dd…@a:1", "the key before @: expected all 64 hex digits, not the first 8"),
        ("http://a:1", "remove http://"),
        (pinned_url.as_str(), "remove https://"),
        (":1", "the host is a name or an IP address"),
    ] {
        let error = read(&format!("[node]\nrole = \"follower\"\n[cluster]\nsupers = [\"{address}\"]\n")).unwrap_err();
        assert_eq!(error.problems[0].hint, hint, "{address}");
    }
}

#[test]
fn equal_policy_configs_give_equal_bytes() {
    let a = "[node]\nrole = \"super\"\n[policy.ban]\nconfig = { warn = 1, list = [1, \"a\", true], inner = { b = 2, a = 1 } }\n";
    let b = "[node]\nrole = \"super\"\n[policy.ban.config]\nlist = [1,'a',true]\nwarn = 0x1\n[policy.ban.config.inner]\na = 1\nb = 2\n";
    let expected = r#"{"inner":{"a":1,"b":2},"list":[1,"a",true],"warn":1}"#;
    for text in [a, b] {
        assert_eq!(read(text).unwrap().policies[&Slot::Ban].config, expected);
    }
    assert_eq!(json::canonical(r#" { "warn":1, "list":[1,"a",true],"inner":{"b":2,"a":1}}"#).unwrap(), expected);

    check(
        "[node]\nrole = \"super\"\n[policy.ban]\nconfig = { warn = 1.5 }\n",
        "
lab/node.toml:4:19: `policy.ban.config` has a number with a fraction; policies get whole numbers only
   |
 4 | config = { warn = 1.5 }
   |                   ^^^
   = put it in quotes if the policy reads it as text, or else use a smaller unit
",
    );

    for (text, error) in [
        ("[1]", "a policy's config is a JSON object, such as {\"warn\":2}"),
        (
            r#"{"a":{"b":[1,null]}}"#,
            "`a.b[1]` is null; a policy's config has whole numbers, text, booleans, lists and objects",
        ),
    ] {
        assert_eq!(json::canonical(text).unwrap_err().to_string(), error);
    }
}

#[test]
fn the_default_config_is_used_only_for_the_default_component() {
    let text = "[node]\nrole = \"super\"\n[policy.ban]\ncomponent = \"builtin:other\"\n";
    assert_eq!(read(text).unwrap().policies[&Slot::Ban].config, "{}");
}

#[test]
fn a_file_of_policies_names_only_the_slots_of_its_sections() {
    let text = "[node]\nname = \"a\"\n[round]\nping_timeout_ms = 8_000\n[checks]\nmode = \"enforce\"\n[policy.signing]\n\
                [policy.reward]\nconfig = { points_per_round = 7 }\n[policy.ban]\ncomponent = \"builtin:ban-uptime\"\n";
    let PolicyFile { policies, settings, node_keys } = PolicyFile::parse(Path::new("policies.toml"), text).unwrap();
    assert_eq!(settings, [("round.ping_timeout_ms", "8000".to_owned()), ("checks.mode", "enforce".into())]);
    assert_eq!(node_keys, ["node.name"]);

    let named: Vec<String> =
        policies.iter().map(|(slot, source)| format!("{slot} {} {}", source.component, source.config)).collect();
    assert_eq!(named, [r#"reward builtin:reward-flat {"points_per_round":7}"#, "ban builtin:ban-uptime {}"]);
}

#[test]
fn a_mistake_in_a_file_of_policies_does_not_pass_for_an_omitted_slot() {
    for (text, expected) in [
        ("[node]\nrole = \"super\"", "the file names no policy"),
        ("[polcy.ban]\nconfig = {}", "there is no section [polcy]"),
        ("[polcy.reward]\nconfig = {}", "did you mean [policy.reward]?"),
        ("[policy.reward]\ncomponent = \"reward-table\"", "did you mean `builtin:reward-table`?"),
        ("[policies.ban]\nconfig = {}", "there is no section [policies]"),
        ("[policy.ban]\nconfig = {}\n[reward]\nconfig = {}", "did you mean [policy.reward]?"),
        ("[policy.ban]\nconfig = {}\n[policy_reward]\nconfig = {}", "did you mean [policy.reward]?"),
        ("[policy.ban]\nconfig = {}\n[reward.policy]\nconfig = {}", "did you mean [policy.reward]?"),
        ("[policy.ban]\nconfig = {}\n[tool.other]\nkey = 1", "there is no section [tool]"),
        ("component = \"builtin:ban-uptime\"\n[policy.ban]\nconfig = {}", "no key `component` outside a section"),
        ("[policy.ban]\nconfig = {}\n[checks]\nmod = \"enforce\"", "did you mean `mode`?"),
        ("[policy.ban]\nconfig = {}\n[checks]\nmode = \"on\"", "observe"),
        ("[policy.bans]\nconfig = {}", "did you mean [policy.ban]?"),
        ("[policy.ban]\nconfg = {}", "did you mean `config`?"),
        ("[policy.check]\nconfig = { path = \"/\" }", "needs `policy.check.component`"),
        ("[policy.ban]\ncomponent = \"nowhere\"", "there is no file nowhere"),
        ("[policy.ban", "this is not TOML"),
    ] {
        let error = PolicyFile::parse(Path::new("policies.toml"), text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn a_folder_is_a_component_in_a_file_of_policies_but_not_for_a_super() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    let text = "[node]\nrole = \"super\"\n[policy.ban]\ncomponent = \"rule\"\n";
    std::fs::write(&file, text).unwrap();
    std::fs::create_dir(dir.path().join("rule")).unwrap();

    assert_eq!(
        PolicyFile::parse(&file, text).unwrap().policies[&Slot::Ban].component,
        Component::File(dir.path().join("rule"))
    );
    let error = load_complete(&file, &[]).unwrap_err().to_string();
    assert!(error.contains("rule is a folder") && error.contains("`pingward policy apply FILE`"), "{error}");
}

#[test]
fn a_component_path_is_relative_to_the_config_and_must_exist() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    std::fs::write(&file, "[node]\nrole = \"super\"\n[policy.ban]\ncomponent = \"rules/ban.wasm\"\n").unwrap();
    let error = load_complete(&file, &[]).unwrap_err();
    assert!(error.to_string().contains("node.toml:4:13: `policy.ban.component`: there is no file"), "{error}");
    // A running cluster has its policies in the log, so a missing file is no error there.
    assert_eq!(load(&file, &[]).unwrap().missing_components, error.problems);

    std::fs::create_dir(dir.path().join("rules")).unwrap();
    std::fs::write(dir.path().join("rules/ban.wasm"), "").unwrap();
    let config = load_complete(&file, &[]).unwrap();
    assert_eq!(config.policies[&Slot::Ban].component, Component::File(dir.path().join("rules/ban.wasm")));
}

#[test]
fn a_super_needs_no_restart_for_more_supers_or_for_keys_of_other_roles() {
    let before = read("node.role = 'super'").unwrap();
    let after =
        read("node.role = 'super'\ncluster.supers = ['a:1']\nrecords.keep_days = 7\nrest.public = false").unwrap();
    assert_eq!(before.keys_needing_restart(&after), ["rest.public"]);
}

#[test]
fn every_changed_node_setting_is_reported() {
    let before = read("[node]\nrole = \"super\"").unwrap();
    assert_eq!(before.changed_node_settings(&before), Vec::<&str>::new());

    let keys = schema::schema().iter().filter(|entry| entry.scope == schema::Scope::Node);
    for key in keys.map(|entry| entry.name.as_str()).filter(|key| !key.starts_with("policy.")) {
        let (section, name) = key.split_once('.').unwrap();
        let value = match key {
            "node.role" => "\"follower\"",
            "node.storage" => "\"memory\"",
            "listen.grpc" | "listen.rest" | "listen.advertise" => "\"127.0.0.1:9\"",
            "cluster.supers" => "[\"127.0.0.1:7001\"]",
            "cluster.bootstrap" => "[\"127.0.0.1:7001\"]",
            "records.keep" => "\"none\"",
            "records.raw" => "\"open\"",
            "records.keep_bytes" | "records.keep_days" | "records.streams" => "7",
            "statements.accept_until_round" => "7",
            "follower.connect_port" | "service.port" => "9",
            "follower.connect_from" => "\"ipv4\"",
            "follower.health_interval_ms" | "follower.health_timeout_ms" => "700",
            "service.path" | "service.name" => "\"other\"\nport = 9",
            "service.tls" => "true\nport = 9",
            "notify.webhook" => "\"https://chat.example.org/a\"",
            "notify.command" | "notify.kinds" | "follower.health_command" => "[\"test\"]",
            "rest.public_addresses" | "rest.public_inputs" => "true",
            "notify.audience" => "\"people\"",
            "rest.public" => "false",
            "rest.public_url" => "\"https://ward.example.org\"",
            "rest.tls_cert" => "\"a.pem\"\ntls_key = \"b.pem\"",
            "rest.tls_key" => "\"a.pem\"\ntls_cert = \"b.pem\"",
            "rest.allowed_origins" => "[\"https://dash.example.org\"]",
            "rest.trusted_proxies" => "[\"10.0.0.5\"]",
            "cluster.heartbeat_ms" | "listen.max_followers" => "100",
            "cluster.auto_join" => "true\nsupers = [\"127.0.0.1:7001\"]",
            // A reload applies them.
            "cluster.validators" | "checks.allow_networks" | "checks.allow_ports" | "rest.admin_token" => continue,
            "checks.secret_file" => continue,
            "history.max_bytes" | "history.statements_max_bytes" => "2000000000",
            "history.statements_days" | "backup.max_age_hours" => "30",
            _ => "\"other\"",
        };

        // Every role accepts every key, even if the role does not use the key.
        let role = if key == "node.role" { "" } else { "node.role = \"super\"\n" };
        let after = read(&format!("{role}[{section}]\n{name} = {value}\n"));
        let after = after.or_else(|_| read(&format!("[node]\nrole = \"super\"\n{name} = {value}\n")));
        let after = after.unwrap_or_else(|error| panic!("{key}: {error}"));
        assert!(before.changed_node_settings(&after).contains(&key), "{key}");
    }
}

#[test]
fn the_default_history_is_the_one_that_the_benchmark_judges() {
    assert_eq!(read("[node]\nrole = \"super\"\n").unwrap().history_max_bytes, DEFAULT_HISTORY_BYTES);
}

#[test]
fn the_followers_of_a_super_are_limited_to_what_the_protocol_allows() {
    let read = |line: &str| read(&format!("[node]\nrole = \"super\"\n[listen]\n{line}"));
    assert_eq!(read("").unwrap().max_followers, DEFAULT_MAX_FOLLOWERS);
    assert_eq!(DEFAULT_MAX_FOLLOWERS, Settings::default().members);
    assert_eq!(read("max_followers = 125_000").unwrap().max_followers, 125_000);
    for wrong in [0, 125_001] {
        let error = read(&format!("max_followers = {wrong}")).unwrap_err().to_string();
        assert!(error.contains("listen.max_followers") && error.contains("125000"), "{error}");
    }
}

#[test]
fn tls_needs_both_files_and_a_reload_does_not_switch_it() {
    let with = |keys: &str| read(&format!("[node]\nrole = \"super\"\n[rest]\n{keys}"));
    let plain = with("tls_cert = \"\"").unwrap();
    assert_eq!((&plain.tls, plain.public_reads, plain.admin_token), (&None, true, true));

    for (given, missing) in [("tls_cert", "tls_key"), ("tls_key", "tls_cert")] {
        let error = with(&format!("{given} = \"a.pem\"")).unwrap_err().to_string();
        assert!(error.contains(&format!("`rest.{given}` needs `rest.{missing}`")), "{error}");
    }

    let mut running = with("tls_cert = \"a.pem\"\ntls_key = \"/b.pem\"").unwrap();
    assert_eq!(running.tls, Some(TlsFiles { cert: "lab/a.pem".into(), key: "/b.pem".into() }));

    let renewed = with("tls_cert = \"c.pem\"\ntls_key = \"c.pem\"\nadmin_token = false").unwrap();
    assert!(running.changed_node_settings(&renewed).is_empty());
    running.adopt_access(&renewed);
    assert_eq!((&running.tls, running.admin_token), (&renewed.tls, false));

    running.adopt_access(&plain);
    assert_eq!(running.tls, renewed.tls);
}

#[test]
fn origins_and_proxies_are_lists_of_text() {
    let text = "[node]\nrole = \"super\"\n[rest]\nallowed_origins = [\"https://Dash.example.org/\"]\n";
    let proxies = |value: &str| vec![("PINGWARD_REST__TRUSTED_PROXIES".to_string(), value.to_string())];
    let config = parse(Path::new("node.toml"), text, &proxies("10.0.0.5, 10.1.0.0/16")).unwrap();
    assert_eq!(config.allowed_origins, ["https://dash.example.org"]);
    let networks: Vec<String> = config.trusted_proxies.iter().map(ToString::to_string).collect();
    assert_eq!(networks, ["10.0.0.5/32", "10.1.0.0/16"]);

    let error = parse(Path::new("node.toml"), text, &proxies("[\"10.0.0.5:80\"]")).unwrap_err().to_string();
    assert!(error.contains("not an IP address or a network: `10.0.0.5:80`"), "{error}");

    let error = read("[node]\nrole = \"super\"\n[rest]\nallowed_origins = \"https://a.example\"\n").unwrap_err();
    assert!(error.to_string().contains("write a list: [\"https://a.example\"]"), "{error}");
}

#[test]
fn keys_that_the_role_does_not_read_give_warnings() {
    let config =
        read("[node]\nrole = \"follower\"\n[round]\ninterval_ms = 1000\n[policy.signing]\ncomponent = \"x.wasm\"\n")
            .unwrap();
    assert_eq!(
        config.warnings,
        [
            "lab/node.toml:4: `round.interval_ms` is not read by a follower",
            "lab/node.toml:6: `policy.signing.component` is not read by a follower",
        ]
    );
}

#[test]
fn a_missing_file_gets_a_hint() {
    let error = load(Path::new("/nowhere/node.toml"), &[]).unwrap_err();
    assert!(error.to_string().contains("pingward init --role super"), "{error}");
}

fn initial_file(role: Role, chosen: &[(&str, &str)]) -> String {
    let mut values = BTreeMap::from([("node.role", format!("\"{role}\""))]);
    values.extend(chosen.iter().map(|&(key, value)| (key, value.to_owned())));
    template::render(role, values)
}

#[test]
fn the_file_that_init_writes_is_valid_with_and_without_its_examples() {
    for role in Role::ALL {
        let text = initial_file(role, &[]);
        let config = read(&text).unwrap();
        assert_eq!((config.role, config.warnings.len()), (role, 0));

        let body = text.lines().skip_while(|line| !line.is_empty());
        let lines: Vec<&str> = body.map(|line| line.strip_prefix('#').unwrap_or(line)).collect();
        let mut full = read(&lines.join("\n")).unwrap();
        assert!(full.warnings.is_empty(), "{:?}", full.warnings);
        assert_eq!(full.policies.remove(&Slot::Check).is_some(), role == Role::Super);
        assert_eq!(full.policies, config.policies);
    }
}

#[test]
fn a_section_can_be_appended_unless_one_of_its_keys_was_chosen() {
    for role in Role::ALL {
        for (section, _) in schema::SECTIONS {
            let result = read(&format!("{}[{section}]\n", initial_file(role, &[])));
            if *section == "node" {
                assert!(result.unwrap_err().to_string().contains("the file has this section or key already"));
            } else {
                assert_eq!(result.unwrap().role, role);
            }
        }
    }
}

#[test]
fn a_hook_that_init_writes_is_for_people_unless_the_user_chooses() {
    let audience = |chosen: &[(&str, &str)]| read(&initial_file(Role::Super, chosen)).unwrap().notify.audience;
    let hook = ("notify.command", "['true']");
    assert_eq!(audience(&[hook]), Audience::People);
    assert_eq!(audience(&[hook, ("notify.audience", "'programs'")]), Audience::Programs);
}

#[test]
fn the_names_of_readings_are_a_list() {
    let read = |names: &str| read(&format!("node.role = 'super'\nreadings.names = {names}"));
    assert_eq!(read("['temp', 'pm25']").unwrap().settings.reading_names.to_string(), "temp,pm25");
    assert!(read("[]").unwrap().settings.reading_names.is_empty());
    for (names, why) in [("['a,b']", "begins with a letter"), ("['a', 'a']", "twice"), ("'temp'", "write a list")] {
        let error = read(names).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}
