use super::*;
use crate::transcripts::world::{World, node, policy};
use crate::{Command, FeatureLevel, Operation, RowWrite, Settings};

fn cluster(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &["flat"]);
    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    world
}

fn row(names: &str, bytes: &str) -> LabelRow {
    LabelRow { nodes: names.split(' ').map(node).collect(), labels: [("bytes".into(), bytes.into())].into() }
}

fn set(world: &mut World, rows: &[LabelRow], removes_others: bool) -> LabelPlan {
    let plan = world.state.plan_labels(&[], rows, removes_others).unwrap();
    let reply = world.operate("hourly", Operation::SetLabelTable(plan.table().into())).reply;
    assert_eq!(reply, Ok(Reply::Changed { count: plan.changes.len() as u64 }));
    plan
}

fn read_as_number(world: &mut World, key: &str) {
    world.state.policies.for_test().by_digest.get_mut(&policy("flat")).unwrap().description.extra =
        vec![format!("number.{key}")];
}

fn bytes(world: &World) -> [Option<&str>; 3] {
    ["A", "B", "C"].map(|name| world.state.members.get(&node(name)).unwrap().label("bytes"))
}

#[test]
fn a_table_is_one_line_of_the_change_log_and_has_only_what_changes() {
    let mut world = cluster(FeatureLevel::NEWEST);
    set(&mut world, &[row("A", "1"), row("B", "2")], false);
    let plan = world.state.plan_labels(&[], &[row("A", "5"), row("B", "2")], false).unwrap();
    assert_eq!((plan.table().rows, plan.unchanged), (vec![(node("A"), vec![Some("5".into())])], 1));

    let writes = world.operate("hourly", Operation::SetLabelTable(plan.table().into())).writes;
    let lines = writes.iter().filter_map(|write| if let RowWrite::Change(line) = write { Some(line) } else { None });
    let lines: Vec<_> = lines.map(|it| format!("{} | {} | {} | {}", it.subject, it.from, it.to, it.reason)).collect();
    let key = node("A").short();
    assert_eq!(lines, [format!("labels bytes of members (1) | {key}: bytes=1 | {key}: bytes=5 | hourly")]);
    world.check_consistency();
}

#[test]
fn members_without_a_row_keep_their_labels_unless_the_request_removes_them() {
    let mut world = cluster(FeatureLevel::NEWEST);
    set(&mut world, &[row("A", "1"), row("B", "2"), row("C", "3")], false);
    assert_eq!(set(&mut world, &[row("A", "")], false).others, 2);
    assert_eq!(bytes(&world), [None, Some("2"), Some("3")]);
    set(&mut world, &[row("A", "4"), row("B", "line\nbreak")], true);
    assert_eq!(bytes(&world), [Some("4"), Some("2"), None], "the member of a skipped row stays as it is");
}

#[test]
fn a_row_that_cannot_apply_is_skipped_with_its_reason() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let skips = |world: &World, rows: &[LabelRow]| {
        let plan = world.state.plan_labels(&[], rows, false).unwrap();
        Vec::from_iter(plan.skipped.iter().map(|(at, skip)| (*at, skip.code())))
    };

    let rows = [row("Z", "1"), row("A B", "1"), row("C", "1"), row("C", "2")];
    assert_eq!(
        skips(&world, &rows),
        [(0, "unknown_node"), (1, "ambiguous_name"), (2, "repeated_node"), (3, "repeated_node")]
    );
    assert_eq!(skips(&world, &[row("A Z", "6 GB")]), []);

    read_as_number(&mut world, "bytes");
    assert_eq!(skips(&world, &[row("A", "6 GB"), row("B", "")]), [(0, "no_number")]);
}

