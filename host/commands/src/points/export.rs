//! Saves a file that a node's API sends, or that a command has made from its answers.

use std::path::Path;

use api::operation::Read;
use serde_json::json;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::files::{Destination, Existing};
use crate::options::output::OutputOptions;

/// Downloads an answer to a file or a stream.
pub(crate) async fn download<A>(
    api: &ApiClient,
    call: Read<A>,
    file: &Path,
    force: bool,
    output: OutputOptions,
) -> Result<(), Failure> {
    let destination = Destination::find(file, Existing::ReplaceIf(force))?;
    let bytes = destination.download(api, call).await?;
    report(&destination, file, bytes, output)
}

/// Writes bytes to a file or a stream.
pub(crate) fn write(bytes: &[u8], file: &Path, force: bool, output: OutputOptions) -> Result<(), Failure> {
    let destination = Destination::find(file, Existing::ReplaceIf(force))?;
    destination.write(bytes)?;
    report(&destination, file, bytes.len() as u64, output)
}

fn report(destination: &Destination, file: &Path, bytes: u64, output: OutputOptions) -> Result<(), Failure> {
    if destination.is_standard_output() {
        return Ok(());
    }

    let location = file.display().to_string();
    output.print(&json!({ "file": location, "bytes": bytes }), |_| format!("wrote {location}: {bytes} bytes\n"))
}
