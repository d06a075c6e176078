//! Submits records with the command line, and follows the advice of its errors.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::kit::{Process, Site, get, request, run, run_err, run_ok, seal_record, start_super, until};
use serde_json::Value;

/// Starts a super and a validator that has sealed one record. The validator's folder has `note.txt` and `author.key`.
fn start(folder: &Path, super_config: &str, validator_config: &str) -> (Site, [Process; 2]) {
    let (site, running) = start_super(folder, super_config);
    let validator = Site::of_validator(folder, "validator-1", &site);
    validator.add_config(validator_config);
    let processes = [running, validator.start()];
    site.add_validator(&validator);
    seal_record(&validator, "a note");
    run_ok(&validator.folder, &["key", "new", "author.key"]);
    (validator, processes)
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn json_of(site: &Site, line: &str) -> Value {
    serde_json::from_str(&run_ok(&site.folder, &words(&format!("{line} --json")))).unwrap()
}

fn failure_of(site: &Site, line: &str) -> Value {
    let (code, error) = run_err(&site.folder, &words(&format!("{line} --json")));
    assert_eq!(code, 1, "{error}");
    // A late answer is preceded by a note.
    serde_json::from_str(error.lines().last().unwrap()).unwrap()
}

fn commands_in_hint(failure: &Value) -> Vec<&str> {
    failure["hint"].as_str().unwrap().split('`').filter_map(|text| text.strip_prefix("pingward ")).collect()
}

/// Starts a proxy that forwards every request. While `loses_answers` is set, it answers each POST with its own 504.
fn start_proxy(api: String, loses_answers: Arc<AtomicBool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<_> = (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
            let mut body = vec![0; header("content-length").map_or(0, |length| length.parse().unwrap())];
            stream.read_exact(&mut body).unwrap();
            let key = header("idempotency-key").map(|key| ("idempotency-key", key));
            let first = words(&head[0]);
            let answer = request(&api, first[0], first[1], key.as_slice(), &body).unwrap();
            let is_lost = first[0] == "POST" && loses_answers.load(Ordering::SeqCst);
            let (status, text) = if is_lost { (504, "<html>") } else { (answer.status, answer.text.as_str()) };
            write!(stream.get_mut(), "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{text}", text.len()).unwrap();
        }
    });
    url
}

#[test]
fn the_advice_after_lost_answers_finds_the_record_and_makes_no_duplicate() {
    let folder = tempfile::tempdir().unwrap();
    let policy = "[policy.signing]\nconfig = { max_bytes = 5000 }\n";
    let (validator, _running) = start(folder.path(), policy, "[records]\nraw = \"open\"\n");
    let user = Site::new(folder.path(), "user");
    fs::write(user.folder.join("note.txt"), "a note").unwrap();
    run_ok(&user.folder, &["key", "new", "author.key"]);
    let loses_answers = Arc::new(AtomicBool::new(false));
    let proxy = start_proxy(validator.api.clone(), Arc::clone(&loses_answers));
    let submit = |options: &str| json_of(&user, &format!("record submit note.txt {options} --api {proxy}"));
    let before = submit("--key author.key --sign-only signed.json");
    assert_eq!(before["complete"], true);
    let mut sequence = submit("--wait ordered")["sequence"].as_u64().unwrap();

    for command in ["record submit note.txt --key author.key", "record submit note.txt", "submit signed.json --yes"] {
        loses_answers.store(true, Ordering::SeqCst);
        let failure = failure_of(&user, &format!("{command} --api {proxy}"));
        loses_answers.store(false, Ordering::SeqCst);
        sequence += 1;
        let commands = commands_in_hint(&failure);
        assert_eq!(commands.len(), 2, "{failure}");
        for command in &commands {
            let record = json_of(&user, command);
            assert_eq!((&record["digest"], &record["state"]), (&failure["digest"], &"signed".into()), "{command}");
            assert_eq!(record["sequence"], sequence, "{command}");
        }
        if commands[0].contains("--resume") {
            let other_body = failure_of(&user, &commands[0].replace("note.txt", "signed.json"));
            assert!(other_body["detail"].as_str().unwrap().contains("nothing was sent"), "{other_body}");
        }
    }
    assert_eq!(submit("--wait ordered")["sequence"], sequence + 1);

    fs::write(user.folder.join("long.txt"), "x".repeat(5_001)).unwrap();
    let refusal = failure_of(&user, &format!("record submit long.txt --api {proxy}"));
    let record = json_of(&user, commands_in_hint(&refusal)[0]);
    assert_eq!((&record["digest"], &record["state"]), (&refusal["digest"], &"refused".into()));
}

