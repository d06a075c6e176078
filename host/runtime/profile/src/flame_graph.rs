//! Draws a profile as one SVG file that needs no other file.

use std::collections::BTreeMap;

use crate::{Measure, Profile, crate_of};

const ROW_PIXELS: usize = 17;
const HEADER_PIXELS: usize = 56;
/// Calls with less than this part of the total are left out. They would be far narrower than a pixel.
const SMALLEST_PART: f64 = 0.000_1;
/// Drawing is recursive, and a profile can come from another machine.
const MAX_DEPTH: usize = 512;
/// Begins the fourth line of every graph.
const LEGEND: &str = r#"<text x="6" y="42">A bar's width is its cost"#;

/// A function at one place of the call tree, with the cost of everything that it calls.
#[derive(Default)]
struct Call<'a> {
    cost: u64,
    callees: BTreeMap<&'a str, Call<'a>>,
}

struct Drawing {
    measure: Measure,
    total: f64,
    rows: usize,
    bars: String,
}

/// Draws one measure of a profile, with callers above the functions that they call. In a browser, a click zooms.
pub fn flame_graph(profile: &Profile, measure: Measure, title: &str) -> String {
    let mut root = Call::default();
    for (stack, cost) in profile.costs(measure) {
        root.cost = root.cost.saturating_add(cost);
        stack.into_iter().rev().take(MAX_DEPTH).fold(&mut root, |caller, name| {
            let call = caller.callees.entry(name).or_default();
            call.cost = call.cost.saturating_add(cost);
            call
        });
    }

    let mut drawing = Drawing { measure, total: root.cost.max(1) as f64, rows: 0, bars: String::new() };
    drawing.draw("all", &root, 0.0, 0);

    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="100%" height="{height}" font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="white"/>
<text x="6" y="22" font-size="16">{title}</text>
{LEGEND}, including the functions below it. Click a bar to zoom, and "all" to go back. Press / to search. <tspan id="found"/></text>
{bars}<script><![CDATA[
{script}]]></script>
</svg>
"#,
        height = HEADER_PIXELS + (drawing.rows + 1) * ROW_PIXELS,
        title = escape(title),
        bars = drawing.bars,
        script = include_str!("flame_graph.js"),
    )
}

/// Whether [`flame_graph`] has drawn this.
pub fn is_flame_graph(content: &[u8]) -> bool {
    content.split(|byte| *byte == b'\n').nth(3).is_some_and(|line| line.starts_with(LEGEND.as_bytes()))
}

impl Drawing {
    fn draw(&mut self, name: &str, call: &Call<'_>, mut left: f64, row: usize) {
        let percent = 100.0 * call.cost as f64 / self.total;
        if percent < 100.0 * SMALLEST_PART {
            return;
        }

        self.rows = self.rows.max(row + 1);
        // All functions of a crate have the same colour.
        let hue = crate_of(name).bytes().fold(30, |hue, byte| (hue * 31 + u32::from(byte)) % 360);
        let name = escape(name);
        let cost = self.measure.format(call.cost);
        let top = HEADER_PIXELS + row * ROW_PIXELS;

        // An inner `svg` element cuts its text at the end of the bar.
        self.bars += &format!(
            "<svg x=\"{left:.4}%\" width=\"{percent:.4}%\" y=\"{top}\" height=\"{ROW_PIXELS}\" cursor=\"pointer\">\
             <title>{name}: {cost}, {percent:.1} %</title>\
             <rect width=\"100%\" height=\"100%\" fill=\"hsl({hue},70%,80%)\" stroke=\"white\"/>\
             <text x=\"4\" y=\"12\">{name}</text></svg>\n"
        );

        for (name, callee) in &call.callees {
            self.draw(name, callee, left, row + 1);
            left += 100.0 * callee.cost as f64 / self.total;
        }
    }
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::example;

    #[test]
    fn bars_are_as_wide_as_their_cost_and_names_stay_text() {
        let svg = flame_graph(&example(), Measure::Allocated, "<script>");
        let bar = |title: &str| svg.lines().find(|line| line.contains(title)).unwrap();
        assert!(bar("main: 4.0 MiB, 100.0 %").contains(r#"width="100.0000%" y="73""#));
        assert!(bar("&lt;T as alloc::Grow&lt;&amp;u8&gt;&gt;::grow: 3.0 MiB").contains(r#"width="75.0000%" y="107""#));
        assert_eq!(svg.matches("<script>").count(), 1);
    }
}
