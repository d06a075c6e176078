//! Runs transcripts. Each file in `scripts/AREA/` shows one behaviour and is named after it. The first lines explain
//! the purpose. They are followed by blocks of commands, `---`, and the expected output. [`run`] lists the commands.
//!
//! With `PINGWARD_SCRIPTS=write`, the test writes the output to the files instead of comparing it. Review the
//! difference before you commit it.

mod encoding;
mod policy_rollback;
mod previews;
mod print;
mod random;
mod run;
mod stored_rows;
pub(crate) mod world;

use std::path::{Path, PathBuf};

#[test]
fn scripts_print_the_expected_output() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/scripts");
    let write = std::env::var("PINGWARD_SCRIPTS").is_ok_and(|value| value == "write");
    let mut count = 0;
    for area in sorted_entries(&root).into_iter().filter(|path| path.is_dir()) {
        for path in sorted_entries(&area) {
            let text = std::fs::read_to_string(&path).unwrap();
            let printed = replay(&text, &path);
            if write {
                std::fs::write(&path, printed).unwrap();
            } else {
                assert!(text == printed, "{}\n--- printed ---\n{printed}", path.display());
            }
            count += 1;
        }
    }
    assert!(count >= 25, "{count} scripts");
}

/// Runs a script, and returns it with the output of its commands.
fn replay(text: &str, path: &Path) -> String {
    assert!(text.starts_with("# "), "{}: the first line must explain the purpose", path.display());
    let mut cluster = run::ScriptRunner::default();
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
            }
        }
        printed.push(lines.join("\n"));
    }
    printed.join("\n\n") + "\n"
}

fn sorted_entries(path: &Path) -> Vec<PathBuf> {
    let mut entries: Vec<PathBuf> = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries
}
