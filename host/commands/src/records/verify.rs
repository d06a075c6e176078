//! Checks users' records, and statements, offline, with public keys only.

use std::path::PathBuf;

use api::directory::Directory;
use api::json::to_json;
use api::records::RecordView;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kernel::model::records::{Certificate, ProofScope};
use serde_json::Value;
use trust::{SetError, Signers};

use super::saved::file::{SavedFile, SavedRecord};
use super::saved::keys::{check_signatures, read_keys};
use super::saved::{matching_record, rebuild};
use super::submit::{LONG_FILE_HINT, read_body};
use crate::failure::Failure;
use crate::options::output::{Format, indented};
use crate::points::statement::holding_text;
use crate::text::{pluralize, print};
use authors::AuthorOptions;
use numbers::RecordNumbers;
use reliance::Reliance;
use spool::Spool;
use summary::{ProvenFacts, Summary};

mod authors;
mod numbers;
#[cfg(test)]
mod protocol_tests;
mod reliance;
mod spool;
mod statements;
mod summary;
#[cfg(test)]
mod tenure_tests;
#[cfg(test)]
pub(crate) mod tests;

const FILE_HINT: &str = "use the output of `pingward record get`, `record submit`, `record list`, `record watch` or `statement get` with --output json";

/// Check a record or a statement offline
///
/// FILE is the output of `record get`, `record submit`, `record list`, `record watch` or `statement get` with --output
/// json. With --keys, the result is "valid" only if a quorum of the validators signed. It also says by when they had seen
/// the record, and who its author is. Without --keys, the signers cannot be identified: the result is "consistent,
/// signers unknown", with exit code 1.
///
/// By default, validators sign for anybody, so only the author tells your publisher's record from a stranger's. --file
/// therefore needs --author or --any-author.
///
/// The file may have any size. For several records, the result names their sequence numbers and the gaps between them.
/// A gap is no failure. A damaged line is one, and so are two different records with one number.
///
/// An ended set of validators counts only for what it has sealed. The result names each such set that it relies on.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward validators keys > keys.new && mv keys.new keys.json
  pingward verify record.json --keys keys.json
  pingward verify receipt.json --file reading.json --author KEY --keys keys.json
  pingward statement verify statement.json --keys keys.json")]
pub struct Verify {
    /// One or more records or statements, as JSON; `-` reads standard input
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// The file with the validators' keys: the output of `pingward validators keys`
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Check that the validators have signed this file, and not refused it; a receipt of `record submit` needs it
    #[arg(long = "file", value_name = "FILE|-")]
    body: Option<PathBuf>,
    #[command(flatten)]
    author: AuthorOptions,
    #[command(flatten)]
    output: crate::options::output::OutputOptions,
}

impl Verify {
    pub fn run(self) -> Result<(), Failure> {
        let mut file = SavedFile::open(&self.file, FILE_HINT)?;
        let keys = self.keys.as_deref().map(read_keys).transpose()?.map(|(directory, _)| directory);

        match file.next_value()? {
            Some(first) if first.get("statement").is_some() => self.check_statements(first, file, keys.as_ref()),
            Some(first) => self.check_records(first, file, keys.as_ref()),
            None => Err(faults(&file).unwrap_or_else(|| file.no_records())),
        }
    }

