//! `record submit`: sends a record, or writes it to a file for a later `submit`.
//!
//! The cluster orders each digest once. This command chooses the record's nonce and expiry, also if the node is the
//! author. It therefore knows the digest without an answer, and `--resume` can build the same record again.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use api::header::Header;
use api::op;
use api::payload::PayloadKind;
use api::text::shell_word;
use clap::Args;
use config::input;
use kernel::base::limits::RECORD_BODY;
use kernel::model::records::Record;
use kernel::{Digest, NodeId};
use net::cluster_time::system_time_ms;
use rest::signed::read_well_formed_envelope;
use serde_json::Value;

use super::resume::ResumeId;
use super::submission::{Submission, WaitFor, receipt_without_reason};
use crate::access::signed::{Request, SignOptions};
use crate::client::{ApiClient, SigningContext, unless_private};
use crate::failure::Failure;
use crate::files;
use crate::options::connection::ConnectionOptions;
use crate::text::note;

/// Submit a record to a follower or validator
///
/// --config and --api select that follower or validator, not a super. With --key, that key signs the record, and its
/// wallet pays the fee, if there is one; no token is needed. Without --key, the node itself is the author. Only the
/// node's operator may do that, through the admin socket (--config) or with the admin token. `[records] raw = "open"`
/// in the node's config allows it for everybody.
///
/// By default, the command exits with 1 unless the validators have signed the record. Each run creates a new record, so
/// do not simply repeat a failed one: its error names the digest, and the command that sends the same record again.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record submit reading.json --key author.key --api http://127.0.0.1:8081
  echo hello | pingward record submit - --api http://127.0.0.1:8081 --wait sealed --output json > receipt.json
  pingward record submit reading.json --key author.key --sign-only record.json")]
pub struct Submit {
    /// The body: a file of at most 64 KiB, or `-` for standard input
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// Sign the record with the key in this file
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// The state to wait for
    #[arg(long, value_enum, value_name = "FOR", default_value = "sealed", conflicts_with = "sign_only")]
    wait: WaitFor,
    /// Send the record of a failed run again, without a duplicate; that run printed the ID
    #[arg(long, value_name = "ID", conflicts_with = "sign_only")]
    resume: Option<ResumeId>,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    sign: SignOptions,
}

impl Submit {
    pub(super) async fn run(self) -> Result<(), Failure> {
        if self.sign.is_sign_only() && self.key.is_none() {
            return Err(Failure::usage("--sign-only needs an author", "add --key with a key file or a public key"));
        }

        let body =
            read_body(&self.file, "split it into several records, or record its digest and store the data elsewhere")?;
        let mut id = match &self.resume {
            Some(id) => id.clone(),
            None => ResumeId::random()?,
        };
        let Some(key) = &self.key else { return self.submit_as_node(id, body).await };

        let signer = self.sign.signer(key)?;
        let api = self.connection.node_api()?;
        let signing = self.sign.context(&api).await?;
        let record = self.build_record(&mut id, signer.id(), &signing, &body)?;
        let request = Request::of_bytes(PayloadKind::RECORD, record.payload.clone(), &[signer])?;
        if self.sign.write(std::slice::from_ref(&request), self.connection.output)? {
            return Ok(());
        }

        let submission = self.submission(Some(record.digest()), Some(&id));
        let answer = submission.wait_for(Box::pin(submission.send(&api, &request)), note_in_terminal).await;
        self.finish(&submission, answer)
    }

