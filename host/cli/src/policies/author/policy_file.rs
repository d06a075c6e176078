//! Reads a file of policies, for `policy apply` and the demo.

use std::path::Path;

use commands::failure::Failure;
use commands::files::read_text;
use config::PolicyFile;

pub fn read_policy_file(file: &Path) -> Result<PolicyFile, Failure> {
    let hint = "name a TOML file with sections such as [policy.ban]";
    let text = read_text(file, "the file of policies", config::FILE_BYTES, hint)?;
    Ok(PolicyFile::parse(file, &text)?)
}
