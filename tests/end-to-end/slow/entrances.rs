//! Every concern goes through every entrance, and none lets its policy go live without a confirmation.

use std::fs;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use api::kinds::ConcernKind;
use cluster::kit::ban_policy::misbehave;
use cluster::kit::{
    Process, Site, WebServer, get, program, request, run_with_leader, seal_record, start_super, stretched, until,
    wait_for_rounds, wait_until_paid,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::console::tab::Tab;

#[derive(Clone)]
struct Policy {
    slot: &'static str,
    component: String,
    /// An inline table of TOML.
    config: String,
}

struct Harmful {
    kind: ConcernKind,
    policy: Policy,
    /// Words of the concern's text.
    words: &'static str,
}

fn policy(slot: &'static str, component: &str, config: &str) -> Policy {
    Policy { slot, component: component.into(), config: config.into() }
}

/// The match is exhaustive, so a new kind does not compile until it has a policy.
fn harmful(kind: ConcernKind) -> Option<Harmful> {
    use ConcernKind::*;
    let (policy, words) = match kind {
        Faults => (policy("reward", "builtin:reward-flat", "{ points_per_round = 5000 }"), "the policy failed after"),
        PaysNobody => (policy("reward", "builtin:work-share", "{}"), "would pay nobody"),
        ExcludesMost => (policy("ban", &misbehave(), "{ act = 'ban', always = true }"), "would suspend or ban 1 of 1"),
        FailsEveryNode => (policy("check", "builtin:check-http", "{ contains = 'absent' }"), "would fail every node"),
        RefusesMost => (policy("signing", "builtin:sign-basic", "{ max_bytes = 1 }"), "would refuse"),
        PaysAgain => (policy("reward", "builtin:ripe-atlas", "{}"), "pay stored credit again"),
        RolledBack => {
            (policy("reward", "builtin:reward-flat", "{ points_per_round = 77 }"), "has rolled this policy back")
        }
        NoResult => (policy("reward", "builtin:work-share", "{ points = 7 }"), "like any other policy"),
        // Only the data of an earlier release has this one, and only the file of `apply` that one.
        ReplacedAfterFaults | SettingDiffers => return None,
        // These are warnings.
        ReplacesScheduled | Other => return None,
    };
    Some(Harmful { kind, policy, words })
}

struct Lab {
    site: Site,
    process: Process,
    tab: Tab,
    token: String,
    /// Makes each harmless policy differ from the earlier ones.
    harmless_policies: u32,
}

impl Lab {
    fn slot(&self, slot: &str) -> Value {
        get(&self.site.api, "/v1/policies")["slots"][slot].take()
    }

    /// The digest that a slot has scheduled, or else its active one.
    fn target(&self, slot: &str) -> Value {
        let slot = self.slot(slot);
        slot[if slot["scheduled"].is_null() { "active" } else { "scheduled" }]["digest"].clone()
    }

    fn wait_for_switch(&self, slot: &str) {
        until("the switch", || self.slot(slot)["scheduled"].is_null().then_some(()));
    }

    /// Returns the digest.
    fn stage(&self, Policy { slot, component, config }: &Policy, options: &[&str]) -> String {
        let stage = ["policy", "stage", slot, component, "--policy-config", config, "--json"];
        let answer: Value = serde_json::from_str(&self.site.run_ok(&[&stage, options].concat())).unwrap();
        answer["digest"].as_str().unwrap().to_owned()
    }

    fn activate(&self, policy: &Policy) -> String {
        let digest = self.stage(policy, &["--activate", "--accept-warnings"]);
        self.wait_for_switch(policy.slot);
        assert_eq!(self.target(policy.slot), digest);
        digest
    }

    fn activate_harmless(&mut self, slot: &'static str) {
        self.harmless_policies += 1;
        let number = 100 + self.harmless_policies;
        self.activate(&match slot {
            "reward" => policy(slot, "builtin:reward-flat", &format!("{{ points_per_round = {number} }}")),
            "ban" => {
                policy(slot, "builtin:ban-strikes", &format!("{{ warn = 9000, suspend = 9001, ban = 9{number} }}"))
            }
            "signing" => policy(slot, "builtin:sign-basic", &format!("{{ max_bytes = {number} }}")),
            _ => policy(slot, "builtin:check-http", &format!("{{ path = '/{number}' }}")),
        });
    }

    /// Leaves the harmful policy as the slot's previous one. Returns its digest.
    fn make_previous(&mut self, Harmful { kind, policy, .. }: &Harmful) -> String {
        let digest = self.activate(policy);
        wait_for_rounds(&self.site.api, 2);
        if *kind == ConcernKind::RolledBack {
            self.site.run_ok(&["policy", "rollback", policy.slot, "--accept-warnings"]);
            self.wait_for_switch(policy.slot);
        } else {
            self.activate_harmless(policy.slot);
        }
        digest
    }

    /// Waits until the verdict has the concern. A delay can cost the last round its observations, and the verdict its result.
    fn wait_for_concern(&self, case: &Harmful, digest: &str) {
        let path = format!("/v1/policies/{}/warnings?digest={digest}", case.policy.slot);
        let bearer = format!("Bearer {}", self.token);
        let concern = until(&format!("the concern {} from {path}", case.kind), || {
            let answer = request(&self.site.api, "GET", &path, &[("authorization", &bearer)], &[]).ok()?.json;
            answer["verdict"]["concerns"].as_array()?.iter().find(|it| it["kind"] == case.kind.name()).cloned()
        });
        assert!(concern["text"].as_str().unwrap().contains(case.words), "{concern}");
    }

    fn assert_command_stops(&self, case: &Harmful, arguments: &[&str]) {
        until(&format!("{arguments:?} to name the concern {}", case.kind), || {
            let done = run_with_leader(&self.site.folder, arguments);
            let text = unwrapped([done.stdout, done.stderr].concat());
            assert_eq!(done.status.code(), Some(1), "{arguments:?}: {text}");
            (text.contains("concern: ") && text.contains(case.words)).then_some(())
        });
    }

    /// Runs a command in a terminal, in which a person types `answer`. Returns whether it succeeded, and its output.
    fn run_in_terminal(&self, arguments: &[&str], answer: &str) -> (bool, String) {
        let words: Vec<String> = arguments.iter().map(|word| format!("\"{word}\"")).collect();
        let mut script = Command::new("script");
        script.args(["-qefc", &format!("\"$PROGRAM\" {}", words.join(" ")), "terminal.log"]).env("PROGRAM", program());
        let mut terminal = Process::spawn("terminal", &self.site.folder, &mut script, Stdio::piped());
        terminal.type_line(answer);
        let is_success = terminal.wait_for_exit().success();
        (is_success, unwrapped(fs::read(self.site.folder.join("terminal.log")).unwrap()))
    }

    /// With `--yes`, without a terminal, and when a person declines.
    fn assert_commands_stop(&self, case: &Harmful, arguments: &[&str]) {
        self.assert_command_stops(case, &[arguments, &["--yes"]].concat());
        self.assert_command_stops(case, arguments);
        let (is_success, text) = self.run_in_terminal(arguments, "n");
        assert!(!is_success && text.contains("despite the concern?"), "{arguments:?}: {text}");
    }

    /// Opens the dialog of a button in the card of a policy. Its form cannot be sent without the confirmation.
    fn assert_console_asks(&mut self, case: &Harmful, digest: &str, button: &str) {
        let digits = &digest["sha256:".len()..][..8];
        let tab = &mut self.tab;
        tab.open(&self.site.api, &format!("policies/{}", case.policy.slot));
        until(&format!("the console to name the concern {}", case.kind), || {
            tab.wait_for(&format!(
                "([...document.querySelectorAll('.card button')]
                    .find(e => e.textContent.includes({}) && e.closest('.card').querySelector('.facts')?.textContent.includes('{digits}'))
                    .click(), true)",
                json!(button)
            ));
            tab.see(".preview [name=despite]", "");
            tab.fill("[name=reason]", "a test");
            tab.wait_for("!document.querySelector('[name=despite]').form.checkValidity()");
            let text = tab.0.evaluate("document.querySelector('.preview').textContent").unwrap().to_string();
            tab.click("dialog button", "Cancel");
            tab.wait_for("!document.querySelector('dialog')");
            text.contains(case.words).then_some(())
        });
    }

    /// Adds the section to the super's config file. Returns the command with which the alert would confirm the edit.
    fn assert_edit_waits(&self, case: &Harmful, section: &str) -> String {
        self.site.add_config(section);
        self.process.signal(Signal::HUP);
        let hint = until(&format!("the alert about an edit with the concern {}", case.kind), || {
            let alerts = get(&self.site.api, "/v1/status")["alerts"].take();
            let alert = alerts.as_array()?.iter().find(|alert| alert["code"] == "config_not_applied")?;
            alert["summary"].as_str()?.contains(case.words).then(|| alert["hint"].as_str().unwrap().to_owned())
        });
        let command = hint.split('`').find_map(|piece| piece.strip_prefix("pingward policy activate "));
        format!("policy activate {}", command.unwrap_or_else(|| panic!("{hint}")))
    }

    /// The harmful policy must be the slot's previous one.
    fn walk(&mut self, case: &Harmful, digest: &str) {
        let Policy { slot, component, config } = &case.policy;
        self.wait_for_concern(case, digest);
        let before = self.target(slot);
        if case.kind == ConcernKind::RolledBack {
            self.site.run_ok(&["policy", "rollback", slot, "--yes"]);
        } else {
            self.assert_commands_stop(case, &["policy", "rollback", slot]);
            self.assert_console_asks(case, digest, "Roll back…");
        }
        assert_eq!(self.target(slot), before, "{}", case.kind);

        // The console activates only a policy to which no rollback leads.
        self.activate_harmless(slot);
        let before = self.target(slot);
        self.stage(&case.policy, &["--wait"]);
        self.wait_for_concern(case, digest);
        self.assert_console_asks(case, digest, "Activate…");

        let section = format!("[policy.{slot}]\ncomponent = '{component}'\nconfig = {config}\n");
        fs::write(self.site.folder.join("policies.toml"), &section).unwrap();
        self.assert_command_stops(case, &["policy", "apply", "policies.toml", "--dry-run"]);
        self.assert_commands_stop(case, &["policy", "apply", "policies.toml"]);
        self.assert_commands_stop(case, &["policy", "activate", digest]);
        self.assert_commands_stop(case, &["policy", "stage", slot, component, "--policy-config", config, "--activate"]);
        let confirmation = self.assert_edit_waits(case, &section);
        assert_eq!(self.target(slot), before, "{}", case.kind);

        // A ban would leave no node for the other concerns.
        if case.kind != ConcernKind::ExcludesMost {
            self.site.run_ok(&confirmation.split(' ').collect::<Vec<_>>());
            assert_eq!(self.target(slot), digest);
            self.wait_for_switch(slot);
            self.activate_harmless(slot);
        }
        self.site.edit_config(&section, "");
        self.process.signal(Signal::HUP);
    }
}

