//! An operator profiles a running node.

use cluster::kit::{Process, get, request, run, run_err, start_super, until};
use serde_json::Value;

#[test]
fn a_busy_node_is_profiled_without_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (site, node) = start_super(folder.path(), "");
    assert_eq!(request(&site.api, "GET", "/v1/profile", &[], b"").unwrap().status, 401);
    assert!(run_err(&site.folder, &["profile", "cpu", "--out-file", "missing/cpu"]).1.contains("create the folder"));

    let abandoned = Process::start("profile", &site.folder, &["profile", "cpu", "--for", "600"]);
    node.wait_for_line("the start of the recording", |line| line.contains("recording a profile"));
    assert!(run_err(&site.folder, &["profile", "heap"]).1.contains("another profile is being recorded"));
    abandoned.kill();

    for (kind, graph) in [("cpu", "p.svg"), ("heap", "p-allocated.svg")] {
        until("a profile that shows the requests", || {
            let arguments = ["profile", kind, "--for", "1", "--out-file", "p.svg", "--output", "json"];
            let output = std::thread::scope(|threads| {
                let command = threads.spawn(|| run(&site.folder, &arguments));
                // Requests without pauses would slow the node, which reads its symbols for most of this time.
                until("the end of the command", || {
                    for _ in 0..10 {
                        get(&site.api, "/v1/settings");
                    }
                    command.is_finished().then_some(())
                });
                command.join().unwrap()
            });
            let summary: Value = serde_json::from_slice(&output.stdout).ok()?;
            assert_eq!((&summary["measures"][0]["flame_graph"], &summary["pprof"]), (&graph.into(), &"p.pprof".into()));
            std::fs::read_to_string(site.folder.join(graph)).unwrap().contains("routes::").then_some(())
        });
    }
}
