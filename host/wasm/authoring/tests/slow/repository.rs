//! Sibling projects in Rust share code and one SDK, and each build follows the sources as they are.

use std::fs;
use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use authoring::{BuildOptions, BuiltComponent, Language, build, project};
use kernel::model::policies::Slot;

use crate::dependencies::{add_crate, edit};

/// The index can panic, which puts the path of the file into the component.
const STEP: &str = "pub fn step(strikes: u16) -> u16 { [1, 1, 1][usize::from(strikes)] }\n";

/// A repository with a shared SDK, the crate `shared`, and a project that uses both. Returns the project.
fn repository(root: &Path) -> PathBuf {
    fs::create_dir_all(root.join("pingward-sdk")).unwrap();
    add_crate(root, "shared", "", STEP);

    let dir = root.join("rule");
    project(&dir, "rule", Slot::Ban, Language::Rust).unwrap();
    symlink("../shared", dir.join("shared")).unwrap();
    edit(&dir.join("Cargo.toml"), "[dependencies]\n", "[dependencies]\nshared = { path = \"shared\" }\n");
    edit(&dir.join("src/lib.rs"), "saturating_add(1)", "saturating_add(shared::step(row.strikes))");
    dir
}

fn build_project(dir: &Path) -> BuiltComponent {
    build(dir, &BuildOptions { target_dir: Some(dir.join("target")), locked: false }).unwrap()
}

#[test]
fn clones_build_equal_digests_unless_a_package_is_outside_the_project() {
    let folder = tempfile::tempdir().unwrap();
    let [one, other] = ["one", "a folder/other"].map(|root| repository(&folder.path().join(root)));
    let built = build_project(&one);
    assert_eq!(built.digest, build_project(&other).digest);
    assert!(built.is_reproducible && built.outside_packages.is_empty());
    assert!(!one.join("rule.wasm").exists());

    edit(&one.join("Cargo.toml"), "path = \"shared\"", "path = \"../shared\"");
    assert_eq!(build_project(&one).outside_packages, ["shared"]);
}

#[test]
fn a_restored_file_is_compiled_and_an_unchanged_project_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let dir = repository(folder.path());
    let first = build_project(&dir).digest;

    let module = dir.join("target/policies").join(authoring::TARGET).join("component/rule.wasm");
    let compiled_at = || module.metadata().unwrap().modified().unwrap();
    let before = compiled_at();
    assert_eq!(build_project(&dir).digest, first);
    assert_eq!(compiled_at(), before);

    for (file, old, new) in [("shared/src/lib.rs", "[1, 1, 1]", "[1, 2, 3]"), ("src/lib.rs", "in a row\"", "in all\"")]
    {
        let file = dir.join(file);
        let original = fs::read(&file).unwrap();
        edit(&file, old, new);
        assert_ne!(build_project(&dir).digest, first);

        fs::write(&file, original).unwrap();
        File::open(&file).unwrap().set_modified(UNIX_EPOCH).unwrap();
        assert_eq!(build_project(&dir).digest, first);
    }
}
