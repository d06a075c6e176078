//! The content of the full screen, and how keys change it.

use std::collections::VecDeque;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::Status;
use super::layout::{self, Size};
use super::prompt::Prompt;

/// Number of events that the user can scroll back to.
const MAX_EVENTS: usize = 1_000;

/// Everything that the full screen shows, independent of the window's size.
#[derive(Debug, Default)]
pub struct View {
    pub status: Status,
    /// Events and log lines, the oldest first.
    pub events: VecDeque<String>,
    /// Number of the newest events that are hidden because the user scrolled back.
    pub newer_events: usize,
    pub answer: Option<Answer>,
    pub prompt: Prompt,
}

/// The output of the last command. It has its own area, so that events cannot push it out.
#[derive(Debug, Default)]
pub struct Answer {
    pub command: String,
    pub lines: Vec<String>,
    /// Number of wrapped lines that the user scrolled past.
    pub scroll: usize,
}

/// An effect of a key outside of the view.
#[derive(Debug, PartialEq, Eq)]
pub enum Request {
    Run(String),
    Repaint,
    Quit,
}

impl View {
    pub fn new(status: Status) -> Self {
        Self { status, ..Self::default() }
    }

    pub fn add_event(&mut self, line: &str) {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(line.into());
        if self.newer_events > 0 {
            self.newer_events = (self.newer_events + 1).min(self.events.len() - 1);
        }
    }

    /// Replaces the last answer with an empty one.
    pub fn start_answer(&mut self, command: &str) {
        self.answer = Some(Answer { command: command.into(), ..Answer::default() });
    }

    /// Appends to the answer, because `swap` reports its result later.
    pub fn add_answer(&mut self, text: &str) {
        self.answer.get_or_insert_default().lines.extend(text.lines().map(Into::into));
    }

    /// Applies a key. The window's size determines how far a page scrolls.
    pub fn press(&mut self, key: KeyEvent, size: Size) -> Option<Request> {
        match (key.code, key.modifiers.contains(KeyModifiers::CONTROL)) {
            (KeyCode::Char('c'), true) => return Some(Request::Quit),
            (KeyCode::Char('d'), true) if self.prompt.is_empty() => return Some(Request::Quit),
            (KeyCode::Char('l'), true) => return Some(Request::Repaint),
            (KeyCode::Esc, _) => (self.answer, self.newer_events) = (None, 0),
            (KeyCode::PageUp | KeyCode::PageDown, _) => self.scroll(key.code == KeyCode::PageUp, size),
            _ => return self.prompt.press(key).filter(|line| !line.is_empty()).map(Request::Run),
        }
        None
    }

    /// Scrolls an answer that does not fit, or else the events.
    fn scroll(&mut self, up: bool, size: Size) {
        let frame = layout::frame(self, size);
        if let (Some(answer), Some(page)) = (&mut self.answer, frame.answer_page) {
            answer.scroll = if up { page.start.saturating_sub(page.len()) } else { page.end };
        } else if up {
            let oldest_page = self.events.len().saturating_sub(frame.visible_events.max(1));
            self.newer_events = (self.newer_events + frame.visible_events).min(oldest_page);
        } else {
            self.newer_events = self.newer_events.saturating_sub(frame.visible_events.max(1));
        }
    }
}
