//! Downloads a file from a node's API.

use std::path::Path;

use serde_json::json;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::files;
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
    if location == "-" {
        return api.download(route, &mut print_bytes).await.map(drop);
    }
    let (bytes, ()) = files::download(api, route, file, force, |_| Ok(())).await?;
    let summary = json!({ "file": location, "bytes": bytes });
    output.print(&summary, |_| format!("wrote {location}: {bytes} bytes\n"))
}
