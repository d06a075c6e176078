//! The way of a large component through a cluster. A small policy with padding stands in for an interpreter, which only
//! `.ci/interpreters` compiles.

use std::path::Path;
use std::{fs, io};

use anyhow::ensure;
use cluster::kit::{
    get, get_round, if_present, last_round, repeat_if_paused, repository_file, run_ok, run_with_leader, start_demo,
    stretched, until, wait_for_round, wait_for_rounds,
};
use kernel::Digest;

const PADDING_BYTES: u64 = 18 << 20;

/// `sign-basic` with a custom section that cannot be compressed. Each variant needs an upload of its own.
fn padded_component(variant: u8) -> Vec<u8> {
    let mut bytes = fs::read(repository_file("plugins/prebuilt/sign-basic.wasm")).unwrap();
    // The section's id, its size in LEB128, and its name.
    bytes.extend([0, 0x82, 0x80, 0x80, (PADDING_BYTES >> 21) as u8, 1, b'a' + variant]);

    // Deflate finds no repetition at this distance.
    let noise: Vec<u8> = (0..4_096_u32).flat_map(|at| Digest::of(&at.to_le_bytes()).0).collect();
    bytes.extend(noise.repeat(PADDING_BYTES as usize / noise.len()));
    bytes
}

fn size_of_files(path: &Path) -> io::Result<u64> {
    let file = fs::metadata(path)?;
    if !file.is_dir() {
        return Ok(file.len());
    }
    fs::read_dir(path)?.map(|entry| size_of_files(&entry?.path())).sum()
}

#[test]
fn a_large_component_reaches_distant_supers_and_a_validator_while_rounds_go_on() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let options = "--supers 3 --validators 1 --followers 1 --flaky 0 --data-dir data --interval";
    let (mut demo, api) = start_demo(folder, &format!("{options} {}", stretched(3_000)));
    demo.wait_for_line("a round with the follower", |line| line.contains(" up 1,"));

    let operate = |arguments: &[&str]| {
        let output = run_with_leader(
            folder,
            &[arguments, &["--api", &api, "--token-file", "data/super-1/admin.token"]].concat(),
        );
        let notes = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {notes}");
        notes
    };
    let backup_size = |name: &str| {
        operate(&["cluster", "backup", name]);
        size_of_files(&folder.join(name)).unwrap()
    };

    // Both ends delay both directions, so a round trip takes 300 ms.
    for number in 1..=3 {
        demo.type_and_expect(&format!("lag super-{number} 75ms"), &["delayed by 75 ms"]);
    }

    // A pause ends the leader's lease, and uses up most of the election timeout.
    let mut variant = 0;
    repeat_if_paused("an upload", || {
        variant += 1;
        fs::write(folder.join("large.wasm"), padded_component(variant)).unwrap();
        wait_for_rounds(&api, 1);

        let first = last_round(&api);
        let notes = operate(&["policy", "stage", "signing", "large.wasm", "--wait"]);
        let last = last_round(&api);

        // Only a round that is settled after an election has the new term. `.ci/run` runs this test alone, so that other
        // work causes no election.
        wait_for_round(&api, last + 1);
        ensure!(get_round(&api, first)["term"] == get_round(&api, last + 1)["term"], "the upload caused an election");
        ensure!(last > first + 1, "the upload stopped the rounds");
        ensure!(notes.contains("the supers have stored") && notes.contains("ready on 4 of 4"), "{notes}");
        Ok(())
    });
    demo.type_and_expect("heal", &["the network is whole again"]);

    let before = backup_size("before");
    operate(&["policy", "stage", "signing", "large.wasm", "--policy-config", r#"{"max_bytes":9999}"#, "--activate"]);
    until("the active policy", || {
        (get(&api, "/v1/policies")["slots"]["signing"]["active"]["config"]["max_bytes"] == 9_999).then_some(())
    });
    wait_for_rounds(&api, 1);

    assert!(backup_size("after") < before + PADDING_BYTES / 10, "another config must not store the component again");
    // The follower runs, so a temporary file can vanish during a reading.
    let stored =
        until("the size of the follower's files", || if_present(size_of_files(&folder.join("data/follower-1"))));
    assert!((1..PADDING_BYTES).contains(&stored));
    run_ok(folder, &["audit", "after"]);
}
