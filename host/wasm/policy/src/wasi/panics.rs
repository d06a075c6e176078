//! Finds the message and the line of a panic or an exception in a guest's standard error.
//!
//! A fault has space for one short line, and runtimes print many. The result is only for people.

use kernel::base::plain;

use crate::sandbox::FRAMES;

/// The advice that Rust prints after a panic. A policy's environment is empty, so nobody can follow it.
pub(super) const RUST_NOTE: &str = "note: run with `RUST_BACKTRACE";
const JCO_HINT: &str = "The policy probably threw an `Error`, which jco discards. To see it, wrap the function's body: \
    try { … } catch (e) { throw `${e} ${e.stack}` }";
/// Length at which a message is cut, so that the fault has space for the frames.
const MESSAGE_BYTES: usize = 600;
/// Length at which a frame is cut.
const FRAME_BYTES: usize = 120;

/// `lines` has no empty lines, and a space for each tab.
pub(super) fn summarize(lines: &[&str]) -> Option<String> {
    // Rust is last, because componentize-py is written in it, and panics after it has printed an exception.
    [python, go, javascript, rust].into_iter().find_map(|language| language(lines))
}

fn python(lines: &[&str]) -> Option<String> {
    // A long traceback has lost its first line, so the search begins at its end.
    let innermost = lines.iter().rposition(|line| python_frame(line).is_some())?;
    let (stack, rest) = lines.split_at(innermost + 1);
    let message = rest.iter().skip_while(|line| line.starts_with(' ')).take_while(|line| rust_place(line).is_none());

    let frames = stack.iter().rev().take_while(|line| line.starts_with(' ')).filter_map(|line| python_frame(line));
    Some(describe(message.copied(), frames))
}

/// Reads `  File "/0/app.py", line 7, in judge`.
fn python_frame(line: &str) -> Option<Frame<'_>> {
    let (path, rest) = line.strip_prefix("  File \"")?.split_once("\", line ")?;
    let (number, function) = rest.split_once(", in ")?;
    let is_library = ["/python/", "/bundled/", "/world/", "<"].iter().any(|prefix| path.starts_with(prefix));
    Some(Frame { function, place: format!("{}:{number}", last_part(path)), is_library })
}

fn go(lines: &[&str]) -> Option<String> {
    let start = lines.iter().rposition(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    let (_, report) = lines.split_at(start);
    let (message, stack) = report.split_at(report.iter().position(|line| line.starts_with("goroutine "))?);

    let message = message.iter().take_while(|line| !line.starts_with("[signal ") && **line != "runtime stack:");
    Some(describe(message.copied(), stack.array_windows().filter_map(|[call, place]| go_frame(call, place))))
}

/// Reads `example/rule.Judge(0x1)` and ` /home/rule.go:7 +0x2`.
fn go_frame<'a>(call: &'a str, place: &str) -> Option<Frame<'a>> {
    let (function, _) = call.rsplit_once('(')?;
    let (path, rest) = place.strip_prefix(' ')?.rsplit_once(".go:")?;
    let number = rest.split(' ').next()?;
    let is_library = function == "panic" || function.starts_with("runtime.") || path.ends_with("/wit_exports");
    Some(Frame { function: last_part(function), place: format!("{}.go:{number}", last_part(path)), is_library })
}

fn javascript(lines: &[&str]) -> Option<String> {
    let (before, stack) = lines.split_at(lines.iter().rposition(|line| *line == "Stack:")?);
    let message = describe(before.last().copied().into_iter(), stack.iter().filter_map(|line| javascript_frame(line)));

    // The bindings of jco pass an `Error` on as the function's error text. They fail at that, and never print it.
    if message == "expected a string, received [object]" {
        return Some(format!("{message}. {JCO_HINT}"));
    }
    Some(message)
}

/// Reads `  judge@rule.js:7:3`.
fn javascript_frame(line: &str) -> Option<Frame<'_>> {
    let (function, place) = line.trim_start().split_once('@')?;
    Some(Frame { function, place: last_part(place).into(), is_library: place.contains("initializer.js:") })
}

