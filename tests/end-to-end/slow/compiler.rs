//! A large component comes through every entrance, and only the change that needs it waits for the compiler.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::kit::{
    Process, Site, get, if_present, program, repository_file, run_with_leader, seal_record, start_followers,
    start_group, start_super, until, wait_for_rounds, wait_until_paid,
};
use kernel::Digest;
use kernel::base::format::hex;
use policy::{Child, CompileLimits, Compiler};
use supernode::SuperPart;
use tokio::runtime::Runtime;

/// A built-in component with a custom section of 6 MiB.
fn large(builtin: &str) -> Vec<u8> {
    let component = fs::read(repository_file(&format!("plugins/prebuilt/{builtin}.wasm"))).unwrap();
    [&component, &[0, 0x80, 0x80, 0x80, 3][..], &vec![0; 6 << 20]].concat()
}

/// The cache that tests share compiles a component once at a time, so a test that pauses needs bytes of its own.
fn large_variant(builtin: &str, last_byte: u8) -> Vec<u8> {
    let mut component = large(builtin);
    *component.last_mut().unwrap() = last_byte;
    component
}

/// A compiler that counts its starts, and then waits while the test has paused it.
struct PausedCompiler(PathBuf);

impl PausedCompiler {
    fn compiler(&self) -> Compiler {
        let script = r#"echo >> "$0" && /usr/bin/flock --shared "$0" /bin/true && exec "$1" compile-component"#;
        // The cache that tests share knows a compiler by its arguments, and must not answer for a later one.
        let unique = self.starts().to_string();
        let arguments = vec!["-c".into(), script.into(), self.0.clone().into(), program().into(), unique.into()];
        Compiler::Child(Child { program: "/bin/sh".into(), arguments, limits: CompileLimits::default() })
    }

    fn start_node(&self, site: &Site, runtime: &Runtime) -> server::Node {
        let config = config::load(&site.folder.join("node.toml"), &[]).unwrap();
        let options = node::StartOptions { compiler: self.compiler(), ..node::StartOptions::default() };
        runtime.block_on(async { node::start(config, options).await }).unwrap()
    }

    /// The pause ends when the file is dropped.
    fn pause(&self) -> File {
        let file = File::options().create(true).append(true).open(&self.0).unwrap();
        file.lock().unwrap();
        file
    }

    fn starts(&self) -> u64 {
        if_present(self.0.metadata()).map_or(0, |file| file.len())
    }
}

fn active(site: &Site, slot: &str) -> serde_json::Value {
    get(&site.api, "/v1/policies")["slots"][slot]["active"].take()
}

/// Whether a command has compiled a large component.
fn compiles(folder: &Path, arguments: &[&str]) -> bool {
    let mut command = Command::new(program());
    command.args(arguments).current_dir(folder).env("XDG_CACHE_HOME", folder.join("cache"));

    let output = command.output().unwrap();
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {notes}");
    notes.contains("compiling 6 MB")
}

