//! Describes a [`Handover`] to the operator.

use super::{Handover, IncomingMemory, Source};
use crate::base::format::{format_duration, pluralize};
use crate::model::policies::MemorySchema;
use crate::model::policies::memory::layout::FitKind;
use crate::model::policies::memory::schema::{ADDS_TO, EXTENDS};
use crate::rules::policies::memory::memories::{PresentMemory, SavedMemory};

impl IncomingMemory {
    pub const fn text(self) -> &'static str {
        match self {
            Self::TakenOver => "it takes over the memory of the active policy",
            Self::Restored => "its memory is restored",
            Self::Empty => "its memory starts empty",
        }
    }
}

impl Handover {
    /// Says which memory and strikes the policy gets, and how old they are. `None` if it has no memory, and no strike changes.
    pub fn summary(&self) -> Option<String> {
        let parts = self.memory_text().into_iter().chain(self.strikes_text());
        parts.reduce(|memory, strikes| format!("{memory}; {strikes}"))
    }

    fn memory_text(&self) -> Option<String> {
        let mut text = String::from(self.incoming_memory()?.text());
        let Some((source, fit)) = &self.taken else { return Some(text) };

        if *source == Source::Present && self.age_ms() == Some(0) {
            text += ", which is up to date";
        } else {
            text += &format!(" as it was {}", when(self.age_ms()));
        }

        let bytes = self.incoming.as_ref()?.bytes;
        if self.waiting_fields.is_some() {
            text += ", with the added fields that have waited for it";
        } else if fit.kept_bytes < bytes {
            text += &format!(", padded with zeros from {} to {bytes} bytes", fit.kept_bytes);
        } else if fit.kept_bytes > bytes {
            text += &format!(", where the further fields of `{}` wait", fit.layout.newest.name());
        }
        Some(text)
    }

    fn strikes_text(&self) -> Option<String> {
        let reset = self.strikes_reset();
        // Saved memory without bytes consists of strikes, which return even if no member has one now.
        let has_only_strikes = self.incoming_memory().is_none();
        match self.source() {
            IncomingMemory::Restored if reset > 0 || has_only_strikes => {
                Some(format!("strikes return to the values that were saved {}", when(self.age_ms())))
            }
            IncomingMemory::Empty if reset > 0 => {
                Some(format!("strikes of {} start at 0", pluralize(&reset, "node", "nodes")))
            }
            IncomingMemory::TakenOver | IncomingMemory::Restored | IncomingMemory::Empty => None,
        }
    }

    /// What the operator should know, although nothing is lost.
    pub fn notes(&self) -> Vec<String> {
        self.copy_note().into_iter().collect()
    }

    fn copy_note(&self) -> Option<String> {
        self.taken.as_ref().filter(|(_, fit)| fit.kind == FitKind::Copies && fit.kept_bytes > 0)?;
        let incoming = self.incoming.as_ref()?;
        let old = self.taken_layout()?.schemas().rfind(|schema| incoming.declares(schema))?.name();

        let note = format!(
            "the policy gets a copy of the memory `{old}`: a rollback will find today's memory, and may pay its credit again"
        );
        if !self.before.saves_several {
            return Some(note);
        }
        let declaration = format!("{}{ADDS_TO}{old}", incoming.name());
        Some(format!("{note}; if the policy only appends fields, set its memory schema to `{declaration}`"))
    }

    /// One warning for each memory that the change abandons. Strikes alone cause none: a real network always has some, and
    /// the summary names them.
    pub fn warnings(&self) -> Vec<String> {
        let deleted = self.deleted.iter().filter_map(|at| self.deletion_warning(self.before.saved.get(*at)?));
        self.unused_warning().into_iter().chain(self.replacement_warning()).chain(deleted).collect()
    }

    fn unused_warning(&self) -> Option<String> {
        let is_taken_over = self.source() == IncomingMemory::TakenOver;
        let present = self.before.present.as_ref().filter(|present| present.has_bytes && !is_taken_over)?;
        let warning =
            format!("the policy does not take over the present memory {}, which is saved for later", present.schema);

        Some(match self.advice_for(present) {
            Some(advice) => format!("{warning}; {advice}"),
            None => warning,
        })
    }

    /// How the policy could take over the present memory.
    fn advice_for(&self, present: &PresentMemory) -> Option<String> {
        let incoming = self.incoming.as_ref()?;
        let is_too_large = |older: &&MemorySchema| incoming.declares(older) && incoming.bytes < older.bytes;
        if let Some(older) = present.layout.schemas().find(is_too_large) {
            return Some(format!("a layout cannot shrink, so give it at least the size of {older}"));
        }
        let may_append = incoming.bytes >= present.schema.bytes && incoming.resembles(&present.schema);
        if self.source() != IncomingMemory::Empty || !may_append {
            return None;
        }

        let has_used_name = present.layout.schemas().any(|schema| schema.name() == incoming.name());
        let new = if has_used_name { "NEW_NAME" } else { incoming.name() };
        let relation = if self.before.saves_several { ADDS_TO } else { EXTENDS };
        let old = present.schema.name();
        Some(format!("if it is a new version that appends fields, set its memory schema to `{new}{relation}{old}`"))
    }

    fn replacement_warning(&self) -> Option<String> {
        let replaced = self.replaced_fields().filter(|_| !self.saves_replaced_fields)?;
        let kept_bytes = self.taken.as_ref()?.1.kept_bytes;
        let new = self.incoming.as_ref()?.name();
        Some(format!(
            "the change deletes the fields of {replaced} after the first {}, because `{new}` adds others; to keep them, \
             append its fields to the whole row, and set the memory schema to `{new}{ADDS_TO}{}`",
            pluralize(&kept_bytes, "byte", "bytes"),
            replaced.name()
        ))
    }

    fn deletion_warning(&self, saved: &SavedMemory) -> Option<String> {
        let schema = &saved.layout.newest;

        // The bytes are not lost if a series of migrations has passed them on.
        let has_successor = self.before.present.as_ref().is_some_and(|present| present.schema.declares(schema));
        let is_passed_on = has_successor && self.source() == IncomingMemory::TakenOver && saved.waiting_from.is_none();
        if schema.bytes == 0 || is_passed_on {
            return None;
        }
        let warning = format!("the change deletes the memory {schema} that was saved {}", when(saved.age_ms));

        // After a rollback, the older version has gone on with its own memory, and a second migration copies that.
        if self.incoming.as_ref().is_some_and(|incoming| incoming.is_same(schema)) {
            return Some(format!(
                "{warning}; to restore that instead, set the memory schema to just `{}`",
                schema.name()
            ));
        }
        Some(warning)
    }
}

fn when(age_ms: Option<u64>) -> String {
    match age_ms {
        Some(age_ms) => format!("{} ago", format_duration(age_ms)),
        None => "before the last upgrade".into(),
    }
}
