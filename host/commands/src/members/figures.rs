//! The figures about failures and forecast that `nodes` and `forecast` show.

use api::members::{NodeView, Percent, ReliabilityColumns};

/// A column about failures or forecast.
#[derive(Clone, Copy)]
pub struct Figure {
    /// The name by which the API sorts.
    pub name: &'static str,
    pub heading: &'static str,
    read: fn(&ReliabilityColumns) -> Option<String>,
}

const FIGURES: [Figure; 4] = [
    Figure {
        name: "failures_7d",
        // The forecast looks once an hour, and skips excused rounds. So this is not the number of outages.
        heading: "hourly drops 7 d",
        read: |node| node.forecast.failures_7d.map(|count| count.to_string()),
    },
    Figure {
        name: "down_1h_percent",
        heading: "down in 1 h",
        read: |node| node.forecast.down_1h_percent.map(Percent::chance_text),
    },
    Figure {
        name: "down_6h_percent",
        heading: "down in 6 h",
        read: |node| node.forecast.down_6h_percent.map(Percent::chance_text),
    },
    Figure {
        name: "down_24h_percent",
        heading: "down in 24 h",
        read: |node| node.forecast.down_24h_percent.map(Percent::chance_text),
    },
];

impl Figure {
    /// The node's value as text; `None` if it has none.
    pub fn text(&self, node: &NodeView) -> Option<String> {
        (self.read)(&node.reliability)
    }
}

/// The wanted figures for which any of the nodes has a value.
pub fn known_figures(nodes: &[NodeView], is_wanted: impl Fn(&str) -> bool) -> Vec<Figure> {
    let is_known = |figure: &Figure| nodes.iter().any(|node| figure.text(node).is_some());
    FIGURES.into_iter().filter(|figure| is_wanted(figure.name) && is_known(figure)).collect()
}
