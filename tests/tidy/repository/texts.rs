//! Rules for texts: references have a target, and obscure phrases are banned.

use std::path::{Path, PathBuf};

use test_support::files;
use tidy::root;

use crate::{project_files, read};

/// Phrases that are hard to understand, each with a better one.
const BANNED: &[(&str, &str)] = &[
    ("whoever", "name the subject: the node, the operator, the client"),
    ("anew", "again, or start at 0"),
    ("so long as", "while"),
    ("is let go", "is disconnected"),
    ("are let go", "are disconnected"),
    ("hands on", "forwards"),
    ("gives way", "steps down"),
    ("takes part in no", "does not participate in"),
    ("says nothing", "does not report, or is ignored"),
];

/// All Markdown files.
fn pages() -> Vec<PathBuf> {
    project_files(".md").into_iter().chain([root().join("README.md")]).collect()
}

#[test]
fn banned_phrases_are_absent() {
    // The messages in a policy's source are compiled into its component. Changing them means rebuilding the component,
    // so this test skips the policies.
    let is_policy = |path: &PathBuf| {
        path.starts_with(root().join("plugins"))
            && !["plugins/README.md", "plugins/reference.md"].iter().any(|page| path.ends_with(page))
    };
    let sources = [".rs", ".wit", ".proto"].iter().flat_map(|ends| project_files(ends)).chain(pages());
    for path in sources.filter(|path| !is_policy(path) && !path.ends_with(file!().rsplit('/').next().unwrap())) {
        for (number, line) in read(&path).lines().enumerate() {
            let line = line.to_lowercase();
            for (banned, instead) in BANNED {
                let is_word = line.match_indices(banned).any(|(at, _)| {
                    let around = [line[..at].chars().last(), line[at + banned.len()..].chars().next()];
                    around.into_iter().flatten().all(|next| !next.is_alphanumeric())
                });
                assert!(!is_word, "{}:{}: `{banned}`; write: {instead}", path.display(), number + 1);
            }
        }
    }
}

/// The anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let kept =
        heading.to_lowercase().chars().filter(|c| c.is_alphanumeric() || *c == ' ' || *c == '-').collect::<String>();
    kept.trim().replace(' ', "-")
}

fn anchors(page: &Path) -> Vec<String> {
    let text = read(page);
    let mut is_code = false;
    let headings = text.lines().filter(|line| {
        is_code ^= line.starts_with("```");
        !is_code && line.starts_with('#')
    });
    headings.map(|line| anchor(line.trim_start_matches('#'))).collect()
}

#[test]
fn the_code_refers_to_existing_sections_of_the_manual() {
    let mut count = 0;
    for path in [".rs", ".wit", ".proto"].iter().flat_map(|ends| project_files(ends)) {
        if path.starts_with(root().join("tests/tidy")) {
            continue;
        }
        let text = read(&path);
        let lines = text.lines().filter(|line| line.contains(".md#"));
        let words = lines.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"-/.#".contains(c)));
        for (name, section) in words.filter_map(|word| word.trim_end_matches('.').split_once(".md#")) {
            let pages = ["host/docs", "host/docs/reference", "host/docs/internals", "host", ""]
                .map(|folder| root().join(folder).join(format!("{name}.md")));
            let is_there = pages.iter().any(|page| page.exists() && anchors(page).iter().any(|known| known == section));
            assert!(is_there, "{}: {name}.md has no section `{section}`", path.display());
            count += 1;
        }
    }
    assert!(count > 10, "only {count} references to the manual were found");
}

#[test]
fn links_in_markdown_files_have_a_target() {
    for page in pages() {
        for link in read(&page).split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") || link.contains(' ') {
                continue;
            }
            let (file, section) = link.split_once('#').map_or((link, None), |(file, section)| (file, Some(section)));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            assert!(target.exists(), "{}: the file of the link {link} does not exist", page.display());
            let is_there = section.is_none_or(|section| anchors(&target).iter().any(|known| known == section));
            assert!(is_there, "{}: the section of the link {link} does not exist", page.display());
        }
    }
}

