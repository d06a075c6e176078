//! What an author can read where reads are private.

use super::*;

const PRIVATE: &str = "[rest]\npublic = false\n";

#[test]
fn an_author_gets_finds_and_verifies_its_own_records_and_no_others() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), PRIVATE);
    let (validator, _validator) = start_validator(folder.path(), "validator", &site, PRIVATE);
    let (follower, _follower) =
        start_follower(folder.path(), "follower", &site, &format!("{PRIVATE}[records]\nkeep = \"none\"\n"));
    let foreign = seal_record(&follower, "the same text");
    let other = follower.run_ok(&words("key show node.key"));

    // This folder has no config that could give rights.
    let home = folder.path();
    let ok = |line: &str| cluster::kit::run_ok(home, &words(line));
    let error = |line: &str| run_err(home, &words(line)).1;
    let json = |line: &str| serde_json::from_str::<Value>(&ok(&format!("{line} --json"))).unwrap();
    ok("key new author.key");
    fs::write(home.join("note.txt"), "the same text").unwrap();
    let receipt = json(&format!("record submit note.txt --key author.key --api {}", validator.api));
    let own = receipt["digest"].as_str().unwrap();
    fs::write(home.join("token"), ok(&format!("owner token author.key --api {}", validator.api))).unwrap();

    for node in [&site, &validator, &follower] {
        let refusal = error(&format!("record get {own} --api {}", node.api));
        assert!(refusal.contains("--key FILE"), "{refusal}");

        for credential in ["--key author.key", "--token-file token"] {
            let options = format!("{credential} --api {}", node.api);
            assert_eq!(json(&format!("record get {own} {options}"))["digest"], own);
            assert_eq!(digests(&json(&format!("record list {options}"))), [own]);
            fs::write(home.join("keys.json"), ok(&format!("validators keys {options}"))).unwrap();

            for digest in [foreign.as_str(), &foreign[7..15]] {
                assert!(error(&format!("record get {digest} {options}")).contains("[unknown_record"));
            }
            assert!(error(&format!("record list --author {} {options}", other.trim())).contains("[no_token]"));
        }
    }

    for node in [&validator, &follower] {
        let options = format!("--token-file token --api {}", node.api);
        assert_eq!(ok(&format!("record get {own} --body {options}")), "the same text");

        let found = json(&format!("record list --file note.txt {options}"));
        assert_eq!(digests(&found), [own]);
        fs::write(home.join("found.json"), found.to_string()).unwrap();
        ok("verify found.json --file note.txt --any-author --keys keys.json");

        let refusal = error(&format!("record watch --after 0 --once {options}"));
        assert!(refusal.contains("[no_token]") && refusal.contains("admin.token"), "{refusal}");
        assert!(error(&format!("record submit note.txt {options}")).contains("[sign_it]"));
    }
}
