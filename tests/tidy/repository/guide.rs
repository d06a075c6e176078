//! Rules for the pages that users read, which are the manual without its internals.

use std::path::PathBuf;

use test_support::files;
use tidy::root;

use crate::read;

fn pages_for_users() -> Vec<PathBuf> {
    let mut pages = files(&root().join("host/docs"), ".md");
    pages.retain(|page| !page.starts_with(root().join("host/docs/internals")));
    pages.extend(["plugins/README.md", "plugins/reference.md", "wit/README.md"].map(|page| root().join(page)));
    pages
}

/// The shell empties a file before the command runs, so a failure would destroy the previous one. The README's tour is
/// left out, because it works in an empty folder.
#[test]
fn a_recipe_redirects_a_command_only_into_a_new_file() {
    for page in pages_for_users() {
        // Completions are no data: their command cannot fail, and makes them again.
        let is_recipe = |line: &&str| line.contains("pingward ") && !line.contains("pingward completions");
        for line in read(&page).lines().filter(is_recipe).filter(|line| !line.contains(['`', '|'])) {
            let targets = line.split(" >").skip(1).filter_map(|rest| rest.split_whitespace().next());
            for target in targets.filter(|target| !target.starts_with("/dev/")) {
                assert!(target.ends_with(".new"), "{}: write to NAME.new, and move that: {line}", page.display());
            }
        }
    }
}
