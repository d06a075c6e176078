//! `pingward outages`: shows when nodes did not serve, and why.

use api::members::{NodeOutage, OutageList};
use api::op;
use clap::Args;
use commands::client::pages::List;
use commands::client::query_parameters;
use commands::failure::Failure;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::options::values::time_text;
use commands::text::{Columns, duration_text, name_or_key, time};
use kernel::model::members::LabelFilter;

/// Show when nodes did not serve in the last 90 days, and why
///
/// The outages that last come at the end.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward outages
  pingward outages follower-1
  pingward outages --label country=DE --from 2027-01-31")]
pub struct Outages {
    /// Show only this node: its key, at least 8 digits of it, or its name
    node: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    /// Show only the nodes of this list
    #[arg(long, value_name = "NAME")]
    list: Option<String>,
    /// Show only nodes with this label; if you repeat the option, all must match
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<LabelFilter>,
    /// Show only outages that lasted beyond this time, such as 2027-01-31 (UTC) or 2027-01-31T22:00:00+01:00
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    from: Option<String>,
    /// Show only outages that began before this time; a day is included
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    to: Option<String>,
}

impl Outages {
    pub async fn run(self) -> Result<(), Failure> {
        let query = query_parameters(&[
            ("node", &self.node),
            ("list", &self.list),
            ("label", &LabelFilter::parameter(&self.label)),
            ("from", &self.from),
            ("to", &self.to),
        ]);

        let api = self.source.api()?;
        let list = List::new(&api, op::Outages, "outages").with(&query);
        self.page.show(Listing::new(list, self.source.output()), outages_text).await.map(drop)
    }
}

fn outages_text(answer: &OutageList) -> String {
    let mut columns = Columns::new(&["name", "from", "length", "cause"]);
    for NodeOutage { node, name, outage } in &answer.outages {
        let length = duration_text(outage.duration_ms);
        let length = match outage.until_ms {
            None => format!("{length} so far"),
            Some(_) if outage.count > 1 => format!("{length} in {} outages", outage.count),
            Some(_) => length,
        };
        let cause = format!("{}{}", outage.cause_text(), outage.note());
        columns.row([name_or_key(name.as_ref(), node), time(outage.from_ms), length, cause]);
    }
    columns.text("no outages")
}
