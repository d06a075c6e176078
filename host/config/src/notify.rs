//! The section `notify`: the hooks that receive a node's notifications.

use std::fmt;
use std::path::PathBuf;

use http::Uri;
use kernel::base::text::trim_copied;
use serde::{Deserialize, Serialize};

/// The hooks of a node, and the notifications that they receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NotifyConfig {
    /// The URL that notifications are posted to.
    pub webhook: Option<WebhookUrl>,
    /// A program and its arguments; empty = no command hook.
    pub command: Vec<String>,
    /// The folder in which the command runs; empty = the current one.
    pub folder: PathBuf,
    /// Names of the kinds to send; empty = all.
    pub kinds: Vec<String>,
    pub audience: Audience,
}

kernel::named_enum! {
    /// Who reads what the hooks get.
    #[derive(Default)]
    pub enum Audience {
        /// They get each notification at once, if need be in a message without a text.
        #[default]
        Programs = "programs",
        /// They get only messages with a text.
        People = "people",
    }
}

impl NotifyConfig {
    /// Whether notifications of this kind are sent.
    pub fn wants(&self, kind: Kind) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind.name())
    }
}

/// The URL of a webhook. Its path and query are a secret, so `Display` and `Debug` leave them out.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookUrl(Uri);

/// Why a text is not the URL of a webhook. The message says how to fix the text, and never contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WebhookUrlError {
    #[error("write a URL that begins with https:// or http://, without spaces")]
    NotHttp,
    #[error("a URL with user and password is not supported: put a token in its path or query, or use a command")]
    HasCredentials,
    #[error("the port is a number, 1 to 65535")]
    InvalidPort,
}

impl WebhookUrl {
    /// Reads a URL.
    pub fn parse(text: &str) -> Result<Self, WebhookUrlError> {
        let uri: Uri = trim_copied(text).parse().map_err(|_| WebhookUrlError::NotHttp)?;
        let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
        let authority = uri
            .authority()
            .filter(|authority| is_http && !authority.host().is_empty())
            .ok_or(WebhookUrlError::NotHttp)?;

        if authority.as_str().contains('@') {
            return Err(WebhookUrlError::HasCredentials);
        }
        if authority.as_str() != authority.host() && authority.port_u16().is_none_or(|port| port == 0) {
            return Err(WebhookUrlError::InvalidPort);
        }

        Ok(Self(uri))
    }

    /// The complete URL, which must not appear in any message.
    pub const fn expose(&self) -> &Uri {
        &self.0
    }
}

impl fmt::Display for WebhookUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let authority = self.0.authority().map_or("", |authority| authority.as_str());
        write!(f, "{}://{authority}/***", self.0.scheme_str().unwrap_or_default())
    }
}

impl fmt::Debug for WebhookUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the kinds are {}", Kind::NAMES.join(", "))]
pub(super) struct UnknownKind;

/// Checks the name of a kind of notification.
pub(super) fn parse_kind(text: &str) -> Result<String, UnknownKind> {
    if Kind::NAMES.contains(&text) { Ok(text.into()) } else { Err(UnknownKind) }
}

/// A line of the config file for an error message, which may be logged. If the line can contain a secret of a hook
/// or of the health command, its value is masked. Columns stay the same. `before` is the text of the file up to the
/// error.
pub(super) fn hide_secrets(line: &str, before: &str) -> String {
    let section = before.lines().rfind(|line| line.trim_start().starts_with('[')).unwrap_or_default();
    let (key, value) = line.split_at(line.find(['=', ':', '"', '\'']).unwrap_or(0));
    let is_about_hooks = section.contains("notif") || key.contains("notif") || line.contains("hook");

    // The list of a command can have several lines. Only its first line begins with a letter.
    let last_key = before.lines().rfind(|line| line.trim_start().starts_with(char::is_alphabetic)).unwrap_or_default();
    let is_command = key.contains("command") || key.trim().is_empty() && last_key.contains("command");

    if !(is_about_hooks || is_command)
        || ["kinds", "audience"].contains(&key.trim())
        || !line.contains(['/', '=', '"', '\''])
    {
        return line.into();
    }

    key.chars().chain(value.chars().map(|c| if c.is_alphanumeric() { '*' } else { c })).collect()
}

kernel::named_enum! {
    /// What a notification reports.
    #[derive(PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Kind {
        /// A node has an outage of more than one round.
        Down = "down",
        /// That node serves again.
        Up = "up",
        /// That node has left the network instead.
        Gone = "gone",
        /// A node has a new warning, such as the early warning of a ban.
        Warning = "warning",
        /// That warning has ended.
        Cleared = "cleared",
        /// A node's standing became `warned`.
        Warned = "warned",
        /// A node was suspended.
        Suspended = "suspended",
        /// A node was banned.
        Banned = "banned",
        /// A node is back in good standing, or on probation.
        Recovered = "recovered",
        /// A node has had no contact with the supers for some time.
        Offline = "offline",
        /// A node that was offline is back.
        Online = "online",
        /// An owner objected to a ban or suspension.
        Objection = "objection",
        /// An operator answered an objection.
        Answer = "answer",
        /// An owner declared or ended maintenance.
        Maintenance = "maintenance",
        /// An owner retired a node.
        Retired = "retired",
        /// A problem of the cluster or of the sender began.
        Alert = "alert",
        /// Such a problem ended.
        Resolved = "resolved",
        /// A person tests the hooks.
        Test = "test",
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::{Config, ConfigError, parse};

    fn config(lines: &str) -> Result<Config, ConfigError> {
        parse(Path::new("a/node.toml"), &format!("[node]\nrole = \"follower\"\n[notify]\n{lines}"), &[])
    }

    #[test]
    fn no_message_shows_the_path_of_a_webhook() {
        let valid = config("webhook = \"https://chat.example/SECRET?key=SECRET\"").unwrap();
        assert!(!format!("{valid:?}").contains("SECRET"));
        assert_eq!(valid.notify.webhook.unwrap().to_string(), "https://chat.example/***");

        for (line, expected) in [
            ("webhook = \"chat.example/SECRET\"", "begins with https://"),
            ("webhook = \"https://chat.example:99999/SECRET\"", "the port"),
            ("webhook = \"https://me:SECRET@chat.example\"", "user and password"),
            ("webhook = \"https://chat.example/SECRET", "not TOML"),
            ("url = \"https://chat.example/SECRET\"", "there is no key `url`"),
            ("command = \"curl https://chat.example/SECRET\"", "a program and its arguments"),
            ("command = [\"curl\",\n\"-H\" \"Bearer SECRET\"]", "not TOML"),
            ("kinds = [\"ban\"]", "suspended, banned"),
        ] {
            let message = config(line).unwrap_err().to_string();
            assert!(message.contains(expected) && !message.contains("SECRET"), "{message}");
        }
    }
}
