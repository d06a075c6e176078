//! Files behave as in other tools. Here the node fails, so [`super::outputs`] covers what commands write after its answer.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use clap::Arg;
use cluster::kit::{Website, program, run, start_followers, start_super, wait_until_paid};

use super::{Leaf, accepts, assert_none, errors, is_path, leaves, process, value_name, write_inputs};

/// With some of these paths, they run until they are stopped.
pub(super) const ENDLESS: [&str; 2] = ["demo", "notify watch"];
const NOBODY: u32 = 65_534;

/// Each path of each command. Those that several commands share, such as `--config`, count once.
pub(super) fn paths(leaves: &[Leaf]) -> Vec<(&Leaf, &Arg)> {
    let mut seen = BTreeSet::new();
    let all = leaves.iter().flat_map(|leaf| leaf.command.get_arguments().map(move |argument| (leaf, argument)));
    let is_new = |(leaf, argument): &(&Leaf, &Arg)| {
        let is_shared = argument.get_help_heading().is_some();
        is_path(argument)
            && seen.insert((if is_shared { String::new() } else { leaf.name.clone() }, argument.to_string()))
    };
    all.filter(is_new).collect()
}

/// Gives `path` to each argument in a folder that `prepare` has set up, with `--force` and a node that fails. `check`
/// returns what is wrong afterwards.
fn walk(path: &str, prepare: impl Fn(&Path, &mut Command), check: impl Fn(&Path, &Output) -> Option<String>) {
    let (api, _) = Website::fixed("500 Internal Server Error", "{}").start_thread(Ipv4Addr::LOCALHOST);
    let inputs = tempfile::tempdir().unwrap();
    write_inputs(inputs.path());

    let leaves = leaves();
    let mut findings = Vec::new();
    for (leaf, argument) in paths(&leaves).into_iter().filter(|(leaf, _)| !ENDLESS.contains(&leaf.name.as_str())) {
        let folder = copy_of(inputs.path());
        let words = forced_line(leaf, argument, path);
        let mut command = process(folder.path(), &api.to_string(), &words);
        if argument.get_id() == "config" {
            command.env_remove("PINGWARD_TOKEN");
        }
        prepare(folder.path(), &mut command);

        let output = command.output().unwrap();
        if errors(&output).contains("Usage:") {
            findings.push(format!("`{}` is incomplete; see `further_arguments`: {}", words.join(" "), errors(&output)));
        }
        findings.extend(check(folder.path(), &output).map(|why| format!("`{}`: {why}", words.join(" "))));
    }
    assert_none(&findings);
}

pub(super) fn copy_of(inputs: &Path) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for input in fs::read_dir(inputs).unwrap().flatten() {
        fs::copy(input.path(), folder.path().join(input.file_name())).unwrap();
    }
    folder
}

/// A line that gives `path` to an argument, with `--force` if that replaces its file.
fn forced_line(leaf: &Leaf, argument: &Arg, path: &str) -> Vec<String> {
    let is_output = leaf.name == "cluster backup" || matches!(argument.get_long(), Some("csv" | "out-file"));
    let force = (is_output && leaf.has("force")).then(|| "--force".into());
    leaf.line(Some((argument, path))).into_iter().chain(force).collect()
}

pub(super) fn says_missing(output: &Output) -> bool {
    let errors = errors(output);
    ["No such file", "there is no", "does not exist", "is missing", "has no ", "contains no", "no Cargo.toml"]
        .iter()
        .any(|words| errors.contains(words))
}

#[test]
fn the_parser_of_every_path_refuses_a_home_and_a_dash_that_is_no_stream() {
    let leaves = leaves();
    let mut findings = Vec::new();

    for (leaf, argument) in paths(&leaves) {
        if accepts(argument, "-") != value_name(argument).ends_with("|-") {
            findings.push(format!("{} {argument}: `-`", leaf.name));
        }
        if accepts(argument, "~/new") || accepts(argument, "${HOME}/new") || !accepts(argument, "new") {
            findings.push(format!("{} {argument}: `~` or `${{HOME}}`", leaf.name));
        }
    }
    assert_none(&findings);
}

#[test]
fn every_argument_that_names_a_file_is_a_path() {
    // HAProxy reads the first, and the others also take a config or a slot.
    let texts = ["--ca-file <FILE>", "--policy-config", "--policy <SLOT=FILE>"];

    for leaf in leaves() {
        let names_file = |argument: &&Arg| ["FILE", "DIR"].iter().any(|word| value_name(argument).contains(word));
        for argument in leaf.command.get_arguments().filter(names_file) {
            let is_text = texts.iter().any(|text| argument.to_string().starts_with(text));
            assert!(is_path(argument) || is_text, "{} {argument} needs the type `PathBuf`", leaf.name);
        }
    }
}

#[test]
fn a_dash_is_never_a_file() {
    walk(
        "-",
        |_, _| {},
        |folder, output| {
            let is_file =
                folder.join("-").exists() || errors(output).contains("No such file") && errors(output).contains(": -");
            is_file.then(|| errors(output))
        },
    );
}

