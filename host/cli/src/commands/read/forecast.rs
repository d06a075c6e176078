//! `pingward forecast`: shows which nodes are likely to go down, and learns the constants of the forecast.

use clap::{Args, Subcommand};
use commands::failure::Failure;
use commands::options::admin::AdminOptions;
use commands::options::resolve;
use commands::options::source::ReadOptions;
use commands::read::figures::{figure_text, known_figures, number};
use commands::text::{Columns, NONE, field, list, pluralize, short};
use serde_json::Value;

/// Rank the nodes by their chance of going down, or show one node's uptime and forecast
///
/// The forecast follows from each node's own failures. It finds nodes that fail again and again, and cannot foresee the
/// first failure of a healthy node. In a cluster's first week there is no forecast, and the nodes are ranked by their
/// failures.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward forecast
  pingward forecast --hours 24 --limit 50
  pingward forecast follower-1
  pingward forecast learn --config super-1/node.toml"
)]
pub struct Forecast {
    /// The node's key, at least 8 digits of it, or its name
    #[arg(conflicts_with_all = ["hours", "limit"])]
    node: Option<String>,
    /// Rank by the chance of going down within N hours
    #[arg(long, value_name = "N", default_value = "6", value_parser = ["1", "6", "24"])]
    hours: String,
    /// Show at most N nodes
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    #[command(flatten)]
    source: ReadOptions,
    #[command(subcommand)]
    command: Option<ForecastCommand>,
}

#[derive(Debug, Subcommand)]
enum ForecastCommand {
    /// Learn the forecast's two constants from the last month, and show how right the forecasts were
    ///
    /// This needs 12 days of history, and changes nothing. If the learned constants are better, it prints the commands
    /// that set them.
    #[command(after_help = "Examples:
  pingward forecast learn --config super-1/node.toml")]
    Learn(AdminOptions),
}

impl Forecast {
    pub async fn run(self) -> Result<(), Failure> {
        if let Some(ForecastCommand::Learn(admin)) = self.command {
            return admin.output.print(&admin.client()?.get("/v1/forecast/fit").await?, fit_text);
        }
        let api = self.source.api()?;
        if let Some(node) = &self.node {
            let node = resolve::node(&api, node).await?;
            return self.source.show(&format!("/v1/nodes/{node}/forecast"), owner_text).await;
        }
        let mut network = api.get("/v1/forecast").await?;
        let is_first_week = list(&network, "horizons").is_empty();
        let sort = if is_first_week { "failures_7d".into() } else { format!("down_{}h_percent", self.hours) };
        let page = api.get(&format!("/v1/nodes?sort=-{sort}&limit={}", self.limit)).await?;
        let ranked = list(&page, "nodes").iter().filter(|node| number(node, &sort).is_some());
        if let Some(network) = network.as_object_mut() {
            network.insert("nodes".into(), ranked.cloned().collect());
        }
        self.source.output().print(&network, |network| ranking_text(network, &self.hours))
    }
}

fn owner_text(answer: &Value) -> String {
    let missing = match field(answer, "no_forecast").as_str() {
        "first_week" => Some("Forecasts begin when the cluster has observed its nodes for a week."),
        "not_up" => Some("The node has no forecast, because it is not up."),
        "new" => Some("The node gets a forecast once it has been up at the end of an hour."),
        _ => None,
    };
    list(answer, "sentences").iter().filter_map(Value::as_str).chain(missing).map(|line| format!("{line}\n")).collect()
}

