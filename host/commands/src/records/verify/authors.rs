//! The authors of records: the options that require one, and the lines that name them.

use api::records::RecordView;
use clap::Args;
use kernel::NodeId;

use crate::failure::Failure;
use crate::text::pluralize;

/// The most authors that the text names. The JSON has all.
const NAMED_AUTHORS: usize = 10;

#[derive(Clone, Copy, Debug, Default, Args)]
pub(super) struct AuthorOptions {
    /// Fail unless this public key has submitted each record
    #[arg(long, value_name = "KEY", value_parser = NodeId::parse)]
    author: Option<NodeId>,
    /// With --file: accept the file from any author, as when only the time matters
    #[arg(long, conflicts_with = "author")]
    any_author: bool,
}

impl AuthorOptions {
    /// Without this, "valid" would seem to vouch for a file that anybody may have had signed.
    pub(super) fn require_choice(self) -> Result<(), Failure> {
        if self.author.is_some() || self.any_author {
            return Ok(());
        }
        Err(Failure::usage(
            "--file needs an author, because anybody may have had this file signed",
            "add --author KEY, with a public key that you have from the publisher and not from the receipt; or add \
             --any-author",
        ))
    }

    pub(super) fn reject_for_statement(self) -> Result<(), Failure> {
        match self.author {
            Some(_) => Err(Failure::usage("a statement has no author", "leave out --author")),
            None => Ok(()),
        }
    }

    /// Compares the author of a valid record with `--author`.
    pub(super) fn check(self, record: &RecordView) -> Result<(), Failure> {
        let Some(expected) = self.author else { return Ok(()) };
        let what = match proven_author(record) {
            Some(author) if author == expected.to_string() => return Ok(()),
            Some(author) => format!("has the author {author}, and not {expected}"),
            None => "is refused and has no body, so it proves no author".into(),
        };

        let hint =
            "do not take it as that author's record; get it again from the publisher, or check the key of --author";
        let failure = Failure::new(format!("the record {} {what}", record.digest), hint);
        Err(failure.with("cause", "other_author").with("author", proven_author(record)))
    }
}

/// The author of a valid record; `None` without the body, which links the author to the signed digest.
pub(super) fn proven_author(record: &RecordView) -> Option<&str> {
    record.body.is_some().then_some(record.author.as_str())
}

/// Counts the records of the first authors in a file.
#[derive(Default)]
pub(super) struct AuthorCounts {
    named: Vec<(String, u64)>,
    of_others: u64,
    unproven: u64,
}

impl AuthorCounts {
    pub(super) fn add(&mut self, record: &RecordView) {
        let Some(author) = proven_author(record) else {
            self.unproven += 1;
            return;
        };

        if let Some((_, count)) = self.named.iter_mut().find(|(known, _)| known == author) {
            *count += 1;
        } else if self.named.len() < NAMED_AUTHORS {
            self.named.push((author.into(), 1));
        } else {
            self.of_others += 1;
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (author, count) in &self.named {
            lines.push(format!("author {author}: {}", pluralize(count, "record", "records")));
        }
        if self.of_others > 0 {
            lines.push(format!("other authors: {}; --json names all", pluralize(&self.of_others, "record", "records")));
        }
        if self.unproven > 0 {
            let records = pluralize(&self.unproven, "refused record", "refused records");
            lines.push(format!("no proven author: {records} without a body"));
        }
        lines
    }
}
