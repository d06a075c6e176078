//! Checks `policy new` and `policy build` without real compilers: errors for missing tools and invalid projects, and
//! which commands write a project's component.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use cluster::kit::{program, repository_file, run, run_err, run_ok};

/// Runs a command that must succeed. Returns its standard error.
fn run_ok_stderr(folder: &Path, arguments: &[&str]) -> String {
    let done = run(folder, arguments);
    assert!(done.status.success(), "{done:?}");
    String::from_utf8(done.stderr).unwrap()
}

/// Creates a folder with these shell scripts. If `PATH` contains only this folder, no other programs are found.
fn create_path(folder: &Path, programs: &[(&str, &str)]) -> PathBuf {
    let path = folder.join("path");
    let _ = fs::remove_dir_all(&path);
    fs::create_dir_all(&path).unwrap();
    for (name, text) in programs {
        fs::write(path.join(name), format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(path.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    path
}

/// The error of `policy build` on a machine with only these programs.
fn build_error(folder: &Path, project: &str, programs: &[(&str, &str)]) -> String {
    let path = create_path(folder, programs);
    let mut command = Command::new(program());
    command.args(["policy", "build", project]).current_dir(folder).env("PATH", path).env("NO_COLOR", "1");
    let done = command.output().unwrap();
    assert_eq!(done.status.code(), Some(1));
    assert!(done.stdout.is_empty());
    let text = String::from_utf8(done.stderr).unwrap();
    text.strip_prefix(&format!("building {project}\n")).unwrap_or(&text).to_string()
}

#[test]
fn tools_run_in_the_project() {
    let folder = tempfile::tempdir().unwrap();
    let calls = folder.path().join("calls");
    let note = format!("pwd -P >>'{}'", calls.display());
    // Each rustc names an existing folder as that of the target, so the build reaches cargo.
    let rustc = format!("{note}; echo /");
    let failing = format!("{note}; exit 1");
    let tools = ["cargo", "clang", "node", "componentize-py", "python3"].map(|name| (name, failing.as_str()));
    let programs = [&tools[..], &[("rustc", rustc.as_str())]].concat();

    for language in ["rust", "c", "js", "python"] {
        run_ok(folder.path(), &["policy", "new", language, "--slot", "ban", "--lang", language]);
        fs::write(&calls, "").unwrap();
        build_error(folder.path(), language, &programs);

        let project = folder.path().join(language).canonicalize().unwrap();
        let folders = fs::read_to_string(&calls).unwrap();
        assert!(!folders.is_empty() && folders.lines().all(|line| Path::new(line) == project), "{folders}");
    }
}

#[test]
fn a_folder_is_built_before_its_test_and_an_old_component_gets_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path();
    run_ok(here, &["policy", "new", "rule", "--slot", "ban", "--lang", "c"]);

    let component = here.join("rule/rule.wasm");
    fs::write(&component, fs::read(repository_file("plugins/prebuilt/ban-strikes.wasm")).unwrap()).unwrap();
    fs::write(here.join("rule/cases.toml"), "[[case]]\nname = 'up'\nmembers = [{ }]\nexpect.strikes = [0]").unwrap();
    fs::File::open(&component).unwrap().set_modified(UNIX_EPOCH).unwrap();
    let stderr = run_ok_stderr(here, &["policy", "test", "rule/rule.wasm"]);
    assert!(stderr.contains("rule/rule.wasm is older than its source rule/"), "{stderr}");

    // A failed build must not fall back to the old component.
    fs::write(here.join("rule/pingward.toml"), "broken").unwrap();
    for command in [&["policy", "test", "rule"][..], &["policy", "stage", "ban", "rule"]] {
        let (_, stderr) = run_err(here, command);
        assert!(stderr.starts_with("building rule\n") && stderr.contains("pingward.toml"), "{stderr}");
    }
}

#[test]
fn only_policy_build_writes_the_component_of_a_project() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path();
    run_ok(here, &["policy", "new", "rule", "--slot", "ban", "--lang", "python"]);
    fs::write(here.join("uptime.csv"), "node,time,status\na,1767225600,up\na,1767225660,up\na,1767225720,down\n")
        .unwrap();
    let component = here.join("rule/rule.wasm");
    fs::write(&component, "live").unwrap();

    let requirements = fs::read_to_string(here.join("rule/requirements.txt")).unwrap();
    let version = requirements.lines().find_map(|line| line.strip_prefix("componentize-py==")).unwrap();
    let tool = format!(
        "[ \"$1\" = --version ] && echo {version} && exit\nwhile [ \"$1\" != --output ]; do shift; done\n/bin/cp '{}' \"$2\"",
        repository_file("plugins/prebuilt/ban-strikes.wasm")
    );
    let path = create_path(here, &[("componentize-py", tool.as_str())]);
    let run_with_tool = |line: &str| {
        Command::new(program()).args(line.split(' ')).current_dir(here).env("PATH", &path).output().unwrap()
    };

    // Some commands fail after the build, because they lack a cluster or a key.
    for line in [
        "policy test rule",
        "policy check rule",
        "policy inspect rule",
        "policy bench rule --members 1",
        "policy backtest rule --trace uptime.csv",
        "policy stage ban rule --dry-run",
        "policy approve ban rule --key missing.key",
    ] {
        let done = run_with_tool(line);
        assert!(here.join("rule/target/policies/python/component.wasm").exists(), "{line}: {done:?}");
        assert_eq!(fs::read(&component).unwrap(), b"live", "{line}");
        fs::remove_dir_all(here.join("rule/target")).unwrap();
    }

    let done = run_with_tool("policy build rule");
    assert!(done.status.success(), "{done:?}");
    let inspected = run_ok(here, &["policy", "inspect", "rule/rule.wasm"]);
    assert!(inspected.lines().any(|line| line.starts_with("revision") && line.contains("sha256:")), "{inspected}");
}

#[test]
fn missing_toolchain_for_rust_is_not_reported_as_a_missing_target() {
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["policy", "new", "rule", "--slot", "ban"]);
    let error = |rustc| build_error(folder.path(), "rule", &[("rustc", rustc), ("rustup", "")]);

    let stderr = error("echo 'toolchain 1.2.3 is not installed' >&2; exit 1");
    assert!(stderr.contains("rustc failed: toolchain 1.2.3 is not installed"), "{stderr}");
    let stderr = error("echo /no/such/folder");
    assert!(stderr.contains("`rustup target add wasm32-unknown-unknown` in this folder"), "{stderr}");
}

