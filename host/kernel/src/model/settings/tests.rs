use super::*;

/// The position, name and feature level of each key. Supers of several releases must agree on them, so no line may change.
const PINNED: &[(u64, &str, u32)] = &[
    (0, "round.interval_ms", 0),
    (1, "round.ping_timeout_ms", 0),
    (2, "round.second_ping_bp", 0),
    (3, "round.grace_rounds", 0),
    (4, "round.observers", 0),
    (5, "round.require_declared_port", 0),
    (6, "round.suspect_share_bp", 0),
    (7, "round.suspect_min", 0),
    (8, "guard.disagree_share_bp", 0),
    (9, "guard.disagree_min", 0),
    (10, "guard.suspect_rounds", 0),
    (11, "guardrails.members", 0),
    (12, "guardrails.rows_factor", 0),
    (13, "guardrails.joins_round", 0),
    (14, "guardrails.joins_group_round", 0),
    (15, "guardrails.group_members", 0),
    (16, "guardrails.probation_rounds", 0),
    (17, "guardrails.ban_rounds_max", 0),
    (18, "guardrails.forget_days", 0),
    (19, "guardrails.bans_round_bp", 0),
    (20, "guardrails.bans_round_min", 0),
    (21, "guardrails.moves_bp", 0),
    (22, "guardrails.moves_min", 0),
    (23, "guardrails.moves_rounds", 0),
    (24, "guardrails.points_member", 0),
    (25, "guardrails.wallet_fee", 0),
    (26, "guardrails.tariff_max", 0),
    (27, "policy_limits.fuel_base", 0),
    (28, "policy_limits.fuel_member", 0),
    (29, "policy_limits.memory_base_bytes", 0),
    (30, "policy_limits.memory_member_bytes", 0),
    (31, "policy_limits.output_base_bytes", 0),
    (32, "policy_limits.deadline_ms", 0),
    (33, "policy_limits.log_bytes", 0),
    (34, "policy_limits.state_bytes", 0),
    (35, "policy_limits.delta_base_bytes", 0),
    (36, "policy_limits.delta_member_bytes", 0),
    (37, "policy_limits.return_faults", 0),
    (38, "guardrails.notice_rounds", 0),
    (39, "guardrails.notice_always", 0),
    (40, "records.batch_bytes", 0),
    (41, "records.batch_records", 0),
    (42, "records.batch_ms", 0),
    (43, "records.pending_bytes", 0),
    (44, "records.pending_batches", 0),
    (45, "records.handed_out", 0),
    (46, "records.digests", 0),
    (47, "records.certificates", 0),
    (48, "records.turn_ms", 0),
    (49, "records.stuck_turns", 0),
    (50, "records.quorum", 0),
    (51, "statements.rounds", 3),
    (52, "forecast.prior_failures_milli", 3),
    (53, "forecast.prior_hours_milli", 3),
    (54, "guardrails.maintenance_minutes", 3),
    (55, "checks.mode", 5),
    (56, "checks.timeout_ms", 5),
    (57, "cluster.admission", 5),
    (58, "payouts.addresses", 6),
    (59, "payouts.hide_addresses", 6),
];

#[test]
fn each_key_keeps_its_position_and_its_level() {
    let keys: Vec<_> = Settings::KEYS.iter().map(|key| (key.position, key.name, key.feature().level().0)).collect();
    assert_eq!(keys, PINNED, "add a new key to `PINNED`, with a level that no release has");
}

#[test]
fn no_key_gains_a_word() {
    let words: Vec<_> = Settings::KEYS.iter().map(|key| key.words).filter(|words| !words.is_empty()).collect();
    let pinned: [&[&str]; 3] = [&["off", "observe", "enforce"], &["open", "invited", "local"], &["any", "ethereum"]];
    assert_eq!(words, pinned, "earlier releases refuse a new word, so `settings_with` must ask for its feature");
}

#[test]
fn each_key_keeps_its_purpose() {
    let names = |purpose| Settings::keys_for(purpose).map(|key| key.name).collect::<Vec<_>>();
    assert_eq!(names(Purpose::Period), ["guardrails.probation_rounds", "guardrails.moves_rounds", "statements.rounds"]);
    assert_eq!(names(Purpose::Timeout), ["round.ping_timeout_ms", "checks.timeout_ms"]);
    assert_eq!(names(Purpose::Privacy), ["cluster.admission", "payouts.hide_addresses"]);

    // A slot stores its raised limits in this order.
    let limits = [
        (FaultKind::Points, "guardrails.points_member"),
        (FaultKind::Fuel, "policy_limits.fuel_base"),
        (FaultKind::Fuel, "policy_limits.fuel_member"),
        (FaultKind::Memory, "policy_limits.memory_base_bytes"),
        (FaultKind::Memory, "policy_limits.memory_member_bytes"),
        (FaultKind::Output, "policy_limits.output_base_bytes"),
        (FaultKind::Deadline, "policy_limits.deadline_ms"),
        (FaultKind::Log, "policy_limits.log_bytes"),
        (FaultKind::Delta, "policy_limits.delta_base_bytes"),
        (FaultKind::Delta, "policy_limits.delta_member_bytes"),
    ];
    assert_eq!(Settings::limit_keys().collect::<Vec<_>>(), limits);
}

#[test]
fn defaults_are_within_their_own_bounds_and_fit_together() {
    let settings = Settings::of_new_cluster();
    settings.check().unwrap();
    for key in Settings::KEYS {
        assert!(key.default == 0 || (key.min..=key.max).contains(&key.default), "{}", key.name);
        assert_eq!(settings.number(key.name), Some(key.default));
    }
    assert_eq!(settings.timeout_ms(), 2_000);
    assert_eq!(settings.longest_ban_rounds(), 259_200);
}

#[test]
fn an_invalid_value_changes_nothing() {
    let mut settings = Settings::default();
    for (name, value, error) in [
        ("round.intervall_ms", "1000", SettingError::Unknown { near: Some("round.interval_ms".into()) }),
        ("zzz", "1", SettingError::Unknown { near: None }),
        ("round.interval_ms", "fast", SettingError::Type { expected: "a whole number".into() }),
        ("round.ping_timeout_ms", "49", SettingError::Range { min: 50, max: 1_800_000 }),
        ("round.interval_ms", "1", SettingError::Range { min: 500, max: 3_600_000 }),
        ("round.require_declared_port", "1", SettingError::Type { expected: "true or false".into() }),
    ] {
        assert_eq!(settings.set(name, value), Err(error), "{name}");
    }
    assert!(matches!(settings.set("round.ping_timeout_ms", "5001"), Err(SettingError::Conflict { .. })));
    assert_eq!(settings, Settings::default());

    settings.set("round.interval_ms", "60_000").unwrap();
    settings.set("round.ping_timeout_ms", "50").unwrap();
    settings.set("round.ping_timeout_ms", "0").unwrap();
    settings.set("round.require_declared_port", "false").unwrap();
    settings.set("accept_versions", ">=0.1, <0.3").unwrap();
    assert_eq!((settings.interval_ms, settings.requires_declared_port()), (60_000, false));
}
