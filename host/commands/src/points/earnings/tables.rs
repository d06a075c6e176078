//! Earnings as text: one node has a row for each period, and several nodes have a row each.

use std::collections::BTreeMap;

use api::points::{Amounts, Earnings, EarningsBy, EarningsPeriod, NodeEarnings, Payment, SumStatus};

use crate::text::wrap::text_width;
use crate::text::{Columns, field, pluralize, sentence, short, time};

/// Spaces between two columns.
const GAP: usize = 2;
/// Number of nodes that a terminal shows, as in `pingward nodes`.
const TERMINAL_NODES: usize = 100;

/// The name of a kind of points, and its part of a sum.
type Kind = (&'static str, fn(&Amounts) -> i64);

const KINDS: [Kind; 4] = [
    ("rewards", |sum| sum.rewards),
    ("deductions", |sum| sum.deductions),
    ("penalties", |sum| sum.penalties),
    ("compensations", |sum| sum.compensations),
];

/// `width` is that of the terminal, if there is one.
pub(super) fn text(answer: &Earnings, width: Option<usize>) -> String {
    let (subject, table, mut remarks) = match answer.nodes.as_slice() {
        [] => ("no nodes".into(), String::new(), Vec::new()),
        [node] => (label(node, true), periods_table(answer), Vec::new()),
        nodes => {
            let (table, remarks) = nodes_table(answer, width);
            (format!("{} nodes", nodes.len()), table, remarks)
        }
    };

    let unpaid = answer.nodes.iter().filter_map(|node| node.earned).reduce(i64::saturating_add);
    if let Some(points) = unpaid {
        remarks.push(format!("balance today, not yet claimed or paid out: {}", pluralize(&points, "point", "points")));
    }
    remarks.extend(answer.notes.iter().cloned());

    let headline = sentence(&format!("points of {subject}, {}, time zone {}", span(&answer.periods), answer.tz), 0);
    let remarks: String = remarks.iter().map(|remark| sentence(remark, 2)).collect();
    format!("{headline}{table}\n{}{remarks}", payouts_table(&answer.payouts))
}

fn payouts_table(payouts: &[Payment]) -> String {
    if payouts.is_empty() {
        return String::new();
    }

    let mut columns = Columns::new(&["payout", "earned until", "points", "amount", "address"]);
    for Payment { payout, until_ms, points, amount, address, returned, .. } in payouts {
        let amount = if *returned { "returned".into() } else { field(amount) };
        columns.row([field(payout), time(*until_ms), field(points), amount, field(address)]);
    }
    format!("{}\n", columns.text(""))
}

/// The kinds of points that occur. Rewards alone need no breakdown.
fn kinds(total: &Amounts) -> Vec<Kind> {
    let kinds: Vec<_> = KINDS.into_iter().filter(|(_, part)| part(total) != 0).collect();
    if kinds.iter().all(|(name, _)| *name == "rewards") { Vec::new() } else { kinds }
}

fn periods_table(answer: &Earnings) -> String {
    let kinds = kinds(&answer.total);
    let headings: Vec<_> =
        [answer.by.name()].into_iter().chain(kinds.iter().map(|(name, _)| *name)).chain(["points", "status"]).collect();

    let mut columns = Columns::new(&headings);
    let periods = answer.periods.iter().map(|period| (period.period.as_str(), &period.total, period.status));
    for (name, sum, status) in periods.chain([("total", &answer.total, answer.status)]) {
        let parts = kinds.iter().map(|(_, part)| field(&part(sum)));
        columns.row([name.to_owned()].into_iter().chain(parts).chain([field(&sum.points), status.name().into()]));
    }
    columns.text("")
}

/// A heading, a number for each node, and their sum.
struct Column {
    heading: String,
    points: Vec<i64>,
}

impl Column {
    /// The points of the periods in `range`.
    fn of(heading: &str, answer: &Earnings, range: std::ops::Range<usize>) -> Self {
        let sum = |node: &NodeEarnings| {
            node.periods
                .get(range.clone())
                .unwrap_or_default()
                .iter()
                .map(|sum| sum.points)
                .fold(0, i64::saturating_add)
        };
        let mut points: Vec<i64> = answer.nodes.iter().map(sum).collect();
        points.push(points.iter().copied().fold(0, i64::saturating_add));

        let is_doubtful = answer.periods.get(range).unwrap_or_default().iter().any(is_doubtful);
        Self { heading: format!("{heading}{}", if is_doubtful { "*" } else { "" }), points }
    }

    fn width(&self) -> usize {
        GAP + self.points.iter().map(|points| field(points).len()).fold(self.heading.len(), usize::max)
    }
}

fn is_doubtful(period: &EarningsPeriod) -> bool {
    period.status > SumStatus::Open
}

/// Returns the table and the remarks about it. Periods that do not fit share a column, so each row still adds up.
fn nodes_table(answer: &Earnings, width: Option<usize>) -> (String, Vec<String>) {
    let mut uses = BTreeMap::<_, usize>::new();
    for node in &answer.nodes {
        *uses.entry(&node.name).or_default() += 1;
    }
    let labels: Vec<_> =
        answer.nodes.iter().map(|node| label(node, uses.get(&node.name) == Some(&1))).chain(["total".into()]).collect();

    let count = answer.periods.len();
    let period_column = |(at, period): (usize, &EarningsPeriod)| {
        // The headline has the year.
        let heading = match period.period.split_once('-') {
            Some((_, day)) if width.is_some() && answer.by == EarningsBy::Day => day,
            Some(_) | None => period.period.as_str(),
        };
        Column::of(heading, answer, at..at + 1)
    };
    let mut columns: Vec<_> = answer.periods.iter().enumerate().map(period_column).collect();
    columns.push(Column::of("total", answer, 0..count));

    let labels_width = labels.iter().map(|label| text_width(label)).max().unwrap_or_default();
    let fits = |merged: &usize| {
        let earlier = if *merged > 0 { Column::of("earlier", answer, 0..*merged).width() } else { 0 };
        let others: usize = columns.iter().skip(*merged).map(Column::width).sum();
        width.is_none_or(|width| labels_width + earlier + others <= width)
    };
    // No terminal has room for more periods than this, so a search from the first one would only cost time.
    let at_least = width.map_or(0, |width| count.saturating_sub(width / GAP));
    let merged = (at_least..count).find(fits).unwrap_or(count.saturating_sub(1));

    let mut remarks = Vec::new();
    if merged > 0 {
        columns.splice(..merged, [Column::of("earlier", answer, 0..merged)]);
        let span = span(answer.periods.get(..merged).unwrap_or_default());
        remarks.push(format!("earlier: {span}; --csv FILE has every {}", answer.by.name()));
    }

    let hidden = width.map_or(0..0, |_| TERMINAL_NODES..answer.nodes.len());
    if !hidden.is_empty() {
        let nodes = pluralize(&hidden.len(), "more node", "more nodes");
        remarks.push(format!("the total includes {nodes}; a pipe or --csv FILE gets all"));
    }

    let headings: Vec<_> = ["node"].into_iter().chain(columns.iter().map(|column| column.heading.as_str())).collect();
    let mut table = Columns::new(&headings);
    for (at, label) in labels.into_iter().enumerate().filter(|(at, _)| !hidden.contains(at)) {
        table.row([label].into_iter().chain(columns.iter().map(|column| field(&column.points.get(at).copied()))));
    }

    remarks.extend(total_remarks(answer));
    (table.text(""), remarks)
}

/// Says what the total consists of, and why it may change or be wrong.
fn total_remarks(answer: &Earnings) -> Vec<String> {
    let mut remarks = Vec::new();

    let parts: Vec<_> =
        kinds(&answer.total).iter().map(|(name, part)| format!("{name} {}", part(&answer.total))).collect();
    if !parts.is_empty() {
        remarks.push(format!("in the total: {}", parts.join(", ")));
    }

    if let Some(open) = answer.periods.iter().find(|period| period.status == SumStatus::Open) {
        remarks.push(format!("{} has not ended", open.period));
    }
    if answer.periods.iter().any(is_doubtful) {
        remarks.push(format!("* this sum is {}", answer.status.name()));
    }
    remarks
}

/// A node's name. Anybody can choose any name, so a name that two nodes have gets the key too.
fn label(node: &NodeEarnings, is_name_unique: bool) -> String {
    match &node.name {
        Some(name) if is_name_unique => field(name),
        Some(name) => format!("{}:{}", field(name), short(&node.node)),
        None => short(&node.node),
    }
}

fn span(periods: &[EarningsPeriod]) -> String {
    match periods {
        [] => String::new(),
        [only] => only.period.clone(),
        [first, .., last] => format!("{} to {}", first.period, last.period),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::testing::{KEY, check};

    /// Each node has the same sum in each day of January. The last day is open.
    fn earnings(nodes: usize, days: usize, daily: Amounts) -> Earnings {
        let times = |count: usize| (0..count).fold(Amounts::default(), |sum, _| sum.plus(daily));
        let period = |day: usize| EarningsPeriod {
            period: format!("2027-01-{day:02}"),
            from_ms: 0,
            to_ms: 0,
            status: if day == days { SumStatus::Open } else { SumStatus::Exact },
            total: times(nodes),
        };
        let node = |number: usize| NodeEarnings {
            node: KEY.into(),
            name: Some(format!("home-{number}")),
            earned: Some(7),
            former: false,
            total: times(days),
            periods: vec![daily; days],
        };

        Earnings {
            by: EarningsBy::Day,
            tz: "Europe/Berlin".into(),
            periods: (1..=days).map(period).collect(),
            nodes: (1..=nodes).map(node).collect(),
            total: times(nodes * days),
            status: SumStatus::Open,
            payouts: Vec::new(),
            notes: Vec::new(),
        }
    }

    const WITH_PENALTY: Amounts =
        Amounts { rewards: 86_400, deductions: 0, penalties: -400, compensations: 0, points: 86_000 };

    #[test]
    fn one_node_has_signed_amounts_and_a_sum() {
        let payment = |name: &str, returned| Payment {
            payout: name.into(),
            time_ms: 0,
            until_ms: 1_798_848_000_000,
            nodes: 1,
            points: 86_000,
            amount: Some("8.6".into()),
            address: "DE02".into(),
            returned,
        };

        let payouts = vec![payment("first", true), payment("again", false)];
        check(
            &text(&Earnings { payouts, ..earnings(1, 2, WITH_PENALTY) }, None),
            "
points of home-1, 2027-01-01 to 2027-01-02, time zone Europe/Berlin
day         rewards  penalties  points  status
2027-01-01  86400    -400       86000   exact
2027-01-02  86400    -400       86000   open
total       172800   -800       172000  open

payout  earned until          points  amount    address
first   2027-01-02 00:00:00Z  86000   returned  DE02
again   2027-01-02 00:00:00Z  86000   8.6       DE02

balance today, not yet claimed or paid out: 7 points
",
        );
    }

    #[test]
    fn an_incomplete_period_is_marked_with_every_sum_that_includes_it() {
        let mut answer = earnings(2, 2, Amounts { rewards: 10, points: 10, ..Amounts::default() });
        answer.periods[0].status = SumStatus::Incomplete;
        answer.status = SumStatus::Incomplete;
        answer.notes.push("2027-01-01: history was deleted".into());
        answer.nodes[1].name = Some("home-1".into());

        check(
            &text(&answer, None),
            "
points of 2 nodes, 2027-01-01 to 2027-01-02, time zone Europe/Berlin
node             2027-01-01*  2027-01-02  total*
home-1:8a88e3dd  10           10          20
home-1:8a88e3dd  10           10          20
total            20           20          40

2027-01-02 has not ended
* this sum is incomplete
balance today, not yet claimed or paid out: 14 points
2027-01-01: history was deleted
",
        );
    }

    #[test]
    fn a_terminal_shows_a_hundred_nodes_and_the_total_of_all() {
        let answer = earnings(250, 1, Amounts { rewards: 10, points: 10, ..Amounts::default() });
        let rows = |shown: &str| shown.lines().filter(|line| line.starts_with("home-")).count();
        assert_eq!(rows(&text(&answer, None)), 250);

        let shown = text(&answer, Some(80));
        assert_eq!(rows(&shown), 100);
        assert!(shown.contains(" 2500\n") && shown.contains("the total includes 150 more nodes;"), "{shown}");
    }

    #[test]
    fn a_month_of_twelve_nodes_fits_a_standard_terminal_and_adds_up() {
        let answer = earnings(12, 31, WITH_PENALTY);
        let shown = text(&answer, Some(80));
        assert!(shown.lines().count() < 24 && shown.lines().all(|line| line.len() <= 80), "{shown}");
        assert!(shown.contains("earlier: 2027-01-01 to 2027-01-26;") && shown.contains("penalties -148800"), "{shown}");

        for row in shown.lines().skip(2).take(13) {
            let numbers: Vec<i64> = row.split_whitespace().skip(1).map(|cell| cell.parse().unwrap()).collect();
            let (total, parts) = numbers.split_last().unwrap();
            assert_eq!(parts.iter().sum::<i64>(), *total, "{row}");
        }

        let piped = text(&answer, None);
        assert_eq!(piped.lines().nth(1).unwrap().split_whitespace().count(), 33, "{piped}");
        assert!(text(&answer, Some(1)).contains("01-31"));
    }
}