#[test]
fn a_socket_is_never_replaced() {
    let prepare = |folder: &Path, _: &mut Command| drop(UnixListener::bind(folder.join("special")).unwrap());
    walk("special", prepare, |folder, _| {
        let is_kept = fs::symlink_metadata(folder.join("special")).is_ok_and(|file| file.file_type().is_socket());
        (!is_kept).then(|| "it is gone".into())
    });
}

#[test]
fn a_failed_command_leaves_the_previous_file() {
    let prepare = |folder: &Path, _: &mut Command| fs::write(folder.join("previous"), "valuable").unwrap();
    walk("previous", prepare, |folder, output| {
        let is_kept = fs::read(folder.join("previous")).is_ok_and(|bytes| bytes == b"valuable");
        (!is_kept && !output.status.success()).then(|| errors(output))
    });
}

/// Runs a command as a user to whom modes apply, in a folder that this user owns.
pub(super) fn without_privileges(folder: &Path, command: &mut Command) {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    for entry in fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path()).chain([folder.to_owned()]) {
        std::os::unix::fs::lchown(entry, Some(NOBODY), Some(NOBODY)).unwrap();
    }

    // That user may be unable to reach the build folder, but can run a file that is open already.
    let mut unprivileged = Command::new("/dev/stdin");
    unprivileged.args(command.get_args()).envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    unprivileged.current_dir(folder).stdin(fs::File::open(program()).unwrap()).uid(NOBODY).gid(NOBODY);
    *command = unprivileged;
}

#[test]
fn a_forbidden_file_is_never_called_missing() {
    let prepare = |folder: &Path, command: &mut Command| {
        fs::create_dir(folder.join("closed")).unwrap();
        fs::set_permissions(folder.join("closed"), Permissions::from_mode(0o000)).unwrap();
        without_privileges(folder, command);
    };
    walk("closed/file", prepare, |folder, output| {
        fs::set_permissions(folder.join("closed"), Permissions::from_mode(0o700)).unwrap();
        says_missing(output).then(|| errors(output))
    });
}

#[test]
fn a_config_cannot_create_a_key_under_a_home_and_a_closed_data_folder_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let write_config =
        |more: &str| fs::write(folder.path().join("node.toml"), format!("[node]\nrole = 'super'\n{more}"));

    for line in ["key_file = '~/old.key'", "data_dir = '${DATA}/lab'"] {
        write_config(line).unwrap();
        for command in [&["config", "check"][..], &["run"]] {
            let output = run(folder.path(), command);
            assert!(!output.status.success() && errors(&output).contains("taken literally"), "{}", errors(&output));
        }
    }
    assert!(!folder.path().join("~").exists() && !folder.path().join("${DATA}").exists());

    write_config("").unwrap();
    cluster::kit::run_ok(folder.path(), &["key", "new", "node.key"]);
    fs::set_permissions(folder.path().join("data"), Permissions::from_mode(0o000)).unwrap();
    let mut check = process(folder.path(), "", &["config".into(), "check".into()]);
    without_privileges(folder.path(), &mut check);

    let errors = errors(&check.output().unwrap());
    assert!(errors.contains("Permission denied") && errors.contains("chown"), "{errors}");
    fs::set_permissions(folder.path().join("data"), Permissions::from_mode(0o700)).unwrap();
}

#[test]
fn pipes_carry_backups_and_tables() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 1);
    let name = &followers[0].0.name;
    wait_until_paid(&site.api, name);

    let pipe = site.folder.join("pipe");
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, 0o600.into()).unwrap();
    let reader = std::thread::spawn(move || fs::read(pipe).unwrap());
    site.run_ok(&["cluster", "backup", "pipe"]);
    let mut backups = vec![reader.join().unwrap()];

    std::os::unix::fs::symlink("/dev/stdout", site.folder.join("link")).unwrap();
    for target in ["-", "link"] {
        backups.push(cluster::kit::run_with_leader(&site.folder, &["cluster", "backup", target, "--force"]).stdout);
    }
    for backup in backups {
        fs::write(site.folder.join("saved"), backup).unwrap();
        store::Backup::open(&site.folder.join("saved"), &()).unwrap();
    }
    assert!(site.folder.join("link").is_symlink() && !site.folder.join("pipe").is_file());

    let mut set = Command::new(program());
    set.args(["nodes", "set", "--from", "-", "--labels", "release,ports", "--yes"])
        .current_dir(&site.folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::null());
    let mut set = set.spawn().unwrap();
    write!(set.stdin.take().unwrap(), r#"[{{"node": "{name}", "release": 1.10, "ports": [80, 443]}}]"#).unwrap();
    assert!(set.wait().unwrap().success());

    let labels = cluster::kit::find_member(&site.api, name).unwrap()["labels"].take();
    assert_eq!(labels, serde_json::json!({ "release": "1.10", "ports": "80,443" }));
}