    fn check_records(&self, first: Value, mut file: SavedFile, keys: Option<&Directory>) -> Result<(), Failure> {
        if self.body.is_some() {
            self.author.require_choice()?;
        }

        let body = self
            .body
            .as_deref()
            .map(|file| read_body(file, LONG_FILE_HINT))
            .transpose()?
            .map(|body| STANDARD.encode(body));
        let is_json = self.output.output == Format::Json;
        let mut verifier = RecordVerifier { keys, body, last: None };
        let mut summary = keys.map(Summary::new);
        let mut numbers = RecordNumbers::default();
        let mut lists = JsonLists::new();

        let mut next = Some(first);
        while let Some(value) = next {
            let verified = verifier.verify_entry(value);
            let verified =
                verified.and_then(|(saved, facts)| self.author.check(&saved.record).map(|()| (saved, facts)));
            match (verified, &mut summary) {
                (Ok((saved, facts)), Some(summary)) => {
                    if is_json {
                        lists.add(&saved.record, facts, summary.has(facts.genesis, saved.record.sequence))?;
                    }
                    numbers.add(facts.genesis, &saved.record)?;
                    summary.add(saved, facts);
                }
                (Ok(_), None) => {}
                (Err(why), _) => file.reject(why),
            }
            next = file.next_value()?;
        }

        if summary.as_ref().is_some_and(Summary::may_repeat) {
            numbers.check().map_err(|conflict| conflict.at(&file.name))?;
        }
        if let Some(refused) = summary.as_ref().filter(|summary| self.body.is_some() && summary.refused > 0) {
            return Err(refused_file(refused));
        }
        match faults(&file) {
            Some(failure) if self.body.is_some() && summary.as_ref().is_some_and(|summary| summary.count > 0) => {
                let hint = "--file belongs to one record: save that alone, with `pingward record get DIGEST --json`";
                return Err(Failure { hint: Some(hint.into()), ..failure });
            }
            Some(failure) => return Err(with_other_records(failure, summary)),
            None => {}
        }

        let summary = summary.ok_or_else(unknown_signers)?;
        if is_json { lists.print(&summary) } else { print(&summary.text()) }
    }

    fn check_statements(&self, first: Value, mut file: SavedFile, keys: Option<&Directory>) -> Result<(), Failure> {
        if self.body.is_some() {
            return Err(Failure::usage("a statement has no body", "leave out --file"));
        }
        self.author.reject_for_statement()?;

        let is_json = self.output.output == Format::Json;
        let mut texts = Spool::new(if is_json { ",\n" } else { "\n" });
        let mut count = 0_u64;
        let mut reliance = Reliance::default();

        let mut next = Some(first);
        while let Some(value) = next {
            match statements::verify(value, keys, &mut reliance) {
                Ok(view) if is_json => texts.push(&format!("    {}", indented(&to_json(&view), "    ")))?,
                Ok(view) => texts.push(&(holding_text(&view) + &statements::remarks(&view, keys)))?,
                Err(why) => file.reject(why),
            }
            count += 1;
            next = file.next_value()?;
        }

        if let Some(failure) = faults(&file) {
            return Err(failure);
        }
        let keys = keys.ok_or_else(unknown_signers)?;

        if !is_json {
            print(&format!("valid: {}\n", pluralize(&count, "statement", "statements")))?;
            reliance.lines(keys, "statement", "statements").iter().try_for_each(|line| print(&format!("{line}\n")))?;
            return texts.write_to(print);
        }

        print(&format!("{{\n  \"earlier_sets\": {},\n", indented(&reliance.to_json(keys), "  ")))?;
        print("  \"statements\": [\n")?;
        texts.write_to(print)?;
        print(&format!("\n  ],\n  \"valid\": {count}\n}}\n"))
    }
}

/// The fields of the JSON result that grow with the file.
struct JsonLists {
    digests: Spool,
    authors: Spool,
    times: Spool,
}

impl JsonLists {
    fn new() -> Self {
        Self { digests: Spool::new(",\n"), authors: Spool::new(",\n"), times: Spool::new(",\n") }
    }

    fn add(&mut self, record: &RecordView, facts: ProvenFacts, is_repeated: bool) -> Result<(), Failure> {
        let digest = &record.digest;
        self.digests.push(&format!("    \"{digest}\""))?;
        if is_repeated {
            return Ok(());
        }

        self.authors.push(&format!("    \"{digest}\": {}", to_json(&authors::proven_author(record))))?;
        self.times.push(&format!("    \"{digest}\": {}", to_json(&facts.seen_by_ms)))
    }

