//! Builds new projects with the real tools: their test cases, reproducible builds, and compiler errors.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::kit::{
    get, repository, repository_file, run, run_err, run_ok, start_demo, start_followers, start_super, wait_for_round,
};

const PROJECTS: [(&str, &str); 4] =
    [("ban", "my-ban-rule"), ("reward", "my-reward-rule"), ("signing", "my-signing-rule"), ("check", "my-check")];

const PAYS_SEVEN: &str = "[[case]]\nname = 'pays'\nrounds = ['+-']\nexpect.points = [7, 0]";

/// The tools of the cookbook's policy in JavaScript, if `.ci/install` has installed them.
fn javascript_tools() -> Option<PathBuf> {
    repository().join("plugins/cookbook/ripe-atlas-js/node_modules").canonicalize().ok()
}

fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|done| done.status.success())
}

/// Creates and builds a project for each slot, and runs its cases. Returns the components.
fn project_passes_its_cases(folder: &Path, language: &str, prepare: &dyn Fn(&Path)) -> Vec<Vec<u8>> {
    let built = PROJECTS.map(|(slot, name)| {
        run_ok(folder, &["policy", "new", name, "--slot", slot, "--lang", language]);
        prepare(&folder.join(name));
        run_ok(folder, &["policy", "build", name]);
        let component = format!("{name}/{name}.wasm");
        let output = run_ok(folder, &["policy", "test", &component]);
        assert!(output.contains("all as expected"), "{output}");
        if language == "js" {
            // Skip the remaining commands, because each one would compile the interpreter again.
            return fs::read(folder.join(component)).unwrap();
        }
        let checked = run_ok(folder, &["policy", "check", &component, "--policy-config", "{}"]);
        assert!(checked.contains(&format!("{name} 0.1.0")), "{checked}");
        let inspected = run_ok(folder, &["policy", "inspect", &component]);
        assert!(!inspected.contains("wasi:"), "{inspected}");
        let (code, text) = run_err(folder, &["policy", "check", &component, "--policy-config", r#"{"limt":1}"#]);
        assert!(code == 1 && text.contains("unknown key `limt`; it knows `"), "{text}");
        fs::read(folder.join(component)).unwrap()
    });
    built.to_vec()
}

/// Replaces the source of the check with one that uses the whole SDK, and runs its cases.
fn sdk_carries_every_field_of_a_check(folder: &Path, file: &str, source: &str) {
    fs::write(folder.join("my-check").join(file), source).unwrap();
    fs::write(folder.join("my-check/cases.toml"), include_str!("languages/echo.toml")).unwrap();
    run_ok(folder, &["policy", "build", "my-check"]);
    run_ok(folder, &["policy", "test", "my-check/my-check.wasm"]);
}

/// Replaces the source of the reward policy with one that reads all columns about members, and runs its cases.
fn sdk_carries_every_column(folder: &Path, file: &str, source: &str) {
    fs::write(folder.join("my-reward-rule").join(file), source).unwrap();
    fs::write(folder.join("my-reward-rule/cases.toml"), include_str!("languages/columns.toml")).unwrap();
    run_ok(folder, &["policy", "build", "my-reward-rule"]);
    run_ok(folder, &["policy", "test", "my-reward-rule/my-reward-rule.wasm"]);
}

/// Replaces the source of the signing policy with a quota, and runs the cases of `sign-quota`. `key` is inserted into the
/// manifest after the slot.
fn sdk_carries_every_fact_of_an_author(folder: &Path, (file, source): (&str, &str), (manifest, key): (&str, &str)) {
    let project = folder.join("my-signing-rule");
    let text = fs::read_to_string(project.join(manifest)).unwrap();
    fs::write(project.join(manifest), text.replace("\"signing\"", &format!("\"signing\"{key}"))).unwrap();
    fs::write(project.join(file), source).unwrap();
    fs::copy(repository().join("plugins/sign-quota/cases.toml"), project.join("cases.toml")).unwrap();
    run_ok(&project, &["policy", "build", "."]);
    run_ok(&project, &["policy", "test", "my-signing-rule.wasm"]);
}

#[test]
fn check_in_rust_passes_its_cases() {
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["policy", "new", "my-check", "--slot", "check"]);
    let read_lock = || fs::read_to_string(folder.path().join("my-check/Cargo.lock")).unwrap();
    let new_lock = read_lock();

    // This folder outlives the test, so the SDK's dependency is compiled only once.
    let done = run(folder.path(), &["policy", "build", "my-check", "--target-dir", env!("CARGO_TARGET_TMPDIR")]);
    let stderr = String::from_utf8_lossy(&done.stderr);
    if stderr.contains("lacks the target") {
        test_support::skip("checks in Rust were not built: run rustup target add wasm32-unknown-unknown");
        return;
    }
    assert!(done.status.success(), "{stderr}");
    assert!(String::from_utf8_lossy(&done.stdout).contains("rustc 1."), "{done:?}");
    assert_eq!(read_lock(), new_lock);

    let output = run_ok(folder.path(), &["policy", "test", "my-check/my-check.wasm"]);
    assert!(output.contains("all as expected"), "{output}");
}

/// The first code block of the reference that has this text.
fn example(text: &str) -> String {
    let page = fs::read_to_string(repository_file("plugins/reference.md")).unwrap();
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(text)).unwrap();
    block.split_once('\n').unwrap().1.into()
}

