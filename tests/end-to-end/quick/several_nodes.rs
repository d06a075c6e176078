//! One command bans, pardons or pauses several nodes.

use cluster::kit::strikes::LENIENT;
use cluster::kit::{get, run_err, run_ok, start_followers, start_super};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn bans_take_several_names_or_a_label() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), LENIENT);
    let _followers = start_followers(&site, folder.path(), 3);
    let run = |line: &str| site.run_ok(&words(line));
    let banned = || get(&site.api, "/v1/nodes?standing=banned")["nodes"].as_array().unwrap().len();
    run("nodes set f-1 --label rack=a");
    run("nodes set f-2 --label rack=a");

    for (nodes, error) in [("f-1 nobody f-2", "`nobody`"), ("--label rack=b", "no node has the label rack=b")] {
        let (_, text) = run_err(&site.folder, &words(&format!("bans add {nodes} --for 1h --reason test --yes")));
        assert!(text.contains(error), "{text}");
    }
    let preview = run("bans add --label rack=a --for 1h --reason test --dry-run");
    assert!(preview.contains("f-2") && !preview.contains("f-3"), "{preview}");
    assert!(preview.contains("this would ban 2 nodes"), "{preview}");
    assert_eq!(banned(), 0);

    assert!(run("bans add f-1 f-2 f-3 --for 1h --reason test --yes").contains("banned 3 nodes"));
    assert_eq!(banned(), 3);
    let lifted = run("bans lift --label rack=a --reason test --yes");
    assert!(lifted.contains("2 nodes: 2 banned\nan operator banned 2 of them:"), "{lifted}");
    assert_eq!(banned(), 1);
}

#[test]
fn an_owner_declares_and_ends_maintenance_for_several_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, LENIENT);
    let _followers = start_followers(&site, folder, 3);
    let signed = |line: &str| format!("{line} --owner-key owner.key --api {}", site.api);
    let windows = || get(&site.api, "/v1/maintenance")["windows"].as_array().unwrap().len();
    run_ok(folder, &["key", "new", "owner.key"]);
    for name in ["f-1", "f-2"] {
        run_ok(folder, &words(&signed(&format!("owner set --key {name}/node.key --yes"))));
    }

    // The owner has neither of these nodes.
    for other in ["nobody", "f-3"] {
        run_err(folder, &words(&signed(&format!("maintenance declare --for 1h --node f-1 --node {other}"))));
        assert_eq!(windows(), 0);
    }

    run_ok(folder, &words(&signed("maintenance declare --for 1h")));
    assert_eq!(windows(), 2);
    run_ok(folder, &words(&signed("maintenance end --node f-1 --node f-2")));
    assert_eq!(windows(), 0);
}
