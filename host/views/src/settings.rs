//! The settings in use, and the texts of the network's first page.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::json::non_empty;
use api::policies::Difference;
use api::settings::{PageView, SettingsNext, SettingsView, ValueInUse, VersionsNext, readable, value};
use kernel::base::limits::NOTICE_ROUNDS;
use kernel::{SettingKey, Settings, State};
use serde_json::Value;

/// Reads the page from the state.
pub fn page_view(state: &State) -> PageView {
    state.settings.page.as_ref().map_or_else(PageView::default, |page| PageView {
        title: non_empty(&page.title),
        text: non_empty(&page.text),
        notice: non_empty(&page.notice),
        notice_ms: (!page.notice.is_empty()).then_some(page.notice_ms),
        group_by: non_empty(&page.group_by),
        link: page.link.clone(),
    })
}

/// All such values among `settings`, with the validators of `state`.
pub fn values_in_use(settings: &Settings, state: &State) -> Vec<ValueInUse> {
    let mut all = Vec::new();

    // 0 asks for the least quorum, and without validators there is none.
    let validators = state.records.validators.set.len();
    if settings.quorum > 0 && validators > 0 {
        let used = state.quorum_with(settings.quorum) as u64;
        let why = format!("a quorum is more than two thirds of the validators, and at most all {validators}");
        all.push(value_in_use("records.quorum", settings.quorum, used, &why));
    }

    let used = settings.policy_limits().deadline_ms;
    all.push(value_in_use(
        "policy_limits.deadline_ms",
        settings.deadline_ms,
        used,
        "a policy gets at most half a round",
    ));

    if settings.notice_rounds > 0 {
        let used = settings.notice_rounds.max(NOTICE_ROUNDS);
        all.push(value_in_use("guardrails.notice_rounds", settings.notice_rounds, used, "no change applies sooner"));
    }

    all.retain(|value| value.used != value.set);
    all
}

fn value_in_use(key: &str, set: u64, used: u64, why: &str) -> ValueInUse {
    let text = format!("{key} is set to {set}, but the cluster uses {used}: {why}");
    ValueInUse { key: key.into(), set, used, text }
}

/// Reads the settings from the state.
pub fn settings_view(state: &State) -> SettingsView {
    let active = &state.settings.active;
    let settings = values(active);
    let next = state.settings.next.as_ref().map(|(round, next)| {
        let mut changed = values(next);
        changed.retain(|key, value| settings.get(key) != Some(value));
        SettingsNext { round: round.0, settings: changed, diff: Difference::of_settings(active, next) }
    });

    let versions = state.settings.versions_next.as_ref();
    let next_versions =
        versions.map(|(round, range)| VersionsNext { round: round.0, accept_versions: range.to_string() });

    let in_words = |key: &SettingKey| Some((key.name.into(), readable(key.name, active.number(key.name)?, active)?));
    let readable = Settings::KEYS.iter().filter_map(in_words).collect();

    let in_use = values_in_use(active, state);
    SettingsView { version: state.settings.version, settings, readable, in_use, next, next_versions }
}

fn values(settings: &Settings) -> BTreeMap<Cow<'static, str>, Value> {
    settings.entries().into_iter().map(|(key, text)| (key.into(), value(key, &text))).collect()
}
