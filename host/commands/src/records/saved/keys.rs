//! Reads the file of `--keys`, and checks the signatures of certificates.

use std::path::Path;

use api::directory::{self, Directory};
use api::envelope::Envelope;
use kernel::model::records::{Certificate, ProofError};

use crate::client::printable;
use crate::failure::Failure;
use crate::files::read_text;

const HINT: &str = "use the unchanged output of `pingward validators keys`";
/// Formatting and UTF-16 make the file larger than its directory.
const FILE_BYTES: u64 = 4 * directory::BYTES as u64;

/// Reads a cluster's directory, and its signed envelope if it has one.
pub fn read_keys(file: &Path) -> Result<(Directory, Option<Envelope>), Failure> {
    let text = read_text(file, "the file with the keys", FILE_BYTES, HINT)?;
    open_keys(&text).map_err(|why| Failure::new(printable(&format!("{}: {why}", file.display())), HINT))
}

/// Decodes a directory with or without its envelope.
pub fn open_keys(text: &str) -> Result<(Directory, Option<Envelope>), String> {
    if let Ok(envelope) = serde_json::from_str(text) {
        let (directory, _) = trust::open_directory(text.as_bytes()).map_err(|error| error.to_string())?;
        return Ok((directory, Some(envelope)));
    }
    match serde_json::from_str(text) {
        Ok(directory) => Ok((directory, None)),
        Err(error) => {
            Err(format!("this is not a directory of validators: {}", config::json::explain_error(text, &error)))
        }
    }
}

/// Reads a directory for the supers, which need its signature.
pub fn read_signed_keys(file: &Path) -> Result<Envelope, Failure> {
    let (_, envelope) = read_keys(file)?;
    envelope.ok_or_else(|| Failure::new(format!("{}: no super has signed these keys", file.display()), HINT))
}

/// Checks that all signatures are intact, but not who has made them.
pub fn check_signatures(certificate: &Certificate) -> Result<(), ProofError> {
    // Other validators may have signed the times.
    let timers = certificate.times.iter().flat_map(|times| &times.signers).map(|time| time.validator);
    certificate.check(&certificate.signers().into_iter().chain(timers).collect(), 1)
}
