//! Every command that moves much data gives its whole result, or fails and says what is missing. Halfway through each
//! one, the connection is cut, the node stops, or the output's disk is full.

mod proxy;

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use cluster::kit::{
    Process, Site, get, program, repeat_during_elections, request, seal_record, start_followers, start_super, try_get,
    until, wait_for_rounds,
};
use proxy::{Cut, Proxy};
use rustix::process::Signal;

/// Each command writes its result to the file `out`.
const ON_VALIDATOR: &[&str] = &[
    "record watch --after 0 --once --output json >out",
    "record list --after 0 --limit 20 --output json >out",
    "record import all.jsonl >out",
];
const ON_SUPER: &[&str] = &[
    "events --limit 5 --output json >out",
    "cluster backup out",
    "audit >out",
    "policy backtest builtin:ban-strikes >out",
    "explain f-1 --round $(cat round) --reproduce out",
    "accounts f-1 --csv out",
    "accounts f-1 --csv - >out",
    "earnings --all --csv out",
    "payout export first >out",
    "payout export first --cumulative --out-file out",
];
const WITH_MANY_MEMBERS: &[&str] =
    &["nodes sync list --yes >out", "nodes --limit 1000 >out", "nodes --limit 1000 --output json >out"];

/// Runs a command that may write `max_bytes` to each file. Further writes fail, as on a full disk.
fn run_line(site: &Site, line: &str, api: &str, max_bytes: Option<usize>) -> Output {
    const START: usize = 1 << 30;
    let command = match max_bytes {
        None => format!("exec \"$0\" {line}"),
        // The limit also applies to the memory images of policies, so this output begins far into a sparse file.
        Some(bytes) if line.starts_with("policy") => {
            format!(
                "truncate -s {START} out; exec prlimit --fsize={} \"$0\" {}",
                START + bytes,
                line.replace('>', ">>")
            )
        }
        Some(bytes) => format!("exec prlimit --fsize={bytes} \"$0\" {line}"),
    };
    let script = format!("rm -f out; trap '' XFSZ; {command} --api {api} --token-file data/admin.token");

    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).arg(program()).current_dir(&site.folder);
    shell.env("NO_COLOR", "1").env("XDG_CACHE_HOME", program().with_file_name("cache")).output().unwrap()
}

fn error_of(output: &Output) -> Option<String> {
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into())
}

/// Says what is wrong, unless the command has failed for one of these causes and has left no file of its own.
fn wrong_failure(site: &Site, line: &str, output: &Output, causes: &[&str]) -> Option<String> {
    let error = String::from_utf8_lossy(&output.stderr);
    let is_explained = causes.iter().any(|cause| error.contains(cause)) && error.contains("hint");
    if output.status.code() != Some(1) || !is_explained {
        return Some(format!("{line}: {} instead of {causes:?}: {error}", output.status));
    }

    let mut names = fs::read_dir(&site.folder).unwrap().map(|entry| entry.unwrap().file_name());
    let has_file = names.any(|name| name.to_string_lossy().starts_with("out"));
    (has_file && !line.ends_with(">out")).then(|| format!("{line} has left a part of its file"))
}

/// The cluster goes on, so a later result may differ from `earlier`.
#[track_caller]
fn assert_whole(site: &Site, line: &str, earlier: &[u8]) {
    let result = fs::read(site.folder.join("out")).unwrap();
    let lines = |bytes: &[u8]| String::from_utf8_lossy(bytes).lines().count();

    if line.starts_with("cluster backup") {
        site.run_ok(&["audit", "out"]);
    } else if line.starts_with("record") || line.starts_with("payout") {
        assert!(result == earlier, "{line} has another result");
    } else {
        assert!(lines(&result) >= lines(earlier), "{line} has a shorter result");
    }
}

fn cut_in_every_way(site: &Site, node: &mut Process, line: &str, faults: &mut Vec<String>) {
    const LOST: &[&str] = &["incomplete", "no answer", "connection", "stopping", "[no_leader]"];
    let stop_node = || {
        node.signal(Signal::TERM);
        until("the node to refuse streams", || try_get(&site.api, "/v1/events?follow=false").is_none().then_some(()));
    };
    let run = |cut, budget| {
        let proxy = || Proxy { node: &site.api, cut, budget, stop_node: &stop_node };
        // A node needs a moment to notice that the previous download was cut.
        until("a node that is not busy", || {
            let (output, bytes) = proxy().during(|api| run_line(site, line, api, None));
            error_of(&output).is_none_or(|error| !error.contains("[busy]")).then_some((output, bytes))
        })
    };

    let (output, bytes) = repeat_during_elections(|| run(Cut::Disguised, usize::MAX), |(output, _)| error_of(output));
    if let Some(error) = error_of(&output) {
        faults.push(format!("{line} fails without a cut: {error}"));
        return;
    }
    let whole = fs::read(site.folder.join("out")).unwrap();

    faults.extend(wrong_failure(
        site,
        line,
        &run_line(site, line, &site.api, Some(whole.len() / 2)),
        &["File too large"],
    ));
    for cut in [Cut::Broken, Cut::Disguised] {
        faults.extend(wrong_failure(site, line, &run(cut, bytes / 2).0, LOST));
    }

    let (output, _) = run(Cut::Stop, bytes / 2);
    if output.status.success() {
        assert_whole(site, line, &whole);
    } else {
        faults.extend(wrong_failure(site, line, &output, LOST));
    }

    node.end();
    *node = site.start();
    until("a ready node", || try_get(&site.api, "/readyz"));
}

fn cut_records(folder: &Path, site: &Site, faults: &mut Vec<String>) {
    let validator = Site::of_validator(folder, "validator", site);
    validator.add_config("[records]\nraw = \"open\"\n");
    let mut running = validator.start();
    site.add_validator(&validator);

    // Half of them must not fit into the buffers of a connection.
    seal_record(&validator, "first");
    for byte in 0..160 {
        let headers = [("content-type", "application/octet-stream")];
        let submit = || request(&validator.api, "POST", "/v1/records?wait=sealed", &headers, &vec![byte; 64 << 10]);
        until("a sealed record", || submit().ok().filter(|answer| answer.json["state"] == "signed"));
    }
    let export = validator.run_ok(&["record", "watch", "--after", "0", "--once", "--json", "--api", &validator.api]);
    fs::write(validator.folder.join("all.jsonl"), export).unwrap();

    for line in ON_VALIDATOR {
        cut_in_every_way(&validator, &mut running, line, faults);
    }
}

#[test]
fn a_command_that_is_cut_halfway_gives_its_whole_result_or_fails() {
    let folder = tempfile::tempdir().unwrap();
    let (site, mut running) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    site.run_ok(&["owner", "payout-address", "account-7", "--key", "../f-1/node.key", "--api", &site.api]);
    wait_for_rounds(&site.api, 5);
    site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);
    // The size of a reproduction depends on its round, because a suspect round calls fewer policies.
    fs::write(site.folder.join("round"), get(&site.api, "/v1/pool")["round"].to_string()).unwrap();

    let mut faults = Vec::new();
    for line in ON_SUPER {
        cut_in_every_way(&site, &mut running, line, &mut faults);
    }

    cut_records(folder.path(), &site, &mut faults);

    let list: Vec<_> = (0..1_100).map(|number| format!("{}/{number}\n", site.api)).collect();
    fs::write(site.folder.join("list"), list.concat()).unwrap();
    site.run_ok(&["nodes", "sync", "list", "--yes"]);
    for line in WITH_MANY_MEMBERS {
        cut_in_every_way(&site, &mut running, line, &mut faults);
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
