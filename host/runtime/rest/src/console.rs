//! The console for browsers: its page at `/`, and its files from `assets/console`, which are part of the binary.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use api::problem::{Code, Problem};
use api::settings::PageView;
use axum::Extension;
use axum::extract::State;
use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use kernel::Digest;
use kernel::base::plain::for_html;
use net::listen::proxy::ForwardedRequest;

use super::tag::{IfNoneMatch, Tag};
use crate::App;
use crate::compression::CompressedOnce;

/// The route of the files. It is not in the API's description, because any release may change the files.
pub const FILE_ROUTE: &str = "/console/{*path}";

/// Forbids inline scripts and styles, other hosts, frames, and turning any text into markup.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const PAGE: &str = include_str!("../assets/console/index.html");

macro_rules! embed {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_str!(concat!("../assets/console/", $path)))),*]
    };
}

/// Paths and contents. A test compares this list with the folder.
const FILES: &[(&str, &str)] = embed![
    "app.js",
    "icon.svg",
    "theme.js",
    "theme.css",
    "layout.css",
    "components.css",
    "lib/api.js",
    "lib/event-stream.js",
    "lib/format.js",
    "lib/labels.js",
    "lib/live.js",
    "lib/my-nodes.js",
    "lib/node-list.js",
    "lib/periods.js",
    "lib/plain.js",
    "lib/proof.js",
    "lib/resource.js",
    "lib/router.js",
    "lib/session.js",
    "lib/states.js",
    "lib/store.js",
    "lib/tokens.js",
    "parts/access-actions.js",
    "parts/approvals.js",
    "parts/attention.js",
    "parts/bans.js",
    "parts/basics.js",
    "parts/changed-values.js",
    "parts/chart.js",
    "parts/check-steps.js",
    "parts/check-trial.js",
    "parts/checks.js",
    "parts/days.js",
    "parts/decisions.js",
    "parts/dialog.js",
    "parts/differences.js",
    "parts/download.js",
    "parts/explanation.js",
    "parts/fields.js",
    "parts/form.js",
    "parts/health.js",
    "parts/maintenance-actions.js",
    "parts/navigation.js",
    "parts/node-actions.js",
    "parts/node-folds.js",
    "parts/node-groups.js",
    "parts/node-picker.js",
    "parts/node-rounds.js",
    "parts/node-state.js",
    "parts/node-strips.js",
    "parts/node-table.js",
    "parts/objection.js",
    "parts/outages.js",
    "parts/page-actions.js",
    "parts/payments.js",
    "parts/payout.js",
    "parts/policy-actions.js",
    "parts/policy-config.js",
    "parts/pool.js",
    "parts/readings.js",
    "parts/record-list.js",
    "parts/response-times.js",
    "parts/setting-actions.js",
    "parts/shell.js",
    "parts/sign-in.js",
    "parts/strip.js",
    "parts/table.js",
    "screens/activity.js",
    "screens/bootstrap.js",
    "screens/changes.js",
    "screens/follower.js",
    "screens/group.js",
    "screens/invitations.js",
    "screens/lists.js",
    "screens/maintenance.js",
    "screens/my-nodes.js",
    "screens/node.js",
    "screens/nodes.js",
    "screens/objections.js",
    "screens/operators.js",
    "screens/outages.js",
    "screens/payout.js",
    "screens/payouts.js",
    "screens/policies.js",
    "screens/record.js",
    "screens/records.js",
    "screens/settings.js",
    "screens/statements.js",
    "screens/status.js",
    "screens/validator.js",
    "vendor/LICENSES.txt",
    "vendor/noble.js",
    "vendor/preact.js",
    "vendor/uplot.css",
    "vendor/uplot.js",
];

/// The modules that every screen needs. With this list, a browser requests them at once instead of import by import.
const PRELOADED: [&str; 18] = [
    "vendor/preact.js",
    "lib/api.js",
    "lib/event-stream.js",
    "lib/format.js",
    "lib/live.js",
    "lib/plain.js",
    "lib/resource.js",
    "lib/router.js",
    "lib/session.js",
    "lib/states.js",
    "lib/store.js",
    "parts/basics.js",
    "parts/dialog.js",
    "parts/fields.js",
    "parts/form.js",
    "parts/navigation.js",
    "parts/shell.js",
    "parts/sign-in.js",
];

static TAGGED_FILES: LazyLock<BTreeMap<&str, (&str, Tag, CompressedOnce)>> = LazyLock::new(|| {
    let tagged = |text: &'static str| (text, Digest::of(text.as_bytes()).into(), CompressedOnce::default());
    FILES.iter().map(|(path, text)| (*path, tagged(text))).collect()
});

pub async fn index(
    forwarded: Option<Extension<ForwardedRequest>>,
    known: IfNoneMatch,
    State(app): State<App>,
) -> Response {
    // Behind a proxy, the page can have another path than `/`. If the proxy does not report it, links that are relative
    // to the page are right.
    let prefix = forwarded.map(|Extension(request)| request.prefix).filter(|prefix| !prefix.is_empty());
    let prefix = prefix.as_deref().unwrap_or(".");

    let link = |path: &&str| format!("<li><a href=\"{prefix}{path}\">{path}</a></li>");
    let links: Vec<String> = app.context().part.links().iter().map(link).collect();
    let preloads = PRELOADED.map(|path| format!("<link rel=\"modulepreload\" href=\"{prefix}/console/{path}\">"));

    // This route needs no token, so it must not show the texts of a private network.
    let texts = if app.context().public_reads {
        Arc::clone(&app.context().part).page(&app).await.unwrap_or_default()
    } else {
        PageView::default()
    };

    // Names and prefixes are checked where they are read, and have no character that HTML interprets.
    let page = PAGE
        .replace("{name}", &app.context().name)
        .replace("{role}", app.context().role.name())
        .replace("{prefix}", prefix)
        .replace("{preloads}", &preloads.join("\n"))
        .replace("{links}", &links.join("\n"))
        // This comes last, because the operator's texts can contain the other placeholders.
        .replace("{title}", &title_tags(texts, &app.context().name));
    respond("text/html; charset=utf-8", &Digest::of(page.as_bytes()).into(), &known, page)
}

/// The title and the description for search engines and for previews of links, which run no scripts.
fn title_tags(page: PageView, node_name: &str) -> String {
    let title = for_html(&page.title.unwrap_or_else(|| format!("pingward {node_name}")));
    let mut tags = vec![format!("<title>{title}</title>"), format!(r#"<meta property="og:title" content="{title}">"#)];
    if let Some(text) = page.text {
        let text = for_html(&text.replace('\n', " "));
        tags.push(format!(r#"<meta name="description" property="og:description" content="{text}">"#));
    }
    tags.join("\n")
}

/// Returns a file of the console.
pub async fn file(uri: Uri, known: IfNoneMatch) -> Result<Response, Problem> {
    let path = uri.path();
    let found = path.strip_prefix("/console/").and_then(|path| TAGGED_FILES.get(path));
    let (text, tag, compressed) = found.ok_or_else(|| {
        Problem::new(Code::UnknownRoute, format!("the console has no file {path}")).hint("the console is at /")
    })?;

    let content_type = match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    Ok(respond(content_type, tag, &known, (Extension(compressed.clone()), *text)))
}

fn respond(content_type: &'static str, tag: &Tag, known: &IfNoneMatch, body: impl IntoResponse) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        // Browsers store the files but check their tags, so an upgrade shows at the next visit.
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, SECURITY_POLICY),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    tag.respond(known, (headers, body).into_response())
}
