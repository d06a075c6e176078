//! Commands write files as other tools do. They ask a real super, so each gets as far as its output.

use std::fs::{self, Permissions};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use clap::Arg;
use cluster::kit::{
    Process, Site, repeat_during_elections, repository_file, start_followers, start_super, until, wait_for_rounds,
};

use super::files::{ENDLESS, copy_of, paths, says_missing, without_privileges};
use super::{Leaf, assert_none, errors, leaves, process, write_inputs};

/// A line for each argument that writes a file, which succeeds in [`Lab`]. `@` stands for the file.
const OUTPUTS: [&str; 11] = [
    "accounts f-1 --csv=@ --force",
    "claim --key=signer.key --sign-only=@",
    "cluster backup @ --force",
    "earnings f-1 --csv=@ --force",
    "explain f-1 --reproduce=@",
    "key new @",
    "payout export january --out-file=@ --force",
    "policy backtest builtin:reward-flat --html=@",
    "policy capture --slot=reward --round=1 --out-file=@",
    "pool watch --format=urls --once --min=0 --out-file=@",
    "profile cpu --for=1s --out-file=@",
];

/// Lines that do not get as far as an end in [`Lab`]: one runs until it is stopped, and one needs a compiler.
const WATCH: &str = "notify watch f-1 --state=@ -- true";
const BUILD: &str = "policy build . --out-file=@";

/// The commands that replace their earlier output without `--force`.
const REPLACING: [&str; 3] = ["policy backtest ", "pool watch ", "profile "];

/// A super with checks, the follower `f-1`, which has earned points, and the payout `january`.
struct Lab {
    site: Site,
    inputs: tempfile::TempDir,
    _super: Process,
    _followers: Vec<(Site, Process)>,
    _folder: tempfile::TempDir,
}

impl Lab {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let checks = "[checks]\nmode = 'observe'\n[policy.check]\ncomponent = 'builtin:check-http'\n";
        let (site, running) = start_super(folder.path(), checks);
        let followers = start_followers(&site, folder.path(), 1);
        site.run_ok(&["payout", "close", "january", "--after", "none", "--yes"]);
        wait_for_rounds(&site.api, 1);

        let inputs = tempfile::tempdir().unwrap();
        write_inputs(inputs.path());
        let lab = Self { site, inputs, _super: running, _followers: followers, _folder: folder };
        // The check begins some rounds after the start.
        let watch = words("pool watch --format=urls --once --min=0 --out-file=@", "pool.txt");
        until("a pool", || lab.run(&lab.site.folder, &watch).status.success().then_some(()));
        lab
    }

    fn command(&self, folder: &Path, words: &[String]) -> Command {
        let token = fs::read_to_string(self.site.folder.join("data/admin.token")).unwrap();
        let mut command = process(folder, &self.site.api, words);
        command.env("PINGWARD_TOKEN", token.trim());
        command
    }

    fn run(&self, folder: &Path, words: &[String]) -> Output {
        let failure = |output: &Output| (!output.status.success()).then(|| errors(output));
        repeat_during_elections(|| self.command(folder, words).output().unwrap(), failure)
    }
}

fn words(line: &str, path: &str) -> Vec<String> {
    line.split(' ').map(|word| word.replace('@', path)).collect()
}

fn has_line(leaf: &Leaf, argument: &Arg) -> bool {
    let word = argument.get_long().map_or_else(|| " @".into(), |long| format!(" --{long}=@"));
    OUTPUTS
        .iter()
        .chain(&[WATCH, BUILD])
        .any(|line| line.starts_with(&format!("{} ", leaf.name)) && line.contains(&word))
}

#[test]
fn every_output_has_a_line() {
    let lab = Lab::start();
    let leaves = leaves();
    let mut findings = Vec::new();

    for (leaf, argument) in paths(&leaves) {
        if has_line(leaf, argument) {
            continue;
        }

        // The name gives an output away even if its command fails with the usual samples.
        let is_named_so = matches!(argument.get_long(), Some("csv" | "html" | "out-file" | "sign-only" | "state"));
        let folder = copy_of(lab.inputs.path());
        if !BUILD.starts_with(&format!("{} ", leaf.name)) && !ENDLESS.contains(&leaf.name.as_str()) {
            lab.run(folder.path(), &leaf.line(Some((argument, "new"))));
        }
        if is_named_so || folder.path().join("new").is_file() {
            findings.push(format!("{} {argument} needs a line in `OUTPUTS`", leaf.name));
        }
    }
    assert_none(&findings);
}

