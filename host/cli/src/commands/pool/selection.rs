//! The filters that a super applies to the pool.

use clap::Args;
use commands::client::{is_bad_request, query_text};
use commands::failure::Failure;
use kernel::members::labels::LabelFilter;

#[derive(Clone, Debug, Default, Args)]
pub struct Selection {
    /// List only members of this class
    #[arg(long, value_name = "N")]
    pub class: Option<u32>,
    /// List only members with this label; repeatable, and a member must have all
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<LabelFilter>,
}

impl Selection {
    pub fn route(&self) -> String {
        let class = self.class.map(|class| format!("class={class}"));
        let labels = (!self.labels.is_empty()).then(|| format!("label={}", query_text(&self.labels_text(";"))));
        let query: Vec<String> = class.into_iter().chain(labels).collect();
        if query.is_empty() { "/v1/pool".into() } else { format!("/v1/pool?{}", query.join("&")) }
    }

    /// The words that follow "member", such as ` of class 2 with country=DE`.
    pub fn text(&self) -> String {
        let class = self.class.map(|class| format!(" of class {class}")).unwrap_or_default();
        if self.labels.is_empty() { class } else { format!("{class} with {}", self.labels_text(" and ")) }
    }

    /// Names the cause if a super of an earlier release has refused the route.
    pub fn explain(failure: Failure) -> Failure {
        if !is_bad_request(&failure) || !failure.message.contains("unknown field `label`") {
            return failure;
        }
        let hint = Some("upgrade the supers, or leave out --label".into());
        Failure { message: "this super's release has no labels".into(), hint, ..failure }
    }

    fn labels_text(&self, separator: &str) -> String {
        self.labels.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
    }
}
