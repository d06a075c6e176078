//! The texts of the network's first page as JSON.

use kernel::model::settings::page::PageChange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the first page tells visitors. All texts are plain text, and null if they are not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PageView {
    /// The network's own name, at most 80 characters.
    pub title: Option<String>,
    /// An introduction, at most 1,000 characters. It may have line breaks.
    pub text: Option<String>,
    /// A current announcement, at most 500 characters. It may have line breaks.
    pub notice: Option<String>,
    /// When the notice was last changed, ms since 1970.
    pub notice_ms: Option<u64>,
    /// The key of the label by which the page groups nodes, such as `country`.
    pub group_by: Option<String>,
    /// The HTTP or HTTPS URL of the project's site, at most 200 characters.
    pub link: Option<String>,
}

/// A change of the first page. A field that is left out stays, and an empty text clears it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PageBody {
    /// The network's own name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// An introduction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// A current announcement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
    /// The key of the label by which the page groups nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_by: Option<String>,
    /// The URL of the project's site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

impl PageBody {
    /// The change, and its reason.
    pub fn into_change(self) -> (PageChange, String) {
        let Self { title, text, notice, group_by, link, reason } = self;
        (PageChange { title, text, notice, group_by, link }, reason)
    }
}
