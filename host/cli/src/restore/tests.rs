use std::path::Path;

use commands::options::output::Format;
use kernel::{NodeId, Points};

use super::*;
use crate::testing::check;

async fn restore(file: &Path, config: &Path) -> Result<(), Failure> {
    let output = OutputOptions { output: Format::Json };
    let file = Some(file.into());
    let config = config.into();
    Restore {
        file,
        replace: false,
        keep_supers: false,
        config,
        previous: None,
        no_previous: false,
        force: false,
        output,
    }
    .run()
    .await
}

#[tokio::test]
async fn a_failed_restore_gives_the_reason_and_creates_no_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name)
    };
    let backup = write("a.backup", "pingward snapshot\nand nothing of it");
    let follower = write("f.toml", "[node]\nrole = \"follower\"\n[cluster]\nsupers = [\"127.0.0.1:1\"]\n");
    let memory = write("m.toml", "[node]\nrole = \"super\"\nstorage = \"memory\"\n");
    let config = write("s.toml", "[node]\nrole = \"super\"\ndata_dir = \"data\"\n");

    for (file, config, message, usage) in [
        (&backup, &follower, "the config is not for a super", true),
        (&backup, &memory, "the config has node.storage = \"memory\"", true),
        (&backup, &config, "this is not a complete backup", false),
        (&dir.path().to_path_buf(), &config, "this is a folder", false),
        (&dir.path().join("none"), &config, "the backup cannot be read", false),
    ] {
        let failure = restore(file, config).await.unwrap_err();
        assert!(
            failure.message.starts_with(message) && failure.is_usage_error == usage && failure.hint.is_some(),
            "{failure}"
        );
    }
    assert!(!dir.path().join("data").join("super.redb").exists());
}

#[test]
fn a_restore_says_what_it_brings_back() {
    let backup = Contents { members: 1, points: Points(30), payouts: 0 };
    check(&contents_text(backup, backup), "that state has 1 member, 30 issued points and 0 payouts\n");
    check(
        &contents_text(backup, Contents { members: 2, points: Points(45), payouts: 1 }),
        "
that state has 1 member, 30 issued points and 0 payouts
with the changes that were applied again, the cluster has 2 members, 45 issued points and 1 payout
",
    );
}

#[test]
fn a_dropped_validator_comes_with_the_command_that_adds_it() {
    let node = NodeId([1; 32]);
    let validator = Validator { node, name: "v-1".into(), address: "[::1]:7201".into(), has_connected: true };
    assert_eq!(
        add_command(&validator, Path::new("node.toml")),
        format!("pingward validators add {node}@'[::1]:7201' --name v-1 --config node.toml")
    );
}
