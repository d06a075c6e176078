//! `check`: checks a service or a list from this machine, with the same code as a super.

mod list;
pub(crate) mod pool;
mod report;
pub(crate) mod spot;
mod url;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use commands::block_on;
use commands::failure::Failure;
use commands::options::duration::duration_ms;
use commands::options::output::OutputOptions;
use commands::text::note;
use config::{SecretFileError, read_secret};
use kernel::base::format::hex;
use kernel::model::checks::{CheckOutcome, Request, Seed, Transport, exchange};
use kernel::model::policies::{Evaluation, Slot};
use kernel::observe::checks::hop::Hop;
use kernel::observe::checks::secret::PLACEHOLDER;
use kernel::{Digest, Settings};
use net::cluster_time::system_time_ms;
use probe::{Exchange, Prober, Timing};
use serde_json::{Map, Value};

use self::list::ListCheck;
use self::report::Report;
use self::url::{HTTP_CHECK, ServiceUrl, TCP_CHECK, default_component};
use crate::members::list_file::{ColumnOptions, ListSource, ReadingOptions};
use crate::policies::author::component::{create_engine, read_component, read_config, rejected, slot_of};

pub(super) use self::report::redirect_target;

const DEFAULT_TIMEOUT: &str = "10s";

/// Try a check on a service or a list from this machine, without a node
///
/// The exit code is 0 only if every checked service passes, and no row is unreadable. A list is CSV or JSON with a column
/// `url`, or has one URL per line. Its table shows the failures first. As in `pingward nodes sync`, URLs that differ only
/// in their scheme are one service, which is checked with TLS.
///
/// The request and the verdict are those of a super. Unlike a super, this command dials any address and port.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward check https://mirror.example.org/debian --policy-config '{\"path\":\"/lastsync\",\"max_age\":\"6h\"}'
  pingward check --from mirrors.csv --policy-config '{\"path\":\"/lastsync\",\"max_age\":\"6h\"}'
  pingward check tcp://192.0.2.7:6379 --policy-config '{\"send\":\"PING\\r\\n\",\"expect\":\"+PONG\"}'
  pingward check ntp://time.example.org
  pingward check udp://192.0.2.7:53 --component my-check.wasm")]
pub struct Options {
    /// The service: `SCHEME://HOST[:PORT][/PREFIX]`, with the scheme http, https, tcp, tls, udp or ntp. The prefix comes
    /// before the check's own path, like `service.path`
    #[arg(required_unless_present = "from", conflicts_with_all = ["from", "url_column", "include_commented", "concurrency"])]
    url: Option<String>,
    /// Check every URL of this list, each with its own scheme
    #[arg(long, value_name = "FILE|-", conflicts_with_all = ["name", "seed"])]
    from: Option<PathBuf>,
    #[command(flatten)]
    reading: ReadingOptions,
    /// How many URLs of the list are checked at a time
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u8).range(1..=128))]
    concurrency: u8,
    /// The check: a component file, or builtin:NAME. The default is check-http, check-tcp or check-ntp, by the scheme
    #[arg(long, value_name = "FILE")]
    component: Option<PathBuf>,
    /// The check's config: JSON or TOML, or a file with it
    #[arg(long = "policy-config", value_name = "JSON|TOML|FILE|-", default_value = "{}")]
    config: String,
    /// File with the credential that replaces {secret} in the request, like `checks.secret_file`
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// The name for the header Host and for TLS, like `service.name`; the default is the URL's host
    #[arg(long)]
    name: Option<String>,
    /// The time limit, like `checks.timeout_ms`; the default is that of a cluster with rounds of 40 s or more
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_TIMEOUT, value_parser = duration_ms)]
    timeout: u64,
    /// Repeat the request of an earlier run, which printed this seed; the default is a random one
    #[arg(long, value_name = "HEX", value_parser = seed)]
    seed: Option<Seed>,
    #[command(flatten)]
    output: OutputOptions,
}

impl Options {
    pub fn run(self) -> Result<ExitCode, Failure> {
        let prober = Prober::with_authorities(net::authorities::read_for_checks);
        let secret = self.secret_file.as_deref().map(read_secret).transpose();
        prober.set_secret(secret.map_err(|error| Failure::new(error.to_string(), SecretFileError::HINT))?);

        let Some(file) = &self.from else { return self.check_one(&prober) };
        let file = ListSource::read(file, &self.reading)?.into_list(&ColumnOptions::none(), &BTreeSet::new())?;
        let config = read_config(&self.config)?;
        let timeout = Duration::from_millis(self.timeout);
        ListCheck { prober, component: self.component, config, timeout, concurrency: self.concurrency.into() }
            .run(file, self.output)
    }

