//! `check --from`: checks every service of a list, and shows the failures first.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use api::checks::CheckView;
use commands::block_on;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::progress::progress_bar;
use commands::skipped_lines::SkippedLines;
use commands::text::{Columns, field, note, pluralize, rtt, sentence};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use kernel::Seat;
use kernel::model::checks::service::text_with_address;
use kernel::model::checks::{CheckOutcome, Endpoint, HostReason, Transport, exchange};
use kernel::observe::checks::filter::Filter;
use net::cluster_time::system_time_ms;
use probe::{Exchange, Prober, Timing};
use serde_json::{Value, json};

use super::report::{redirect_hint, redirect_target, result_json, time_hint};
use super::url::{default_component, own_transport};
use super::{admit, prepare, random_seed};
use crate::members::list_file::{ListFile, unusable_rows};

/// How to check the services of a list.
pub struct ListCheck {
    pub prober: Prober,
    /// `None` = the builtin check for each URL's scheme.
    pub component: Option<PathBuf>,
    pub config: String,
    pub timeout: Duration,
    pub concurrency: usize,
}

/// A service of the list, with its check.
struct Target<'a> {
    line: usize,
    endpoint: Endpoint,
    transport: Transport,
    check: &'a policy::Admitted,
}

/// The result for one service.
struct Row {
    line: usize,
    url: String,
    outcome: CheckOutcome,
    view: CheckView,
    address: Option<std::net::SocketAddr>,
    has_several_addresses: bool,
    redirect: Option<String>,
    redirect_hint: Option<&'static str>,
    warning: Option<String>,
}

