//! The tables, plots and notes about ban and reward policies.

use commands::text::{NONE, format_duration, format_utc, rounds};
use kernel::replay::backtest::{ChangedMember, Exclusions, MemberScore, Sample, Score};

use super::super::document::Section;
use super::super::plot::{Line, LinePlot, Plot};
use super::{Entry, Report, Source};

const RETURNS: [&str; 4] = ["back soon", "back later", "never back", "unknown"];
/// After this many suspect rounds in a row, a cluster with default settings asks its operator.
const LASTING_LOSS_ROUNDS: u32 = 3;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Selects the value of a sample that a plot shows; `None` leaves a gap.
type SampleValue = fn(&Sample) -> Option<i64>;

/// A duration without parts that are zero.
fn time(ms: u64) -> String {
    let text = format_duration(ms).replace(".0 s", " s");
    if ms == 0 { "0".into() } else { text.split(" 0 ").next().unwrap_or_default().into() }
}

/// Marks a figure that lacks the time in which nodes were not observed.
const fn unknown_mark(is_partly_unknown: bool) -> &'static str {
    if is_partly_unknown { " + unknown" } else { "" }
}

fn points(score: &MemberScore) -> String {
    format!("{}{}", score.points.0, unknown_mark(score.unseen_ms > 0))
}

fn excluded(score: &MemberScore) -> String {
    format!("{}{}", time(score.excluded_ms), unknown_mark(score.is_exclusion_partly_unknown()))
}

/// A row of a table that begins with the policy and the guard.
fn row(entry: &Entry, has_guard: bool, cells: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    let guard = match (has_guard, &entry.unguarded) {
        (_, None) => "on/off",
        (true, _) => "on",
        (false, _) => "off",
    };
    [entry.label.clone(), guard.into()].into_iter().chain(cells.into_iter().map(|cell| cell.to_string())).collect()
}

fn run_label(entry: &Entry, has_guard: bool) -> String {
    if has_guard { entry.label.clone() } else { format!("{} without guard", entry.label) }
}

/// A number with its rounded share of the total, which must not be 0.
fn with_percent(part: u64, total: u64) -> String {
    let percent = (part * 100 + total / 2) / total;
    format!("{part} ({percent}%)")
}

fn excluded_while_up(sample: &Sample) -> Option<i64> {
    if sample.up.is_some() && !sample.suspect { Some(sample.excluded_up.into()) } else { None }
}

impl Report {
    /// Each policy with the guard, and without it if a round was suspect.
    fn runs(&self) -> impl Iterator<Item = (&Entry, bool)> {
        let runs = self.entries.iter().flat_map(|entry| [(entry, true), (entry, false)]);
        runs.filter(|(entry, has_guard)| *has_guard || entry.unguarded.is_some())
    }

    fn any_run(&self, test: fn(&Score) -> bool) -> bool {
        self.runs().any(|(entry, has_guard)| test(entry.score(has_guard)))
    }

    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let (first, last) = self.rounds();
        let suspect = self.longest().map_or(0, |score| score.suspect_rounds);
        let nodes = self.longest().map_or(0, |score| score.members().count());

        let (mut facts, active) = match &self.source {
            Source::History { cluster, .. } => {
                let rounds = format!("{first} to {last}; {suspect} suspect");
                (vec![("history", cluster.clone()), ("rounds", rounds)], "what the cluster decided")
            }
            Source::Trace { file, settings } => {
                let interval = time(file.trace.interval_ms);
                let unknown = file.rounds.unknown();
                let mut facts = file.summary.facts();
                facts.push((
                    "rounds",
                    format!("{first} to {last}, {interval} each; {unknown} unknown, {suspect} suspect"),
                ));
                facts.extend(settings.iter().map(|(key, value)| ("setting", format!("{key} = {value}"))));
                (facts, "the policies of a new cluster")
            }
        };

        if let Some((first, last)) = self.times() {
            facts.push(("period", format!("{} to {}", format_utc(first), format_utc(last))));
        }
        facts.push(("nodes", nodes.to_string()));
        if self.accepts {
            facts.push(("operator", "accepts at once".into()));
        }

        for (at, entry) in self.entries.iter().enumerate() {
            let summary = match &entry.policy {
                Some(policy) => policy.summary(),
                None => format!("{}: {active}", entry.label),
            };
            facts.push((if at == 0 { "baseline" } else { "candidate" }, summary));
        }
        facts
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (entry, has_guard) in self.runs() {
            notes.extend(self.run_notes(entry, has_guard));
        }

        if !self.accepts && self.any_run(|score| score.held_rounds > 0) {
            notes.push("in held rounds, the guardrails stopped further exclusions; --accept simulates an operator who allows them".into());
        }

