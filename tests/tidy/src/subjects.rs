//! Keeps the same subjects in every layer, and each layer to its own job.

use std::collections::BTreeSet;

use crate::source::{code_in, first_word, listed_modules};

/// The subjects that have no folder among the kernel's rules: one is a layer of its own, and one only reads.
const FURTHER_SUBJECTS: [&str; 2] = ["restore", "status"];

/// The crates that are sorted by subject, each with its other folders.
const SORTED: [(&str, &[&str]); 5] = [
    ("api", &["action", "directory", "problem"]),
    ("views", &[]),
    ("routes", &[]),
    ("commands", &["client", "failure", "files", "hooks", "options", "setup", "spreadsheet", "stream", "text"]),
    ("cli", &["demo", "options", "program"]),
];

#[test]
fn every_layer_names_its_folders_from_the_list_of_subjects() {
    let subjects: BTreeSet<String> =
        listed_modules("rules.rs").into_iter().chain(FURTHER_SUBJECTS.map(String::from)).collect();
    for (layer, others) in SORTED {
        for (file, _) in code_in(&format!("{layer}/src")).iter().filter(|(file, _)| file.contains('/')) {
            let folder = first_word(file);
            assert!(
                subjects.contains(folder) || others.contains(&folder),
                "{layer}/src/{folder} is none of {subjects:?}"
            );
        }
    }
}

#[test]
fn the_api_and_the_routes_have_every_subject() {
    for layer in ["api", "routes"] {
        let files: Vec<String> = code_in(&format!("{layer}/src")).into_iter().map(|(file, _)| file).collect();
        for subject in listed_modules("rules.rs").into_iter().chain(FURTHER_SUBJECTS.map(String::from)) {
            assert!(files.contains(&subject), "{layer}/src has no {subject}.rs");
        }
    }
}

#[test]
fn the_api_never_reads_the_state() {
    for (file, code) in code_in("api/src") {
        let mut words = code.split(|sign: char| !sign.is_alphanumeric());
        assert!(!words.any(|word| word == "State"), "api/src/{file}.rs names State: move that code to host/views");
    }
}

#[test]
fn commands_call_only_declared_operations() {
    for layer in ["commands", "cli", "follower-cli"] {
        for (file, code) in code_in(&format!("{layer}/src")) {
            for text in ["\"/v1", "::unchecked("] {
                assert!(!code.contains(text), "{layer}/src/{file}.rs has `{text}`: use an operation of api::op");
            }
        }
    }
}

/// Clients differ in what they type, so a refusal has a `Cure`, and the API puts that into words.
#[test]
fn no_message_of_the_kernel_names_a_command_or_an_option() {
    for (file, code) in code_in("kernel/src").iter().filter(|(file, _)| first_word(file) != "transcripts") {
        let has_option =
            [" --", "`--"].iter().flat_map(|start| code.split(start).skip(1)).any(|rest| !first_word(rest).is_empty());
        assert!(!code.contains("`pingward") && !has_option, "kernel/src/{file}.rs names a command or an option");
    }
}
