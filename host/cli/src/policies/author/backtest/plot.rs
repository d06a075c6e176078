//! Draws plots as inline SVG. Coordinates are integers, so the bytes are the same on every machine.

use kernel::base::plain::for_html;

/// The edges of the area inside the axes, in a picture of 1,200 by 500.
const LEFT: i64 = 110;
const RIGHT: i64 = 1_110;
const TOP: i64 = 20;
const BOTTOM: i64 = 450;
/// Number of line colours in the style sheet. Further lines are dashed.
const COLOURS: usize = 7;

pub enum Plot {
    Lines(LinePlot),
    /// Stacked bars with their labels.
    Bars {
        parts: [&'static str; 4],
        bars: Vec<(String, [u64; 4])>,
    },
}

pub struct LinePlot {
    pub title: String,
    pub lines: Vec<Line>,
    /// The lowest and highest value that the scale must include.
    pub range: (i64, i64),
    /// The label of each position on the horizontal axis, and whether it has a suspect round.
    pub columns: Vec<(String, bool)>,
}

#[derive(Clone)]
pub struct Line {
    pub label: String,
    /// One value for each column; `None` leaves a gap.
    pub values: Vec<Option<i64>>,
}

impl Plot {
    pub fn html(&self) -> String {
        match self {
            Self::Lines(plot) => plot.html(),
            Self::Bars { parts, bars } => bars_html(parts, bars),
        }
    }
}

impl LinePlot {
    fn html(&self) -> String {
        let (low, high, step) = scale(self.range);
        let last = self.columns.len().saturating_sub(1);
        let x = |at: usize| LEFT + (RIGHT - LEFT) * at as i64 / last.max(1) as i64;
        let y =
            |value: i64| BOTTOM - (i128::from(value - low) * i128::from(BOTTOM - TOP) / i128::from(high - low)) as i64;

        let mut svg = String::new();
        let mut legend = String::new();
        let width = (x(1) - x(0)).clamp(4, 40);
        for (at, _) in self.columns.iter().enumerate().filter(|(_, (_, is_suspect))| *is_suspect) {
            let left = x(at) - width / 2;
            let height = BOTTOM - TOP;
            svg += &format!(r#"<rect class="suspect" x="{left}" y="{TOP}" width="{width}" height="{height}"/>"#);
        }

        for value in (low / step..=high / step).map(|at| at * step) {
            svg += &format!(r#"<path class="grid" d="M{LEFT} {}H{RIGHT}"/>"#, y(value));
            svg += &format!(
                r#"<text x="{}" y="{}" text-anchor="end">{}</text>"#,
                LEFT - 12,
                y(value) + 8,
                compact(value, step)
            );
        }

        for (at, (label, _)) in
            self.columns.iter().enumerate().filter(|(at, _)| (0..=4).any(|part| last * part / 4 == *at))
        {
            svg +=
                &format!(r#"<text x="{}" y="{}" text-anchor="middle">{}</text>"#, x(at), BOTTOM + 38, for_html(label));
        }

        for (number, line) in self.lines.iter().enumerate() {
            let mut path = String::new();
            let mut is_drawing = false;
            for (at, value) in line.values.iter().enumerate() {
                if let Some(value) = value {
                    // `h0` makes a single value between two gaps visible.
                    let (x, y) = (x(at), y(*value));
                    path += &if is_drawing { format!("L{x} {y}") } else { format!("M{x} {y}h0") };
                }
                is_drawing = value.is_some();
            }

            let class = format!("line c{}{}", number % COLOURS, if number < COLOURS { "" } else { " dashed" });
            svg += &format!(r#"<path class="{class}" d="{path}"><title>{}</title></path>"#, for_html(&line.label));
            legend += &key(&class, &line.label);
        }
        if self.columns.iter().any(|(_, is_suspect)| *is_suspect) {
            legend += &key("suspect", "suspect round");
        }

        let title = for_html(&self.title);
        let svg = format!(r#"<svg viewBox="0 0 1200 500" role="img" aria-label="{title}">{svg}</svg>"#);
        format!("<figure><figcaption>{title}</figcaption>{svg}<p>{legend}</p></figure>\n")
    }
}

fn bars_html(parts: &[&str; 4], bars: &[(String, [u64; 4])]) -> String {
    let longest = bars.iter().map(|(_, values)| values.iter().sum::<u64>()).max().unwrap_or_default().max(1);

    let mut html = String::new();
    for (label, values) in bars {
        html += &format!(r#"<span>{}</span><svg viewBox="0 0 1000 1" preserveAspectRatio="none">"#, for_html(label));
        let mut sum = 0;
        for (at, (value, part)) in values.iter().zip(parts).enumerate() {
            let left = sum * 1_000 / longest;
            sum += value;
            let width = sum * 1_000 / longest - left;
            html += &format!(
                r#"<rect class="p{at}" x="{left}" width="{width}" height="1"><title>{part}: {value}</title></rect>"#
            );
        }
        html += "</svg>";
    }

    let legend: String = parts.iter().enumerate().map(|(at, part)| key(&format!("p{at}"), part)).collect();
    format!("<figure><div class=\"bars\">{html}</div><p>{legend}</p></figure>\n")
}

/// An entry of a legend.
fn key(class: &str, label: &str) -> String {
    format!(r#"<span class="key"><i class="{class}"></i>{}</span> "#, for_html(label))
}

/// The ends and the step of an axis with round numbers. It always includes 0.
fn scale((low, high): (i64, i64)) -> (i64, i64, i64) {
    let low = low.min(0);
    let high = high.max(0);
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|factor| factor * 10_i64.pow(power)));
    let step = steps.find(|step| step * 5 >= high - low).unwrap_or(high - low);
    let low = low.div_euclid(step) * step;
    (low, ((high + step - 1) / step * step).max(low + step), step)
}

/// A multiple of `step` in few characters, such as `20k`.
fn compact(value: i64, step: i64) -> String {
    let units = [(1_000_000_000_000, "T"), (1_000_000_000, "G"), (1_000_000, "M"), (1_000, "k")];
    let unit = units.into_iter().find(|(size, _)| step >= *size && value != 0);
    unit.map_or_else(|| value.to_string(), |(size, name)| format!("{}{name}", value / size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_has_round_steps_and_includes_zero() {
        assert_eq!(scale((0, 0)), (0, 1, 1));
        assert_eq!(scale((8_452, 9_465)), (0, 10_000, 2_000));
        assert_eq!(scale((-130, 20)), (-150, 50, 50));
        assert_eq!([compact(1_500, 500), compact(-4_000, 2_000)], ["1500", "-4k"]);
    }
}
