//! Downloads a file from a node's API.

use std::io::{self, Write as _};
use std::path::Path;

use net::files;
use serde_json::json;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::text::print_bytes;

/// Downloads a route to a file, or to standard output if `file` is `-`. The file appears only when it is complete.
pub(crate) async fn download(
    api: &ApiClient,
    route: &str,
    file: &Path,
    force: bool,
    output: OutputOptions,
) -> Result<(), Failure> {
    let location = file.display().to_string();
    let write_failed = |error: io::Error| {
        Failure::new(format!("the file cannot be written: {error}"), "check the folder and the free disk space")
            .at(location.clone())
    };
    if location == "-" {
        return api.download(route, &mut print_bytes).await.map(drop);
    }
    let exists = || Failure::new("the file exists already", "name another file, or replace it with --force");
    if file.exists() && !force {
        return Err(exists().at(location.clone()));
    }
    let (draft, mut draft_file) = files::create_draft(file).map_err(write_failed)?;
    let downloaded = async {
        let bytes = api.download(route, &mut |piece| draft_file.write_all(piece).map_err(write_failed)).await?;
        draft_file.sync_all().map_err(write_failed)?;
        let moved = if force { files::move_over(&draft, file) } else { files::move_new(&draft, file) };
        moved.map_err(|error| {
            let is_new_file = error.kind() == io::ErrorKind::AlreadyExists;
            if is_new_file { exists().at(location.clone()) } else { write_failed(error) }
        })?;
        Ok::<_, Failure>(bytes)
    };
    let downloaded = downloaded.await;
    if downloaded.is_err() {
        // The original error matters more than a draft that cannot be deleted.
        let _ = std::fs::remove_file(&draft);
    }
    let bytes = downloaded?;
    let summary = json!({ "file": location, "bytes": bytes });
    output.print(&summary, |_| format!("wrote {location}: {bytes} bytes\n"))
}
