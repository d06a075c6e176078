//! `submit`: sends signed requests from files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use api::problem::Code;
use api::text::shell_word;
use clap::Args;
use kernel::NodeId;
use serde_json::{Value, json};

use super::answers::answer_text;
use super::request::{self, Request};
use super::sign::requests_text;
use crate::block_on;
use crate::client::{ApiClient, is_outcome_unknown};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::options::output::Format;
use crate::options::resolve;
use crate::options::values::reason;
use crate::records::submission::{Submission, WaitFor};
use crate::text::{pairs, pluralize, print, sentence, write_note};

/// Number of nodes that the question names.
const NAMED_NODES: usize = 10;

/// Send signed requests from files
///
/// The files come from --sign-only and `pingward sign`. If several people have signed their own copies of a request,
/// name all copies: their signatures are combined. A request takes effect once, however often you submit it.
///
/// Only a list of approvers needs an admin's token or the super's config. A record goes to a follower or validator,
/// and fails unless the validators sign it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward submit claim.json --api https://ward.example.org
  pingward submit approval-anna.json approval-ben.json")]
pub struct Submit {
    /// The files; their requests are sent in this order
    #[arg(required = true, value_name = "FILE|-")]
    files: Vec<PathBuf>,
    /// For a list of approvers: the reason, stored in the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Submit {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let requests = read_requests(&self.files)?;
        let needs_admin = requests.iter().any(Request::needs_admin);
        let api = if needs_admin {
            self.connection.operator_api()?
        } else if requests.iter().all(Request::is_record) {
            self.connection.node_api()?
        } else {
            self.connection.api()?
        };

        if self.confirm.is_asking() {
            write_note(&requests_text(&requests));
            write_note(&nodes_text(&api, &requests).await);
        }
        let count = pluralize(&requests.len(), "signed request", "signed requests");
        self.confirm.ask(&format!("Submit {count}? A request cannot be withdrawn."))?;

        if let [request] = requests.as_slice() {
            let answer = self.send(&api, request).await?;
            return match self.connection.output.output {
                Format::Json => print(&format!("{answer:#}\n")),
                Format::Table => print(&answer_text(request.kind.payload_type, &answer)?),
            };
        }
        self.send_all(&api, &requests).await
    }

    /// Sends every request, even after a failure, and shows each result.
    async fn send_all(&self, api: &ApiClient, requests: &[Request]) -> Result<(), Failure> {
        let mut results = Vec::new();
        let mut failed = 0;

        for request in requests {
            let answer = self.send(api, request).await;
            failed += usize::from(answer.is_err());
            if self.connection.output.output == Format::Table {
                let subject = pairs(request.summary.rows.get(..1).unwrap_or_default());
                print(&format!("{}\n{subject}", request.summary.title))?;
                match &answer {
                    Ok(answer) => print(&format!("{}\n", answer_text(request.kind.payload_type, answer)?))?,
                    Err(failure) => failure.print(false),
                }
            }
            results.push(match answer {
                Ok(answer) => json!({ "answer": answer }),
                Err(failure) => json!({ "error": failure.to_json() }),
            });
        }

        self.connection.output.print(&json!({ "results": Value::from(results) }), |_| String::new())?;
        if failed == 0 {
            return Ok(());
        }
        Err(Failure::new(format!("{failed} of {} requests failed", requests.len()), "the others were carried out"))
    }

    async fn send(&self, api: &ApiClient, request: &Request) -> Result<Value, Failure> {
        if !request.is_record() {
            return request.submit(api, self.reason.clone()).await.map_err(with_file_hint);
        }

        let files: Vec<String> = self.files.iter().map(|file| shell_word(&file.display().to_string())).collect();
        let submission = Submission {
            digest: request.record_digest(),
            wait: WaitFor::Sealed,
            repeat: format!("pingward submit {} --yes", files.join(" ")),
            needs_input: self.files.iter().any(|file| crate::files::is_standard(file)),
            key_option: String::new(),
            connection: self.connection.as_typed(),
        };
        submission.check(submission.send(&self.connection.node_api()?, request).await)
    }
}

/// Names the nodes of the requests, whose signed bytes have only keys. Empty if no request is about a node.
async fn nodes_text(api: &ApiClient, requests: &[Request]) -> String {
    let node_of = |request: &Request| {
        let (_, node) = request.summary.rows.iter().find(|(name, _)| *name == "node")?;
        // A request without a key in this row is about the node that signs it.
        NodeId::parse(node).ok().or_else(|| request.signers().next())
    };
    let nodes: BTreeSet<NodeId> = requests.iter().filter_map(node_of).collect();

    let mut names = Vec::new();
    for node in nodes.iter().take(NAMED_NODES) {
        names.push(resolve::label(api, *node).await);
    }
    if nodes.len() > NAMED_NODES {
        names.push(format!("and {} more", nodes.len() - NAMED_NODES));
    }

    if names.is_empty() { String::new() } else { sentence(&format!("This concerns {}.", names.join(", ")), 0) }
}

/// Reads all files before anything is sent, and combines the copies of a request.
pub(super) fn read_requests(files: &[PathBuf]) -> Result<Vec<Request>, Failure> {
    let mut requests: Vec<(&PathBuf, Request)> = Vec::new();
    for file in files {
        'read: for request in request::read_file(file)? {
            for (_, earlier) in requests.iter_mut().filter(|(other, _)| *other != file) {
                if earlier.merge(&request).map_err(|failure| failure.at(file.display().to_string()))? {
                    continue 'read;
                }
            }
            requests.push((file, request));
        }
    }

    let checked = |(file, request): (&PathBuf, Request)| {
        request.check_complete().map(|()| request).map_err(|failure| failure.at(file.display().to_string()))
    };
    requests.into_iter().map(checked).collect()
}

/// The API's hints say how to change a payload, which the holder of a signed file cannot do.
fn with_file_hint(failure: Failure) -> Failure {
    let hint = match failure.known_code() {
        _ if is_outcome_unknown(&failure) => "submit the same file again: it is carried out once",
        Some(Code::Insufficient | Code::NothingToPay) => {
            "once the points are there, submit the same file again. A new request needs the same --sequence, because a \
             copy that got no answer may still be paid"
        }
        Some(Code::Expired) => {
            "prepare and sign the request again, with the same --sequence if it has one, and submit it within the time of \
             --valid-for"
        }
        Some(Code::ExpiresTooLate) => {
            "the clock of the machine that prepared it is ahead: submit it later, or prepare it with a shorter --valid-for"
        }
        Some(Code::ExpiresTooEarly) => "prepare and sign the request again, with a longer --valid-for",
        Some(Code::StaleSequence) => {
            "this request was carried out earlier, or a later one of the same key has overtaken it; check that with \
             `pingward accounts` or `pingward nodes` before you prepare it again"
        }
        Some(_) | None => return failure,
    };
    Failure { hint: Some(hint.into()), ..failure }
}
