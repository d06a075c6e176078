//! `sign`: shows the requests in a file, and adds a signature.

use std::path::{Path, PathBuf};

use clap::Args;
use net::cluster_time::system_time_ms;
use serde_json::{Value, json};

use super::request::{self, Request};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::output::OutputOptions;
use crate::renaming;
use crate::text::{note, pairs, pluralize};

/// Show a request from --sign-only, and sign it
///
/// This command uses no network, so the key can stay on a machine without one. Read the request before you sign it:
/// the text comes from the bytes that you sign. Then take the file back, and send it with `pingward submit`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward sign claim.json                      only show it
  pingward sign claim.json --key owner.key")]
pub struct Sign {
    /// The file with the request; the signature is added to it
    file: PathBuf,
    /// The key file that signs
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    output: OutputOptions,
}

impl Sign {
    pub fn run(self) -> Result<(), Failure> {
        let mut requests = request::read_file(&self.file)?;
        let text = requests_text(&requests);
        if self.key.is_some() {
            self.confirm.preview(self.output, &text)?
        } else {
            self.output.explain(&text)?
        }

        if requests.iter().any(|request| request.summary.expires_ms <= system_time_ms()) {
            note("warning: by this machine's clock the request has expired; if so, prepare a new one");
        }

        if let Some(key) = &self.key {
            let key = super::load_key(key)?;
            let signed = requests.iter_mut().try_for_each(|request| request.sign(&key));
            signed.map_err(|failure| failure.at(self.file.display().to_string()))?;

            self.confirm.ask(&format!(
                "Sign {} with {}?",
                pluralize(&requests.len(), "request", "requests"),
                key.id()
            ))?;
            request::replace_file(&self.file, &requests)?;
            self.output.explain(&format!("signed with {}\n", key.id()))?;
        }

        show_next_step(&self.file, &requests, self.output)
    }
}

/// The requests in plain words, with their signatures.
pub(super) fn requests_text(requests: &[Request]) -> String {
    let text = |request: &Request| {
        let mut rows = request.summary.rows.clone();
        rows.extend(request.signers().map(|key| ("signed by", key.to_string())));
        rows.extend(request.missing().map(|key| ("to be signed by", key.to_string())));
        let rows: String = pairs(&rows).lines().map(|line| format!("  {line}\n")).collect();
        format!("{}\n{rows}\n", request.summary.title)
    };
    requests.iter().map(text).collect()
}

/// Prints what to do with the file, or its state as JSON.
pub(super) fn show_next_step(file: &Path, requests: &[Request], output: OutputOptions) -> Result<(), Failure> {
    let state = |request: &Request| {
        json!({
            "payload_type": request.kind.payload_type,
            "expires_ms": request.summary.expires_ms,
            "signed": request.signers().map(|key| key.to_string()).collect::<Value>(),
            "missing": request.missing().map(|key| key.to_string()).collect::<Value>(),
        })
    };

    let file = file.display().to_string();
    let is_complete = requests.iter().all(Request::is_complete);
    let facts =
        json!({ "file": file, "complete": is_complete, "requests": requests.iter().map(state).collect::<Value>() });

    let sign = renaming::hint("pingward sign");
    let submit = renaming::hint("pingward submit");
    output.print(&facts, |_| {
        let signing = format!("on the machine with the key, run: {sign} {file} --key KEY_FILE\nthen, ");
        let signing = if is_complete { "" } else { &signing };
        let has_record = requests.iter().any(Request::is_record);
        let receiver = if has_record { "a record needs the URL of a follower or validator\n" } else { "" };
        format!("nothing was sent\n{signing}on a machine with a network, run: {submit} {file} --api URL\n{receiver}")
    })
}
