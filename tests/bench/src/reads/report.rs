//! Prints the costs on the large cluster with their ratios to the small one, worst read first.

use anyhow::{Result, ensure};

use super::catalog::UNMEASURED;
use super::{Results, Runs};

/// All columns but the last are costs.
const COLUMNS: [&str; 6] = ["first ms", "nodes ms", "command ms", "requests", "kB", "answer kB"];
/// In a ratio, lower values of any column count as this one, because their differences are noise.
const NOISE: f64 = 1.0;

struct Row<'a> {
    name: &'a str,
    /// The value of each column on the large cluster, and its ratio.
    cells: Vec<(f64, f64)>,
    /// The highest ratio of a cost, divided by the growth of the answer.
    excess: f64,
}

impl<'a> Row<'a> {
    fn new(name: &'a str, small: &Runs, large: &Runs) -> Self {
        let (small, large) = (values(small), values(large));
        let mut ratios = large;
        for (ratio, small) in ratios.iter_mut().zip(small) {
            *ratio = ratio.max(NOISE) / small.max(NOISE);
        }

        let [costs @ .., answer] = ratios;
        let excess = costs.into_iter().fold(0.0, f64::max) / answer.max(1.0);
        Self { name, cells: large.into_iter().zip(ratios).collect(), excess }
    }
}

fn values(runs: &Runs) -> [f64; COLUMNS.len()] {
    let cost = runs.cheapest;
    let (kilobytes, answer_kilobytes) = (cost.bytes as f64 / 1_000.0, cost.answer_bytes as f64 / 1_000.0);
    [runs.first.nodes_ms, cost.nodes_ms, cost.command_ms, cost.requests as f64, kilobytes, answer_kilobytes]
}

/// Prints the reads that have worked on both clusters, and fails if there are others.
pub(super) fn print(small: &Results, large: &Results) -> Result<()> {
    ensure!(small.keys().eq(large.keys()), "the two clusters have different reads");
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for ((name, small), large) in small.iter().zip(large.values()) {
        match (small, large) {
            (Ok(small), Ok(large)) => rows.push(Row::new(name, small, large)),
            (Err(error), _) => failures.push(format!("{name}, on the small cluster: {error:#}")),
            (_, Err(error)) => failures.push(format!("{name}, on the large cluster: {error:#}")),
        }
    }
    rows.sort_by(|one, other| other.excess.total_cmp(&one.excess));

    println!("Each column has the figure of the large cluster, and its ratio to that of the small one.");
    println!("`first ms` is the nodes' processor time in the first run; the other columns are from the cheapest run.");
    println!("`excess` is the highest ratio, divided by that of the answer if the answer has grown.\n");
    println!("{:>7}{}  read", "excess", COLUMNS.map(|title| format!("{title:>11}{:>7}", "x")).concat());
    for row in &rows {
        let cells: Vec<String> = row.cells.iter().map(|(value, ratio)| format!("{value:>11.1}{ratio:>7.1}")).collect();
        println!("{:>7.1}{}  {}", row.excess, cells.concat(), row.name);
    }

    println!("\nnot measured");
    for (name, reason) in UNMEASURED {
        println!("  {name}: {reason}");
    }

    ensure!(
        failures.is_empty(),
        "these reads have failed; `reads/catalog.rs` has their arguments:\n{}",
        failures.join("\n")
    );
    Ok(())
}
