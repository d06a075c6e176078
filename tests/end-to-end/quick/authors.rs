//! A proof names its author.

use std::fs;

use cluster::kit::{Site, run, seal_record, start_super};
use serde_json::Value;

#[test]
fn a_file_that_a_stranger_had_signed_does_not_pass_as_the_publishers() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator", &site);
    let _validator = validator.start();
    site.add_validator(&validator);
    seal_record(&validator, "the first record");

    let try_run = |line: &str| {
        let done = run(&site.folder, &line.split(' ').collect::<Vec<_>>());
        (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    };
    let save = |file: &str, line: &str| {
        fs::write(site.folder.join(file), site.run_ok(&line.split(' ').collect::<Vec<_>>())).unwrap()
    };
    let [publisher, stranger] = ["publisher", "stranger"].map(|name| {
        site.run_ok(&["key", "new", &format!("{name}.key")]);
        fs::write(site.folder.join(name), name).unwrap();
        save(&format!("{name}.json"), &format!("record submit {name} --key {name}.key --json --api {}", validator.api));
        site.run_ok(&["key", "show", &format!("{name}.key")]).trim().to_owned()
    });
    save("keys.json", "validators keys");
    let verify =
        |name: &str, options: &str| try_run(&format!("verify {name}.json --file {name} --keys keys.json{options}"));

    let (code, text) = verify("stranger", "");
    assert!(code == 2 && text.contains("--author KEY") && !text.contains(&stranger), "{text}");
    let (code, text) = verify("stranger", &format!(" --author {publisher}"));
    assert!(code == 1 && text.contains(&stranger) && !text.contains("valid"), "{text}");
    let (code, text) = verify("publisher", &format!(" --author {publisher}"));
    assert!(code == 0 && text.contains(&format!("\nauthor {publisher}\n")), "{text}");

    let result: Value = serde_json::from_str(&verify("stranger", " --any-author --json").1).unwrap();
    assert_eq!(result["authors"][result["records"][0].as_str().unwrap()], stranger);

    save("all.jsonl", &format!("record watch --after 0 --once --json --api {}", validator.api));
    assert!(try_run("verify all.jsonl --keys keys.json").1.contains(&format!("author {publisher}: 1 record")));
    assert_eq!(try_run(&format!("verify all.jsonl --keys keys.json --author {publisher}")).0, 1);
}
