//! The data folders of the storage formats that `cargo test` leaves out.

use cluster::kit::formats::{check_format, newest_format};
use cluster::kit::{repository_file, run};
use test_support::seeds;

#[test]
fn all_data_of_the_formats_between_the_first_and_the_newest_is_readable() {
    let oldest = seeds(newest_format() - 2, 2, 2);
    (oldest..newest_format()).for_each(check_format);
}

/// The backup is of a cluster with 1 MiB of history, which closed its only payout after more rounds than fit into that.
#[test]
fn an_audit_does_not_confirm_a_payout_whose_rounds_are_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let packed = std::fs::read(repository_file("tests/end-to-end/formats/11/short-history.backup.z")).unwrap();
    let backup = miniz_oxide::inflate::decompress_to_vec_zlib(&packed).unwrap();
    std::fs::write(folder.path().join("backup"), backup).unwrap();

    let output = run(folder.path(), &["audit", "backup"]);
    let report = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{report}");

    let row = |label| report.lines().find_map(|line| line.strip_prefix(label)).unwrap().trim();
    assert!(row("result").starts_with("incomplete") && row("audited").starts_with("only "), "{report}");
}