impl ListCheck {
    pub fn run(&self, file: ListFile, output: OutputOptions) -> Result<ExitCode, Failure> {
        file.notes.iter().for_each(|text| note(&format!("note: {text}")));
        let (members, mut skipped) = file.into_members();
        let services: Vec<(usize, Endpoint)> = members.into_iter().map(|(line, row)| (line, row.endpoint)).collect();
        let checks = self.admit_checks(&services)?;

        let mut targets = Vec::new();
        for (line, endpoint) in services {
            let transport = own_transport(&endpoint);
            let fits = |check: &&policy::Admitted| endpoint.fits(check.description.transport.unwrap_or(transport));
            match checks.get(self.component_for(&endpoint)).filter(fits) {
                Some(check) => targets.push(Target { line, endpoint, transport, check }),
                None => skipped.add("other_protocol", "the check is for another protocol than the URL", line),
            }
        }

        if targets.is_empty() {
            output.explain(&skipped.text())?;
            return Err(Failure::new("the file has no URL to check", "see `pingward check --help` for its forms"));
        }

        let mut rows = block_on(self.check_all(targets))?;
        rows.sort_by_key(|row| (rank(row.outcome), row.view.reason_code, row.line));
        output.print(&report_json(&rows, &skipped), |_| report_text(&rows, &skipped))?;
        hints(&rows).iter().for_each(|hint| note(hint));

        if let Some(message) = unusable_rows(&skipped) {
            return Err(Failure::new(message, "correct or remove the skipped rows"));
        }
        let have_all_passed = rows.iter().all(|row| row.outcome == CheckOutcome::Passed);
        Ok(if have_all_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn component_for(&self, endpoint: &Endpoint) -> &Path {
        self.component.as_deref().unwrap_or_else(|| Path::new(default_component(own_transport(endpoint))))
    }

    /// Compiles each component once.
    fn admit_checks(&self, services: &[(usize, Endpoint)]) -> Result<BTreeMap<&Path, policy::Admitted>, Failure> {
        let mut checks = BTreeMap::new();
        for (_, endpoint) in services {
            let component = self.component_for(endpoint);
            if !checks.is_empty() && !checks.contains_key(component) && self.config != "{}" {
                let message = "the list has several protocols, but --policy-config can fit only one check";
                return Err(Failure::usage(message, "name that check, such as --component builtin:check-http"));
            }
            if let Entry::Vacant(entry) = checks.entry(component) {
                entry.insert(admit(component, &self.config)?);
            }
        }

        Ok(checks)
    }

    async fn check_all(&self, targets: Vec<Target<'_>>) -> Result<Vec<Row>, Failure> {
        let bar = progress_bar("URLs", targets.len() as u64);
        let mut rows = Vec::new();
        let mut results = stream::iter(targets).map(|target| self.check_one(target)).buffer_unordered(self.concurrency);
        while let Some(row) = results.try_next().await? {
            rows.push(row);
            bar.set_position(rows.len() as u64);
        }

        Ok(rows)
    }

    async fn check_one(&self, target: Target<'_>) -> Result<Row, Failure> {
        let Target { line, endpoint, transport, check } = target;
        let seed = random_seed()?;
        let request = prepare(check, &self.config, seed, &self.prober)?;

        let visit =
            self.prober.visit(transport, &endpoint, None, seed, &request, Timing::on_request(self.timeout)).await;
        let has_several_addresses = visit.reached().count() > 1;

        // As on a super, a reply that makes the check fail costs only its own result.
        let (exchange, conclusion) = Exchange::deciding(visit, |replies| {
            exchange::grade_each(&check.policy, &self.config, replies, || true).verdicts
        });

        let result = conclusion.result;
        Ok(Row {
            line,
            url: endpoint.to_string(),
            outcome: result.verdict.outcome,
            view: CheckView::of(Seat(0), None, result, &check.description.reasons),
            address: exchange.address,
            has_several_addresses,
            redirect_hint: exchange.reply.as_ref().ok().and_then(redirect_hint),
            redirect: exchange.reply.as_ref().ok().and_then(redirect_target),
            warning: exchange.expiry.map(|expiry| expiry.text(system_time_ms())),
        })
    }
}

const fn rank(outcome: CheckOutcome) -> u8 {
    match outcome {
        CheckOutcome::Failed => 0,
        CheckOutcome::Unknown => 1,
        CheckOutcome::Passed => 2,
    }
}

fn count(rows: &[Row], outcome: CheckOutcome) -> usize {
    rows.iter().filter(|row| row.outcome == outcome).count()
}

fn report_text(rows: &[Row], skipped: &SkippedLines) -> String {
    let mut columns = Columns::new(&["result", "line", "url", "time", "cause"]);
    for Row { line, url, outcome, view, address, has_several_addresses, redirect, warning, .. } in rows {
        let target = redirect.as_ref().map(|target| format!("; redirects to {target}")).unwrap_or_default();
        let failed_at = address.filter(|_| *has_several_addresses && *outcome == CheckOutcome::Failed);
        let cause = text_with_address(&field(&view.text), failed_at.map(|address| address.ip().into())) + &target;
        let cause = match warning {
            Some(warning) if view.text.is_none() => format!("warning: {warning}"),
            Some(warning) => format!("{cause}; warning: {warning}"),
            None => cause,
        };
        columns.row([field(&view.outcome), field(line), url.clone(), rtt(view.duration_us), cause]);
    }

    let [passed, failed, unknown] =
        [CheckOutcome::Passed, CheckOutcome::Failed, CheckOutcome::Unknown].map(|outcome| count(rows, outcome));
    let checked = pluralize(&rows.len(), "URL", "URLs");
    let summary = format!("checked {checked}: {passed} passed, {failed} failed, {unknown} unknown");
    columns.text("") + &skipped.text() + &sentence(&summary, 2)
}

fn report_json(rows: &[Row], skipped: &SkippedLines) -> Value {
    let result = |Row { line, url, view, address, redirect, warning, .. }: &Row| {
        result_json(
            view,
            json!({ "line": line, "url": url, "address": address, "redirect": redirect, "warning": warning }),
        )
    };
    json!({
        "passed": count(rows, CheckOutcome::Passed),
        "failed": count(rows, CheckOutcome::Failed),
        "unknown": count(rows, CheckOutcome::Unknown),
        "results": rows.iter().map(result).collect::<Value>(),
        "skipped": skipped.json(),
    })
}

/// Names the passes that a super with the default config would not repeat, and advises on times and redirects.
fn hints(rows: &[Row]) -> Vec<String> {
    let filter = Filter::default();
    let passed = rows.iter().filter(|row| row.outcome == CheckOutcome::Passed);
    let refusals: Vec<u16> = passed.filter_map(|row| Some(filter.permit(row.address?).err()?.reason)).collect();
    let hint = |(reason, place, key): (HostReason, &str, &str)| {
        let count = refusals.iter().filter(|code| **code == reason.code()).count();
        let urls = pluralize(&count, "URL", "URLs");
        (count > 0).then(|| format!("{urls} passed at {place} that a super checks only if its `{key}` allows it"))
    };

    let kinds = [
        (HostReason::AddressNotAllowed, "an address", "checks.allow_networks"),
        (HostReason::PortNotAllowed, "a port", "checks.allow_ports"),
    ];
    let time = rows.iter().find_map(|row| time_hint(&row.view));
    let redirect = rows.iter().find_map(|row| row.redirect_hint).map(String::from);
    kinds.into_iter().filter_map(hint).chain(time).chain(redirect).collect()
}
