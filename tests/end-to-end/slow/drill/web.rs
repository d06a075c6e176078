//! The web server of the drill: the receiver of the webhook, and the files of all mirrors.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

pub const HOOK_PATH: &str = "/hook";

/// Requests that get an error. `None` stands for any value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fault {
    pub mirror: Option<IpAddr>,
    pub client: Option<IpAddr>,
    pub path: Option<&'static str>,
    pub status: u16,
}

pub struct Web {
    pub port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    is_hook_dead: bool,
    faults: Vec<Fault>,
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

    pub fn add_fault(&self, fault: Fault) {
        self.state.lock().faults.push(fault);
    }

    /// Ends the faults with this value of [`Fault::mirror`].
    pub fn repair(&self, mirror: Option<IpAddr>) {
        self.state.lock().faults.retain(|fault| fault.mirror != mirror);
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
        _ => state.status(stream.local_addr()?.ip(), stream.peer_addr()?.ip(), path),
    };
    write!(stream, "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{path}", path.len())
}

impl State {
    fn status(&self, mirror: IpAddr, client: IpAddr, path: &str) -> u16 {
        let mut faults = self.faults.iter().filter(|it| it.mirror.is_none_or(|it| it == mirror));
        let fault = faults.find(|it| it.client.is_none_or(|it| it == client) && it.path.is_none_or(|it| it == path));
        fault.map_or(200, |fault| fault.status)
    }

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
