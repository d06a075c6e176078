//! What a user does in the console, and what must never happen there.

use std::path::Path;

use cluster::kit::browser::{Browser, HOST, find_chromium};
use serde_json::{Value, json};

/// The text of a downloaded file. Chromium reserves the name with an empty file, and then moves the whole download there.
pub fn finished_download(file: &Path) -> Option<String> {
    std::fs::read_to_string(file).ok().filter(|text| !text.is_empty())
}

pub struct Tab(pub Browser);

impl Tab {
    /// Starts a browser, or reports that the test is skipped.
    pub fn start() -> Option<Self> {
        let Some(chromium) = find_chromium() else {
            test_support::skip("the console was not tested in a browser: run apt-get install chromium");
            return None;
        };
        let mut tab = Self(Browser::start(&chromium).unwrap());
        for method in ["Runtime.enable", "Log.enable", "Network.enable"] {
            tab.call(method, &json!({}));
        }
        Some(tab)
    }

    pub fn call(&mut self, method: &str, params: &Value) -> Value {
        self.0.call(method, params).unwrap()
    }

    pub fn open(&mut self, api: &str, screen: &str) {
        self.0.open(&format!("{api}/#/{screen}")).unwrap();
    }

    #[track_caller]
    pub fn wait_for(&mut self, expression: &str) {
        if let Err(error) = self.0.wait_for(expression) {
            panic!("{error}\n{:#?}", self.problems());
        }
    }

    /// Waits until a visible element has the text.
    #[track_caller]
    pub fn see(&mut self, selector: &str, text: &str) {
        self.wait_for(&format!("Boolean({})", element(selector, text)));
    }

    #[track_caller]
    pub fn click(&mut self, selector: &str, text: &str) {
        self.wait_for(&format!("({}.click(), true)", element(selector, text)));
    }

    /// Opens a folded part of a node's page.
    #[track_caller]
    pub fn unfold(&mut self, title: &str) {
        self.wait_for(&format!("({}.parentNode.open = true)", element(".fold > summary", title)));
    }

    /// Replaces the text of a field.
    #[track_caller]
    pub fn fill(&mut self, selector: &str, text: &str) {
        self.wait_for(&format!("(field => (field.focus(), field.select(), true))({})", element(selector, "")));
        self.call("Input.insertText", &json!({ "text": text }));
    }

    /// Selects an option of a list.
    #[track_caller]
    pub fn choose(&mut self, selector: &str, value: &str) {
        let choose = format!("list => (list.value = {}, list.dispatchEvent(new Event('change')))", json!(value));
        self.wait_for(&format!("({choose})({})", element(selector, "")));
    }

    #[track_caller]
    pub fn choose_file(&mut self, selector: &str, file: &Path) {
        self.see(selector, "");
        let field = self.call("Runtime.evaluate", &json!({ "expression": element(selector, "") }));
        self.call("DOM.setFileInputFiles", &json!({ "objectId": field["result"]["objectId"], "files": [file] }));
    }

    pub fn use_phone(&mut self) {
        let phone = json!({ "width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", &phone);
    }

    /// Opens a screen, which must load completely and must not scroll sideways.
    #[track_caller]
    pub fn see_without_overflow(&mut self, api: &str, screen: &str, selector: &str, text: &str) {
        self.open(api, screen);
        self.see(selector, text);
        self.wait_for("!document.querySelector('[aria-busy], [role=alert]')");
        self.wait_for("document.documentElement.scrollWidth <= innerWidth");
    }

    /// Presses a key, which types `text`.
    pub fn press(&mut self, key: &str, text: &str) {
        self.call("Input.dispatchKeyEvent", &json!({ "type": "keyDown", "key": key, "text": text }));
        self.call("Input.dispatchKeyEvent", &json!({ "type": "keyUp", "key": key }));
    }

    /// Fills in the open form of the sign-in.
    #[track_caller]
    pub fn sign_in(&mut self, token: &str) {
        self.send_token(token);
        self.see("header button", "Sign out");
    }

    /// Submits the open form of the sign-in, and agrees to plain HTTP.
    #[track_caller]
    pub fn send_token(&mut self, token: &str) {
        self.wait_for(&format!("({}.checked = true)", element("[name=allow_http]", "")));
        self.fill("[name=token]", token);
        self.press("Enter", "\r");
    }

    /// Confirms the open dialog once it shows the preview.
    #[track_caller]
    pub fn confirm(&mut self, preview: &str, reason: &str) {
        self.see(".preview", preview);
        self.fill("[name=reason]", reason);
        self.press("Enter", "\r");
        self.close_dialog();
    }

    #[track_caller]
    pub fn close_dialog(&mut self) {
        self.click("dialog button", "Done");
        self.wait_for("!document.querySelector('dialog')");
    }

    /// Exceptions, logged errors, violations of the security policy, and requests to other hosts.
    fn problems(&self) -> Vec<String> {
        let is_problem = |event: &&Value| match event["method"].as_str().unwrap_or_default() {
            "Runtime.exceptionThrown" | "Runtime.consoleAPICalled" => true,
            "Log.entryAdded" => event["params"]["entry"]["level"] == "error",
            "Network.requestWillBeSent" => {
                let url = event["params"]["request"]["url"].as_str().unwrap();
                // The browser's own icon in a field for dates is a `data:` URL.
                !url.starts_with("data:") && !url.trim_start_matches("blob:").starts_with(&format!("http://{HOST}:"))
            }
            _ => false,
        };
        self.0.events.iter().filter(is_problem).map(Value::to_string).collect()
    }

    /// Fails on any problem since the last call, except for those with an `expected` text.
    #[track_caller]
    pub fn assert_no_problems(&mut self, expected: &[&str]) {
        let mut problems = self.problems();
        // The page repeats a read that a loaded node answers with `busy`, and a change whose tag a round has changed.
        let repeated = ["status of 503", "status of 412"];
        problems.retain(|problem| !expected.iter().chain(&repeated).any(|text| problem.contains(text)));
        assert!(problems.is_empty(), "{problems:#?}");
        self.0.events.clear();
    }
}

fn element(selector: &str, text: &str) -> String {
    let (selector, text) = (json!(selector), json!(text));
    format!(
        "[...document.querySelectorAll({selector})].find(e => e.checkVisibility() && e.textContent.includes({text}))"
    )
}