    /// Prints the result in parts.
    fn print(self, summary: &Summary) -> Result<(), Failure> {
        print("{\n")?;
        for (name, value) in summary.fields() {
            print(&format!("  \"{name}\": {},\n", indented(&value, "  ")))?;
        }

        print("  \"records\": [\n")?;
        self.digests.write_to(print)?;
        print("\n  ],\n  \"authors\": {\n")?;
        self.authors.write_to(print)?;
        print("\n  },\n  \"seen_by_ms\": {\n")?;
        self.times.write_to(print)?;
        print(&format!("\n  }},\n  \"valid\": {}\n}}\n", summary.count))
    }
}

/// Lists the bad entries of a file, with the hint for the first one.
fn faults(file: &SavedFile) -> Option<Failure> {
    let failure = Failure { message: file.fault_lines().join("\n  "), ..file.first_fault()?.clone() };
    Some(file.with_faults(failure).at(&file.name))
}

/// Adds what remains of a damaged file.
fn with_other_records(mut failure: Failure, summary: Option<Summary>) -> Failure {
    let Some(summary) = summary.filter(|summary| summary.count > 0) else { return failure };
    if failure.hint.as_deref() == Some(FILE_HINT) {
        failure.hint =
            Some("save the records again; `pingward record import` accepts the intact part of an export".into());
    }

    let others = pluralize(&summary.count, "other record is", "other records are");
    failure.message.push_str(&format!("\n  {others} intact\n  {}", summary.range_lines().join("\n  ")));
    summary.fields().into_iter().fold(failure, |failure, (name, value)| failure.with(name, value))
}

/// The proof is valid, but it does not vouch for the file.
fn refused_file(summary: &Summary) -> Failure {
    let message = format!("the validators have refused this file: {}", crate::client::printable(&summary.refusal));
    let failure =
        Failure::new(message, "do not use it as a signed file; `pingward policy list` shows the signing policy");
    summary
        .fields()
        .into_iter()
        .fold(failure.with("cause", "refused"), |failure, (name, value)| failure.with(name, value))
}

fn unknown_signers() -> Failure {
    Failure::new(
        "consistent, signers unknown",
        "add --keys FILE, with the output of `pingward validators keys` from a super that you trust",
    )
}

/// Completes a receipt with the body of `--file`, or compares that with the body of a record. `body` is in base64.
fn add_body(record: &mut RecordView, body: Option<&str>) -> Result<(), Failure> {
    let digest = crate::client::printable(&record.digest);
    match (body, &record.header, &record.body) {
        (None, Some(_), None) => Err(Failure::new(
            format!("{digest}: a receipt does not contain the body"),
            "add --file with the file that was submitted, and --author with the key of its publisher",
        )),
        (None, _, _) => Ok(()),
        (Some(_), None, _) => Err(Failure::new(
            format!("{digest}: the record has no header, so --file cannot be compared with it"),
            "verify the receipt of its submission, or leave out --file",
        )),
        (Some(body), _, Some(own)) if body != own => Err(Failure::new(
            format!("INVALID {digest}: its body is not the content of --file"),
            "`pingward record list --file FILE` finds the records of a file",
        )),
        (Some(_), _, Some(_)) => Ok(()),
        (Some(body), _, None) => {
            record.body = Some(body.into());
            match matching_record(record).map_err(|why| invalid(&digest, &why))? {
                Some(_) => Ok(()),
                None => Err(Failure::new(
                    format!("INVALID {digest}: the receipt does not match the content of --file"),
                    "name the file that was submitted; if you did, that file or the receipt has changed since",
                )),
            }
        }
    }
}

/// Checks that a quorum of the validators signed a record. Without keys, checks only that the record is consistent.
struct RecordVerifier<'a> {
    keys: Option<&'a Directory>,
    /// The content of `--file`, in base64.
    body: Option<String>,
    /// The last valid certificate, which the other records of its batch repeat.
    last: Option<(Certificate, ProvenFacts)>,
}