#[test]
fn the_index_leads_to_every_page_of_the_manual() {
    let folder = root().join("host/docs");
    let index = read(&folder.join("README.md"));
    for page in files(&folder, ".md").iter().filter(|page| !page.ends_with("README.md")) {
        let link = format!("]({})", page.strip_prefix(&folder).unwrap().display());
        assert!(index.contains(&link), "add {} to host/docs/README.md", page.display());
    }
}

#[test]
fn the_readme_names_the_licence() {
    assert!(read(&root().join("Cargo.toml")).contains("\nlicense = \"Apache-2.0\"\n"), "update the README's licence");
    assert!(read(&root().join("README.md")).contains("Apache License 2.0"));
}

/// Systemd units and messages of packages name pages by their path in the repository or in the installed manual.
#[test]
fn the_packages_refer_to_existing_pages_of_the_manual() {
    let mut count = 0;
    for path in files(&root().join("host/deploy"), "") {
        // The folder can have files that are no text, such as Python's caches.
        let bytes = std::fs::read(&path).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        let rests = ["host/docs/", "pingward/manual/"].into_iter().flat_map(|folder| text.split(folder).skip(1));
        let names = rests.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && !"-/.".contains(c)).next());
        for name in names.map(|name| name.trim_end_matches('.')) {
            assert!(root().join("host/docs").join(name).exists(), "{}: the manual has no {name}", path.display());
            count += 1;
        }
    }
    assert!(count > 10, "only {count} references to the manual were found");
}

#[test]
fn the_architecture_names_existing_files() {
    let page = read(&root().join("host/docs/internals/architecture.md"));
    let paths: Vec<&str> = page.split('`').filter(|text| text.contains('/') && !text.contains([' ', '\n'])).collect();
    assert!(paths.len() > 40, "only {} paths were found", paths.len());
    for path in paths {
        assert!(root().join("host").join(path).exists() || root().join(path).exists(), "{path} does not exist");
    }
}

#[test]
fn the_chart_requests_the_memory_that_the_benchmark_and_the_manual_state() {
    let manual = read(&root().join("host/docs/reference/performance.md"));
    let benchmark = read(&root().join("tests/bench/src/flood/roles.rs"));
    let chart = read(&root().join("host/deploy/kubernetes/chart/values.yaml"));

    for role in ["super", "validator", "follower"] {
        let stated = number_after(&manual, &format!("\n| {role} | ")).0;
        assert_eq!(number_after(&benchmark, &format!("const {}_MIB: f64 = ", role.to_uppercase())).0, stated);

        let (_, section) = chart.split_once(&format!("\n{role}s:\n")).unwrap();
        let (amount, unit) = number_after(section, ", memory: ");
        let requested = if unit.starts_with("Gi") { amount * 1_024 } else { amount };
        assert!(requested >= stated, "the chart requests {requested} MiB for a {role}, which needs {stated}");
    }
}

/// The number that follows the first occurrence of `before`, and the text after it.
fn number_after<'a>(text: &'a str, before: &str) -> (u32, &'a str) {
    let (_, rest) = text.split_once(before).unwrap_or_else(|| panic!("`{before}` is missing"));
    let (number, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap());
    (number.parse().unwrap(), rest)
}

#[test]
fn there_are_no_unfinished_parts_or_skipped_tests() {
    let words =
        [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("X", "XX"), concat!("todo", "!("), concat!("#[ig", "nore")];
    for ends in [".rs", ".md", ".wit", ".proto", ".toml"] {
        for path in project_files(ends) {
            for (number, line) in read(&path).lines().enumerate() {
                let found = words.iter().find(|word| line.contains(*word));
                assert!(found.is_none(), "{}:{}: {}", path.display(), number + 1, found.unwrap_or(&""));
            }
        }
    }
}
