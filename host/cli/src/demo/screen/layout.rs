//! Turns a view and the window's size into lines, without any I/O.
//!
//! From top to bottom, the areas are: address and token, status, events, answer, prompt. The prompt, the address and
//! the token get their lines first, and then the answer. The status and the events share the rest.

use std::ops::Range;

use super::view::{Answer, View};
use super::{Status, table};
use commands::text::wrap::{text_width, truncate, wrap};

const PROMPT: &str = "> ";
const PLACEHOLDER: &str = "type a command, such as `break follower-1` or `help`; Ctrl-C quits";

/// The size of a window in terminal cells.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub width: usize,
    pub height: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    Normal,
    Bold,
    Dim,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub text: String,
    pub style: Style,
}

/// One picture of the screen.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Frame {
    pub size: Size,
    /// One line for each row of the window. No line is wider than the window or contains a control character.
    pub lines: Vec<Line>,
    /// The cursor's cell in the last line.
    pub cursor: usize,
    /// The visible lines of an answer that does not fit.
    pub answer_page: Option<Range<usize>>,
    /// Number of events that are completely visible.
    pub visible_events: usize,
}

pub fn frame(view: &View, size: Size) -> Frame {
    let Size { width, height } = size;
    let Some(above_prompt) = height.checked_sub(1) else { return Frame::default() };
    let access = [format!("console  {}", view.status.url), format!("token    {}", view.status.token)];
    let mut lines = styled(Style::Bold, wrap_all(&access, width));
    lines.truncate(above_prompt);

    let free = above_prompt - lines.len();
    let (answer, answer_page) = view.answer.as_ref().map(|answer| answer_area(answer, width, free)).unwrap_or_default();
    let free = free - answer.len();
    let status = status_area(&view.status, width, free - free / 4);
    let (events, visible_events) = events_area(view, width, free - status.len());
    lines.extend(status.into_iter().chain(events).chain(answer));

    let (typed, cursor) = view.prompt.visible_part(width.saturating_sub(PROMPT.len()));
    let (style, text) = if view.prompt.is_empty() { (Style::Dim, PLACEHOLDER) } else { (Style::Normal, &*typed) };
    lines.push(Line { text: format!("{PROMPT}{text}"), style });
    for line in &mut lines {
        line.text = truncate(&line.text, width);
    }
    Frame { size, lines, cursor: (PROMPT.len() + cursor).min(width.saturating_sub(1)), answer_page, visible_events }
}

/// The lines above the table.
pub fn headline(status: &Status) -> Vec<String> {
    std::iter::once(&status.overview).chain(&status.details).cloned().collect()
}

/// At most `height` lines.
fn status_area(status: &Status, width: usize, height: usize) -> Vec<Line> {
    let mut lines = wrap_all(&headline(status), width);
    lines.truncate(height);
    lines.extend(table::fitted(&status.rows, width, height - lines.len()));
    styled(Style::Normal, lines)
}

/// Exactly `height` lines, and the number of events that are completely visible.
fn events_area(view: &View, width: usize, height: usize) -> (Vec<Line>, usize) {
    let mut lines = Vec::new();
    let mut visible_events = 0;
    if height > 1 {
        let mut newest_first = Vec::new();
        for event in view.events.iter().rev().skip(view.newer_events) {
            newest_first.extend(wrap(event, width).into_iter().rev());
            if newest_first.len() >= height {
                break;
            }
            visible_events += 1;
        }
        newest_first.truncate(height - 1);

        let keys = match view.newer_events {
            0 => "PgUp scrolls".into(),
            count => format!("{count} newer: PgDn scrolls, Esc returns"),
        };
        lines.push(rule("events", &keys, width));
        lines.extend(styled(Style::Normal, newest_first.into_iter().rev()));
    }

    lines.resize(height, Line { text: String::new(), style: Style::Normal });
    (lines, visible_events.max(usize::from(height > 1)))
}

/// At most `height` lines, and the visible part if the answer does not fit.
fn answer_area(answer: &Answer, width: usize, height: usize) -> (Vec<Line>, Option<Range<usize>>) {
    let Some(page_height) = height.checked_sub(1) else { return (Vec::new(), None) };
    let text = wrap_all(&answer.lines, width);
    let start = answer.scroll.min(text.len().saturating_sub(page_height));
    let page = (text.len() > page_height).then_some(start..start + page_height);

    let keys = match &page {
        Some(page) => format!("lines {}-{} of {}: PgDn/PgUp scroll, Esc closes", start + 1, page.end, text.len()),
        None => "Esc closes".into(),
    };
    let mut lines = vec![rule(if answer.command.is_empty() { "answer" } else { &answer.command }, &keys, width)];
    lines.extend(styled(Style::Normal, text.into_iter().skip(start).take(page_height)));
    (lines, page)
}

/// The top line of an area, with a title on the left and the area's keys on the right.
fn rule(title: &str, keys: &str, width: usize) -> Line {
    let right = format!(" {keys} ──");
    let free = width.saturating_sub(text_width(&right));
    let left = truncate(&format!("── {title} "), free);
    Line { text: format!("{left}{}{right}", "─".repeat(free - text_width(&left))), style: Style::Dim }
}

fn wrap_all(lines: &[String], width: usize) -> Vec<String> {
    lines.iter().flat_map(|line| wrap(line, width)).collect()
}

fn styled(style: Style, lines: impl IntoIterator<Item = String>) -> Vec<Line> {
    lines.into_iter().map(|text| Line { text, style }).collect()
}

