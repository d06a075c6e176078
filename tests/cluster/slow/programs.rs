//! Finds the servers and tools of other projects.

use std::path::PathBuf;

use crate::support::program;

/// The path of the first installed program, if any.
pub fn find_program(names: &[&str]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // `.ci/install` unpacks servers into the build folder. Users who are not root often lack `/usr/sbin` in their path.
    let unpacked = program().ancestors().nth(2).unwrap().join("debian/usr");
    let others = ["/usr/sbin".into(), unpacked.join("bin"), unpacked.join("sbin")];
    let folders: Vec<PathBuf> = std::env::split_paths(&path).chain(others).collect();
    names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name))).find(|file| file.is_file())
}