impl RecordVerifier<'_> {
    fn verify_entry(&mut self, value: Value) -> Result<(SavedRecord, ProvenFacts), Failure> {
        let mut saved = SavedRecord::parse(value).map_err(|why| Failure::new(why, FILE_HINT))?;
        add_body(&mut saved.record, self.body.as_deref())?;
        let facts = self.verify(&saved.record)?;
        Ok((saved, facts))
    }

    fn verify(&mut self, record: &RecordView) -> Result<ProvenFacts, Failure> {
        let digest = crate::client::printable(&record.digest);
        let certificate = rebuild(record).map_err(|why| invalid(&digest, &why))?.proof.certificate;
        if let Some((last, facts)) = &self.last
            && *last == certificate
        {
            return Ok(*facts);
        }

        let seen_by_ms = self.check_signers(&certificate, &digest)?;
        let signed = &certificate.attestation;
        let facts = ProvenFacts { genesis: signed.cluster.genesis, set_version: signed.set_version, seen_by_ms };
        self.last = Some((certificate, facts));
        Ok(facts)
    }

    /// Returns [`ProvenFacts::seen_by_ms`].
    fn check_signers(&self, certificate: &Certificate, digest: &str) -> Result<Option<u64>, Failure> {
        let Some(keys) = self.keys else {
            check_signatures(certificate).map_err(|why| invalid(digest, &why.to_string()))?;
            return Ok(None);
        };

        let cluster = certificate.attestation.cluster.to_string();
        if !keys.has_incarnation(&cluster) {
            let failure = invalid(digest, &format!("the record belongs to {cluster}, the keys to {}", keys.cluster));
            let hint = "if the cluster was restored since, get newer keys with `pingward validators keys`; do not trust this record until they confirm it";
            return Err(Failure { hint: Some(hint.into()), ..failure });
        }

        let signers = trust::signers_of(keys, &ProofScope::of_batch(certificate));
        let Signers { keys, quorum } = signers.map_err(|error| set_failure(error, |why| invalid(digest, why)))?;
        certificate.check(&keys, quorum).map_err(|why| invalid(digest, &why.to_string()))?;
        Ok(certificate.times.as_ref().and_then(|times| times.seen_by_ms(quorum)))
    }
}

/// `invalid` makes the failure of a proof that is not to be trusted.
fn set_failure(error: SetError, invalid: impl FnOnce(&str) -> Failure) -> Failure {
    const DISTRUST: &str = "do not trust it, and tell the cluster's operator: somebody may have the keys of that set";
    match error {
        SetError::Unknown(version) => Failure::new(
            format!("the keys file has no set of version {version}"),
            "do not trust it yet: newer keys must confirm that set; get them with `pingward validators keys`",
        ),
        SetError::Withdrawn(_) => {
            let hint = "do not trust it; `pingward changes` has the admin's reason";
            Failure { hint: Some(hint.into()), ..invalid(&error.to_string()) }
        }
        SetError::OutsideTenure(set, _) => {
            // A restore gives the set another name.
            let cure = match set.genesis {
                Some(_) => format!("an admin can run `pingward validators reopen {set}`"),
                None => "an admin can restore the cluster, and then run `pingward validators reopen`".into(),
            };
            let hint = format!("{DISTRUST}. A super on an old disk can also cause this; in that case, {cure}");
            Failure { hint: Some(hint), ..invalid(&error.to_string()) }
        }
        SetError::AfterEnd { set, .. } => {
            let hint = format!(
                "{DISTRUST}. If the old supers ran that long, an admin can run `pingward validators reopen {set} --until TIME`"
            );
            Failure { hint: Some(hint), ..invalid(&error.to_string()) }
        }
    }
}

fn invalid(digest: &str, why: &str) -> Failure {
    Failure::new(format!("INVALID {digest}: {why}"), "do not trust this record; get it again from another node")
}
