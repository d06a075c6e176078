//! Checks the URL at which the owners of nodes reach a super.

use std::time::Duration;

use api::op;
use api::status::GroupStatus;
use tokio::time::timeout;

use super::Finding;
use crate::client::ApiClient;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// For a running super: what it announces.
pub(super) fn check_own(status: &GroupStatus) -> Finding {
    match &status.public_url {
        Some(url) => Finding::ok("url", format!("this super announces {url} to the owners of nodes")),
        None => Finding::warning(
            "url",
            "this super announces no URL, so notifications have no link, and the owners' commands need --api",
            "set rest.public_url to the address of its API or of the proxy in front of it",
        ),
    }
}

/// For a follower: whether this machine reaches one of the URLs that supers have announced.
pub(super) async fn check_supers(urls: &[String]) -> Finding {
    let mut first_failure = None;
    for url in urls {
        let request = async { ApiClient::url(url)?.download(op::Livez, &mut |_| Ok(())).await };
        let why = match timeout(ANSWER_TIMEOUT, request).await {
            Ok(Ok(_)) => return Finding::ok("url", format!("a super's API and console answer at {url}")),
            Ok(Err(failure)) if failure.fact("cause").is_some_and(|cause| cause == "proxy_password") => {
                return Finding::ok(
                    "url",
                    format!("a proxy answers at {url}; commands need its password in PINGWARD_API"),
                );
            }
            Ok(Err(failure)) => failure.message,
            Err(_) => format!("no answer within {} s", ANSWER_TIMEOUT.as_secs()),
        };
        first_failure.get_or_insert(format!("a super announces {url}, but this machine cannot use it: {why}"));
    }

    Finding::warning(
        "url",
        first_failure.unwrap_or_else(|| "no super has announced the URL of its API".into()),
        "ask the operator to check rest.public_url; until then `pingward explain` and others need --api URL",
    )
}