#[test]
fn missing_tool_for_c_is_reported_with_its_install_command() {
    let folder = tempfile::tempdir().unwrap();
    let made = run_ok_stderr(folder.path(), &["policy", "new", "rule-c", "--slot", "ban", "--lang", "c"]);
    assert!(made.contains("rule-c/rule.c") && made.contains("policy build rule-c"), "{made}");
    let install = "apt-get install clang lld";
    for (programs, missing) in [
        (&[][..], "clang, the C compiler, is not installed: run"),
        (&[("clang", "echo '  x86-64 - 64-bit X86'")], "this clang cannot compile for WebAssembly: run"),
        (
            &[("clang", "case $1 in --print-targets) echo '  wasm32 - WebAssembly';; *) echo wasm-ld;; esac")],
            "wasm-ld, the linker for WebAssembly, is not installed: run",
        ),
    ] {
        let stderr = build_error(folder.path(), "rule-c", programs);
        assert!(
            stderr.contains(missing) && stderr.contains(install) && stderr.trim_end().lines().count() == 1,
            "{stderr}"
        );
    }
}

#[test]
fn missing_tool_for_javascript_is_reported_with_its_install_command() {
    let folder = tempfile::tempdir().unwrap();
    let made = run_ok_stderr(folder.path(), &["policy", "new", "rule-js", "--slot", "reward", "--lang", "js"]);
    assert!(made.contains("rule-js/rule.js") && made.contains("npm ci --prefix rule-js"), "{made}");
    let node = ("node", "echo v26.0.0");
    for (programs, missing, install) in [
        (&[][..], "node is not installed: install", "https://nodejs.org/en/download"),
        (&[("node", "echo v25.9.0")], "node v25.9.0 is too old: install", "Node.js 26 or newer"),
        (&[node], "componentize-qjs 0.5.0 is not installed here: run", "`npm ci --prefix rule-js`"),
    ] {
        let stderr = build_error(folder.path(), "rule-js", programs);
        assert!(
            stderr.contains(missing) && stderr.contains(install) && stderr.trim_end().lines().count() == 1,
            "{stderr}"
        );
    }
    let tool = folder.path().join("rule-js/node_modules/componentize-qjs");
    fs::create_dir_all(&tool).unwrap();
    fs::write(tool.join("package.json"), r#"{"version":"0.3.0"}"#).unwrap();
    let stderr = build_error(folder.path(), "rule-js", &[node]);
    let missing = "componentize-qjs 0.3.0 is installed, but the package pins 0.5.0: run `npm ci --prefix rule-js`";
    assert!(stderr.contains(missing), "{stderr}");
}

#[test]
fn invalid_source_folder_is_rejected_with_a_hint() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path();
    run_ok(here, &["policy", "new", "c", "--slot", "ban", "--lang", "c"]);
    run_ok(here, &["policy", "new", "js", "--slot", "ban", "--lang", "js"]);
    let assert_rejected = |dir: &str, wanted: &str| {
        let (code, text) = run_err(here, &["policy", "build", dir]);
        assert!(code == 1 && text.contains(wanted), "{dir}: {text}");
    };
    let replace_in = |file: &str, from: &str, to: &str| {
        let text = fs::read_to_string(here.join(file)).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(here.join(file), text.replace(from, to)).unwrap();
    };
    replace_in("c/pingward.toml", "slot = \"ban\"", "slot = \"bann\"");
    assert_rejected("c", "set `slot` to \"ban\", \"reward\", \"signing\" or \"check\"");
    replace_in("c/pingward.toml", "slot = \"bann\"", "slots = \"ban\"");
    assert_rejected("c", "unknown field `slots`");
    replace_in("c/pingward.toml", "slots", "slot");
    replace_in("c/pingward.toml", "name = \"c\"", "name = \"c\\\" -DX\"");
    assert_rejected("c", "`name` must have 1 to 64 letters");
    replace_in("c/pingward.toml", "name = \"c\\\" -DX\"", "name = \"c\"");
    fs::rename(here.join("c/rule.c"), here.join("c/rule.cc")).unwrap();
    assert_rejected("c", "no C file found");
    replace_in("js/package.json", "\"slot\": \"ban\"", "\"slots\": \"ban\"");
    assert_rejected("js", "unknown field `slots`");
    replace_in("js/package.json", "\"slots\": \"ban\"", "\"slot\": null");
    assert_rejected("js", "set `slot` to \"ban\", \"reward\", \"signing\" or \"check\"");
    replace_in("js/package.json", "\"slot\": null", "\"slot\": \"ban\"");
    fs::rename(here.join("js/rule.js"), here.join("js/entry.js")).unwrap();
    assert_rejected("js", "the name entry.js is reserved");
    fs::remove_file(here.join("js/entry.js")).unwrap();
    assert_rejected("js", "rule.js is missing");
    fs::write(here.join("js/pingward.toml"), "").unwrap();
    assert_rejected("js", "found both pingward.toml and package.json");
    fs::create_dir(here.join("empty")).unwrap();
    assert_rejected("empty", "pingward policy new NAME --slot SLOT");
}