/// The rules that a line breaks. The files end with `.svg`, because `profile` would add that.
fn check_output(lab: &Lab, line: &str) -> Vec<String> {
    let folder = copy_of(lab.inputs.path());
    let at = |name: &str| folder.path().join(name);
    let kind = |name: &str| fs::symlink_metadata(at(name)).unwrap().file_type();
    let run = |path: &str| lab.run(folder.path(), &words(line, path));
    let mut findings = Vec::new();
    let mut expect = |holds: bool, rule: &str, output: &Output| {
        findings.extend((!holds).then(|| format!("`{line}` must {rule}: {}", errors(output))));
    };

    let output = run("new.svg");
    expect(output.status.success() && at("new.svg").is_file(), "write a new file", &output);

    // A key replaces nothing, and gets its own folder. A balancer cannot reload its list from a pipe.
    let is_key = line.starts_with("key ");
    let takes_pipe = !is_key && !line.starts_with("pool ");

    // This end reads and writes, so neither side waits for the other.
    rustix::fs::mkfifoat(rustix::fs::CWD, at("pipe.svg"), 0o600.into()).unwrap();
    let mut reader = fs::File::options().read(true).write(true).open(at("pipe.svg")).unwrap();
    std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
    let output = run("pipe.svg");
    expect(output.status.success() == takes_pipe && kind("pipe.svg").is_fifo(), "keep a pipe", &output);

    std::os::unix::fs::symlink("target", at("link.svg")).unwrap();
    let output = run("link.svg");
    let is_followed = output.status.success() && at("target").is_file();
    expect(is_followed != is_key && kind("link.svg").is_symlink(), "keep a link", &output);

    drop(UnixListener::bind(at("socket.svg")).unwrap());
    let output = run("socket.svg");
    expect(!output.status.success() && kind("socket.svg").is_socket(), "refuse a socket", &output);

    let output = run("missing/file.svg");
    expect(output.status.success() == is_key && at("missing").exists() == is_key, "create no folder", &output);

    let output = run("-");
    expect(!at("-").exists(), "take no dash for a file", &output);

    fs::write(at("foreign.svg"), "valuable").unwrap();
    let output = lab.run(folder.path(), &words(&line.replace(" --force", ""), "foreign.svg"));
    let is_kept = fs::read(at("foreign.svg")).unwrap() == b"valuable";
    expect(!output.status.success() && is_kept, "refuse a file that it did not write", &output);

    if REPLACING.iter().any(|command| line.starts_with(command)) {
        let output = run("new.svg");
        expect(output.status.success(), "replace its own file", &output);

        fs::write(at("empty.svg"), "").unwrap();
        let output = run("empty.svg");
        let is_filled = !fs::read(at("empty.svg")).unwrap().is_empty();
        expect(output.status.success() && is_filled, "replace an empty file", &output);
    }

    fs::create_dir(at("closed")).unwrap();
    fs::set_permissions(at("closed"), Permissions::from_mode(0o000)).unwrap();
    let mut command = lab.command(folder.path(), &words(line, "closed/file.svg"));
    without_privileges(folder.path(), &mut command);
    let output = command.output().unwrap();
    fs::set_permissions(at("closed"), Permissions::from_mode(0o700)).unwrap();
    expect(errors(&output).contains("Permission denied") && !says_missing(&output), "name a closed folder", &output);

    findings
}

#[test]
fn every_output_replaces_only_a_file_and_creates_no_folder() {
    let lab = Lab::start();
    let findings: Vec<String> = OUTPUTS.iter().flat_map(|line| check_output(&lab, line)).collect();
    assert_none(&findings);
}

/// The outputs that [`check_output`] cannot reach, and the files that commands write beside the named one.
#[test]
fn other_outputs_replace_only_their_own_files() {
    let lab = Lab::start();
    let folder = copy_of(lab.inputs.path());
    let at = |name: &str| folder.path().join(name);
    let start = |line: &str, path: &str| {
        Process::spawn(line, folder.path(), &mut lab.command(folder.path(), &words(line, path)), Stdio::piped())
    };

    for (line, path, file) in [
        (WATCH, "a.json", "a.json"),
        (WATCH, "b.json", "b.command.json"),
        (BUILD, "c.wasm", "c.wasm"),
        ("profile heap --for=1s --out-file=@", "d", "d.pprof"),
        ("profile heap --for=1s --out-file=@", "e", "e-allocated.svg"),
    ] {
        fs::write(at(file), r#"{"valuable":1}"#).unwrap();
        let mut process = start(line, path);
        process.wait_for_line("the refusal", |line| line.contains("the file exists, and is not"));
        assert_eq!(process.wait_for_exit().code(), Some(1), "{line}");
        assert_eq!(fs::read_to_string(at(file)).unwrap(), r#"{"valuable":1}"#, "{line}");
    }

    rustix::fs::mkfifoat(rustix::fs::CWD, at("pipe"), 0o600.into()).unwrap();
    assert_eq!(start(WATCH, "pipe").wait_for_exit().code(), Some(2));

    // The build gets as far as its folder, which has no policy.
    fs::copy(repository_file("tests/support/misbehave/misbehave.wasm"), at("old.wasm")).unwrap();
    assert!(errors(&lab.run(folder.path(), &words(BUILD, "old.wasm"))).contains("building ."));

    std::os::unix::fs::symlink("state.json", at("link.json")).unwrap();
    fs::write(at("link.command.json"), "[]").unwrap();
    for content in ["", r#"{"keys":{},"nodes":{},"has_outage_alert":false}"#] {
        fs::write(at("state.json"), content).unwrap();
        let _watcher = start(WATCH, "link.json");
        until("the state", || fs::read_to_string(at("state.json")).unwrap().contains("f-1").then_some(()));
        assert!(at("link.json").is_symlink());
    }
}