    /// Sends the body as it is, so that the node becomes its author.
    async fn submit_as_node(&self, mut id: ResumeId, body: Vec<u8>) -> Result<(), Failure> {
        let api = self.connection.node_api_with_any_rights()?;
        // The node takes an envelope for the signed record that is in it. No ID for --resume belongs to such a body.
        if let Some(envelope) = read_well_formed_envelope(&body)
            && self.resume.is_none()
        {
            let digest = envelope.ok().map(|signed| Record::new(signed.signer, signed.payload, None).digest());
            let submission = self.submission(digest, None);
            return self.finish(&submission, api.send_bytes(self.wait.call(None), body, Some(&id.nonce)).await);
        }

        let mut digest = None;
        if let Some((node, signing)) = read_node(&api).await?
            && (self.resume.is_none() || id.is_exact())
        {
            digest = Some(self.build_record(&mut id, node, &signing, &body)?.digest());
        }

        let submission = self.submission(digest, Some(&id));
        let sent = api.send_bytes(self.wait.call(id.expires_ms()), body, Some(&id.nonce));
        let answer = submission.wait_for(sent, note_in_terminal).await;
        self.finish(&submission, answer)
    }

    /// Builds the record of `id`, and binds a new `id` to it.
    fn build_record(
        &self,
        id: &mut ResumeId,
        author: NodeId,
        signing: &SigningContext,
        body: &[u8],
    ) -> Result<Record, Failure> {
        let expires_ms = match id.expires_ms() {
            Some(expires_ms) => expires_ms,
            None if self.resume.is_some() => {
                return Err(Failure::usage("--resume: this ID is of a run without --key", "leave out --key"));
            }
            None => self.sign.expires_ms(signing, &PayloadKind::RECORD)?,
        };

        let header = Header { cluster: signing.cluster.to_string(), nonce: id.nonce.clone(), expires_ms };
        let record = Record::new(author, header.payload(body), None);
        id.bind(expires_ms, record.digest())?;
        Ok(record)
    }

    fn submission(&self, digest: Option<Digest>, id: Option<&ResumeId>) -> Submission {
        let word = |path: &Path| shell_word(&path.display().to_string());
        let key_option = self.key.as_deref().map(|key| format!(" --key {}", word(key))).unwrap_or_default();
        let mut repeat = format!("pingward record submit {}{key_option}", word(&self.file));
        repeat.extend(id.map(|id| format!(" --resume {id}")));
        if self.wait == WaitFor::Ordered {
            repeat.push_str(" --wait ordered");
        }

        let needs_input = files::is_standard(&self.file);
        Submission { digest, wait: self.wait, repeat, needs_input, key_option, connection: self.connection.as_typed() }
    }

    /// Prints the receipt if there is one, also of a record that is not signed.
    fn finish(&self, submission: &Submission, answer: Result<Value, Failure>) -> Result<(), Failure> {
        let printed =
            answer.as_ref().map_or(Ok(()), |answer| self.connection.output.show(answer, receipt_without_reason));
        // A closed output ends a command with 0, so it must not hide a failure.
        submission.check(answer).and(printed)
    }
}

/// Programs read a failure from standard error, so only a person gets the note.
fn note_in_terminal(text: &str) {
    if std::io::stderr().is_terminal() {
        note(text);
    }
}

/// The node's key, and its cluster with the time. `None` if the node shows them only for a token.
async fn read_node(api: &ApiClient) -> Result<Option<(NodeId, SigningContext)>, Failure> {
    let Some(status) = unless_private(api.read(op::Status).await)? else { return Ok(None) };
    let signing = SigningContext::of(&status, system_time_ms())?;
    Ok(status.node.known().map(|node| (node, signing)))
}

/// The hint for a file that is compared with records, and is too long to be one.
pub(super) const LONG_FILE_HINT: &str =
    "no record has such a body; if you recorded the file's digest, name the file with that digest";

/// `hint` is for a file that is too long.
pub(super) fn read_body(file: &Path, hint: &str) -> Result<Vec<u8>, Failure> {
    let read = files::open_limited(file, RECORD_BODY as u64).and_then(input::Limited::into_bytes);
    read.map_err(|error| {
        if input::is_too_large(&error) {
            return Failure::new(format!("the body has more than {RECORD_BODY} bytes"), hint);
        }
        files::read_failure(&error, &files::input_name(file), "name a file, or `-` for standard input")
    })
}
