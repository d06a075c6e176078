//! The filters that a super applies to the pool.

use clap::Args;
use commands::client::query_text;
use kernel::members::labels::LabelFilter;

#[derive(Clone, Debug, Default, Args)]
pub struct Selection {
    /// List only nodes of this class
    #[arg(long, value_name = "N")]
    pub class: Option<u32>,
    /// List only nodes with this label; repeatable, and a node must have all
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<LabelFilter>,
}

impl Selection {
    pub fn route(&self) -> String {
        let class = self.class.map(|class| format!("class={class}"));
        let labels = LabelFilter::parameter(&self.labels).map(|labels| format!("label={}", query_text(&labels)));
        let query: Vec<String> = class.into_iter().chain(labels).collect();
        if query.is_empty() { "/v1/pool".into() } else { format!("/v1/pool?{}", query.join("&")) }
    }

    /// The words that follow "member", such as ` of class 2 with country=DE`.
    pub fn text(&self) -> String {
        let class = self.class.map(|class| format!(" of class {class}")).unwrap_or_default();
        let labels: Vec<_> = self.labels.iter().map(ToString::to_string).collect();
        if labels.is_empty() { class } else { format!("{class} with {}", labels.join(" and ")) }
    }
}