#[test]
fn rounds_reads_and_emergency_changes_go_on_while_the_compiler_is_paused() {
    let folder = tempfile::tempdir().unwrap();
    let (site, first_run) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 1);
    wait_until_paid(&site.api, &followers[0].0.name);
    first_run.stop();

    let component = large("reward-flat");
    let digest = Digest::of(&component).to_string();
    fs::write(site.folder.join("pay.wasm"), component).unwrap();
    site.add_config("[policy.reward]\ncomponent = 'pay.wasm'\nconfig = {}\n");

    let runtime = Runtime::new().unwrap();
    let compiler = PausedCompiler(folder.path().join("compiler"));
    let config = || config::load(&site.folder.join("node.toml"), &[]).unwrap();
    let start = || compiler.start_node(&site, &runtime);

    // A start with the edited file, a reload, and a request all bring the component.
    let pause = compiler.pause();
    let running = start();
    until("the compiler", || (compiler.starts() == 1).then_some(()));
    runtime.block_on(running.context().part::<SuperPart>().unwrap().apply_config(&config())).unwrap();
    let other_config = r#"{"points_per_round":7}"#;
    let stage = ["policy", "stage", "reward", "pay.wasm", "--policy-config", other_config];
    let staging = Process::start("stage", &site.folder, &stage);

    wait_for_rounds(&site.api, 2);
    site.run_ok(&[
        "policy",
        "stage",
        "ban",
        "--policy-config",
        r#"{"ban":40}"#,
        "--activate",
        "--emergency",
        "--reason",
        "test",
    ]);
    until("the emergency change", || (active(&site, "ban")["config"]["ban"] == 40).then_some(()));
    until("the alert", || {
        get(&site.api, "/v1/status")["alerts"].to_string().contains("is being compiled").then_some(())
    });

    drop(pause);
    until("the file's policy", || (active(&site, "reward")["component"] == digest.as_str()).then_some(()));
    until("the candidate", || get(&site.api, "/v1/policies").to_string().contains(other_config).then_some(()));
    assert_eq!(compiler.starts(), 1);
    drop(staging);
    wait_for_rounds(&site.api, 2);

    // Without its cache, the super answers, and says that it cannot settle.
    runtime.block_on(running.stop()).unwrap();
    fs::remove_dir_all(site.folder.join("data/compiled")).unwrap();
    let pause = compiler.pause();
    let running = start();
    until("the compiler", || (compiler.starts() == 2).then_some(()));
    assert!(site.run_ok(&["cluster", "members"]).contains("super-1 takes no part in rounds"));
    assert_eq!(get(&site.api, "/v1/status")["voters_outside_rounds"], 1);
    assert_eq!(active(&site, "reward")["replicas"][0]["state"], "waiting");

    drop(pause);
    wait_for_rounds(&site.api, 2);
    assert!(!site.run_ok(&["cluster", "members"]).contains("no part in rounds"));
    assert_eq!(active(&site, "reward")["replicas"][0]["state"], "ready");

    assert!(compiles(&site.folder, &["policy", "check", "pay.wasm"]));
    for command in ["audit", "policy backtest pay.wasm", "policy stage reward pay.wasm --dry-run"] {
        assert!(!compiles(&site.folder, &command.split(' ').collect::<Vec<_>>()), "{command}");
    }

    let again = run_with_leader(
        &site.folder,
        &["policy", "stage", "reward", "pay.wasm", "--policy-config", "points_per_round = 8"],
    );
    let notes = String::from_utf8_lossy(&again.stderr);
    assert!(again.status.success() && !notes.contains("sending"), "{notes}");

    site.run_ok(&["cluster", "backup", "saved"]);
    runtime.block_on(running.stop()).unwrap();
    site.run_ok(&["cluster", "restore", "saved", "--replace"]);
    let running = start();
    wait_for_rounds(&site.api, 1);
    assert_eq!(compiler.starts(), 2, "a restore keeps the cache");
    runtime.block_on(running.stop()).unwrap();
}

#[test]
fn a_restarted_validator_downloads_no_large_component_again() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[statements]\nrounds = 5\n");
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let running = validator.start();
    site.add_validator(&validator);
    let _followers = start_followers(&site, folder.path(), 1);

    // The validator runs the ban policy when it checks rounds.
    let copies = [("signing", "sign-basic"), ("ban", "ban-strikes")].map(|(slot, builtin)| {
        let component = large(builtin);
        let digest = Digest::of(&component);
        fs::write(site.folder.join("large.wasm"), component).unwrap();
        let staged = site.run_ok(&["policy", "stage", slot, "large.wasm", "--activate"]);
        assert_eq!(staged.contains("on no record"), slot == "signing", "{staged}");
        assert_eq!(staged.contains("simulated rounds"), slot == "ban", "{staged}");
        until("the policy", || (active(&site, slot)["component"] == digest.to_string()).then_some(()));
        validator.folder.join(format!("data/compiled/{}.wasm", hex(&digest.0)))
    });

    // A download would replace the file.
    let inodes = || copies.iter().map(|copy| Some(copy.metadata().ok()?.ino())).collect::<Option<Vec<_>>>();
    let before = until("the validator's copies", inodes);
    running.stop();
    let _running = validator.start();
    seal_record(&validator, "a note");
    assert_eq!(inodes(), Some(before));
}

