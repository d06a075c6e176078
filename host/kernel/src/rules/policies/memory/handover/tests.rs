use super::*;

const MINUTE_MS: u64 = 60_000;

fn schema(declaration: &str, bytes: u32) -> MemorySchema {
    MemorySchema { declaration: declaration.into(), bytes, component: Digest::of(declaration.as_bytes()) }
}

/// A slot in which two members have strikes. Its saved memories are 5 minutes old, 10 minutes and so on.
fn slot<const N: usize>(present: MemorySchema, saved: [MemorySchema; N]) -> Memories {
    let saved = saved.into_iter().zip(1..).map(|(schema, age)| SavedMemory {
        layout: schema.into(),
        updated_round: RoundId(100 - age),
        age_ms: Some(5 * age * MINUTE_MS),
        waiting_from: None,
    });
    let present = PresentMemory {
        has_bytes: present.bytes > 0,
        layout: present.clone().into(),
        schema: present,
        members_with_strikes: 2,
        updated_round: None,
        age_ms: Some(0),
    };
    Memories { present: Some(present), saved: saved.collect(), saves_several: true }
}

impl Memories {
    fn activate(&self, declaration: &str, bytes: u32) -> Handover {
        self.handover(schema(declaration, bytes), Switch::Activation)
    }

    /// Lets a later version have used the present memory.
    fn shared_with(mut self, later: MemorySchema) -> Self {
        let present = self.present.as_mut().unwrap();
        present.layout = present.layout.fit(&later).unwrap().layout;
        self
    }
}

#[test]
fn a_larger_memory_without_the_declaration_warns_and_names_it() {
    let handover = slot(schema("v1", 4), []).activate("v2", 8);

    assert_eq!(handover.summary().unwrap(), "its memory starts empty; strikes of 2 nodes start at 0");
    assert_eq!(
        handover.warnings(),
        ["the policy does not take over the present memory `v1` (4 bytes per node), which is saved for later; \
          if it is a new version that appends fields, set its memory schema to `v2 adds to v1`"]
    );
}

#[test]
fn only_a_schema_with_a_similar_name_is_advised_to_append() {
    let warning = |name| slot(schema("credit/1", 4), []).activate(name, 8).warnings().concat();

    for name in ["credit/2", "credit", "credit-v2"] {
        assert!(warning(name).ends_with(" adds to credit/1`"), "{}", warning(name));
    }
    for name in ["streak/1", "credit-limit/1", "2"] {
        assert!(warning(name).ends_with("which is saved for later"), "{}", warning(name));
    }
}

#[test]
fn a_larger_memory_with_the_old_name_is_told_to_choose_another() {
    let warnings = slot(schema("v1", 4), []).activate("v1", 8).warnings();
    assert!(warnings.concat().ends_with("set its memory schema to `NEW_NAME adds to v1`"), "{warnings:?}");
}

#[test]
fn a_version_that_adds_fields_needs_neither_note_nor_warning() {
    let handover = slot(schema("v1", 4), []).activate("v2 adds to v1", 8);

    assert_eq!(
        handover.summary().unwrap(),
        "it takes over the memory of the active policy, which is up to date, padded with zeros from 4 to 8 bytes"
    );
    assert_eq!((handover.notes(), handover.warnings()), (Vec::new(), Vec::new()));
}

#[test]
fn a_copy_gets_a_note_and_no_warning() {
    let handover = slot(schema("v2 extends v1", 8), [schema("v1", 4)]).activate("v3 extends v2", 9);

    assert_eq!((handover.age_ms(), handover.warnings()), (Some(0), Vec::new()));
    assert_eq!(
        handover.notes(),
        [
            "the policy gets a copy of the memory `v2`: a rollback will find today's memory, and may pay its credit again; \
          if the policy only appends fields, set its memory schema to `v3 adds to v2`"
        ]
    );
}

