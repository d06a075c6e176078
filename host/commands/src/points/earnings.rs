//! `earnings`: shows what nodes earned in each day or month.

pub mod batches;
mod tables;

use std::path::PathBuf;

use api::json::to_json;
use api::op;
use api::operation::Read;
use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::export;
use crate::access::signed::Signer;
use crate::block_on;
use crate::client::{ApiClient, printable, query_parameters};
use crate::failure::Failure;
use crate::options::resolve;
use crate::options::source::ReadOptions;
use crate::options::values::time_text;
use crate::text::{note, terminal_width};

/// An offset stands for a zone if it has not changed in this time: three years.
const STEADY_SECONDS: i64 = 3 * 366 * 86_400;

/// Show what nodes earned, by day or month, and their payouts
///
/// Rewards and compensations are positive, deductions and penalties negative. Claims, payouts and transfers only move
/// points, so they do not count. Without --from, the command shows the last 31 days or 12 months.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward earnings --config node.toml
  pingward earnings home-1 home-2 --by month
  pingward earnings --owner owner.key --from 2027-01 --to 2027-03 --csv spring.csv")]
pub struct Earnings {
    /// Names, keys, or at least 8 digits of keys; the default is the follower of --config
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// The nodes of this owner, while it owned them: its public key, or a file with its public or private key
    #[arg(long, value_name = "KEY", conflicts_with = "nodes")]
    owner: Option<PathBuf>,
    /// All nodes of the network, except removed ones
    #[arg(long, conflicts_with_all = ["nodes", "owner"])]
    all: bool,
    /// The length of the periods
    #[arg(long, value_name = "PERIOD", value_parser = ["day", "month"], default_value = "day")]
    by: String,
    /// The time zone of days and months, such as Europe/Berlin, UTC or +05:30; the default is this machine's
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    tz: Option<String>,
    /// The first day or month, such as 2027-01-31 or 2027-01, or a time such as 2027-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    from: Option<String>,
    /// The last day or month, or the time before which the periods end
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    to: Option<String>,
    /// Write one line per period and node to this file, for a spreadsheet program; `-` = standard output
    #[arg(long, value_name = "FILE|-")]
    csv: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long, requires = "csv")]
    force: bool,
    #[command(flatten)]
    source: ReadOptions,
}

impl Earnings {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let (api, selections) = self.select().await?;
        let zone = self.tz.clone().map_or_else(local_zone, Ok)?;
        let period = query_parameters(&[("tz", &Some(zone)), ("from", &self.from), ("to", &self.to)]);
        let query = format!("&by={}{period}", self.by);

        let shown = match selections.as_slice() {
            [selection] => self.show(&api, op::Earnings.with(&format!("{selection}{query}"))).await,
            several => batches::read(&api, several, &query).await.and_then(|sum| self.show_sum(&sum)),
        };
        let Err(failure) = shown else { return Ok(()) };
        if failure.fact("fits_csv").is_some() {
            let hint = "write a file with --csv FILE, or use a later --from, or --by month";
            return Err(Failure { hint: Some(hint.into()), ..failure });
        }

        let names: Vec<&str> = self.nodes.iter().map(String::as_str).collect();
        Err(resolve::suggest_name(&api, &names, failure).await)
    }

    async fn show(&self, api: &ApiClient, call: Read<api::points::Earnings>) -> Result<(), Failure> {
        if let Some(file) = &self.csv {
            let call = call.with("format=csv").with(&self.source.parameter());
            return export::download(api, call, file, self.force, self.source.output()).await;
        }
        self.source.output().show(&api.get(call).await?, |answer| tables::text(answer, terminal_width()))
    }

    /// Shows the sum of several answers as [`Self::show`] shows one.
    fn show_sum(&self, sum: &api::points::Earnings) -> Result<(), Failure> {
        let Some(file) = &self.csv else {
            return self.source.output().print(&to_json(sum), |_| tables::text(sum, terminal_width()));
        };

        for text in &sum.notes {
            note(&format!("note: {}", printable(text)));
        }
        export::write(&batches::csv_file(sum)?, file, self.force, self.source.output())
    }

    /// A super, and for each request the parameter that names its nodes. The super looks up the names.
    async fn select(&self) -> Result<(ApiClient, Vec<String>), Failure> {
        if self.all {
            return Ok((self.source.api()?, vec!["all=true".into()]));
        }
        if let Some(owner) = &self.owner {
            let owner = Signer::load(owner)?;
            return Ok((self.source.api()?.reading_as(&owner), vec![format!("owner={}", owner.id())]));
        }
        if self.nodes.is_empty() {
            return self.source.locate(None).await.map(|(api, node)| (api, vec![format!("keys={node}")]));
        }

        Ok((self.source.api()?, batches::selections(&self.nodes)))
    }
}

/// The time zone of this machine, for the API. A zone that could only be guessed is an error.
pub fn local_zone() -> Result<String, Failure> {
    zone_name(TimeZone::try_system().ok().as_ref(), std::env::var("TZ").ok().as_deref(), Timestamp::now())
}

/// `zone` is that of the machine if it can be read, and `variable` is the value of `TZ`.
fn zone_name(zone: Option<&TimeZone>, variable: Option<&str>, now: Timestamp) -> Result<String, Failure> {
    let Some(zone) = zone else {
        // A machine without a database of zones may still name one. The super knows the name, or refuses it.
        let name = variable.map(|name| name.trim_start_matches(':')).filter(|name| !name.is_empty());
        return Ok(name.unwrap_or("UTC").into());
    };
    if let Some(name) = zone.iana_name() {
        return Ok(name.into());
    }

    // A zone without a name, such as a copied `/etc/localtime`, can be sent only as an offset.
    let recently = Timestamp::from_second(now.as_second() - STEADY_SECONDS).unwrap_or(now);
    let offset = zone.to_offset(now);
    if zone.to_offset(recently) != offset || zone.following(recently).take(2).any(|change| change.offset() != offset) {
        return Err(Failure::usage(
            "the time zone of this machine has no name, and its offset changes",
            "name the zone with --tz, such as --tz Europe/Berlin or --tz UTC",
        ));
    }

    Ok(match offset.seconds() / 60 {
        0 => "UTC".into(),
        minutes => {
            format!("{}{:02}:{:02}", if minutes < 0 { '-' } else { '+' }, minutes.abs() / 60, minutes.abs() % 60)
        }
    })
}

#[cfg(test)]
mod tests {
    use jiff::tz::Offset;

    use super::*;

    #[test]
    fn a_zone_without_a_name_is_sent_as_an_offset_only_if_that_is_steady() {
        let name = |zone: TimeZone| zone_name(Some(&zone), None, "2027-04-01T00:00:00Z".parse().unwrap());
        let fixed = |minutes: i32| name(TimeZone::fixed(Offset::from_seconds(minutes * 60).unwrap())).unwrap();
        assert_eq!([fixed(330), fixed(-210), fixed(-30), fixed(0)], ["+05:30", "-03:30", "-00:30", "UTC"]);
        assert_eq!([name(TimeZone::UTC).unwrap(), name(TimeZone::unknown()).unwrap()], ["UTC", "UTC"]);
        let with_summer = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        assert!(name(with_summer).unwrap_err().hint.unwrap().contains("--tz"));
    }

    #[test]
    fn a_zone_that_this_machine_cannot_read_is_left_to_the_super() {
        let name = |variable| zone_name(None, variable, Timestamp::UNIX_EPOCH).unwrap();
        assert_eq!([Some(":Europe/Berlin"), Some(""), None].map(name), ["Europe/Berlin", "UTC", "UTC"]);
    }
}