fn has_target(target: &str) -> bool {
    let folder = Command::new("rustc").args(["--print", "target-libdir", "--target", target]).output().unwrap().stdout;
    let exists = Path::new(String::from_utf8(folder).unwrap().trim()).exists();
    if !exists {
        test_support::skip(&format!("an example of the reference was not built: run rustup target add {target}"));
    }
    exists
}

#[test]
fn the_example_with_memory_counts_answers_and_traps_on_an_overflow() {
    if !has_target("wasm32-unknown-unknown") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["policy", "new", "streak", "--slot", "reward"]);
    let project = folder.path().join("streak");
    fs::write(project.join("src/lib.rs"), example("struct Streak")).unwrap();
    let case = "[[case]]\nname = 'streaks'\nrounds = ['+++ x 2', '+-+', '+++']\nexpect.points = [10, 4, 10]";
    fs::write(project.join("cases.toml"), case).unwrap();
    fs::create_dir(project.join(".cargo")).unwrap();
    let shared_target = format!("build.target-dir = '{}'", env!("CARGO_TARGET_TMPDIR"));
    fs::write(project.join(".cargo/config.toml"), shared_target).unwrap();
    run_ok(&project, &["policy", "test", "."]);

    // The same command builds an edit. Without overflow checks, this one would pay 10 points.
    fs::write(project.join("src/lib.rs"), example("struct Streak").replace("bytes[0] + 1", "bytes[0] - 1")).unwrap();
    let done = run(&project, &["policy", "test", "."]);
    let output = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    assert!(!done.status.success() && output.contains("attempt to subtract with overflow"), "{output}");
}

#[test]
fn the_example_of_a_second_version_passes_its_test() {
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["policy", "new", "streak", "--slot", "reward"]);
    let project = folder.path().join("streak");
    fs::write(project.join("src/lib.rs"), example("struct BonusStreak")).unwrap();

    let arguments = ["test", "--lib", "--target-dir", env!("CARGO_TARGET_TMPDIR")];
    let done = Command::new("cargo").args(arguments).current_dir(&project).output().unwrap();
    let output = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    assert!(done.status.success() && output.contains(" 1 passed"), "{output}");
}

#[test]
fn a_rule_in_typescript_replaces_an_older_one_in_javascript() {
    let Some(tools) = javascript_tools().filter(|_| is_installed("node")) else {
        return test_support::skip("TypeScript was not built: run npm ci --prefix plugins/cookbook/ripe-atlas-js");
    };
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["policy", "new", "my-rule", "--slot", "ban", "--lang", "js"]);
    let project = folder.path().join("my-rule");
    symlink(tools, project.join("node_modules")).unwrap();
    let text = fs::read_to_string(project.join("rule.js")).unwrap();
    for (wrong, message) in [("const x: = 1;", "rule.ts("), ("const x: number = edited;", "edited is not defined")] {
        fs::write(project.join("rule.ts"), format!("{text}{wrong}")).unwrap();
        let (_, stderr) = run_err(&project, &["policy", "build", "."]);
        assert!(stderr.contains(message), "{stderr}");
    }
    fs::write(project.join("rule.ts"), format!("{text}const x: number = 1;")).unwrap();
    fs::remove_file(project.join("rule.js")).unwrap();
    run_ok(&project, &["policy", "build", "."]);
}