#[test]
fn a_table_applies_whole_or_not_at_all() {
    let mut rows = ["A", "B"].map(|name| (node(name), vec![Some("1".to_owned())])).to_vec();
    rows.sort();
    let valid = LabelTable { keys: vec!["bytes".into()], rows };
    let mut invalid = valid.clone();
    invalid.rows[1].1 = vec![Some("x".repeat(200))];

    for (level, table) in [(FeatureLevel::NEWEST, invalid), (FeatureLevel::EIGHT, valid)] {
        let mut world = cluster(level);
        assert!(world.operate("", Operation::SetLabelTable(table.into())).reply.is_err());
        assert_eq!(bytes(&world), [None; 3]);
    }
}

#[test]
fn a_plan_never_leaves_old_numbers_among_new_ones() {
    let mut world = cluster(FeatureLevel::NEWEST);
    set(&mut world, &[row("A", "1"), row("B", "2")], false);
    let misnamed = [row("A", "5"), row("Z", "6")];
    assert!(!world.state.plan_labels(&[], &misnamed, false).unwrap().is_refused);
    assert!(world.state.plan_labels(&[], &misnamed, true).unwrap().is_refused, "B would lose its label");

    read_as_number(&mut world, "bytes");
    for second in [row("B", "6 GB"), row("B", "0.5"), row("B C", "6"), row("A", "6"), row("Z", "6")] {
        for removes_others in [false, true] {
            let plan = world.state.plan_labels(&[], &[row("A", "5"), second.clone()], removes_others).unwrap();
            assert!(plan.is_refused && plan.changes.is_empty(), "{second:?}");
        }
    }

    let plan = world.state.plan_labels(&[], &[row("A", "5"), row("B", "6"), row("Z", "7")], true).unwrap();
    assert_eq!((plan.changes.len(), plan.skipped.len()), (2, 1), "no member can have an old number");
}

#[test]
fn only_labels_that_a_policy_reads_are_converted() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let rows = [row("A", "5000.25"), row("B", "7")];
    set(&mut world, &rows, false);
    assert_eq!(bytes(&world), [Some("5000.25"), Some("7"), None]);

    read_as_number(&mut world, "bytes");
    let unreadable = NumberNote::Unreadable { key: "bytes".into(), count: 1, example: "5000.25".into() };
    assert_eq!(world.state.unreadable_numbers(&policy("flat")), [unreadable]);

    let plan = world.state.plan_labels(&[], &rows, false).unwrap();
    assert_eq!(plan.table().rows, [(node("A"), vec![Some("5000".into())])]);
    assert_eq!(plan.notes, [NumberNote::Rounded { key: "bytes".into(), count: 1 }]);
}

#[test]
fn numbers_under_another_key_get_a_note_and_replace_nothing() {
    let mut world = cluster(FeatureLevel::NEWEST);
    read_as_number(&mut world, "stake");
    let notes =
        |value, removes_others| world.state.plan_labels(&[], &[row("A", value)], removes_others).map(|it| it.notes);

    assert_eq!(notes("5", false), Ok(vec![NumberNote::OtherKey { given: "bytes".into(), read: "stake".into() }]));
    assert!(notes("5", true).is_err());
    assert_eq!(notes("many", true), Ok(Vec::new()));
}

#[test]
fn a_header_without_rows_ends_the_old_numbers() {
    let mut world = cluster(FeatureLevel::NEWEST);
    set(&mut world, &[row("A", "1"), row("B", "2")], false);

    let header = ["bytes".into()];
    let kept = world.state.plan_labels(&header, &[], false).unwrap();
    assert_eq!((kept.changes.len(), kept.others), (0, 2));
    assert!(world.state.plan_labels(&[], &[], true).is_err(), "no header");

    let plan = world.state.plan_labels(&header, &[], true).unwrap();
    world.operate("idle", Operation::SetLabelTable(plan.table().into())).reply.unwrap();
    assert_eq!(bytes(&world), [None; 3]);

    read_as_number(&mut world, "bytes");
    assert_eq!(world.state.plan_labels(&header, &[], true).unwrap().changes, [], "a second idle hour");
    assert!(world.state.plan_labels(&["bytes_served".into()], &[], true).is_err(), "a wrong header");
}
