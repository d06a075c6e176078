//! `cluster page`: shows and changes what the network's first page tells visitors.

use api::members::NodeGroup;
use api::op;
use api::settings::{PageBody, PageView};
use clap::Args;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::values::reason;
use commands::text::{NONE, field, note, pairs, time};
use serde::Deserialize;

/// Show or set the title, text and notice of the first page
///
/// Visitors see these plain texts at the top of the console. A change applies at once, on all supers. An option that you
/// leave out keeps its text, and an empty value clears it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster page
  pingward cluster page --title \"Example Linux mirrors\" --group-by country
  pingward cluster page --link https://www.example.org
  pingward cluster page --text \"$(cat introduction.txt)\"
  pingward cluster page --notice \"The origin is down; mirrors are behind.\"
  pingward cluster page --notice \"\"")]
pub struct Page {
    /// The network's own name, at most 80 characters
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// An introduction, at most 1,000 characters; it may have several lines
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// A current announcement, such as a known outage; at most 500 characters
    #[arg(long, value_name = "TEXT")]
    notice: Option<String>,
    /// Group the nodes by the label with this key, such as `country`
    #[arg(long, value_name = "KEY")]
    group_by: Option<String>,
    /// Link to your project's site from every screen
    #[arg(long, value_name = "URL")]
    link: Option<String>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Page {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { title, text, notice, group_by, link, reason, connection } = self;
        let answer = if [&title, &text, &notice, &group_by, &link].iter().all(|option| option.is_none()) {
            connection.api()?.get(op::Page).await?
        } else {
            let api = connection.operator_api()?;
            let body = PageBody { title, text, notice, group_by, link, reason };
            let answer = api.send(op::SetPage, &body).await?;
            // The change is made, so a failed read must not hide it.
            if let Some(label) = body.group_by.filter(|label| !label.is_empty())
                && let Err(failure) = warn_if_unused(&api, &label).await
            {
                note(&format!("warning: cannot read whether a node has the label `{label}`: {}", failure.message));
            }
            answer
        };
        connection.output.show(&answer, page_text)
    }
}

#[derive(Deserialize)]
struct Groups {
    #[serde(default)]
    groups: Vec<NodeGroup>,
}

async fn warn_if_unused(api: &ApiClient, label: &str) -> Result<(), Failure> {
    let Groups { groups } = api.read_part(op::PageNodes).await?;
    if !groups.is_empty() && groups.iter().all(|group| group.value.is_none()) {
        note(&format!("warning: no node has the label `{label}` yet; `pingward nodes NODE` shows a node's labels"));
    }
    Ok(())
}

fn page_text(page: &PageView) -> String {
    let mut rows = Vec::new();
    for (name, text) in [("title", &page.title), ("text", &page.text), ("notice", &page.notice)] {
        let names = std::iter::once(name).chain(std::iter::repeat(""));
        rows.extend(names.zip(text.as_deref().unwrap_or(NONE).lines().map(String::from)));
    }

    rows.extend(page.notice_ms.map(|ms| ("notice from", time(ms))));
    rows.push(("group by", field(&page.group_by)));
    rows.push(("link", field(&page.link)));
    pairs(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::check;

    #[test]
    fn further_lines_of_a_text_cannot_imitate_a_row() {
        let page =
            PageView { title: Some("Mirrors".into()), text: Some("One.\nnotice  Two.".into()), ..PageView::default() };
        check(
            &page_text(&page),
            "
title     Mirrors
text      One.
          notice  Two.
notice    -
group by  -
link      -
",
        );
    }
}
