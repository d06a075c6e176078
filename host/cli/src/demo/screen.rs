//! The demo's output and input: a full screen with a prompt on a terminal, and plain lines otherwise.
//!
//! Events and keys change a [`View`], [`layout`] turns the view into lines for the window's size, and [`terminal`]
//! writes the lines that changed. Keys have their own thread, so the prompt works while a command runs.

mod layout;
mod log;
mod prompt;
mod table;
mod terminal;
mod view;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::{self, Event};
use local::files::TOKEN_FILE;
use parking_lot::Mutex;
use rustix::process::{Signal, getpid, kill_process};
pub use table::Row;
use terminal::Terminal;
use tokio::sync::mpsc;
use view::{Request, View};

use super::cluster::{ADMIN_TOKEN, FOUNDER};
use super::console::{self, Commands, ConsoleCommand};
use crate::failure::Failure;
use crate::text::{print_new_key, print_part};

/// The state of the cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Address of the console and the REST API.
    pub url: String,
    /// The operator's token, or where to find it.
    pub token: String,
    /// Name of the super that reports this state; `None` while no super runs.
    pub source: Option<String>,
    /// The round, the followers and the points in one line.
    pub overview: String,
    /// Further lines above the table.
    pub details: Vec<String>,
    pub rows: Vec<Row>,
}

impl Status {
    fn plain_text(&self) -> String {
        let source = self.source.as_ref().map(|source| format!("{source} {}   ", self.url)).unwrap_or_default();
        let mut lines = vec![format!("{source}{}", self.overview)];
        lines.extend(self.details.iter().cloned());
        lines.extend(table::plain(&self.rows));
        lines.join("\n")
    }
}

/// The file with the operator's token in a super's data folder.
pub fn token_file(data_dir: &Path) -> PathBuf {
    data_dir.join(TOKEN_FILE)
}

/// Prints the first lines: the URL of the REST API, and the token.
pub fn print_url(url: &str, data_dir: Option<&Path>) -> Result<(), Failure> {
    let token = match data_dir {
        Some(folder) => format!("the operator's token is in {}", token_file(&folder.join(FOUNDER)).display()),
        None => format!("the operator's token is {}", ADMIN_TOKEN.as_deref().unwrap_or("missing")),
    };
    print_new_key(&format!("{url}\nopen it in a browser for the console; {token}\n"))
}

/// Standard output and input. Dropping this value restores the terminal.
#[derive(Default)]
pub struct Screen {
    full_screen: Option<FullScreen>,
}

#[derive(Clone)]
struct FullScreen {
    view: Arc<Mutex<View>>,
    terminal: Terminal,
}

impl Screen {
    /// Shows the first status, and starts to read commands. `None` if commands cannot be read.
    pub fn open(&mut self, greeting: &str, status: Status) -> Result<Option<Commands>, Failure> {
        if !terminal::is_interactive() {
            print_part(&format!("{greeting}\n{}\n", status.plain_text()))?;
            return Ok(console::read_commands());
        }

        let failed = |error: io::Error| {
            Failure::new(format!("cannot set up the terminal: {error}"), "set TERM=dumb to get plain lines")
        };
        let view = Arc::new(Mutex::new(View::new(status)));
        view.lock().add_event(greeting);
        let log_view = Arc::clone(&view);
        let terminal = Terminal::open(move |line| log_view.lock().add_event(line)).map_err(failed)?;
        let full_screen = self.full_screen.insert(FullScreen { view, terminal }).clone();

        let (sender, commands) = mpsc::channel(console::MAX_QUEUED_COMMANDS);
        // Nothing waits for this thread, because a read from a terminal cannot be cancelled.
        let thread = std::thread::Builder::new().name("console".into()).spawn(move || {
            full_screen.read_keys(&sender);
            // In raw mode, the terminal does not turn Ctrl-C into a signal.
            let _ = kill_process(getpid(), Signal::INT);
        });
        thread.map_err(failed)?;
        Ok(Some(commands))
    }

    /// A panic restores the terminal. If the demo survives it, plain lines follow.
    fn active_full_screen(&self) -> Option<&FullScreen> {
        self.full_screen.as_ref().filter(|full_screen| full_screen.terminal.is_open())
    }

    /// Shows one line about the cluster. A full screen shows it from the next `draw` on.
    pub fn print_event(&self, line: &str) -> Result<(), Failure> {
        self.print_with(View::add_event, line)
    }

    /// Shows the answer to a command. A full screen shows it from the next `draw` until the next command.
    pub fn print_answer(&self, text: &str) -> Result<(), Failure> {
        self.print_with(View::add_answer, text)
    }

    fn print_with(&self, add: fn(&mut View, &str), text: &str) -> Result<(), Failure> {
        let Some(full_screen) = self.active_full_screen() else { return print_part(&format!("{text}\n")) };
        add(&mut full_screen.view.lock(), text);
        Ok(())
    }

    /// The answer to the command `status`.
    pub fn status_text(&self, status: &Status) -> String {
        if self.active_full_screen().is_none() {
            return status.plain_text();
        }
        let mut lines = layout::headline(status);
        lines.extend(table::complete(&status.rows, terminal::size().width));
        lines.join("\n")
    }

    /// Updates a full screen. Plain output needs no update, because its lines show all events.
    pub fn draw(&self, status: impl FnOnce() -> Status) -> Result<(), Failure> {
        let Some(full_screen) = self.active_full_screen() else { return Ok(()) };
        let status = status();
        full_screen.view.lock().status = status;
        full_screen.draw()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        if let Some(full_screen) = &self.full_screen {
            full_screen.terminal.restore();
        }
    }
}

impl FullScreen {
    fn draw(&self) -> Result<(), Failure> {
        // The view stays locked, so that an older frame cannot overwrite a newer one.
        let view = self.view.lock();
        self.terminal.draw(layout::frame(&view, terminal::size()))
    }

    /// Returns when the user presses Ctrl-C or Ctrl-D, or when the terminal fails.
    fn read_keys(&self, commands: &mpsc::Sender<Result<ConsoleCommand, String>>) {
        while let Ok(events) = read_available_events() {
            let mut lines = Vec::new();
            for event in events {
                let request = match event {
                    Event::Key(key) => self.view.lock().press(key, terminal::size()),
                    Event::Resize(..) => Some(Request::Repaint),
                    Event::FocusGained | Event::FocusLost | Event::Mouse(_) => None,
                };
                match request {
                    Some(Request::Run(line)) => lines.push(line),
                    Some(Request::Repaint) => self.terminal.forget_frame(),
                    Some(Request::Quit) => return,
                    None => {}
                }
            }

            // Pasted commands share one answer area, so that no answer replaces an earlier error.
            if !lines.is_empty() {
                self.view.lock().start_answer(&lines.join("; "));
            }
            if self.draw().is_err() {
                return;
            }

            for command in lines.iter().filter_map(|line| console::parse(line)) {
                // The channel closes only when the demo ends.
                let _ = commands.blocking_send(command);
            }
        }
    }
}

/// Waits for an event of the terminal, and returns it with all others that have arrived.
fn read_available_events() -> io::Result<Vec<Event>> {
    let mut events = vec![event::read()?];
    while event::poll(Duration::ZERO)? {
        events.push(event::read()?);
    }
    Ok(events)
}