#[test]
fn a_group_goes_on_while_one_super_and_a_validator_compile() {
    let folder = tempfile::tempdir().unwrap();
    let ([first, _, third], mut running) = start_group(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator-1", &first);
    running.pop().unwrap().stop();

    let runtime = Runtime::new().unwrap();
    let compiler_of = |site: &Site| PausedCompiler(site.folder.join("compiler"));
    let starts = || [&third, &validator].map(|site| compiler_of(site).starts());
    let pauses = [&third, &validator].map(|site| compiler_of(site).pause());
    let nodes = [&third, &validator].map(|site| compiler_of(site).start_node(site, &runtime));
    first.add_validator(&validator);

    // Both get the component from the leader. Because of the shared cache, the second node waits for the first one's compiler.
    let component = large_variant("sign-basic", 1);
    let digest = Digest::of(&component).to_string();
    fs::write(first.folder.join("sign.wasm"), component).unwrap();
    first.run_ok(&["policy", "stage", "signing", "sign.wasm"]);
    until("a compiler", || starts().contains(&1).then_some(()));

    let correction = r#"policy stage ban --policy-config {"ban":40} --activate --emergency --reason test"#;
    third.run_ok(&correction.split(' ').collect::<Vec<_>>());
    until("the emergency change", || (active(&third, "ban")["config"]["ban"] == 40).then_some(()));
    seal_record(&validator, "under the active policy");
    wait_for_rounds(&third.api, 2);
    assert_eq!(get(&first.api, "/v1/status")["voters_outside_rounds"], 0);

    drop(pauses);
    first.run_ok(&["policy", "stage", "signing", "sign.wasm", "--activate"]);
    until("the policy", || (active(&third, "signing")["component"] == digest.as_str()).then_some(()));
    seal_record(&validator, "under the new policy");
    assert_eq!(starts(), [1, 1]);

    for node in nodes {
        runtime.block_on(node.stop()).unwrap();
    }
}

#[test]
fn a_compiling_super_gives_up_leadership_and_accepts_a_new_config_for_a_large_policy() {
    let folder = tempfile::tempdir().unwrap();
    let ([first, second, third], running) = start_group(folder.path(), "");
    running.into_iter().for_each(Process::kill);

    // No command transfers leadership to a chosen super, so all run in this process.
    let runtime = Runtime::new().unwrap();
    let compiler_of = |site: &Site| PausedCompiler(site.folder.join("compiler"));
    let others = [&first, &second].map(|site| compiler_of(site).start_node(site, &runtime));
    wait_for_rounds(&first.api, 1);
    let run = |line: &str| first.run_ok(&line.split(' ').collect::<Vec<_>>());

    let component = large_variant("ban-strikes", 2);
    let digest = Digest::of(&component).to_string();
    fs::write(first.folder.join("ban.wasm"), component).unwrap();
    run("policy stage ban ban.wasm --activate");
    until("the policy", || (active(&first, "ban")["component"] == digest.as_str()).then_some(()));

    let process = third.start();
    until("the third super's copy", || (active(&third, "ban")["component"] == digest.as_str()).then_some(()));
    process.stop();
    fs::remove_dir_all(third.folder.join("data/compiled")).unwrap();

    let compiler = compiler_of(&third);
    let pause = compiler.pause();
    let node = compiler.start_node(&third, &runtime);
    until("the compiler", || (compiler.starts() == 1).then_some(()));
    wait_for_rounds(&first.api, 2);
    assert!(run("cluster members").contains("no part in rounds"));

    until("the transfer", || {
        others.iter().find_map(|other| {
            let group = other.context().part::<SuperPart>()?.group.clone();
            runtime.block_on(group.transfer_leadership(Some(node.context().node))).ok()
        })
    });
    wait_for_rounds(&first.api, 3);

    let is_ready = || active(&third, "ban")["replicas"].as_array().unwrap().iter().all(|it| it["state"] == "ready");
    drop(pause);
    until("the compiled policy", || is_ready().then_some(()));

    let pause = compiler.pause();
    fs::write(first.folder.join("draft.wasm"), large_variant("reward-flat", 2)).unwrap();
    run("policy stage reward draft.wasm");
    until("the draft's compiler", || (compiler.starts() == 2).then_some(()));
    run(r#"policy stage ban --policy-config {"ban":40} --activate --emergency --reason test"#);
    until("the emergency change", || (active(&third, "ban")["config"]["ban"] == 40 && is_ready()).then_some(()));

    drop(pause);
    for node in others.into_iter().chain([node]) {
        runtime.block_on(node.stop()).unwrap();
    }
}
