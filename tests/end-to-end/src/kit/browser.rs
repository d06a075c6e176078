//! Controls a headless Chromium through its DevTools protocol.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use super::{find_program, try_until};

/// The host at which the browser opens pages. It stands for 127.0.0.1, but pages get none of the privileges of loopback.
/// It is an address, because a node on loopback refuses names that it does not know.
pub const HOST: &str = "192.0.2.1";
/// The name of a website that leads to 127.0.0.1, as after DNS rebinding.
pub const REBOUND_HOST: &str = "website.test";
const TIMEOUT: Duration = Duration::from_secs(90);
/// Starts Chromium, which reads commands from descriptor 3, and answers on descriptor 4. As root, it would raise its
/// priority above that of the nodes, and make their rounds suspect. So it loses that capability where possible.
const LAUNCHER: &str = r#"
    limited="setpriv --bounding-set -sys_nice --inh-caps -sys_nice"
    $limited true 2>/dev/null || limited=
    exec $limited "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1
"#;

/// The path of Chromium, if it is installed.
pub fn find_chromium() -> Option<PathBuf> {
    find_program(&["chromium", "chromium-browser", "google-chrome"])
}

/// A browser with one tab. Dropping this value kills its processes.
pub struct Browser {
    child: Child,
    messages: Receiver<Value>,
    last_id: u64,
    session: Option<Value>,
    /// The protocol's events that arrived so far.
    pub events: Vec<Value>,
    _profile: tempfile::TempDir,
}

impl Browser {
    pub fn start(chromium: &Path) -> Result<Self> {
        let profile = tempfile::tempdir()?;
        let to_loopback = [HOST, REBOUND_HOST, "localhost"].map(|host| format!("MAP {host} 127.0.0.1, "));
        let mut child = Command::new("sh")
            .args(["-c", LAUNCHER])
            .arg(chromium)
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
            .args(["--remote-debugging-pipe", "--no-proxy-server", "--no-startup-window", "--window-size=1280,900"])
            .arg(format!("--host-resolver-rules={}MAP * ~NOTFOUND", to_loopback.concat()))
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .env("HOME", profile.path())
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = BufReader::new(child.stdout.take().context("no pipe from the browser")?);
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            let mut parsed = output.split(0).map_while(Result::ok).flat_map(|bytes| serde_json::from_slice(&bytes));
            parsed.try_for_each(|message: Value| sender.send(message))
        });
        let mut browser = Self { child, messages, last_id: 0, session: None, events: Vec::new(), _profile: profile };
        let tab = browser.call("Target.createTarget", &json!({ "url": "about:blank" }))?;
        let attach = json!({ "targetId": tab["targetId"], "flatten": true });
        browser.session = Some(browser.call("Target.attachToTarget", &attach)?["sessionId"].take());
        Ok(browser)
    }

    /// Calls a method of the protocol, and returns its result.
    pub fn call(&mut self, method: &str, params: &Value) -> Result<Value> {
        self.last_id += 1;
        let mut command = json!({ "id": self.last_id, "method": method, "params": params });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        self.child.stdin.as_ref().context("no pipe to the browser")?.write_all(format!("{command}\0").as_bytes())?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let received = self.messages.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            let mut message = received.with_context(|| format!("the browser does not answer {method}"))?;
            if message["id"] == self.last_id {
                ensure!(message["error"].is_null(), "{method}: {}", message["error"]);
                return Ok(message["result"].take());
            }
            self.events.push(message);
        }
    }

    /// Opens an address. [`HOST`] replaces 127.0.0.1 in it.
    pub fn open(&mut self, url: &str) -> Result<()> {
        let url = url.replace("127.0.0.1", HOST);
        let result = self.call("Page.navigate", &json!({ "url": url }))?;
        ensure!(result["errorText"].is_null(), "{url}: {result}");
        // A screen can add its own parameters to the address at once.
        let is_open = format!("['?', '&'].some(sign => (location.href + sign).startsWith({} + sign))", json!(url));
        self.wait_for(&is_open).map(drop)
    }

    /// The value of a JavaScript expression, or of its promise.
    pub fn evaluate(&mut self, expression: &str) -> Result<Value> {
        let params = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let mut result = self.call("Runtime.evaluate", &params)?;
        ensure!(result["exceptionDetails"].is_null(), "{}", result["exceptionDetails"]);
        Ok(result["result"]["value"].take())
    }

    /// Evaluates an expression until it has a value other than `false`. Errors are retried, because pages load meanwhile.
    pub fn wait_for(&mut self, expression: &str) -> Result<Value> {
        let mut last = Ok(Value::Null);
        let waited = try_until(TIMEOUT, expression, || {
            last = self.evaluate(expression);
            Ok(last.as_ref().is_ok_and(|value| !value.is_null() && *value != false))
        });
        if let Err(timeout) = waited {
            bail!("{timeout}, which gives {last:?}; the page shows {}", self.evaluate("document.body.innerText")?);
        }
        last
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The processes may already have ended.
        let _killed = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _status = self.child.wait();
    }
}
