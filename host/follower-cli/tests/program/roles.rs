//! The program sets up followers, and rejects other roles before it writes anything.

use std::fs;

use crate::run;

#[test]
fn init_writes_a_follower_and_names_this_program() {
    let dir = tempfile::tempdir().unwrap();
    let (code, notes) = run(dir.path(), "init --dir mine");
    assert_eq!(code, Some(0), "{notes}");
    assert!(notes.contains("start it: pingward-follower run --config mine/node.toml"), "{notes}");
    assert_eq!(run(dir.path(), "config check mine/node.toml").0, Some(0));
}

#[test]
fn a_super_is_rejected_and_leaves_no_files() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("node.toml"), "[node]\nrole = \"super\"\n").unwrap();
    for line in ["run", "config check", "init --role super --dir new"] {
        let (code, error) = run(dir.path(), line);
        assert_eq!(code, Some(1), "{line}: {error}");
        assert!(error.contains("cannot run a super") && error.contains("use the program `pingward`"), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "{line}");
    }
}