#[test]
fn other_added_fields_replace_the_waiting_ones_after_a_warning_but_not_in_a_rollback() {
    let memories = slot(schema("v1", 4), []).shared_with(schema("v2 adds to v1", 8));

    assert!(memories.activate("v1", 4).summary().unwrap().ends_with("where the further fields of `v2` wait"));
    assert_eq!(
        memories.activate("other adds to v1", 6).warnings(),
        [
            "the change deletes the fields of `v2` (8 bytes per node) after the first 4 bytes, because `other` adds others; to \
          keep them, append its fields to the whole row, and set the memory schema to `other adds to v2`"
        ]
    );
    assert!(memories.handover(schema("other adds to v1", 6), Switch::Rollback).warnings().is_empty());
}

#[test]
fn a_smaller_layout_is_told_why_its_declaration_has_no_effect() {
    for declaration in ["v2 extends v1", "v2 adds to v1"] {
        let warnings = slot(schema("v1", 4), []).activate(declaration, 2).warnings();
        assert!(
            warnings
                .concat()
                .ends_with("a layout cannot shrink, so give it at least the size of `v1` (4 bytes per node)"),
            "{warnings:?}"
        );
    }
}

#[test]
fn restored_memory_has_an_age() {
    let handover = slot(schema("", 0), [schema("other", 1), schema("v1", 4)]).activate("v1", 4);

    assert_eq!(
        handover.summary().unwrap(),
        "its memory is restored as it was 10 min ago; strikes return to the values that were saved 10 min ago"
    );
    assert_eq!((handover.age_ms(), handover.warnings()), (Some(10 * MINUTE_MS), Vec::new()));
}

#[test]
fn an_activation_displaces_saved_strikes_or_else_the_oldest_memory() {
    let mut full = slot(schema("now", 1), [schema("a", 1), schema("b", 2), schema("c", 4)]);
    // The warning must come although the present memory is still empty, because it may fill before the switch.
    full.present.as_mut().unwrap().has_bytes = false;
    let warning = "the change deletes the memory `c` (4 bytes per node) that was saved 15 min ago";
    assert_eq!(full.activate("other", 0).warnings(), [warning]);
    assert!(full.activate("now", 1).warnings().is_empty(), "another config needs no place");
    assert!(full.activate("c", 4).warnings().is_empty(), "its place becomes free");
    assert!(full.handover(schema("other", 0), Switch::Rollback).deleted.is_empty());

    full.saved[0].layout = schema("strikes", 0).into();
    let with_strikes = full.activate("other", 0);
    assert_eq!((with_strikes.warnings(), with_strikes.deleted), (Vec::new(), vec![0]));
}

#[test]
fn an_activation_takes_the_latest_memory_and_a_rollback_its_own() {
    let second = schema("v2 extends v1", 8);
    let mut memories = slot(schema("v1", 4), [second.clone()]);

    assert_eq!(memories.handover(second.clone(), Switch::Rollback).source(), IncomingMemory::Restored);
    let handover = memories.handover(second.clone(), Switch::Activation);
    assert_eq!(handover.source(), IncomingMemory::TakenOver);
    assert_eq!(
        handover.warnings(),
        [
            "the change deletes the memory `v2` (8 bytes per node) that was saved 5 min ago; to restore that instead, set the \
          memory schema to just `v2`"
        ]
    );

    // The first version has returned with its old copy, and has failed in every round since.
    memories.present.as_mut().unwrap().updated_round = Some(RoundId(50));
    assert_eq!(memories.handover(second, Switch::Activation).source(), IncomingMemory::Restored);
}

#[test]
fn at_level_12_the_present_memory_replaces_the_saved_one() {
    let memories = Memories { saves_several: false, ..slot(schema("v2 extends v1", 8), [schema("v1", 4)]) };

    assert_eq!(
        memories.activate("", 0).warnings(),
        [
            "the policy does not take over the present memory `v2` (8 bytes per node), which is saved for later",
            "the change deletes the memory `v1` (4 bytes per node) that was saved 5 min ago"
        ]
    );
    assert_eq!(memories.activate("v3 adds to v2", 9).source(), IncomingMemory::Empty);
}
