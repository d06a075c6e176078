//! The condition of one node, as its owner needs to know it. Comparing two conditions gives the notifications, so a
//! sender that missed events still reports the result, and reports nothing twice.

use std::time::Duration;

use config::text::format_duration;
use kernel::base::standing::Standing;
use serde_json::Value;

use super::{Kind, Notification, Subject, parse_standing};

/// The condition of a node. The default is that of a healthy node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The node's standing.
    pub standing: Standing,
    /// Why it has this standing.
    pub reason: Option<String>,
    /// The estimated end of a suspension or ban, ms since 1970.
    pub until_ms: Option<u64>,
    /// A problem that the owner should act on.
    pub warning: Option<String>,
    /// Set while the node is offline, with what is known about the cause.
    pub offline: Option<String>,
    /// The answer to its last objection.
    pub answer: Option<Answer>,
    /// Whether the owner has retired the node. Nothing more is reported then.
    pub is_retired: bool,
}

/// An operator's answer to an objection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    time_ms: u64,
    status: String,
    text: String,
}

impl Condition {
    /// The condition that follows this one, from an answer of `GET /v1/nodes/{node}`; `None` if that is no follower.
    #[must_use]
    pub fn updated(&self, detail: &Value, offline_after: Duration) -> Option<Self> {
        let text = |path| detail.pointer(path).and_then(Value::as_str);
        let number = |path| detail.pointer(path).and_then(Value::as_u64);
        let is_set = |name| detail.get(name).and_then(Value::as_bool) == Some(true);
        let standing = parse_standing(text("/standing")?)?;
        let is_silent = text("/presence") == Some("down") || !is_set("connected");
        let is_excused = standing == Standing::Banned || text("/maintenance/status") == Some("active");
        let silent_ms = number("/last_answer_ago_ms").filter(|ms| Duration::from_millis(*ms) >= offline_after);
        let offline = match silent_ms {
            _ if text("/presence") == Some("up") => None,
            Some(ms) if is_silent && !is_excused => Some(format!("its last answer was {} ago", format_duration(ms))),
            None if number("/last_answer_ago_ms").is_none() && text("/presence") == Some("down") && !is_excused => {
                Some("it has never answered".into())
            }
            Some(_) | None => self.offline.clone(),
        };
        let answer = number("/objection/answered_ms").and_then(|time_ms| {
            Some(Answer { time_ms, status: text("/objection/status")?.into(), text: text("/objection/answer")?.into() })
        });
        Some(Self {
            standing,
            reason: text("/reason").map(Into::into),
            until_ms: number("/earliest_return"),
            warning: text("/warning").map(Into::into),
            offline,
            answer,
            is_retired: is_set("retired"),
        })
    }

    /// The condition to compare a first one with: current problems are then reported, and old news is not.
    #[must_use]
    pub fn without_problems(&self) -> Self {
        Self { answer: self.answer.clone(), is_retired: self.is_retired, ..Self::default() }
    }

    /// The notifications about the change from `before` to this condition.
    #[must_use]
    pub fn changes_since(&self, before: &Self, subject: Subject<'_>) -> Vec<Notification> {
        let mut all = Vec::new();
        if let Some(answer) = self.answer.as_ref().filter(|_| self.answer != before.answer) {
            all.push(subject.answer(&answer.status, Some(&answer.text)));
        }
        if self.is_retired {
            all.extend((!before.is_retired).then(|| subject.retired(None)));
            return all;
        }
        match (&before.offline, &self.offline) {
            (None, Some(why)) => all.push(subject.notification(Kind::Offline, "is offline", Some(why))),
            (Some(_), None) => all.push(subject.notification(Kind::Online, "is online again", None)),
            (None, None) | (Some(_), Some(_)) => {}
        }
        if self.standing != before.standing {
            all.push(subject.standing(self.standing, self.reason.as_deref(), self.until_ms));
        }
        if let Some(warning) = self.warning.as_ref().filter(|text| is_new_warning(text, before.warning.as_deref())) {
            all.push(subject.warning(warning));
        }
        all
    }
}

/// Whether a warning reports another problem than the one before it. A countdown changes its numbers and units in
/// each round, and must not cause a notification each time.
pub fn is_new_warning(warning: &str, before: Option<&str>) -> bool {
    let Some(before) = before else { return true };
    // Units are short words, and the first letters of a noun are the same in its plural.
    let mut stems = warning.split(|c: char| !c.is_ascii_alphabetic()).filter_map(|word| word.get(..4));
    stems.any(|stem| !before.contains(stem))
}