fn unwrapped(output: Vec<u8>) -> String {
    String::from_utf8(output).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn no_entrance_lets_a_policy_go_live_against_its_verdict() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let checks = format!("[checks]\ntimeout_ms = {}\nallow_networks = ['127.0.0.1']\n", stretched(250));
    let (site, process) = start_super(folder.path(), &checks);
    let token = fs::read_to_string(site.folder.join("data/admin.token")).unwrap().trim().to_owned();
    tab.open(&site.api, "policies");
    tab.click("header button", "Sign in");
    tab.sign_in(&token);
    let mut lab = Lab { site: site.clone(), process, tab, token, harmless_policies: 0 };

    // This policy is active only while there is no node to ban.
    let excludes_most = harmful(ConcernKind::ExcludesMost).unwrap();
    let digest = lab.make_previous(&excludes_most);

    let service = WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", "a page");
    let follower = Site::of_follower(folder.path(), "home", &site);
    follower.add_config(&format!("[service]\nport = {}\n", service.address.port()));
    let follower = follower.start();
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let _validator = validator.start();
    site.add_validator(&validator);
    seal_record(&validator, "a note");
    lab.activate_harmless("check");
    site.run_ok(&["cluster", "set", "checks.mode", "enforce", "--yes"]);
    wait_until_paid(&site.api, "home");

    lab.walk(&excludes_most, &digest);
    let others =
        ConcernKind::ALL.into_iter().filter(|kind| ![excludes_most.kind, ConcernKind::NoResult].contains(kind));
    for case in others.filter_map(harmful) {
        let digest = lab.make_previous(&case);
        lab.walk(&case, &digest);
    }

    follower.kill();
    let no_result = harmful(ConcernKind::NoResult).unwrap();
    let digest = lab.make_previous(&no_result);
    lab.walk(&no_result, &digest);

    let (is_success, text) = lab.run_in_terminal(&["policy", "activate", &digest], "y");
    assert!(is_success && text.contains("despite the concern?"), "{text}");
    assert_eq!(lab.target("reward"), digest);
    lab.tab.assert_no_problems(&[]);
}