/// These compile for minutes. The slow tests of `authoring` run policies in C and JavaScript too, `.ci/components`
/// builds them, and the sandbox's tests call WASI.
mod long {
    use super::*;

    #[test]
    fn the_recipe_without_an_sdk_gives_a_policy_that_can_use_the_standard_library() {
        if !has_target("wasm32-wasip2") {
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let project = folder.path();
        symlink(repository().join("wit"), project.join("wit")).unwrap();
        fs::create_dir(project.join("src")).unwrap();
        fs::write(project.join("Cargo.toml"), example("# Cargo.toml")).unwrap();
        // The test must not depend on newer versions of libraries.
        fs::copy(repository().join("Cargo.lock"), project.join("Cargo.lock")).unwrap();
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("plain");
        fs::create_dir_all(&target).unwrap();
        symlink(&target, project.join("target")).unwrap();
        let commands = example("cargo build --release --target wasm32-wasip2");
        let [_, build, check] = commands
            .lines()
            .map(|line| line.split(' ').skip(1).collect::<Vec<_>>())
            .collect::<Vec<_>>()
            .try_into()
            .unwrap();
        let compile = |source: &str| {
            fs::write(project.join("src/lib.rs"), source).unwrap();
            let done = Command::new("cargo")
                .args(&build)
                .env("CARGO_TARGET_DIR", &target)
                .current_dir(project)
                .output()
                .unwrap();
            assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        };
        let source = example("struct Plain");
        compile(&source);
        assert!(run_ok(project, &check).contains("plain 1"));

        let usual = r#"
            let began = std::time::Instant::now();
            std::thread::sleep(std::time::Duration::from_secs(3_600));
            let slept = std::collections::HashMap::from([("slept", began.elapsed().as_secs())]);
            assert!(std::env::vars().count() == 0 && std::fs::read("Cargo.toml").is_err());
            println!("{slept:?}");
            assert!(_config == "{}", "the rate is missing");
            let tariff"#;
        compile(&source.replace("let tariff", usual));
        fs::write(project.join("cases.toml"), PAYS_SEVEN).unwrap();
        let tested = run_ok(project, &["policy", "test", check[2], "--cases", "cases.toml"]);
        assert!(tested.contains(r#"log: {"slept": 3600}"#), "{tested}");
        let (_, text) = run_err(project, &["policy", "check", check[2], "--policy-config", r#"{"a":1}"#]);
        assert!(text.contains("trap: panicked at src/lib.rs:") && text.contains(": the rate is missing"), "{text}");

        compile(&source.replace("let tariff", "let _ = std::time::SystemTime::now(); let tariff"));
        let (_, text) = run_err(project, &check);
        assert!(text.contains("it called `wasi:clocks/wall-clock@"), "{text}");
    }

    #[test]
    fn project_in_c_passes_its_cases_and_builds_reproducibly() {
        if !is_installed("clang") || !is_installed("wasm-ld") {
            test_support::skip("policies in C were not built: run apt-get install clang lld");
            return;
        }
        let (folder, other_folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let deeper = other_folder.path().join("a folder/deeper");
        fs::create_dir_all(&deeper).unwrap();
        let first = project_passes_its_cases(folder.path(), "c", &|_| {});
        assert_eq!(first, project_passes_its_cases(&deeper, "c", &|_| {}));
        sdk_carries_every_field_of_a_check(folder.path(), "rule.c", include_str!("languages/echo.c"));
        sdk_carries_every_column(folder.path(), "rule.c", include_str!("languages/columns.c"));
        let quota = ("rule.c", include_str!("languages/quota.c"));
        sdk_carries_every_fact_of_an_author(folder.path(), quota, ("pingward.toml", "\nauthors = true"));

        let rule = folder.path().join("my-ban-rule/rule.c");
        let text = fs::read_to_string(&rule).unwrap();
        fs::write(&rule, text.replace("row->presence", "row->presense")).unwrap();
        let done = run(folder.path(), &["policy", "build", "my-ban-rule"]);
        let stderr = String::from_utf8_lossy(&done.stderr);
        let line = 1 + text.lines().position(|line| line.contains("row->presence")).unwrap();
        assert_eq!(done.status.code(), Some(1));
        assert!(stderr.contains(&format!("rule.c:{line}:")) && stderr.contains("presense"), "{stderr}");
        assert!(stderr.contains("clang failed, see its messages above"), "{stderr}");
    }

    #[test]
    fn project_in_javascript_passes_its_cases_and_errors_have_a_position() {
        let Some(tools) = javascript_tools().filter(|_| is_installed("node")) else {
            test_support::skip(
                "policies in JavaScript were not built: run npm ci --prefix plugins/cookbook/ripe-atlas-js",
            );
            return;
        };
        let folder = tempfile::tempdir().unwrap();
        let prepare = |project: &Path| symlink(&tools, project.join("node_modules")).unwrap();
        let built = project_passes_its_cases(folder.path(), "js", &prepare);
        assert!(built.iter().all(|component| component.len() < 2 << 20));

        sdk_carries_every_field_of_a_check(folder.path(), "rule.js", include_str!("languages/echo.js"));
        sdk_carries_every_column(folder.path(), "rule.js", include_str!("languages/columns.js"));
        let quota = ("rule.js", include_str!("languages/quota.js"));
        sdk_carries_every_fact_of_an_author(folder.path(), quota, ("package.json", r#", "authors": true"#));

        let rule = folder.path().join("my-ban-rule/rule.js");
        let text = fs::read_to_string(&rule).unwrap();
        for (wrong, place) in
            [("\nexport const x = {{;\n", "rule.js:"), ("\nnoSuchName.call();\n", "noSuchName is not defined")]
        {
            fs::write(&rule, format!("{text}{wrong}")).unwrap();
            let (code, stderr) = run_err(folder.path(), &["policy", "build", "my-ban-rule"]);
            assert!(code == 1 && stderr.contains("componentize-qjs failed: ") && stderr.contains(place), "{stderr}");
        }
    }
}

#[test]
fn apply_builds_a_project_and_stops_at_a_failing_case() {
    if !has_target("wasm32-unknown-unknown") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    let reward = |api: &str| get(api, "/v1/policies")["slots"]["reward"].take();

    run_ok(folder.path(), &["policy", "new", "applied-pay", "--slot", "reward"]);
    let project = folder.path().join("applied-pay");
    fs::create_dir(project.join(".cargo")).unwrap();
    let shared_target = format!("build.target-dir = '{}'", env!("CARGO_TARGET_TMPDIR"));
    fs::write(project.join(".cargo/config.toml"), shared_target).unwrap();
    let file = "[policy.reward]\ncomponent = 'applied-pay'\nconfig = { points = 7 }\n";
    fs::write(folder.path().join("policies.toml"), file).unwrap();

    let apply = ["policy", "apply", "../policies.toml", "--yes"];
    let printed = site.run_ok(&apply);
    assert!(printed.contains("built, 1 case passes") && printed.contains("active from round"), "{printed}");
    let active = reward(&site.api)["active"]["digest"].take();

    let source = fs::read_to_string(project.join("src/lib.rs")).unwrap();
    fs::write(project.join("src/lib.rs"), source.replace("self.points * 2", "self.points * 50")).unwrap();
    let (code, error) = run_err(&site.folder, &apply);
    assert!(code == 1 && error.contains("not as expected: 1 of 1 case"), "{error}");
    let after = reward(&site.api);
    assert!(after["active"]["digest"] == active && after["scheduled"].is_null(), "{after}");
    assert_eq!(after["staged"].as_array().unwrap().len(), 0);

    fs::write(project.join("src/lib.rs"), source).unwrap();
    let printed = site.run_ok(&apply);
    assert!(printed.contains("built, 1 case passes; unchanged"), "{printed}");

    let (_demo, api) = start_demo(folder.path(), "--policies policies.toml --followers 1 --flaky 0 --validators 0");
    wait_for_round(&api, 1);
    assert_eq!(reward(&api)["active"]["digest"], active);
    assert!(!project.join("applied-pay.wasm").exists());
}
