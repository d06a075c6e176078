//! The figures about uptime and forecast that `nodes` and `forecast` show.

use api::view::Percent;
use serde_json::Value;

use crate::text::field;

pub fn number(value: &Value, name: &str) -> Option<f64> {
    value.get(name).and_then(Value::as_f64)
}

/// The API's fields about uptime and forecast, with their headings.
pub const FIGURES: [(&str, &str); 7] = [
    ("uptime_hour_percent", "uptime 1 h"),
    ("uptime_day_percent", "uptime 24 h"),
    ("uptime_month_percent", "uptime 30 d"),
    ("failures_7d", "failures 7 d"),
    ("down_1h_percent", "down in 1 h"),
    ("down_6h_percent", "down in 6 h"),
    ("down_24h_percent", "down in 24 h"),
];

/// One of the [`FIGURES`] as text.
pub fn figure_text(node: &Value, name: &str) -> String {
    match number(node, name).filter(|_| name.ends_with("_percent")).map(Percent::from_number) {
        Some(chance) if name.starts_with("down_") => chance.chance_text(),
        Some(uptime) => uptime.to_string(),
        None => field(node, name),
    }
}

/// The wanted [`FIGURES`] for which any of the nodes has a value.
pub fn known_figures(nodes: &[Value], is_wanted: impl Fn(&str) -> bool) -> Vec<(&'static str, &'static str)> {
    let is_known = |name: &str| nodes.iter().any(|node| number(node, name).is_some());
    FIGURES.into_iter().filter(|(name, _)| is_wanted(name) && is_known(name)).collect()
}
