//! `pingward forecast`: shows which nodes are likely to go down, and learns the constants of the forecast.

use api::members::{ForecastFit, NetworkForecast, NodeForecast, NodeView, ScoredConstants};
use api::op;
use api::typed::Typed;
use clap::{Args, Subcommand};
use kernel::rules::members::reliability::NoForecast;

use super::figures::known_figures;
use crate::block_on;
use crate::client::pages::{List, Page, Position};
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::duration::whole_units;
use crate::options::output::Format;
use crate::options::source::ReadOptions;
use crate::options::{pages, resolve};
use crate::text::{Columns, field, pluralize, print, short};

/// Show which nodes are likely to go down
///
/// With a node, or with a follower's --config, this shows that node's uptime and forecast.
///
/// The forecast follows from each node's own failures. It finds nodes that fail again and again, and cannot foresee the
/// first failure of a healthy node. In a cluster's first week there is no forecast, and the nodes are ranked by their
/// hourly drops: how often a node was up at the end of one hour, and down without an excuse at the end of the next.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward forecast
  pingward forecast --for 24h --limit 50
  pingward forecast follower-1
  pingward forecast learn --config super-1/node.toml"
)]
pub struct Forecast {
    /// The node's key, at least 8 digits of it, or its name
    #[arg(conflicts_with_all = ["hours", "limit"])]
    node: Option<String>,
    /// Rank by the chance of going down within 1h, 6h or 24h; the default is 6h
    #[arg(long = "for", value_name = "DURATION", value_parser = horizon)]
    hours: Option<String>,
    /// Show at most N nodes; without it, JSON and pipes get all, and a terminal 20
    #[arg(long, value_name = "N", value_parser = pages::limit)]
    limit: Option<usize>,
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
    Learn(ConnectionOptions),
}

impl Forecast {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(mut self) -> Result<(), Failure> {
        if let Some(ForecastCommand::Learn(connection)) = self.command {
            return connection.output.show(&connection.operator_api()?.get(op::ForecastFit).await?, fit_text);
        }

        let is_ranking = self.hours.is_some() || self.limit.is_some();
        self.source.use_own_folder();
        let node = if is_ranking { None } else { self.source.named_or_own(self.node.clone())? };
        let api = self.source.api()?;
        if let Some(node) = &node {
            let node = resolve::node(&api, node).await?;
            return self.source.show_from(&api, op::NodeForecast(node), owner_text).await;
        }

        self.show_ranking(&api).await
    }

    /// Shows the forecast for the network, and the nodes that are most likely to go down.
    async fn show_ranking(&self, api: &ApiClient) -> Result<(), Failure> {
        let hours = self.hours.as_deref().unwrap_or("6");
        let limit = self.source.output().limit(self.limit, 20);

        let answer = api.get(op::NetworkForecast).await?;
        let network: NetworkForecast = decode(&answer)?;
        let is_first_week = network.horizons.is_empty();

        let sort = if is_first_week { "failures_7d".into() } else { format!("down_{hours}h_percent") };
        let is_ranked = |node: &NodeView| !known_figures(std::slice::from_ref(node), |name| name == sort).is_empty();
        let list = List::new(api, op::Nodes, "nodes").with("&role=follower").sorted(Some(&format!("-{sort}")));
        if self.source.output().output == Format::Json {
            return pages::print_selection(&list, limit, decode(&answer)?, |item| Ok(is_ranked(&decode(item)?))).await;
        }

        let mut nodes = Vec::new();
        let mut total = None;
        let mut add = |page: Page| {
            total = page.next().and_then(|_| page.fields.get("total")?.as_u64());
            for item in page.items {
                match decode(&item)? {
                    node if is_ranked(&node) => nodes.push(node),
                    _ => total = None,
                }
            }
            Ok(())
        };
        list.read(&Position::Default, limit, &mut add).await?;

        print(&ranking_text(&network, &nodes, hours))?;
        let ranked = total.map(|members| if is_first_week { members } else { network.forecasts.into() });
        if let Some(ranked) = ranked.filter(|ranked| *ranked > nodes.len() as u64) {
            pages::note_shortened(nodes.len(), &ranked);
        }
        Ok(())
    }
}

/// The hours of one of the forecast's horizons.
fn horizon(text: &str) -> Result<String, &'static str> {
    match whole_units(text, 3_600_000, "hours") {
        Ok(hours @ (1 | 6 | 24)) => Ok(hours.to_string()),
        Ok(_) | Err(_) => Err("there are forecasts for 1h, 6h and 24h"),
    }
}

fn owner_text(answer: &NodeForecast) -> String {
    let missing = answer.figures.no_forecast.as_ref().and_then(Typed::known).map(|reason| match reason {
        NoForecast::FirstWeek => "Forecasts begin when the cluster has observed its nodes for a week.",
        NoForecast::NotUp => "The node has no forecast, because it is not up.",
        NoForecast::New => "The node gets a forecast once it has been up at the end of an hour.",
    });
    answer.sentences.iter().map(String::as_str).chain(missing).map(|line| format!("{line}\n")).collect()
}

