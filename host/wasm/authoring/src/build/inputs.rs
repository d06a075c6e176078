//! The inputs of a build with an interpreter, as paths and contents. The tool reads only a copy of them, so their
//! digest covers all that the project contributes to the component.

use std::fs;
use std::path::Path;

use kernel::Digest;

use super::BuildError;

/// Writes the inputs into `folder`.
pub(super) fn write(folder: &Path, inputs: &[(String, impl AsRef<[u8]>)]) -> Result<(), BuildError> {
    for (name, content) in inputs {
        let path = folder.join(name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, content));
        written.map_err(|source| BuildError::File { path, source })?;
    }
    Ok(())
}

/// The digest of a tool's version and all its inputs.
pub(super) fn revision(tool: &str, version: &str, inputs: &[(String, impl AsRef<[u8]>)]) -> String {
    let mut bytes = format!("{tool} {version}\n").into_bytes();
    for (name, content) in inputs {
        let content = content.as_ref();
        bytes.extend_from_slice(format!("{name} {}\n", content.len()).as_bytes());
        bytes.extend_from_slice(content);
    }
    Digest::of(&bytes).to_string()
}
