//! The cluster's settings, and the texts of its first page.

mod page;
mod values;

use crate::operation::operations;

pub use page::*;
pub use values::*;

operations! {
    /// Returns the active settings, and the scheduled changes.
    Settings = get "/v1/settings", Read => 200 SettingsView,
        "settings" in "read"
        [params(("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since"))],
        304 "nothing changed since the read with this tag";

    /// Changes settings, either all or none.
    ///
    /// They apply two rounds after the last settled one. A narrower range of accepted versions waits for
    /// `guardrails.notice_rounds`; a wider one applies immediately. A shorter interval ends the current round early.
    SetSettings = put "/v1/settings", Admin, SetBody => 202 SettingsChanged,
        "set" in "operator";

    /// Returns the old and new values of a change of settings, and its effects on members, without changing anything.
    PreviewSettings = post "/v1/settings/preview", Admin, SetBody => 200 SettingsPreview,
        "preview" in "operator"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a preview changes nothing"))];

    /// Lists the meaning, unit, bounds and default of the settings.
    SettingKeys = get "/v1/settings/keys", Read => 200 SettingKeys,
        "setting_keys" in "read";

    /// Returns the title, the text and the notice that the first page shows to visitors.
    Page = get "/v1/page", Read => 200 PageView,
        "page" in "read";

    /// Changes the texts of the first page. They are plain text, and apply at once.
    SetPage = put "/v1/page", Operator, PageBody => 200 PageView,
        "set_page" in "operator";
}
