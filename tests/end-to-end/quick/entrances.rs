//! Every way to a new policy gets the same verdict from the super, and none activates a harmful policy without a
//! confirmation.

use std::fs;

use cluster::kit::ban_policy::misbehave;
use cluster::kit::{Site, get, request, run_with_leader, start_followers, start_super, until};
use rustix::process::Signal;
use serde_json::Value;

struct Harmful {
    slot: &'static str,
    component: String,
    config: &'static str,
    kind: &'static str,
    /// Words of the concern's text.
    words: &'static str,
}

fn harmful_policies() -> [Harmful; 3] {
    [
        Harmful {
            slot: "reward",
            component: "builtin:reward-flat".into(),
            config: "{ points_per_round = 5000 }",
            kind: "faults",
            words: "the policy failed after",
        },
        Harmful {
            slot: "reward",
            component: "builtin:work-share".into(),
            config: "{}",
            kind: "pays_nobody",
            words: "would pay nobody",
        },
        Harmful {
            slot: "ban",
            component: misbehave(),
            config: r#"{ act = "ban", always = true }"#,
            kind: "excludes_most",
            words: "would suspend or ban 2 of 2 nodes",
        },
    ]
}

/// Stages or previews the policy over REST, and returns its digest once the verdict has the concern. A delay can cost
/// the last round its observations, and the verdict its result.
fn upload(site: &Site, policy: &Harmful, query: &str) -> String {
    let component = match policy.component.strip_prefix("builtin:") {
        Some(name) => ("builtin", name.as_bytes().to_vec()),
        None => ("component", fs::read(&policy.component).unwrap()),
    };
    let mut form = Vec::new();
    for (name, bytes) in [component, ("config", policy.config.as_bytes().to_vec())] {
        form.extend(format!("--part\r\ncontent-disposition: form-data; name=\"{name}\"\r\n\r\n").into_bytes());
        form.extend(bytes);
        form.extend(b"\r\n");
    }
    form.extend(b"--part--\r\n");

    let token = fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let bearer = format!("Bearer {}", token.trim());
    let headers = [("authorization", bearer.as_str()), ("content-type", "multipart/form-data; boundary=part")];
    let path = format!("/v1/policies/{}{query}", policy.slot);
    until(&format!("the concern {} from {path}", policy.kind), || {
        let answer = request(&site.api, "POST", &path, &headers, &form).ok()?.json;
        let concern = answer["verdict"]["concerns"].as_array()?.iter().find(|it| it["kind"] == policy.kind)?;
        assert!(concern["text"].as_str()?.contains(policy.words), "{concern}");
        Some(answer["digest"].as_str()?.to_owned())
    })
}

fn assert_asks(site: &Site, arguments: &[&str], policy: &Harmful) {
    let done = run_with_leader(&site.folder, arguments);
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(done.status.code() == Some(2) && text.contains(policy.words), "{arguments:?}: {text}");
}

/// The digest that a slot has scheduled, or else its active one.
fn target(site: &Site, slot: &str) -> Value {
    let slot = get(&site.api, "/v1/policies")["slots"][slot].take();
    slot[if slot["scheduled"].is_null() { "active" } else { "scheduled" }]["digest"].clone()
}

#[test]
fn no_entrance_activates_a_harmful_policy_without_a_confirmation() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 2);
    let original = site.config();
    let mut confirmation = None;

    for policy in harmful_policies() {
        let Harmful { slot, ref component, config, words, .. } = policy;
        let before = target(&site, slot);
        let section = format!("[policy.{slot}]\ncomponent = '{component}'\nconfig = {config}\n");
        fs::write(site.folder.join("policies.toml"), &section).unwrap();

        let digest = upload(&site, &policy, "?preview=true");
        assert_eq!(upload(&site, &policy, ""), digest);
        assert_asks(&site, &["policy", "activate", &digest], &policy);
        assert_asks(&site, &["policy", "stage", slot, component, "--policy-config", config, "--activate"], &policy);
        assert_asks(&site, &["policy", "apply", "policies.toml"], &policy);

        site.write_config(&format!("{original}\n{section}"));
        process.signal(Signal::HUP);
        let hint = until("the alert about the edit", || {
            let alerts = get(&site.api, "/v1/status")["alerts"].take();
            let alert = alerts.as_array()?.iter().find(|alert| alert["code"] == "config_not_applied")?;
            alert["summary"].as_str()?.contains(words).then(|| alert["hint"].as_str().unwrap().to_owned())
        });
        assert_eq!(target(&site, slot), before, "{}", policy.kind);

        let command = hint.split('`').find(|piece| piece.contains(&digest)).unwrap_or_else(|| panic!("{hint}"));
        confirmation = Some((command.to_owned(), slot, digest));
    }

    let (command, slot, digest) = confirmation.unwrap();
    site.run_ok(&command.split(' ').skip(1).collect::<Vec<_>>());
    assert_eq!(target(&site, slot), digest);
}