#[cfg(test)]
mod tests {
    use crossterm::event::KeyCode;

    use super::*;
    use crate::demo::console::{HELP, parse};
    use crate::demo::screen::table::tests::row;

    const URL: &str = "http://127.0.0.1:8080";
    const TOKEN: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
    const STANDARD: Size = Size { width: 80, height: 24 };
    const SIZES: [Size; 5] = [
        STANDARD,
        Size { width: 80, height: 60 },
        Size { width: 100, height: 30 },
        Size { width: 120, height: 40 },
        Size { width: 250, height: 24 },
    ];

    fn view(followers: usize) -> View {
        let mut view = View::new(Status {
            url: URL.into(),
            token: TOKEN.into(),
            source: Some("super-1".into()),
            overview: "round 6 settled   8 of 8 followers running   480 points earned".into(),
            details: vec!["records: 5 signed   4 of 4 validators running, quorum 3".into()],
            rows: (1..=followers).map(|number| row(number, "good")).collect(),
        });
        add_events(&mut view, 0..100);
        view
    }

    fn add_events(view: &mut View, numbers: Range<usize>) {
        numbers.for_each(|number| view.add_event(&format!("event {number}.")));
    }

    /// The screen's text, after a check of the properties that every frame has.
    fn screen(view: &View, size: Size) -> String {
        let frame = frame(view, size);
        assert_eq!(frame.lines.len(), size.height, "{size:?}");
        assert!(frame.cursor < size.width.max(1), "{size:?}");
        for Line { text, .. } in &frame.lines {
            assert!(text_width(text) <= size.width && !text.contains(char::is_control), "{size:?}: {text:?}");
        }
        frame.lines.into_iter().map(|line| line.text).collect::<Vec<_>>().join("\n")
    }

    fn words(text: &str) -> String {
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn address_token_prompt_and_the_newest_event_are_visible_with_any_number_of_followers() {
        for (size, followers) in SIZES.into_iter().flat_map(|size| [1, 8, 2_000].map(|followers| (size, followers))) {
            let mut view = view(followers);
            view.press(KeyCode::Char('k').into(), size);

            let screen = screen(&view, size);
            let last_row = if followers > 8 { "`status` lists all".into() } else { format!("follower-{followers} ") };
            for expected in [URL, TOKEN, "round 6", &last_row, "event 99."] {
                assert!(screen.contains(expected), "{expected} at {size:?}:\n{screen}");
            }
            assert!(screen.ends_with("\n> k"), "{screen}");
        }
    }

    #[test]
    fn help_and_errors_are_complete_and_outlast_events() {
        let error = parse("kil follower-3").unwrap().unwrap_err();
        for (size, answer) in SIZES.into_iter().flat_map(|size| [(size, HELP), (size, error.as_str())]) {
            let mut view = view(2_000);
            view.add_answer(answer);
            add_events(&mut view, 100..2_000);

            let screen = screen(&view, size);
            assert!(words(&screen).contains(&words(answer)), "{size:?}:\n{screen}");
            assert!(screen.contains(URL) && screen.contains(TOKEN), "{screen}");
        }
    }

    #[test]
    fn a_long_answer_scrolls_by_pages() {
        let mut view = view(8);
        (1..=50).for_each(|number| view.add_answer(&format!("line {number}.")));

        let up = KeyCode::PageUp;
        let down = KeyCode::PageDown;
        for (key, first) in [(up, 1), (down, 21), (down, 31), (down, 31), (up, 11), (up, 1)] {
            view.press(key.into(), STANDARD);
            let screen = screen(&view, STANDARD);
            let last = first + 19;
            for expected in [format!("lines {first}-{last} of 50"), format!("line {first}."), format!("line {last}.")] {
                assert!(screen.contains(&expected), "{expected}:\n{screen}");
            }
        }

        view.press(KeyCode::Esc.into(), STANDARD);
        assert!(screen(&view, STANDARD).contains("follower-8"));
    }

    #[test]
    fn new_events_do_not_move_a_page_of_older_ones() {
        let mut view = view(8);
        view.press(KeyCode::PageUp.into(), STANDARD);
        add_events(&mut view, 100..110);
        let scrolled = screen(&view, STANDARD);
        assert!(scrolled.contains("19 newer") && scrolled.contains("event 90.\n> "), "{scrolled}");
        view.press(KeyCode::Esc.into(), STANDARD);
        assert!(screen(&view, STANDARD).contains("event 109.\n> "));
    }

    #[test]
    fn any_text_fits_into_any_window() {
        let text = "日本語 \u{1b}[2J\r\u{7}\u{202e} line\nbreak ".repeat(4);
        let mut view = view(3);
        view.status.rows[0].name.clone_from(&text);
        view.status.details.push(text.clone());
        view.add_event(&text);
        text.chars().for_each(|c| _ = view.press(KeyCode::Char(c).into(), STANDARD));

        for has_answer in [false, true] {
            if has_answer {
                view.start_answer(&text);
                view.add_answer(&text);
            }
            for width in [0, 1, 2, 3, 4, 5, 20, 79, 80] {
                for size in [0, 1, 2, 3, 4, 5, 10, 23, 24].map(|height| Size { width, height }) {
                    for key in [KeyCode::PageUp, KeyCode::PageDown] {
                        view.press(key.into(), size);
                        assert!(!screen(&view, size).contains('\u{202e}'));
                    }
                }
            }
        }
    }
}
