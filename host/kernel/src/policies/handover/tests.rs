use super::*;

const MINUTE_MS: u64 = 60_000;

fn schema(declaration: &str, bytes: u32) -> MemorySchema {
    MemorySchema { declaration: declaration.into(), bytes, component: Digest::of(declaration.as_bytes()) }
}

/// A slot in which two members have strikes. Its saved memory is five minutes old.
fn slot(present: MemorySchema, saved: Option<MemorySchema>) -> Memories {
    Memories {
        present: Some(PresentMemory { has_bytes: present.bytes > 0, schema: present, members_with_strikes: 2 }),
        saved: saved.map(|schema| SavedMemory { schema, age_ms: Some(5 * MINUTE_MS) }),
    }
}

#[test]
fn a_larger_memory_without_the_declaration_warns_and_names_it() {
    let handover = slot(schema("v1", 4), None).handover(schema("v2", 8));

    assert_eq!(handover.summary().unwrap(), "its memory starts empty; strikes of 2 nodes start at 0");
    assert_eq!(
        handover.warnings(),
        ["the policy does not take over the present memory `v1` (4 bytes per node), which is saved for later; \
          if it can read these bytes, set its memory schema to `v2 extends v1`"]
    );
}

#[test]
fn a_series_of_migrations_abandons_nothing() {
    let handover = slot(schema("v2 extends v1", 8), Some(schema("v1", 4))).handover(schema("v3 extends v2", 9));

    assert_eq!(
        handover.summary().unwrap(),
        "it takes over the memory of the active policy, which is up to date, padded with zeros from 8 to 9 bytes"
    );
    assert_eq!((handover.age_ms(), handover.warnings()), (Some(0), Vec::new()));
}

#[test]
fn a_policy_that_ends_a_series_of_migrations_warns_about_both_memories() {
    let warnings = slot(schema("v2 extends v1", 8), Some(schema("v1", 4))).handover(schema("", 0)).warnings();

    assert_eq!(
        warnings,
        [
            "the policy does not take over the present memory `v2` (8 bytes per node), which is saved for later",
            "the change deletes the memory `v1` (4 bytes per node) that was saved 5 min ago"
        ]
    );
}

#[test]
fn a_smaller_layout_is_told_why_its_declaration_has_no_effect() {
    let warnings = slot(schema("v1", 4), None).handover(schema("v2 extends v1", 2)).warnings();

    assert!(warnings.concat().ends_with("a layout cannot shrink, so give it at least as many bytes"), "{warnings:?}");
}

#[test]
fn restored_memory_has_an_age() {
    let handover = slot(schema("", 0), Some(schema("v1", 4))).handover(schema("v1", 4));

    assert_eq!(
        handover.summary().unwrap(),
        "its memory is restored as it was 5 min ago; strikes return to the values that were saved 5 min ago"
    );
    assert_eq!((handover.age_ms(), handover.warnings()), (Some(5 * MINUTE_MS), Vec::new()));
}

#[test]
fn a_change_that_deletes_saved_memory_warns() {
    let memories = slot(schema("", 0), Some(schema("v1", 4)));

    let warnings = memories.handover(schema("other", 0)).warnings();
    assert_eq!(warnings, ["the change deletes the memory `v1` (4 bytes per node) that was saved 5 min ago"]);
    assert!(memories.handover(schema("", 0)).warnings().is_empty(), "another config needs no place");
}

#[test]
fn a_second_migration_warns_that_it_deletes_the_result_of_the_first() {
    let second = schema("v2 extends v1", 8);
    let handover = slot(schema("v1", 4), Some(second.clone())).handover(second);

    assert_eq!(handover.source, IncomingMemory::TakenOver);
    assert_eq!(
        handover.warnings(),
        [
            "the change deletes the memory `v2` (8 bytes per node) that was saved 5 min ago; to restore that instead, set the \
          memory schema to just `v2`"
        ]
    );
}