        if let Source::Trace { file, .. } = &self.source {
            notes.splice(..0, file.summary.notes.iter().cloned());
            if !self.accepts && self.any_run(|score| score.longest_suspect_run > LASTING_LOSS_ROUNDS) {
                notes.push("nobody was judged during a lasting loss of many nodes; --accept simulates an operator who confirms it".into());
            }

            let all = file.trace.names.len();
            let joined = self.longest().map_or(0, |score| score.members().count());
            if joined < all {
                notes.push(format!(
                    "{} of the trace's {all} nodes never joined; a node joins when it is first up",
                    all - joined
                ));
            }
        }

        notes
    }

    /// The notes about one run: failures of its policies, and figures that are unknown.
    fn run_notes(&self, entry: &Entry, has_guard: bool) -> Vec<String> {
        let mut notes = Vec::new();
        let label = run_label(entry, has_guard);
        let score = entry.score(has_guard);

        let is_new = has_guard || score.last_fault != entry.guarded.last_fault;
        if is_new && let Some((round, slot, fault)) = &score.last_fault {
            notes.push(format!(
                "with {label}, a policy failed in {}, last the {slot} policy in round {}: {fault}",
                rounds(score.faults),
                self.round(*round)
            ));
        }
        if is_new && let Some(round) = score.failed_round {
            notes.push(format!("{label} failed too often; its figures end with round {}", self.round(round)));
        }

        let MemberScore { unseen_ms, unseen_suspended_ms, .. } = score.total();
        if has_guard && unseen_ms > 0 {
            notes.push(format!(
                "{label}: points and exclusions for {} are unknown, because nodes are not pinged in a real ban",
                time(unseen_ms)
            ));
        }
        if has_guard && unseen_suspended_ms > 0 {
            notes.push(format!(
                "{label}: {} in suspensions do not count as excluded, because nobody observed the nodes",
                time(unseen_suspended_ms)
            ));
        }

        notes
    }

    pub(super) fn sections(&self, limit: usize) -> Vec<Section> {
        let mut sections = vec![
            self.totals(),
            self.returns("Bans", |total| total.bans),
            self.returns("Suspensions", |total| total.suspensions),
            self.changes(),
        ];
        sections.extend(self.entries.iter().filter_map(|entry| self.changed_nodes(entry, limit)));
        sections
    }

    fn totals(&self) -> Section {
        let rows = self.runs().map(|(entry, has_guard)| {
            let score = entry.score(has_guard);
            let total = score.total();
            let cells = [
                points(&total),
                total.warnings.to_string(),
                total.suspensions.total.to_string(),
                total.bans.total.to_string(),
                score.excluded_members().to_string(),
                excluded(&total),
                time(total.excluded_up_ms),
                score.held_rounds.to_string(),
            ];
            row(entry, has_guard, cells)
        });

        Section {
            title: "Totals".into(),
            explanation: "Excluded means suspended or banned. Times are sums over all nodes.".into(),
            headings: vec![
                "policy",
                "guard",
                "points",
                "warnings",
                "suspensions",
                "bans",
                "nodes hit",
                "excluded",
                "while up",
                "held rounds",
            ],
            rows: rows.collect(),
            plots: self.plots(),
            is_list: false,
        }
    }

    fn returns(&self, title: &str, select: fn(&MemberScore) -> Exclusions) -> Section {
        let soon = time(self.longest().map_or(0, |score| score.soon_ms));
        let mut rows = Vec::new();
        let mut bars = Vec::new();
        for (entry, has_guard) in self.runs() {
            let exclusions = select(&entry.score(has_guard).total());
            let parts = [exclusions.back_soon, exclusions.back_later, exclusions.never_back, exclusions.unknown()];
            if exclusions.total > 0 {
                let mut cells = vec![exclusions.total.to_string()];
                cells.extend(parts.map(|part| with_percent(part, exclusions.total)));
                rows.push(row(entry, has_guard, cells));
                bars.push((run_label(entry, has_guard), parts));
            }
        }

        Section {
            title: title.into(),
            explanation: format!("Back soon: up within {soon}, so probably hit wrongly. Never back: dead anyway."),
            headings: ["policy", "guard", "total"].into_iter().chain(RETURNS).collect(),
            rows,
            plots: vec![Plot::Bars { parts: RETURNS, bars }],
            is_list: false,
        }
    }

    fn changes(&self) -> Section {
        let rows = self.runs().filter_map(|(entry, has_guard)| {
            let changes = self.comparison(entry, has_guard)?;
            Some(row(entry, has_guard, [changes.newly_excluded, changes.spared, changes.paid_more, changes.paid_less]))
        });

        Section {
            title: "Nodes that change side".into(),
            explanation: "Newly excluded: only the candidate ever excludes them. Spared: only the baseline does."
                .into(),
            headings: vec!["policy", "guard", "newly excluded", "spared", "paid more", "paid less"],
            rows: rows.collect(),
            ..Section::default()
        }
    }

    fn changed_nodes(&self, entry: &Entry, limit: usize) -> Option<Section> {
        let members = self.comparison(entry, true)?.members;
        let more = if members.len() > limit {
            format!(" The first {limit} of {}; --limit shows more.", members.len())
        } else {
            String::new()
        };

        Some(Section {
            title: format!("Changed nodes under {}", entry.label),
            explanation: format!("Baseline -> candidate, with the guard.{more}"),
            headings: vec!["node", "change", "points", "excluded", "worst difference"],
            rows: members.iter().take(limit).map(|member| self.changed_node_cells(member)).collect(),
            plots: Vec::new(),
            is_list: true,
        })
    }

    fn changed_node_cells(&self, member: &ChangedMember<'_>) -> Vec<String> {
        let node = match self.source {
            Source::History { .. } => format!("{:.8} {}", self.node(&member.node), member.name()),
            Source::Trace { .. } => self.node(&member.node),
        };
        let worst = self.worst_standing(member);

        vec![
            node,
            member.change.name().replace('_', " "),
            format!("{} -> {}", points(&member.baseline), points(&member.candidate)),
            format!("{} -> {}", excluded(&member.baseline), excluded(&member.candidate)),
            worst.map_or_else(|| NONE.into(), |worst| worst.text(["by the baseline", "by the candidate"])),
        ]
    }

    /// The plots over time.
    fn plots(&self) -> Vec<Plot> {
        let mut plots = vec![self.up_plot(), self.points_plot()];
        plots.extend(self.plots_with_and_without_guard("Nodes excluded", |sample| Some(sample.excluded.into())));
        plots.extend(self.plots_with_and_without_guard("Nodes excluded while up", excluded_while_up));
        plots
    }

    fn up_plot(&self) -> Plot {
        let values = self.longest_samples().iter().map(|sample| sample.up.map(i64::from)).collect();
        let lines = vec![Line { label: "up; gaps are unknown".into(), values }];
        self.line_plot("Nodes that were up".into(), lines.clone(), &lines)
    }

    fn points_plot(&self) -> Plot {
        let mut lines = self.policy_lines(true, |sample| Some(sample.points.0));

        let baseline = lines.first().map(|line| line.values.clone()).unwrap_or_default();
        for line in &mut lines {
            line.values = line.values.iter().zip(&baseline).map(|(own, base)| Some((*own)? - (*base)?)).collect();
        }

        self.line_plot("Points paid so far, minus those of the baseline".into(), lines.clone(), &lines)
    }

    /// The two plots are side by side, on the same scale.
    fn plots_with_and_without_guard(&self, title: &str, value: SampleValue) -> [Plot; 2] {
        let guarded = self.policy_lines(true, value);
        let unguarded = self.policy_lines(false, value);
        let scale = [guarded.as_slice(), unguarded.as_slice()].concat();

        [
            self.line_plot(format!("{title}, with the guard"), guarded, &scale),
            self.line_plot(format!("{title}, without the guard"), unguarded, &scale),
        ]
    }

    /// One line for each policy.
    fn policy_lines(&self, has_guard: bool, value: SampleValue) -> Vec<Line> {
        let mut lines = Vec::new();
        for entry in &self.entries {
            let values = entry.score(has_guard).samples.iter().map(value).collect();
            lines.push(Line { label: entry.label.clone(), values });
        }
        lines
    }

    /// Plots `lines` in a range that includes all values of `scale`.
    fn line_plot(&self, title: String, lines: Vec<Line>, scale: &[Line]) -> Plot {
        let values: Vec<i64> = scale.iter().flat_map(|line| line.values.iter().flatten().copied()).collect();
        let lowest = values.iter().copied().min().unwrap_or_default();
        let highest = values.iter().copied().max().unwrap_or_default();

        let columns = self.longest_samples().iter().map(|sample| (self.axis_label(sample), sample.suspect)).collect();
        Plot::Lines(LinePlot { title, lines, range: (lowest, highest), columns })
    }

    fn longest_samples(&self) -> &[Sample] {
        self.longest().map_or(&[][..], |score| &score.samples)
    }

    /// A sample's date, its day and time, or its round, depending on the length of the period.
    fn axis_label(&self, sample: &Sample) -> String {
        match self.times() {
            Some((first, last)) if last - first >= 5 * DAY_MS => format!("{:.10}", format_utc(sample.now_ms)),
            Some((first, last)) if last - first >= HOUR_MS => {
                format_utc(sample.now_ms).chars().take(16).skip(5).collect()
            }
            Some(_) | None => format!("round {}", self.round(sample.round)),
        }
    }
}