fn rust(lines: &[&str]) -> Option<String> {
    let (start, place) = lines.iter().enumerate().rev().find_map(|(at, line)| Some((at, rust_place(line)?)))?;
    let message = lines.iter().skip(start + 1).take_while(|line| !line.starts_with(RUST_NOTE));
    Some(format!("panicked at {place} {}", describe(message.copied(), std::iter::empty())))
}

/// Reads `thread '<unnamed>' (1) panicked at src/lib.rs:7:9:`.
fn rust_place(line: &str) -> Option<&str> {
    Some(line.strip_prefix("thread '")?.split_once(" panicked at ")?.1)
}

#[derive(PartialEq)]
struct Frame<'a> {
    function: &'a str,
    /// File and line.
    place: String,
    /// Whether the code belongs to the language or to generated bindings.
    is_library: bool,
}

/// Joins a message and the author's own frames, which are given innermost first.
fn describe<'a>(message: impl Iterator<Item = &'a str>, frames: impl Iterator<Item = Frame<'a>>) -> String {
    let message: Vec<&str> = message.map(str::trim).collect();
    let message = plain::shortened(&message.join(" "), MESSAGE_BYTES);

    let mut frames: Vec<Frame<'_>> = frames.filter(|frame| !frame.is_library).collect();
    frames.dedup();
    if frames.is_empty() {
        return message;
    }

    let text = |frame: &Frame<'_>| plain::shortened(&format!("{} at {}", frame.function, frame.place), FRAME_BYTES);
    let frames: Vec<String> = frames.iter().take(FRAMES).map(text).collect();
    format!("{message} (in {})", frames.join(" ← "))
}

fn last_part(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUST: &str = "thread '<unnamed>' (1) panicked at src/lib.rs:7:9:
assertion failed
  left: 1
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace";

    const PYTHON: &str = r#"Traceback (most recent call last):
  File "/0/app.py", line 3, in rate
KeyError: 'rate'
During handling of the above exception, another exception occurred:
Traceback (most recent call last):
  File "/0/app.py", line 11, in settle
  File "/0/app.py", line 5, in rate
  File "/0/app.py", line 5, in rate
  [Previous line repeated 90 more times]
  File "/python/json/decoder.py", line 363, in raw_decode
JSONDecodeError: Expecting value
thread '<unnamed>' (1) panicked at runtime/src/lib.rs:1293:29:
Python function threw an unexpected exception"#;

    const GO: &str = "panic: no rate
goroutine 1 [running]:
wit_component/rule.Settle({0x1, 0x2})
 /home/pay/rule/rule.go:19 +0x2
main.wasm_export_pingward_policy_reward_settle(0x1)
 /home/pay/wit_exports.go:129 +0x8";

    const JCO: &str = "expected a string, received [object]
Stack:
  _utf8AllocateAndEncode@/tmp/973de91ac030/sources/initializer.js:73:11
Redirecting call to abort() to mozalloc_abort";

    fn summary(text: &str) -> Option<String> {
        summarize(&text.lines().collect::<Vec<_>>())
    }

    #[test]
    fn a_report_becomes_its_message_and_the_authors_lines() {
        for (report, expected) in [
            (RUST, "panicked at src/lib.rs:7:9: assertion failed left: 1"),
            (PYTHON, "JSONDecodeError: Expecting value (in rate at app.py:5 ← settle at app.py:11)"),
            (GO, "panic: no rate (in rule.Settle at rule.go:19)"),
            ("no rate\nStack:\n  settle@/tmp/sources/rule.js:6:3", "no rate (in settle at rule.js:6:3)"),
        ] {
            assert_eq!(summary(&format!("earlier output\n{report}")).unwrap(), expected);
        }
        assert!(summary(JCO).unwrap().ends_with(JCO_HINT));
        assert_eq!(summary("panic: only a word"), None);
    }

    #[test]
    fn a_long_message_leaves_space_for_the_line() {
        let summary = summary(&GO.replace("no rate", &"ü".repeat(2_000))).unwrap();
        assert!(summary.len() < 700 && summary.ends_with("rule.go:19)"), "{summary}");
    }

    #[test]
    fn a_report_may_be_cut_anywhere() {
        for report in [RUST, PYTHON, GO, JCO] {
            for (start, end) in (0..report.len()).map(|at| report.split_at(at)) {
                summary(start);
                summary(end);
            }
        }
    }
}