#[test]
fn a_record_is_prepared_without_its_key_and_signed_elsewhere() {
    let folder = tempfile::tempdir().unwrap();
    let (validator, _running) = start(folder.path(), "", "");
    let author = run_ok(&validator.folder, &["key", "show", "author.key"]);
    let (author, api) = (author.trim(), &validator.api);
    let cluster = get(api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
    // Longer than any other signed payload, and not text.
    fs::write(validator.folder.join("data.bin"), vec![0xff; 65_536]).unwrap();
    assert_eq!(run_err(&validator.folder, &words("record submit data.bin --sign-only a.json")).0, 2);

    json_of(&validator, &format!("record submit data.bin --key {author} --cluster {cluster} --sign-only a.json"));
    let unsigned = failure_of(&validator, &format!("submit a.json --yes --api {api}"));
    assert!(unsigned["detail"].as_str().unwrap().contains(author), "{unsigned}");
    let shown = run_ok(&validator.folder, &words("sign a.json --key author.key --yes"));
    assert!(shown.contains("a record of 65536 bytes") && shown.contains("follower or validator"), "{shown}");
    let receipt = json_of(&validator, "submit a.json --yes --config node.toml");
    assert_eq!(receipt["state"], "signed");
    let record = get(api, &format!("/v1/records/{}", receipt["digest"].as_str().unwrap()));
    assert_eq!(record["author"], author);
}

#[test]
fn an_accepted_envelope_gives_its_record_after_its_expiry() {
    let folder = tempfile::tempdir().unwrap();
    let (validator, _running) = start(folder.path(), "", "");
    let prepare = |file: &str| {
        let line = "record submit note.txt --key author.key --config node.toml --valid-for 3s --sign-only";
        json_of(&validator, &format!("{line} {file}"));
    };
    let submit = |file: &str| format!("submit {file} --yes --config node.toml");
    // On a busy machine, an envelope can expire before it is sent.
    let receipt: Value = until("a record that is accepted in time", || {
        let _ = fs::remove_file(validator.folder.join("sent.json"));
        prepare("sent.json");
        serde_json::from_slice(&run(&validator.folder, &words(&(submit("sent.json") + " --json"))).stdout).ok()
    });
    prepare("unsent.json");
    let now_ms = || get(&validator.api, "/v1/status")["time_ms"].as_u64().unwrap();
    let expires_ms = now_ms() + 3_000;
    until("the expiry", || (now_ms() > expires_ms + 1_000).then_some(()));
    let super_folder = folder.path().join("super-1");
    let digest = receipt["digest"].as_str().unwrap();
    until("the super to forget the digest", || {
        seal_record(&validator, "a later record");
        let found = run(&super_folder, &["record", "get", digest, "--config", "node.toml"]);
        String::from_utf8_lossy(&found.stderr).contains("unknown_record_here").then_some(())
    });

    let again = json_of(&validator, &submit("sent.json"));
    for field in ["digest", "sequence", "batch", "state"] {
        assert_eq!(again[field], receipt[field], "{field}");
    }
    assert_eq!(failure_of(&validator, &submit("unsent.json"))["code"], "expired");
}

#[test]
fn a_page_of_an_allowed_origin_submits_signed_records_and_nothing_else() {
    const PAGE: &str = "https://app.example.org";
    let folder = tempfile::tempdir().unwrap();
    let config = format!("[records]\nraw = \"open\"\n[rest]\nallowed_origins = [\"{PAGE}\"]\n");
    let (validator, _running) = start(folder.path(), "", &config);
    json_of(&validator, "record submit note.txt --key author.key --config node.toml --sign-only a.json");
    let envelope = fs::read(validator.folder.join("a.json")).unwrap();
    let post = |origin, path, body: &[u8]| {
        let answer =
            request(&validator.api, "POST", path, &[("origin", origin), ("sec-fetch-site", "cross-site")], body);
        answer.unwrap().json
    };
    assert_eq!(post("https://other.example.org", "/v1/records", &envelope)["code"], "cross_site");
    assert_eq!(post(PAGE, "/v1/records", b"not signed")["code"], "cross_site");
    for path in ["/v1/claims", "/v1/records/retry"] {
        assert_eq!(post(PAGE, path, &envelope)["code"], "cross_site", "{path}");
    }
    assert_eq!(post(PAGE, "/v1/records?wait=sealed", &envelope)["state"], "signed");
    assert_eq!(request(&validator.api, "POST", "/v1/records", &[], b"not signed").unwrap().status, 202, "no page");
}

#[test]
fn a_wrong_submission_gets_a_hint_about_records() {
    let folder = tempfile::tempdir().unwrap();
    let (validator, _running) = start(folder.path(), "", "[records]\nraw = \"open\"\n");
    let post = |path, headers: &[(&str, &str)], body: &[u8]| request(&validator.api, "POST", path, headers, body);
    // The first body is above the limit of a record, and the second also above that of a request.
    for bytes in [65_537, 100_000] {
        let problem =
            until("an answer before the connection closes", || post("/v1/records", &[], &vec![0; bytes]).ok());
        assert_eq!(problem.json["code"], "body_too_large");
        assert!(problem.json["hint"].as_str().unwrap().contains("several records"), "{}", problem.text);
    }
    json_of(&validator, "record submit note.txt --key author.key --config node.toml --sign-only a.json");
    let envelope = fs::read(validator.folder.join("a.json")).unwrap();
    assert_eq!(post("/v1/records?expires_ms=5", &[], &envelope).unwrap().json["code"], "bad_query");
}
