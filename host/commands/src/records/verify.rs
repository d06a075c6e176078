//! Checks users' records, and statements, offline, with public keys only.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use api::directory::Directory;
use api::view::{RecordView, Submitted};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kernel::{LogIndex, NodeId};
use serde_json::Value;

use super::saved::rebuild;
use super::submit::read_body;
use crate::failure::Failure;
use crate::files::read_text;
use crate::text::{pluralize, time};

#[cfg(test)]
mod protocol_tests;
mod statements;
#[cfg(test)]
mod tests;

/// Maximum size of a file, which may contain many records in base64 with their certificates.
const FILE_BYTES: u64 = 256 << 20;

const FILE_HINT: &str = "use the output of `pingward record get`, `record submit`, `record list`, `record watch` or `statement get` with --output json";

/// Check a record or a statement offline
///
/// FILE is the output of `record get`, `record submit`, `record list`, `record watch` or `statement get` with --output
/// json. With --keys, the result is "valid" only if a quorum of the validators signed. It also says by when they had seen
/// the record. Without --keys, the signers cannot be identified: the result is "consistent, signers unknown", with exit
/// code 1.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward validators keys > keys.json
  pingward verify record.json --keys keys.json
  pingward verify receipt.json --file reading.json --keys keys.json
  pingward statement verify statement.json --keys keys.json")]
pub struct Verify {
    /// One or more records or statements, as JSON
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The file with the validators' keys: the output of `pingward validators keys`
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Check that this file is the record's body; a receipt of `record submit` needs it
    #[arg(long = "file", value_name = "FILE|-")]
    body: Option<PathBuf>,
    #[command(flatten)]
    output: crate::options::output::OutputOptions,
}

impl Verify {
    pub fn run(self) -> Result<(), Failure> {
        let text = read_text(&self.file, "the file", FILE_BYTES, FILE_HINT)?;
        if statements::is_statement(&text) {
            return self.check_statements(&text);
        }
        let mut records = parse_records(&self.file, &text)?;
        let body = self.body.as_deref().map(read_body).transpose()?.map(|body| STANDARD.encode(body));
        let keys = self.keys.as_deref().map(read_keys).transpose()?;
        let mut times = Vec::new();
        for record in &mut records {
            add_body(record, body.as_deref())?;
            times.push(verify_record(record, keys.as_ref())?);
        }
        keys.ok_or_else(unknown_signers)?;
        let digests: Vec<&String> = records.iter().map(|record| &record.digest).collect();
        let seen_by_ms: BTreeMap<_, _> = digests.iter().zip(&times).collect();
        let answer = serde_json::json!({ "valid": records.len(), "records": digests, "seen_by_ms": seen_by_ms });
        self.output.print(&answer, |_| records_text(&records, &times))
    }

    fn check_statements(&self, text: &str) -> Result<(), Failure> {
        if self.body.is_some() {
            return Err(Failure::usage("a statement has no body", "leave out --file"));
        }
        let keys = self.keys.as_deref().map(read_keys).transpose()?;
        let all = statements::verify(text, keys.as_ref())?;
        keys.ok_or_else(unknown_signers)?;
        let answer = serde_json::json!({ "valid": all.len(), "statements": all });
        let texts: Vec<String> = all.iter().map(super::statement::holding_text).collect();
        let count = pluralize(&all.len(), "statement", "statements");
        self.output.print(&answer, |_| format!("valid: {count}\n{}", texts.join("\n")))
    }
}

fn unknown_signers() -> Failure {
    Failure::new(
        "consistent, signers unknown",
        "add --keys FILE, with the output of `pingward validators keys` from a super that you trust",
    )
}

/// Describes valid records. `times` has the result of [`verify_record`] for each.
fn records_text(records: &[RecordView], times: &[Option<u64>]) -> String {
    const NO_TIME: &str = "a release before 0.10.0 has sealed or stored";
    // The text has whole seconds, and must not claim an earlier time than the signatures prove.
    let seen = times.iter().flatten().max().map(|ms| time(ms.saturating_add(999)));
    let [one] = records else {
        let timed = times.iter().flatten().count();
        let mut text = format!("valid: {}\n", pluralize(&records.len(), "record", "records"));
        text.extend(seen.map(|seen| format!("a quorum had seen {timed} of them by {seen}\n")));
        if timed < records.len() {
            let untimed = pluralize(&(records.len() - timed), "record proves", "records prove");
            text.push_str(&format!("{untimed} no time: {NO_TIME} them\n"));
        }
        return text;
    };
    let signers = one.certificate.as_ref().map(super::record::signers).unwrap_or_default();
    let mut text = format!("valid: {} by {signers}, sequence {}\n", one.state, one.sequence);
    text.push_str(&match seen {
        Some(seen) => format!("a quorum had seen it by {seen}\n"),
        None => format!("it proves no time: {NO_TIME} it\n"),
    });
    if one.body.is_none() {
        text.push_str("without the body, it proves the refusal of this digest, but not the author\n");
    }
    text
}

