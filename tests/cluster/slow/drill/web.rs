//! The web server of the drill: the receiver of the webhook, and the files of all mirrors.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

pub const HOOK_PATH: &str = "/hook";

pub struct Web {
    pub port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    is_hook_dead: bool,
    /// The mirrors answer this address with 403.
    refused: Option<IpAddr>,
    /// The texts of the alerts without an end, from the name of their sender on.
    open_alerts: Vec<String>,
}

impl Web {
    /// Listens on all addresses, so it needs a network of its own.
    pub fn start() -> Self {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let web = Self { port: listener.local_addr().unwrap().port(), state: Arc::default() };

        let state = Arc::clone(&web.state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&state);
                std::thread::spawn(move || answer(stream, &state));
            }
        });
        web
    }

    pub fn set_hook_dead(&self, is_dead: bool) {
        self.state.lock().is_hook_dead = is_dead;
    }

    pub fn refuse(&self, address: Option<IpAddr>) {
        self.state.lock().refused = address;
    }

    /// `None` while the hook is dead.
    pub fn open_alerts(&self) -> Option<Vec<String>> {
        let state = self.state.lock();
        (!state.is_hook_dead).then(|| state.open_alerts.clone())
    }

    /// A super that is gone for good ends none of its alerts.
    pub fn forget_alerts_of(&self, name: &str) {
        self.state.lock().open_alerts.retain(|text| !text.starts_with(name));
    }
}

/// The content of each file is its path.
fn answer(mut stream: TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;

    let mut state = state.lock();
    let status = match path {
        HOOK_PATH if state.is_hook_dead => 503,
        HOOK_PATH => {
            state.receive(&serde_json::from_slice(&body)?);
            200
        }
        _ if state.refused == Some(stream.peer_addr()?.ip()) => 403,
        _ => 200,
    };
    write!(stream, "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{path}", path.len())
}

impl State {
    fn receive(&mut self, message: &Value) {
        for text in message["notifications"].as_array().unwrap().iter().filter_map(|one| one["text"].as_str()) {
            if let Some(alert) = text.strip_prefix("alert on ") {
                self.open_alerts.push(alert.into());
            } else if let Some(ended) = text.strip_prefix("resolved on ") {
                self.open_alerts.retain(|alert| !alert.starts_with(ended));
            }
        }
    }
}
