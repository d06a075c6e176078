//! Restores a backup on machines that have nothing else.

use std::path::Path;

use cluster::kit::{Site, get, run, until};

/// The digests of the records that a new validator has after the restore and the import.
pub fn restored_records(backup: &Path) -> Vec<String> {
    let backup = backup.to_str().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "spare", 500, "");
    let notes = run(&site.folder, &["cluster", "restore", backup, "--force"]);
    assert!(
        notes.status.success() && !String::from_utf8_lossy(&notes.stderr).contains("the backup lacks"),
        "{notes:?}"
    );
    let _super = site.start();

    let validator = Site::of_validator(folder.path(), "new", &site);
    let _validator = validator.start();
    site.add_validator(&validator);
    // The validator may still be opening its stores.
    until("the import", || run(&validator.folder, &["record", "import", backup]).status.success().then_some(()));

    let page = get(&validator.api, "/v1/records?limit=1000");
    page["records"].as_array().unwrap().iter().map(|record| record["digest"].as_str().unwrap().into()).collect()
}