/// Completes a receipt with the body of `--file`, or compares that with the body of a record. `body` is in base64.
fn add_body(record: &mut RecordView, body: Option<&str>) -> Result<(), Failure> {
    let digest = crate::client::printable(&record.digest);
    match (body, &record.header, &record.body) {
        (None, Some(_), None) => Err(Failure::new(
            format!("{digest}: a receipt does not contain the body"),
            "add --file with the file that was submitted",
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
        (Some(body), _, _) => {
            record.body = Some(body.into());
            Ok(())
        }
    }
}

/// Checks that a quorum of the validators signed a record. Without keys, checks only that the record is consistent.
/// Returns the time by which a quorum had seen it, if the record proves one.
fn verify_record(record: &RecordView, keys: Option<&Directory>) -> Result<Option<u64>, Failure> {
    let digest = crate::client::printable(&record.digest);
    let proof = rebuild(record, LogIndex(0)).map_err(|why| invalid(&digest, &why))?.proof;
    let attestation = &proof.certificate.attestation;
    let (set, quorum) = match keys {
        Some(directory) if !directory.has_incarnation(&attestation.cluster.to_string()) => {
            let why = format!("the record belongs to {}, the keys to {}", attestation.cluster, directory.cluster);
            return Err(invalid(&digest, &why));
        }
        Some(directory) => directory
            .set_in(&attestation.cluster.to_string(), attestation.set_version)
            .ok_or_else(|| unknown_set(attestation.set_version))?,
        None => {
            let signers: BTreeSet<NodeId> = proof.certificate.signers();
            // Other validators may have signed the times.
            let timers = proof.certificate.times.iter().flat_map(|times| &times.signers).map(|time| time.validator);
            (signers.into_iter().chain(timers).collect(), 1)
        }
    };
    proof.certificate.check(&set, quorum).map_err(|why| invalid(&digest, &why.to_string()))?;
    Ok(proof.certificate.times.and_then(|times| times.seen_by_ms(quorum)))
}

fn unknown_set(version: u64) -> Failure {
    Failure::new(
        format!("the keys file has no set of version {version}"),
        "get a newer file with `pingward validators keys`",
    )
}

fn invalid(digest: &str, why: &str) -> Failure {
    Failure::new(format!("INVALID {digest}: {why}"), "do not trust this record; get it again from another node")
}

/// Reads the records of a file: one record or receipt, a list, a page of `record list`, or the lines of `record watch`.
fn parse_records(file: &Path, text: &str) -> Result<Vec<RecordView>, Failure> {
    let invalid_record = |error: serde_json::Error| Failure::new(format!("{}: {error}", file.display()), FILE_HINT);
    let mut records = Vec::new();
    for value in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        collect_records(value.map_err(invalid_record)?, &mut records).map_err(invalid_record)?;
    }
    // An empty file must not count as valid.
    if records.is_empty() {
        return Err(Failure::new(format!("{}: the file has no records", file.display()), FILE_HINT));
    }
    Ok(records)
}

/// Adds the records in a value: a record, or a list or object that contains records.
fn collect_records(mut value: Value, records: &mut Vec<RecordView>) -> Result<(), serde_json::Error> {
    if let Value::Array(list) = value {
        return list.into_iter().try_for_each(|item| collect_records(item, records));
    }
    let inner = ["records", "record"].into_iter().find_map(|name| value.get_mut(name).map(Value::take));
    match inner {
        Some(inner) => collect_records(inner, records),
        None if value.get("expires_ms").is_some() => {
            receipt_as_record(serde_json::from_value(value)?).map(|record| records.push(record))
        }
        None => serde_json::from_value(value).map(|record| records.push(record)),
    }
}

fn receipt_as_record(receipt: Submitted) -> Result<RecordView, serde_json::Error> {
    let Submitted { digest, sequence, state, certificate, author, header, signature, ordered_ms, .. } = receipt;
    let Some((author, ordered_ms)) = author.zip(ordered_ms) else {
        let why = if certificate.is_some() { "is from a release before 0.10.0" } else { "is not sealed" };
        return Err(serde::de::Error::custom(format!("this receipt {why}; get the record by its digest")));
    };
    let (state, body, batch, unsealed_reason) = (state.into_owned(), None, None, None);
    Ok(RecordView {
        digest,
        author,
        sequence,
        state,
        batch,
        unsealed_reason,
        ordered_ms,
        header,
        body,
        signature,
        certificate,
    })
}

/// Reads a cluster's directory, which may be in a signed envelope or not.
fn read_keys(file: &Path) -> Result<Directory, Failure> {
    const HINT: &str = "use the output of `pingward validators keys`";
    let text = read_text(file, "the file with the keys", FILE_BYTES, HINT)?;
    if let Ok((directory, _)) = Directory::open(text.as_bytes()) {
        return Ok(directory);
    }
    serde_json::from_str(&text).map_err(|error| {
        Failure::new(format!("{}: this is not a directory of validators: {error}", file.display()), HINT)
    })
}