fn ranking_text(network: &Value, hours: &str) -> String {
    let summary = match list(network, "horizons").iter().find(|horizon| field(horizon, "hours") == hours) {
        Some(horizon) => format!(
            "Expected to go down within {}: {:.1} of {}.",
            pluralize(&hours, "hour", "hours"),
            number(horizon, "expected_failures").unwrap_or_default(),
            pluralize(&field(network, "forecasts"), "node", "nodes"),
        ),
        None => format!(
            "Forecasts begin in {}, when the cluster has observed its nodes for a week.",
            pluralize(&field(network, "hours_until_forecasts"), "hour", "hours"),
        ),
    };
    let nodes = list(network, "nodes");
    if nodes.is_empty() {
        return format!("{summary}\n");
    }
    let figures = known_figures(nodes, |name| name != "uptime_hour_percent");
    let headings: Vec<_> = ["name", "key"].into_iter().chain(figures.iter().map(|(_, heading)| *heading)).collect();
    let mut columns = Columns::new(&headings);
    for node in nodes {
        let figures = figures.iter().map(|(name, _)| figure_text(node, name));
        columns.row([field(node, "name"), short(node, "node")].into_iter().chain(figures));
    }
    format!("{summary}\n\n{}", columns.text("no nodes"))
}

fn fit_text(fit: &Value) -> String {
    const KEYS: [&str; 2] = ["prior_failures_milli", "prior_hours_milli"];
    const SCORES: [(&str, usize); 5] =
        [("forecast", 2), ("observed", 2), ("skill", 1), ("top_right", 1), ("top_caught", 1)];
    let pair = |name| fit.get(name).unwrap_or(&Value::Null);
    let mut constants = Columns::new(&["constants", KEYS[0], KEYS[1], "log loss"]);
    let mut scores =
        Columns::new(&["constants", "within", "forecast", "observed", "skill", "top 1 % right", "top 1 % caught"]);
    for name in ["current", "learned"] {
        let [failures, hours] = KEYS.map(|key| field(pair(name), key));
        let loss = number(pair(name), "log_loss").unwrap_or_default();
        constants.row([name.into(), failures, hours, format!("{loss:.4}")]);
        for horizon in list(pair(name), "horizons") {
            let cells = SCORES.map(|(score, digits)| {
                let percent = number(horizon, &format!("{score}_percent"));
                percent.map_or_else(|| NONE.into(), |percent| format!("{percent:.digits$} %"))
            });
            scores.row([name.into(), format!("{} h", field(horizon, "hours"))].into_iter().chain(cells));
        }
    }
    let advice = if fit.get("recommended") == Some(&Value::Bool(true)) {
        let commands =
            KEYS.map(|key| format!("\n  pingward cluster set forecast.{key} {}", field(pair("learned"), key)));
        format!("The learned constants are better. To use them:{}", commands.concat())
    } else {
        "Keep the current constants: the learned ones do not lower the log loss by 1 % or more.".into()
    };
    format!(
        "Learned from {} hours of {}, and scored on {} later hours.\n\n{}\n{}\n\
         skill: 100 % is perfect; 0 % is no better than the same forecast for all nodes\n\
         top 1 %: the nodes with the highest forecast; how many went down, and their share of all failures\n\n\
         {advice}\n",
        field(fit, "fitted_hours"),
        pluralize(&field(fit, "members"), "node", "nodes"),
        field(fit, "scored_hours"),
        constants.text(""),
        scores.text(""),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_ranking_has_only_columns_with_values() {
        let node = json!({ "name": "a", "node": "8a88e3dd74", "uptime_day_percent": 99.999, "failures_7d": 3 });
        let text = ranking_text(&json!({ "hours_until_forecasts": 1, "nodes": [node] }), "6");
        assert!(text.starts_with("Forecasts begin in 1 hour,"), "{text}");
        assert!(
            text.ends_with("name  key       uptime 24 h  failures 7 d\na     8a88e3dd  99.99 %      3\n"),
            "{text}"
        );
    }

    #[test]
    fn recommended_constants_come_with_commands_that_set_them() {
        let learned = json!({ "prior_failures_milli": 20, "prior_hours_milli": 900 });
        let text = fit_text(&json!({ "learned": learned, "recommended": true }));
        let mut settings = kernel::machine::settings::Settings::default();
        for (key, value) in text.lines().filter_map(|line| line.split_once("cluster set ")?.1.split_once(' ')) {
            settings.set(key, value).unwrap();
        }
        assert_eq!((settings.prior_failures_milli, settings.prior_hours_milli), (20, 900));
        assert!(!fit_text(&json!({ "learned": learned, "recommended": false })).contains("cluster set"));
    }
}