    fn check_one(self, prober: &Prober) -> Result<ExitCode, Failure> {
        let url = ServiceUrl::parse(self.url.as_deref().unwrap_or_default(), self.name.as_deref().unwrap_or_default())?;
        let component = self.component.unwrap_or_else(|| default_component(url.transport).into());
        let config = with_tls(read_config(&self.config)?, &component, url.transport);
        let check = admit(&component, &config)?;
        url.require_transport(check.description.transport.unwrap_or(url.transport))?;
        let seed = self.seed.map_or_else(random_seed, Ok)?;

        let request = prepare(&check, &config, seed, prober)?;
        let timing = Timing::on_request(Duration::from_millis(self.timeout));
        let visit =
            block_on(async { Ok(prober.visit(url.transport, &url.endpoint, None, seed, &request, timing).await) })?;

        let mut fault = None;
        let (exchange, conclusion) = Exchange::deciding(visit, |replies| {
            let graded = finish_call("judge", exchange::grade(&check.policy, &config, replies), seed);
            graded.unwrap_or_else(|failure| {
                fault = Some(failure);
                Vec::new()
            })
        });
        if let Some(failure) = fault {
            return Err(failure);
        }

        let (first, second) = Hop::first(url.transport, &url.endpoint, &request);
        let hop = match second {
            Some(second) if conclusion.request > 0 => second,
            Some(_) | None => first,
        };
        let verdict = conclusion.result.verdict;
        let report = Report { url, description: check.description, config, seed, hop, exchange, verdict };

        self.output.print(&report.json(), |_| report.text())?;
        if let Some(hint) = report.hint() {
            note(&hint);
        }
        Ok(if verdict.outcome == CheckOutcome::Passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

fn seed(text: &str) -> Result<Seed, &'static str> {
    text.parse().map(|digest: Digest| digest.0).map_err(|_| "a seed has 64 hex digits")
}

fn seed_text(seed: Seed) -> String {
    hex(&seed).to_string()
}

fn random_seed() -> Result<Seed, Failure> {
    let mut seed = Seed::default();
    getrandom::fill(&mut seed).map_err(|error| Failure::new(format!("cannot draw a seed: {error}"), "set --seed"))?;
    Ok(seed)
}

/// Lets the URL's scheme turn on TLS in a builtin check, unless its config has that key.
fn with_tls(config: String, component: &Path, transport: Transport) -> String {
    let has_key = [HTTP_CHECK, TCP_CHECK].map(Path::new).contains(&component);
    match serde_json::from_str::<Map<String, Value>>(&config) {
        Ok(mut keys) if has_key && transport.has_tls() => {
            keys.entry("tls").or_insert(true.into());
            config::json::canonical(&Value::from(keys).to_string()).unwrap_or(config)
        }
        Ok(_) | Err(_) => config,
    }
}

fn admit(component: &Path, config: &str) -> Result<policy::Admitted, Failure> {
    let bytes = read_component(component)?;
    let engine = create_engine()?;

    policy::admit(&engine, Slot::Check, &bytes, config, &Settings::default().policy_limits()).map_err(|findings| {
        let failure = match slot_of(&engine, &bytes, component) {
            Ok(slot) if slot != Slot::Check => Failure::usage(
                format!("this is a {slot} policy, not a check"),
                "leave out --component, or create a check with `pingward policy new NAME --slot check`",
            ),
            Ok(_) | Err(_) => rejected("nodes would reject this check", &findings),
        };
        failure.at(component.display().to_string())
    })
}

/// Lets the check build a request that the prober can send.
fn prepare(check: &policy::Admitted, config: &str, seed: Seed, prober: &Prober) -> Result<Request, Failure> {
    let prepared = exchange::prepare(&check.policy, config, system_time_ms(), &[seed]);
    let request = finish_call("prepare", prepared, seed)?.pop().unwrap_or_default();
    if prober.lacks_secret_for(&request) {
        let message = format!("the check's request contains {PLACEHOLDER}");
        return Err(Failure::usage(message, "name the file with the credential in --secret-file"));
    }
    Ok(request)
}

/// Shows the log of a call, and returns its result.
fn finish_call<T>(function: &str, call: Evaluation<T>, seed: Seed) -> Result<T, Failure> {
    call.log.iter().for_each(|line| note(&format!("the check logged: {}", line.message)));
    call.result.map_err(|fault| {
        let hint = format!("on a super this check would not count; repeat it with --seed {}", seed_text(seed));
        Failure::new(format!("fault in the check's `{function}`: {fault}"), hint)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_turns_on_tls_only_in_a_builtin_whose_config_does_not_decide() {
        for (config, component, transport, expected) in [
            (r#"{"path":"/a"}"#, HTTP_CHECK, Transport::Https, r#"{"path":"/a","tls":true}"#),
            ("{}", TCP_CHECK, Transport::Tls, r#"{"tls":true}"#),
            ("{}", HTTP_CHECK, Transport::Http, "{}"),
            (r#"{"tls":false}"#, HTTP_CHECK, Transport::Https, r#"{"tls":false}"#),
            ("{}", "my-check.wasm", Transport::Https, "{}"),
        ] {
            assert_eq!(with_tls(config.into(), Path::new(component), transport), expected);
        }
    }

    #[test]
    fn the_default_time_limit_is_that_of_a_cluster_with_long_rounds() {
        let settings = Settings { interval_ms: 40_000, ..Settings::default() };
        assert_eq!(duration_ms(DEFAULT_TIMEOUT).ok(), Some(settings.check_timeout_ms()));
    }

    #[test]
    fn a_seed_is_read_as_it_is_shown() {
        let drawn = random_seed().unwrap();
        assert_eq!(seed(&seed_text(drawn)), Ok(drawn));
        assert!(seed("0123").is_err());
    }
}
