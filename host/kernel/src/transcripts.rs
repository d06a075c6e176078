//! Runs transcripts. Each file in `transcripts/AREA/` shows one behaviour and is named after it. The first lines explain
//! the purpose. They are followed by blocks of commands, `---`, and the expected output. [`run`] lists the commands.
//!
//! Transcripts run at the newest feature level. Those in `earlier_levels` pin the behaviour of another one, and have that
//! level in their names.
//!
//! `trails.txt` pins the state and the stored bytes after each command, which the output shows only in part.
//!
//! `.ci/generate transcripts` writes the output to the files. Review the difference before you commit it.

mod checked_rounds;
mod encoding;
mod memory_promises;
mod policy_rollback;
mod previews;
mod print;
mod random;
mod replays;
mod run;
mod stored_rows;
pub(crate) mod world;

use std::collections::BTreeSet;
use std::path::Path;

use crate::FeatureLevel;

#[test]
fn transcripts_print_the_expected_output() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/transcripts");
    let mut trails = Vec::new();
    let mut levels = BTreeSet::new();
    for path in test_support::files(&root, "").into_iter().filter(|path| path.extension().is_none()) {
        let text = std::fs::read_to_string(&path).unwrap();
        let mut cluster = run::ScriptRunner::default();
        test_support::assert_snapshot("transcripts", &path, &replay(&mut cluster, &text, &path, &mut levels));
        trails.push(format!("{} {}\n", path.strip_prefix(&root).unwrap().display(), cluster.world.trail));
    }

    assert!(trails.len() >= 25, "{} transcripts", trails.len());
    trails.sort();
    test_support::assert_snapshot("transcripts", &root.join("trails.txt"), &trails.concat());
    for level in (0..=FeatureLevel::NEWEST.0).map(FeatureLevel) {
        assert!(
            levels.contains(&level),
            "no transcript runs at feature level {level}: add one to `earlier_levels` for each rule that the next level changes"
        );
    }
}

/// Runs a transcript, and returns it with the output of its commands. Adds their feature levels to `levels`.
fn replay(cluster: &mut run::ScriptRunner, text: &str, path: &Path, levels: &mut BTreeSet<FeatureLevel>) -> String {
    assert!(text.starts_with("# "), "{}: the first line must explain the purpose", path.display());

    let mut printed = Vec::new();
    for block in text.trim_end().split("\n\n") {
        let commands = block.lines().take_while(|line| *line != "---");
        let (comments, commands): (Vec<&str>, Vec<&str>) = commands.partition(|line| line.starts_with('#'));

        let mut lines: Vec<String> = comments.iter().chain(&commands).map(|line| (*line).to_string()).collect();
        if !commands.is_empty() {
            lines.push("---".into());
            for command in commands {
                lines.extend(
                    cluster.run(command).unwrap_or_else(|why| panic!("{}: `{command}`: {why}", path.display())),
                );
                check_name(path, cluster.level());
                levels.insert(cluster.level());
            }
        }
        printed.push(lines.join("\n"));
    }
    printed.join("\n\n") + "\n"
}

/// A reader must not take the rule of an earlier level for today's.
fn check_name(path: &Path, level: FeatureLevel) {
    if level == FeatureLevel::NEWEST {
        return;
    }
    let name = path.file_name().unwrap().to_str().unwrap();
    let is_named = name.contains("level_") && name.contains(&format!("_{level}_"));
    let is_apart = path.parent().unwrap().ends_with("earlier_levels");
    assert!(is_named && is_apart, "{}: move it to `earlier_levels/at_level_{level}_…`", path.display());
}
