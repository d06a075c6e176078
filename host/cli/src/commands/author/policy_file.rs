//! Reads a file of policies, for `policy apply` and the demo.

use std::collections::BTreeMap;
use std::path::Path;

use commands::failure::Failure;
use commands::files::read_text;
use config::PolicySource;
use kernel::policies::interface::Slot;

pub fn read_policy_file(file: &Path) -> Result<BTreeMap<Slot, PolicySource>, Failure> {
    let hint = "name a TOML file with sections such as [policy.ban]";
    let text = read_text(file, "the file of policies", config::FILE_BYTES, hint)?;
    Ok(config::parse_policies(file, &text)?)
}
