//! Without `--limit`, JSON and pipes get all items, and a shortened table says how many there are.

use cluster::kit::{run_with_leader, start_super};
use serde_json::Value;

use super::{errors, leaves};

/// Their `--limit` is about a stream, a ranking and a report, which have no positions.
const WITHOUT_PAGES: [&str; 3] = ["events", "forecast", "policy backtest"];

#[test]
fn every_list_has_the_shared_options_and_no_default_limit() {
    for leaf in leaves().iter().filter(|leaf| leaf.has("limit") || leaf.has("before")) {
        let limit = leaf.command.get_arguments().find(|argument| argument.get_long() == Some("limit")).unwrap();
        assert!(limit.get_default_values().is_empty(), "{}", leaf.name);

        // The fields of these options are private, so only the shared loop can read with them.
        let is_shared = leaf.command.get_groups().any(|group| group.get_id() == "PageOptions");
        assert!(is_shared || WITHOUT_PAGES.contains(&leaf.name.as_str()), "{}", leaf.name);
    }
}

#[test]
fn a_list_of_several_pages_is_printed_whole() {
    const MEMBERS: usize = 1_100;
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let rows: String = (0..MEMBERS).map(|n| format!("m{n},https://m{n}.example.org/\n")).collect();
    std::fs::write(site.folder.join("list.csv"), format!("id,url\n{rows}")).unwrap();
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);

    let json = |line: &[&str]| serde_json::from_str::<Value>(&site.run_ok(&[line, &["--json"]].concat())).unwrap();
    let all = json(&["nodes", "--list", "default"]);
    assert_eq!((all["nodes"].as_array().unwrap().len(), all.get("next")), (MEMBERS, None));
    assert_eq!(json(&["rewards"])["rewards"].as_array().unwrap().len(), MEMBERS);

    let part = json(&["nodes", "--list", "default", "--limit", "1050"]);
    let rest = json(&["nodes", "--list", "default", "--after", part["next"].as_str().unwrap()]);
    assert_eq!(rest["nodes"].as_array().unwrap().len(), MEMBERS - 1_050);
    assert_eq!(rest["nodes"][0]["node"], all["nodes"][1_050]["node"]);

    assert_eq!(site.run_ok(&["nodes", "--list", "default"]).lines().count(), 1 + MEMBERS);
    let short = run_with_leader(&site.folder, &["nodes", "--list", "default", "--limit", "5"]);
    assert!(errors(&short).contains(&format!("showing 5 of {MEMBERS}")), "{}", errors(&short));
}
