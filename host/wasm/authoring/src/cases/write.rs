//! Writes a policy call as a case, so that the call can run again.
//!
//! Invariant: reading the written case gives exactly the same call. A test checks this with random calls.

use std::fmt::Write as _;

use kernel::base::format::hex;
use kernel::base::plain;
use kernel::model::policies::interface::{flag, presence};
use kernel::model::policies::{FaultKind, Judgement, Reward};
use kernel::model::rounds::fact;
use kernel::rules::rounds::calls::Inputs;
use kernel::{Settings, Standing};
use serde_json::Value as Json;

use super::call::default_observers;
use super::file::RowPresence;

/// Maximum number of values of a list in one line.
const VALUES_PER_LINE: usize = 16;
/// Longest comment line, bytes.
const REMARK_BYTES: usize = 1_000;

/// A call to write as a case.
#[derive(Clone, Copy, Debug)]
pub struct CaseWriter<'a> {
    /// Comment lines above the case.
    pub remarks: &'a [String],
    pub name: &'a str,
    /// The call.
    pub inputs: &'a Inputs,
    /// Whether the call got random bytes that did not follow from its seed.
    pub has_fixed_random: bool,
    /// Names of the members. Empty or missing names are left out.
    pub names: &'a [String],
    /// The expected result.
    pub expected: Expected<'a>,
}

/// The expected result of a written call. The strings are the reasons in the policy's description.
#[derive(Clone, Copy, Debug)]
pub enum Expected<'a> {
    Fault(FaultKind),
    /// The result of a ban policy.
    Judged(&'a Judgement, &'a [String]),
    /// The result of a reward policy.
    Paid(&'a Reward, &'a [String]),
}

impl CaseWriter<'_> {
    /// The case in TOML.
    pub fn text(&self) -> String {
        let mut out = String::new();
        for remark in self.remarks {
            line(&mut out, format!("# {}", plain::shortened(remark, REMARK_BYTES)).trim_end());
        }

        line(&mut out, "[[case]]");
        line(&mut out, &format!("name = {}", quoted(self.name)));
        line(&mut out, &format!("slot = {}", quoted(self.inputs.slot.name())));
        let config = serde_json::from_str(&self.inputs.config).unwrap_or(Json::Null);
        line(&mut out, &format!("config = {}", inline(&config)));
        self.settings(&mut out);
        self.round(&mut out);

        let members = self.inputs.members.len();
        line(&mut out, if members == 0 { "members = []" } else { "members = [" });
        for at in 0..members {
            line(&mut out, &format!("    {{ {} }},", self.row(at).join(", ")));
        }
        if members > 0 {
            line(&mut out, "]");
        }

        self.expect(&mut out);
        out
    }

    fn settings(&self, out: &mut String) {
        let defaults = Settings::default().entries();
        let changed =
            self.inputs.settings.entries().into_iter().zip(defaults).filter(|(entry, default)| entry != default);
        // Only these settings affect a single call.
        let relevant = changed
            .map(|(entry, _)| entry)
            .filter(|(key, _)| key.starts_with("policy_limits.") || *key == "guardrails.points_member");
        let relevant: Vec<String> = relevant
            .map(|(key, value)| match value.parse::<i64>() {
                Ok(number) => format!("{} = {number}", quoted(key)),
                Err(_) => format!("{} = {}", quoted(key), quoted(&value)),
            })
            .collect();

        if !relevant.is_empty() {
            line(out, &format!("settings = {{ {} }}", relevant.join(", ")));
        }
    }

    fn round(&self, out: &mut String) {
        let round = &self.inputs.round;
        let fixed_random = if self.has_fixed_random { ", fixed_random = true" } else { "" };
        line(
            out,
            &format!(
                "round = {{ number = {}, now_ms = {}, elapsed_ms = {}, interval_ms = {}, suspect = {}, \
                 seed = {}{fixed_random} }}",
                round.number,
                round.now_ms,
                round.elapsed_ms,
                round.interval_ms,
                round.suspect,
                quoted(&hex(&round.seed.0).to_string())
            ),
        );
    }

    /// Keys and values of a member, without default values.
    fn row(&self, at: usize) -> Vec<String> {
        let mut row = Vec::new();
        if let Some(name) = self.names.get(at).filter(|name| !name.is_empty()) {
            row.push(format!("name = {}", quoted(name)));
        }
        row.extend(fields(self.inputs, at).into_iter().map(|field| format!("{} = {}", field.key, field.value)));
        row
    }

    fn expect(&self, out: &mut String) {
        match self.expected {
            Expected::Fault(kind) => line(out, &format!("expect.fault = {}", quoted(kind.name()))),
            Expected::Judged(judgement, reasons) => {
                let standing = judgement.standing.iter().map(|code| quoted(standing_name(*code)));
                list(out, "standing", standing);
                list(out, "strikes", judgement.strikes.iter().map(ToString::to_string));
                list(out, "until", judgement.until.iter().map(ToString::to_string));
                list(out, "reason", judgement.reasons.iter().map(|code| quoted(reason(*code, reasons))));
                self.memory_after(out, &judgement.memory);
            }
            Expected::Paid(reward, reasons) => {
                list(out, "points", reward.points.iter().map(ToString::to_string));
                list(out, "reason", reward.reasons.iter().map(|code| quoted(reason(*code, reasons))));
                let tariff = reward.tariff;
                line(
                    out,
                    &format!(
                        "expect.tariff = {{ overclaim_bp = {}, overclaim_min = {}, record_fee = {}, record_fee_kib = {} }}",
                        tariff.overclaim_bp, tariff.overclaim_min, tariff.record_fee, tariff.record_fee_kib
                    ),
                );
                self.memory_after(out, &reward.memory);
            }
        }
    }

    fn memory_after(&self, out: &mut String, memory: &[u8]) {
        let row_bytes = memory.len().checked_div(self.inputs.members.len()).unwrap_or_default();
        if row_bytes > 0 {
            list(out, "memory", memory.chunks(row_bytes).map(|row| quoted(&hex(row).to_string())));
        }
    }
}

