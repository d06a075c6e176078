//! An operator sets the texts of the first page with `cluster page`.

use cluster::kit::{get, run_ok, start_super, wait_for_round};
use serde_json::json;

#[test]
fn an_operator_sets_the_first_page_and_anybody_reads_it() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _supernode) = start_super(folder.path(), "");
    wait_for_round(&site.api, 2);
    site.run_ok(&["cluster", "page", "--title", "Our mirrors", "--text", "One.\nTwo.", "--group-by", "country"]);
    let changed = site.run_ok(&["cluster", "page", "--notice", "The origin is down."]);
    assert!(changed.contains("Our mirrors") && changed.contains("The origin is down."), "{changed}");
    // This folder has no config, so the command has no operator's rights.
    assert_eq!(run_ok(folder.path(), &["cluster", "page", "--api", &site.api]), changed);

    site.run_ok(&["cluster", "page", "--notice", ""]);
    site.run_ok(&["cluster", "page", "--link", "https://example.org"]);
    assert_eq!(
        get(&site.api, "/v1/page"),
        json!({ "title": "Our mirrors", "text": "One.\nTwo.", "notice": null, "notice_ms": null, "group_by": "country",
            "link": "https://example.org" })
    );
}
