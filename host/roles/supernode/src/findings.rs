//! What the sources of alerts answer: a problem is present, absent or unknown.
//!
//! Invariant: a problem is unknown until its source reports it or rules it out.

use api::view::{Alert, AlertCode};

/// Rounds in a row that must have a problem before it is reported.
pub(crate) const LASTING_ROUNDS: u32 = 2;

/// Whether one problem exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Present,
    Absent,
    Unknown,
}

/// The answers of one source, or of several.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    present: Vec<Alert>,
    /// Each problem with such a code is absent, unless it is present or unknown. That includes removed subjects.
    ruled_out: Vec<AlertCode>,
    /// The exceptions: a code, and what its alert would be about.
    unknown: Vec<(AlertCode, String)>,
    /// The nodes that have a series of their own: a code, what its alert would be about, and the node's display name.
    nodes: Vec<(AlertCode, String, String)>,
}

impl Findings {
    /// The problems that are present.
    pub fn alerts(&self) -> &[Alert] {
        &self.present
    }

    pub(crate) fn push(&mut self, alert: Alert) {
        self.present.push(alert);
    }

    pub(crate) fn extend(&mut self, alerts: impl IntoIterator<Item = Alert>) {
        self.present.extend(alerts);
    }

    /// If the source can tell, the problems with this code that it does not report are absent.
    pub(crate) fn rule_out_others(&mut self, code: AlertCode, can_tell: bool) {
        self.ruled_out.extend(can_tell.then_some(code));
    }

    /// Reports the problems of a source that sees all of them at any moment.
    pub(crate) fn report_all(&mut self, code: AlertCode, alerts: impl IntoIterator<Item = Alert>) {
        self.extend(alerts);
        self.rule_out_others(code, true);
    }

    pub(crate) fn note_unknown(&mut self, code: AlertCode, about: impl ToString) {
        self.unknown.push((code, about.to_string()));
    }

    /// Notes a node that can have this problem, and whether the source can tell.
    pub(crate) fn note_node(&mut self, code: AlertCode, about: impl ToString, name: String, can_tell: bool) {
        let about = about.to_string();
        if !can_tell {
            self.note_unknown(code, &about);
        }
        self.nodes.push((code, about, name));
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.present.extend_from_slice(&other.present);
        self.ruled_out.extend_from_slice(&other.ruled_out);
        self.unknown.extend_from_slice(&other.unknown);
        self.nodes.extend_from_slice(&other.nodes);
    }

    /// Makes every absent problem unknown.
    pub(crate) fn doubt_absences(&mut self) {
        self.ruled_out.clear();
    }

    /// Whether the problem exists in this degree or a worse one.
    pub(crate) fn answer(&self, code: &str, about: &str, degree: u8) -> Answer {
        let is_ruled_out = self.ruled_out.iter().any(|other| other.name() == code);
        let is_unknown = self.unknown.iter().any(|(other, subject)| other.name() == code && subject == about);

        if self.present.iter().any(|alert| alert.code == code && alert.about == about && alert.degree >= degree) {
            Answer::Present
        } else if is_ruled_out && !is_unknown {
            Answer::Absent
        } else {
            Answer::Unknown
        }
    }

    /// Whether no problem with this code is unknown.
    pub(crate) fn is_complete(&self, code: AlertCode) -> bool {
        self.ruled_out.contains(&code) && self.unknown.iter().all(|(other, _)| *other != code)
    }

    /// The subjects that are unknown, with nodes by their display names. `None` if any subject may have the problem.
    pub(crate) fn unknown_subjects(&self, code: AlertCode) -> Option<impl Iterator<Item = &str>> {
        let unknown = self.unknown.iter().filter(move |(other, _)| *other == code);
        let subjects = unknown.map(move |(_, about)| {
            let node = self.nodes.iter().find(|(other, node, _)| *other == code && node == about);
            node.map_or(about, |(_, _, name)| name).as_str()
        });
        self.ruled_out.contains(&code).then_some(subjects)
    }

    /// Each problem that a node is known not to have, with the node's display name.
    pub(crate) fn absent_by_node(&self) -> impl Iterator<Item = (AlertCode, &str)> {
        let absent = self.nodes.iter().filter(|(code, about, _)| self.answer(code.name(), about, 0) == Answer::Absent);
        absent.map(|(code, _, name)| (*code, name.as_str()))
    }
}
