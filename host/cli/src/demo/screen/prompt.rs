//! The line that the user edits, and its history.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use commands::text::wrap::{char_width, truncate};

/// A line editor with the common keys of a shell.
#[derive(Debug, Default)]
pub struct Prompt {
    before_cursor: String,
    after_cursor: String,
    history: Vec<String>,
    /// While a line of the history is shown: its index, and the unfinished line that it replaced.
    recalled: Option<(usize, String)>,
}

impl Prompt {
    pub fn is_empty(&self) -> bool {
        self.before_cursor.is_empty() && self.after_cursor.is_empty()
    }

    /// Applies a key. Returns the line if the key is Enter.
    pub fn press(&mut self, key: KeyEvent) -> Option<String> {
        let control = key.modifiers.contains(KeyModifiers::CONTROL);
        match (key.code, control) {
            // A pasted line can end with a line feed, which is Ctrl-J.
            (KeyCode::Enter, _) | (KeyCode::Char('j'), true) => return Some(self.submit()),
            (KeyCode::Left, _) | (KeyCode::Char('b'), true) => {
                if let Some(c) = self.before_cursor.pop() {
                    self.after_cursor.insert(0, c);
                }
            }
            (KeyCode::Right, _) | (KeyCode::Char('f'), true) => {
                let next = self.remove_next();
                self.before_cursor.extend(next);
            }
            (KeyCode::Home, _) | (KeyCode::Char('a'), true) => self.after_cursor = self.take_line(),
            (KeyCode::End, _) | (KeyCode::Char('e'), true) => self.before_cursor = self.take_line(),
            (KeyCode::Backspace, _) | (KeyCode::Char('h'), true) => _ = self.before_cursor.pop(),
            (KeyCode::Delete, _) | (KeyCode::Char('d'), true) => _ = self.remove_next(),
            (KeyCode::Char('u'), true) => self.before_cursor.clear(),
            (KeyCode::Char('k'), true) => self.after_cursor.clear(),
            (KeyCode::Char('w'), true) => {
                let kept = self.before_cursor.trim_end().trim_end_matches(|c| c != ' ').len();
                self.before_cursor.truncate(kept);
            }
            (KeyCode::Up, _) | (KeyCode::Char('p'), true) => self.recall_older(),
            (KeyCode::Down, _) | (KeyCode::Char('n'), true) => self.recall_newer(),
            (KeyCode::Tab, _) => self.before_cursor.push(' '),
            (KeyCode::Char(c), false) if !key.modifiers.contains(KeyModifiers::ALT) => self.before_cursor.push(c),
            _ => {}
        }
        None
    }

    /// The part of the line around the cursor that fits into `width`, and the cursor's cell in it.
    pub fn visible_part(&self, width: usize) -> (String, usize) {
        // The cursor needs a cell, and another one if the mark of a cut may follow.
        let available = width.saturating_sub(if self.after_cursor.is_empty() { 1 } else { 2 });
        let mut start = self.before_cursor.len();
        let mut cursor = 0;
        for (at, c) in self.before_cursor.char_indices().rev() {
            if cursor + char_width(c) > available {
                break;
            }
            start = at;
            cursor += char_width(c);
        }

        let (_, shown) = self.before_cursor.split_at(start);
        (truncate(&format!("{shown}{}", self.after_cursor), width), cursor)
    }

    fn remove_next(&mut self) -> Option<char> {
        (!self.after_cursor.is_empty()).then(|| self.after_cursor.remove(0))
    }

    fn take_line(&mut self) -> String {
        std::mem::take(&mut self.before_cursor) + &std::mem::take(&mut self.after_cursor)
    }

    fn submit(&mut self) -> String {
        self.recalled = None;
        let line = self.take_line().trim().to_owned();
        if !line.is_empty() && self.history.last() != Some(&line) {
            self.history.push(line.clone());
        }
        line
    }

    fn recall_older(&mut self) {
        let current = self.recalled.as_ref().map_or(self.history.len(), |(index, _)| *index);
        let Some(index) = current.checked_sub(1) else { return };
        let shown = self.take_line();
        let unfinished = self.recalled.take().map_or(shown, |(_, unfinished)| unfinished);
        self.recall(index, unfinished);
    }

    fn recall_newer(&mut self) {
        if let Some((index, unfinished)) = self.recalled.take() {
            self.recall(index + 1, unfinished);
        }
    }

    /// Shows a line of the history, or the unfinished line after the history's end.
    fn recall(&mut self, index: usize, unfinished: String) {
        self.after_cursor.clear();
        match self.history.get(index) {
            Some(line) => (self.before_cursor, self.recalled) = (line.clone(), Some((index, unfinished))),
            None => self.before_cursor = unfinished,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn type_text(prompt: &mut Prompt, text: &str) {
        for c in text.chars() {
            prompt.press(KeyCode::Char(c).into());
        }
    }

    fn control(c: char) -> KeyEvent {
        KeyEvent::new(KeyCode::Char(c), KeyModifiers::CONTROL)
    }

    #[test]
    fn keys_edit_the_line_at_the_cursor() {
        let mut prompt = Prompt::default();
        type_text(&mut prompt, "kill né");

        for (key, line, cursor) in [
            (KeyCode::Left.into(), "kill né", 6),
            (KeyCode::Char('x').into(), "kill nxé", 7),
            (KeyCode::Delete.into(), "kill nx", 7),
            (KeyCode::Backspace.into(), "kill n", 6),
            (control('w'), "kill ", 5),
            (KeyCode::Home.into(), "kill ", 0),
            (KeyCode::Right.into(), "kill ", 1),
            (control('u'), "ill ", 0),
            (KeyCode::End.into(), "ill ", 4),
            (control('b'), "ill ", 3),
            (control('k'), "ill", 3),
            (control('z'), "ill", 3),
        ] {
            assert_eq!(prompt.press(key), None);
            assert_eq!(prompt.visible_part(80), (line.into(), cursor), "{key:?}");
        }

        assert_eq!(prompt.press(control('j')).unwrap(), "ill");
        assert!(prompt.is_empty());
    }

    #[test]
    fn the_history_returns_to_the_unfinished_line() {
        let mut prompt = Prompt::default();
        for line in ["one", "two", "two", " "] {
            type_text(&mut prompt, line);
            prompt.press(KeyCode::Enter.into());
        }
        type_text(&mut prompt, "thr");

        let up = KeyCode::Up;
        let down = KeyCode::Down;
        for (key, line) in [(up, "two"), (up, "one"), (up, "one"), (down, "two"), (down, "thr"), (down, "thr")] {
            prompt.press(key.into());
            assert_eq!(prompt.visible_part(80).0, line);
        }
    }

    #[test]
    fn a_long_line_scrolls_with_the_cursor() {
        let mut prompt = Prompt::default();
        type_text(&mut prompt, "0123456789");
        assert_eq!(prompt.visible_part(5), ("6789".into(), 4));
        prompt.press(KeyCode::Home.into());
        assert_eq!(prompt.visible_part(5), ("0123…".into(), 0));
    }
}