fn ranking_text(network: &NetworkForecast, nodes: &[NodeView], hours: &str) -> String {
    let summary = match network.horizons.iter().find(|horizon| horizon.hours.to_string() == hours) {
        Some(horizon) => format!(
            "Expected to go down within {}: {:.1} of {}.",
            pluralize(&hours, "hour", "hours"),
            horizon.expected_failures,
            pluralize(&network.forecasts, "node", "nodes"),
        ),
        None => format!(
            "Forecasts begin in {}, when the cluster has observed its nodes for a week.",
            pluralize(&network.hours_until_forecasts, "hour", "hours"),
        ),
    };
    if nodes.is_empty() {
        return format!("{summary}\n");
    }

    let figures = known_figures(nodes, |_| true);
    let headings: Vec<_> = ["name", "key"].into_iter().chain(figures.iter().map(|figure| figure.heading)).collect();
    let mut columns = Columns::new(&headings);
    for node in nodes {
        let figures = figures.iter().map(|figure| field(&figure.text(node)));
        columns.row([field(&node.name), short(&node.node)].into_iter().chain(figures));
    }

    format!("{summary}\n\n{}", columns.text("no nodes"))
}

fn fit_text(fit: &ForecastFit) -> String {
    const KEYS: [&str; 2] = ["prior_failures_milli", "prior_hours_milli"];
    let values = |scored: &ScoredConstants| {
        [scored.prior_failures_milli, scored.prior_hours_milli].map(|value| value.to_string())
    };
    let percent = |percent: Option<f64>, digits: usize| field(&percent.map(|percent| format!("{percent:.digits$} %")));

    let mut constants = Columns::new(&["constants", KEYS[0], KEYS[1], "log loss"]);
    let mut scores =
        Columns::new(&["constants", "within", "forecast", "observed", "skill", "top 1 % right", "top 1 % caught"]);
    for (name, scored) in [("current", &fit.current), ("learned", &fit.learned)] {
        let [failures, hours] = values(scored);
        constants.row([name.into(), failures, hours, format!("{:.4}", scored.log_loss)]);
        for horizon in &scored.horizons {
            scores.row([
                name.into(),
                format!("{} h", horizon.hours),
                percent(horizon.forecast_percent, 2),
                percent(horizon.observed_percent, 2),
                percent(horizon.skill_percent, 1),
                percent(horizon.top_right_percent, 1),
                percent(horizon.top_caught_percent, 1),
            ]);
        }
    }

    let advice = if fit.recommended {
        let command = |(key, value)| format!("\n  pingward cluster set forecast.{key} {value}");
        let commands: String = KEYS.into_iter().zip(values(&fit.learned)).map(command).collect();
        format!("The learned constants are better. To use them:{commands}")
    } else {
        "Keep the current constants: the learned ones do not lower the log loss by 1 % or more.".into()
    };

    format!(
        "Learned from {} hours of {}, and scored on {} later hours.\n\n{}\n{}\n\
         forecast, observed: the expected and the real failures, as a share of all forecasts\n\
         skill: 100 % is perfect; 0 % is no better than the same forecast for all nodes\n\
         top 1 %: the nodes with the highest forecast; how many went down, and their share of all failures\n\n\
         {advice}\n",
        field(&fit.fitted_hours),
        pluralize(&fit.members, "node", "nodes"),
        field(&fit.scored_hours),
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
        let reliability = decode(&json!({ "uptime_day_percent": 99.999, "failures_7d": 3 })).unwrap();
        let node = NodeView { name: Some("a".into()), node: "8a88e3dd74".into(), reliability, ..NodeView::default() };
        let network =
            NetworkForecast { hours_until_forecasts: 1, forecasts: 0, horizons: Vec::new(), uptime: Vec::new() };
        let text = ranking_text(&network, &[node], "6");
        assert!(text.starts_with("Forecasts begin in 1 hour,"), "{text}");
        assert!(text.ends_with("name  key       hourly drops 7 d\na     8a88e3dd  3\n"), "{text}");
    }

    #[test]
    fn recommended_constants_come_with_commands_that_set_them() {
        let learned =
            ScoredConstants { prior_failures_milli: 20, prior_hours_milli: 900, ..ScoredConstants::default() };
        let fit = ForecastFit { learned, recommended: true, ..ForecastFit::default() };
        let text = fit_text(&fit);

        let mut settings = kernel::Settings::default();
        for (key, value) in text.lines().filter_map(|line| line.split_once("cluster set ")?.1.split_once(' ')) {
            settings.set(key, value).unwrap();
        }
        assert_eq!((settings.prior_failures_milli, settings.prior_hours_milli), (20, 900));

        assert!(!fit_text(&ForecastFit { recommended: false, ..fit }).contains("cluster set"));
    }
}
