//! Sends a policy to a super, and shows the progress until the super answers. Also downloads a component.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use api::op;
use api::operation::Call;
use api::policies::PoliciesView;
use api::problem::Code;
use commands::client::ApiClient;
use commands::client::StageCall;
use commands::failure::Failure;
use commands::options::publicity::PublicityOptions;
use commands::text::note;
use kernel::Digest;
use kernel::base::format::format_duration;
use serde_json::Value;

use super::author::backtest::fetch;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Longest time without a line.
const QUIET_TIME: Duration = Duration::from_secs(15);
/// The share of the component for which a line appears, percent.
const STEP_PERCENT: u64 = 10;

/// The name and the content of one part of a form.
type Part<'a> = (&'static str, &'a [u8]);

/// Stages a component that the cluster has already. `None` if it has not.
pub(super) async fn send_digest(
    api: &ApiClient,
    call: &StageCall,
    component: &str,
    config: &str,
    publicity: PublicityOptions,
) -> Result<Option<Value>, Failure> {
    match api.upload(call, &form(("component_digest", component.as_bytes()), config, publicity)).await {
        Err(failure) if failure.has_code(Code::BadForm) => Ok(None),
        answer => answer.map(Some),
    }
}

pub(super) async fn send(
    api: &ApiClient,
    call: &StageCall,
    component: &[u8],
    config: &str,
    publicity: PublicityOptions,
) -> Result<Value, Failure> {
    let digest = Digest::of(component);
    if !policy::compiles_quickly(component.len())
        && let Some(answer) = send_digest(api, call, &digest.to_string(), config, publicity).await?
    {
        return Ok(answer);
    }

    if !policy::compiles_quickly(component.len()) {
        note(&format!("sending {} KiB to {}", component.len().div_ceil(1_024), api.address()));
        note("waiting while the super compiles it");
    }

    let parts = form(("component", component), config, publicity);
    tokio::select! {
        answer = api.upload(call, &parts) => answer,
        never = show_progress(api, digest) => match never {},
    }
}

pub(super) async fn download_component(api: &ApiClient, digest: &str) -> Result<Vec<u8>, Failure> {
    let api = api.clone();
    let call = Call::by_text::<op::HistoryComponent>(digest);
    let download = tokio::task::spawn_blocking(move || fetch(&api, call));
    download.await.map_err(|error| Failure::plain(format!("the download failed: {error}")))?
}

fn form<'a>(component: Part<'a>, config: &'a str, publicity: PublicityOptions) -> Vec<Part<'a>> {
    let mut parts = vec![component, ("config", config.as_bytes())];
    if publicity.declare_public {
        parts.push(("declare_public", b"true"));
    }
    parts
}

async fn show_progress(api: &ApiClient, component: Digest) -> Infallible {
    let api = api.clone().with_read_level(Some("local"));
    let began = Instant::now();
    let mut last_line = began;
    let mut shown_percent = None;

    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let percent = stored_percent(&api, component).await;

        let step = match percent {
            Some(percent) if shown_percent.is_none_or(|shown| percent >= shown + STEP_PERCENT) => {
                shown_percent = Some(percent);
                format!("the supers have stored {percent} % of it")
            }
            _ if last_line.elapsed() < QUIET_TIME => continue,
            _ if shown_percent.is_none() => "still sending or compiling".to_owned(),
            _ => "still waiting for the supers".to_owned(),
        };

        note(&format!("{step}, after {}", format_duration(began.elapsed().as_secs() * 1_000)));
        last_line = Instant::now();
    }
}

/// `None` unless the supers have a part of the component. If the super fails, the upload itself reports that.
async fn stored_percent(api: &ApiClient, component: Digest) -> Option<u64> {
    let policies: PoliciesView = api.read(op::Policies).await.ok()?;
    let upload = policies.uploads.iter().find(|upload| upload.component == component)?;
    Some(upload.received_bytes.saturating_mul(100).checked_div(upload.bytes)?.min(100))
}