/// A key of a member, and its value in TOML.
pub(crate) struct Field {
    pub(crate) key: String,
    pub(crate) value: String,
}

/// A policy's inputs for a member, without default values. Always contains `presence`.
pub(crate) fn fields(inputs: &Inputs, at: usize) -> Vec<Field> {
    fn value_at<T: Copy + Default>(column: &[T], at: usize) -> T {
        column.get(at).copied().unwrap_or_default()
    }

    let m = &inputs.members;
    let mut fields = Vec::new();
    let mut add = |key: &str, value: String| fields.push(Field { key: key.into(), value });

    let (presence, presence_name) = match value_at(&m.presence, at) {
        presence::UP => (RowPresence::Up, "up"),
        presence::DOWN => (RowPresence::Down, "down"),
        _ => (RowPresence::Unknown, "unknown"),
    };
    add("presence", quoted(presence_name));

    let names = |bits: u32, known: &[&str]| {
        let name = |at: u32| {
            let name = known.get(at as usize).map(|name| (*name).to_string());
            quoted(&name.unwrap_or_else(|| format!("bit{at}")))
        };
        let names: Vec<String> = (0..32).filter(|at| bits & 1 << at != 0).map(name).collect();
        format!("[{}]", names.join(", "))
    };
    if value_at(&m.facts, at) != 0 {
        add("facts", names(value_at(&m.facts, at).into(), &fact::NAMES));
    }

    let [asked, answered] = value_at(&m.observers, at).to_be_bytes();
    let defaults = default_observers(presence);
    if asked != defaults.0 {
        add("asked", asked.to_string());
    }
    if answered != defaults.1 {
        add("seen", answered.to_string());
    }

    let mut number = |key: &str, value: u64| {
        if value != 0 {
            // TOML integers are signed, so values above `i64::MAX` are written as text.
            let wide = i64::try_from(value).is_err();
            add(key, if wide { format!("\"{value:#x}\"") } else { value.to_string() });
        }
    };
    number("rtt_us", value_at(&m.rtt_us, at).into());
    number("age", value_at(&m.age, at).into());
    number("strikes", value_at(&m.strikes, at).into());
    number("earned", value_at(&m.earned, at));
    number("data", value_at(&m.data, at));
    number("class", value_at(&m.class, at).into());
    number("group", value_at(&m.group, at).into());

    if value_at(&m.standing, at) != 0 {
        add("standing", quoted(standing_name(value_at(&m.standing, at))));
    }
    if value_at(&m.flags, at) != 0 {
        add("flags", names(value_at(&m.flags, at), &flag::NAMES));
    }

    let row_bytes = inputs.memory.len().checked_div(m.len()).unwrap_or_default();
    let memory = inputs.memory.get(at * row_bytes..(at + 1) * row_bytes).unwrap_or_default();
    if memory.iter().any(|byte| *byte != 0) {
        add("memory", quoted(&hex(memory).to_string()));
    }

    if !m.extra.is_empty() {
        let extra: Vec<String> = m
            .extra
            .iter()
            .map(|column| format!("{} = {}", quoted(&column.name), value_at(&column.values, at)))
            .collect();
        add("extra", format!("{{ {} }}", extra.join(", ")));
    }
    fields
}

fn standing_name(code: u8) -> &'static str {
    Standing::ALL.get(usize::from(code)).map_or("good", |standing| standing.name())
}

fn reason(code: u16, reasons: &[String]) -> &str {
    usize::from(code).checked_sub(1).and_then(|at| reasons.get(at)).map_or("", String::as_str)
}

fn line(out: &mut String, text: &str) {
    // Writing to a String does not fail.
    let _ = writeln!(out, "{text}");
}

fn list(out: &mut String, key: &str, values: impl Iterator<Item = String>) {
    let values: Vec<String> = values.collect();
    if values.len() <= VALUES_PER_LINE {
        return line(out, &format!("expect.{key} = [{}]", values.join(", ")));
    }

    line(out, &format!("expect.{key} = ["));
    for row in values.chunks(VALUES_PER_LINE) {
        line(out, &format!("    {},", row.join(", ")));
    }
    line(out, "]");
}

fn quoted(text: &str) -> String {
    let mut out = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            c if plain::changes_layout(c) || !plain::is_allowed_in_protocol(c) => {
                let _ = write!(out, "\\U{:08X}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// Converts JSON to a TOML value in one line. Configs contain no fractions and no null.
fn inline(value: &Json) -> String {
    match value {
        Json::Null => "{}".into(),
        Json::Bool(value) => value.to_string(),
        Json::Number(number) => number.to_string(),
        Json::String(text) => quoted(text),
        Json::Array(all) => format!("[{}]", all.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Json::Object(all) if all.is_empty() => "{}".into(),
        Json::Object(all) => {
            let all: Vec<String> =
                all.iter().map(|(key, value)| format!("{} = {}", key_text(key), inline(value))).collect();
            format!("{{ {} }}", all.join(", "))
        }
    }
}

fn key_text(key: &str) -> String {
    let bare = !key.is_empty() && key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
    if bare { key.into() } else { quoted(key) }
}

#[cfg(test)]
mod tests;
