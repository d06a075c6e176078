//! Rules for the guide, which is the manual without its internals and its pages for look-up.

use std::path::PathBuf;

use test_support::files;
use tidy::root;

use crate::read;

const LOOK_UP: [&str; 4] = ["settings.md", "alerts.md", "kubernetes.md", "upgrade.md"];
/// The README's sections with evidence and with the table of pages.
const SECTIONS_WITHOUT_TASKS: [&str; 2] = ["What to expect\n", "Documentation\n"];

/// The guide and the pages for look-up.
fn pages_for_users() -> Vec<PathBuf> {
    let mut pages = files(&root().join("host/docs"), ".md");
    pages.retain(|page| !page.starts_with(root().join("host/docs/internals")));
    pages.extend(
        ["README.md", "plugins/README.md", "plugins/reference.md", "wit/README.md"].map(|page| root().join(page)),
    );
    pages
}

#[test]
fn the_guide_is_short() {
    const MOST_PAGES: usize = 20;
    const MOST_WORDS: usize = 32_000;
    let mut pages = pages_for_users();
    pages.retain(|page| !LOOK_UP.iter().any(|name| page.ends_with(name)));
    assert!(pages.len() <= MOST_PAGES, "the guide has {} pages; merge some until it has {MOST_PAGES}", pages.len());
    // The same count as that of `wc -w`.
    let words: usize = pages.iter().map(|page| read(page).split_whitespace().count()).sum();
    assert!(
        words <= MOST_WORDS,
        "the guide has {words} words of {MOST_WORDS}; move exact rules to host/docs/internals"
    );
}

/// The shell empties a file before the command runs, so a failure would destroy the previous one.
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

#[test]
fn no_task_sends_its_reader_to_the_internals() {
    for page in pages_for_users().iter().filter(|page| !page.ends_with("host/docs/README.md")) {
        let is_readme = *page == root().join("README.md");
        for section in read(page).split("\n## ") {
            if is_readme && SECTIONS_WITHOUT_TASKS.iter().any(|heading| section.starts_with(heading)) {
                continue;
            }
            for line in section.lines() {
                assert!(!line.contains("internals/"), "{}: give the fact in place of the link: {line}", page.display());
            }
        }
    }
}
