//! Switches the terminal to a full screen and back, and writes frames to it.
//!
//! The full screen is the terminal's alternate screen, so it adds nothing to the scrollback.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use crossterm::style::{Attribute, Print, SetAttribute};
use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, execute, queue};
use parking_lot::Mutex;

use super::layout::{Frame, Size, Style};
use super::log::LogCapture;
use crate::failure::Failure;
use crate::text::print_bytes;

/// The size of a terminal that reports none, such as a serial line.
const DEFAULT_SIZE: Size = Size { width: 80, height: 24 };

/// Whether a person can see a full screen and type into it.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal()
        && io::stdout().is_terminal()
        && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

pub fn size() -> Size {
    let window = terminal::window_size().ok().filter(|window| window.columns > 0 && window.rows > 0);
    window.map_or(DEFAULT_SIZE, |window| Size { width: window.columns.into(), height: window.rows.into() })
}

/// A terminal in raw mode that shows the full screen. After `restore`, all clones do nothing.
#[derive(Clone)]
pub struct Terminal(Arc<Mutex<Option<Session>>>);

struct Session {
    shown: Frame,
    /// `None` if standard error goes to a file or a pipe.
    log: Option<LogCapture>,
}

impl Terminal {
    /// Opens the full screen. `show_log_line` gets the lines that standard error would write to the terminal.
    pub fn open(show_log_line: impl Fn(&str) + Send + 'static) -> io::Result<Self> {
        terminal::enable_raw_mode()?;
        let this = Self(Arc::new(Mutex::new(Some(Session { shown: Frame::default(), log: None }))));

        // Restore the terminal before a panic is printed. Otherwise its message would vanish with the full screen.
        let on_panic = this.clone();
        let print_panic = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            on_panic.restore();
            print_panic(info);
        }));

        this.enter(show_log_line).inspect_err(|_| this.restore())?;
        Ok(this)
    }

    fn enter(&self, show_log_line: impl Fn(&str) + Send + 'static) -> io::Result<()> {
        let mut session = self.0.lock();
        let Some(session) = session.as_mut() else { return Ok(()) };
        // Without line wrap, a window that shrinks during a redraw does not scroll.
        execute!(io::stdout(), terminal::EnterAlternateScreen, terminal::DisableLineWrap)?;
        if io::stderr().is_terminal() {
            session.log = Some(LogCapture::start(show_log_line)?);
        }
        Ok(())
    }

    pub fn is_open(&self) -> bool {
        self.0.lock().is_some()
    }

    pub fn draw(&self, frame: Frame) -> Result<(), Failure> {
        let mut session = self.0.lock();
        let Some(session) = session.as_mut().filter(|session| session.shown != frame) else { return Ok(()) };
        let bytes = encode_changes(&session.shown, &frame);
        print_bytes(&bytes.map_err(|error| Failure::plain(format!("cannot draw the screen: {error}")))?)?;
        session.shown = frame;
        Ok(())
    }

    /// Makes the next `draw` write all lines.
    pub fn forget_frame(&self) {
        if let Some(session) = self.0.lock().as_mut() {
            session.shown = Frame::default();
        }
    }

    pub fn restore(&self) {
        // The lock is held to the end, so that other threads print their plain lines to a restored terminal.
        let mut session = self.0.lock();
        let Some(Session { log, .. }) = session.take() else { return };

        // These calls fail only if the terminal is gone. After a resize, tmux would move parts of an uncleared screen
        // into the scrollback.
        let _ = execute!(io::stdout(), Clear(ClearType::All));
        let _ = execute!(io::stdout(), terminal::EnableLineWrap, terminal::LeaveAlternateScreen, cursor::Show);
        let _ = terminal::disable_raw_mode();

        if let Some(log) = log {
            log.finish();
        }
    }
}

/// Writes only the lines that changed. Many terminals would otherwise drop a selection of the token.
fn encode_changes(old: &Frame, new: &Frame) -> io::Result<Vec<u8>> {
    let cell = |at: usize| u16::try_from(at).map_err(io::Error::other);
    let mut bytes = Vec::new();
    queue!(bytes, cursor::Hide)?;

    for (row, line) in new.lines.iter().enumerate() {
        if old.size == new.size && old.lines.get(row) == Some(line) {
            continue;
        }

        let attribute = match line.style {
            Style::Normal => Attribute::Reset,
            Style::Bold => Attribute::Bold,
            Style::Dim => Attribute::Dim,
        };
        queue!(bytes, cursor::MoveTo(0, cell(row)?), Clear(ClearType::CurrentLine))?;
        queue!(bytes, SetAttribute(attribute), Print(&line.text), SetAttribute(Attribute::Reset))?;
    }

    queue!(bytes, cursor::MoveTo(cell(new.cursor)?, cell(new.lines.len().saturating_sub(1))?), cursor::Show)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;
    use crate::text::note;

    /// The test starts itself in a pseudo-terminal with this variable, which holds the path of the test program.
    const CHILD: &str = "PINGWARD_TEST_IN_TERMINAL";

    #[test]
    fn a_panic_restores_the_terminal_before_the_log_and_the_message_are_printed() {
        if std::env::var_os(CHILD).is_some() {
            let _terminal = Terminal::open(|_| {}).unwrap();
            note("a log line");
            panic!("the message");
        }
        if !Command::new("script").arg("--version").output().is_ok_and(|output| output.status.success()) {
            return test_support::skip("`script` of util-linux is not installed");
        }

        let name = std::thread::current().name().unwrap().to_owned();
        let mut script = Command::new("script")
            .args(["--quiet", "--command", &format!("\"${CHILD}\" --exact {name} --nocapture; stty -a"), "/dev/null"])
            .env(CHILD, std::env::current_exe().unwrap())
            .env("SHELL", "/bin/sh")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let _open_input = script.stdin.take();
        let output = String::from_utf8(script.wait_with_output().unwrap().stdout).unwrap();

        let mut rest = output.as_str();
        for expected in ["\u{1b}[?1049h", "\u{1b}[?1049l", "a log line\r\n", "the message\r\n", " icanon", " echo "] {
            rest = rest.split_once(expected).unwrap_or_else(|| panic!("{expected:?} is missing in {output:?}")).1;
        }
    }
}
