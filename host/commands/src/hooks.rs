//! The two kinds of hooks: a webhook and a command. The crate `notify` decides what they get, and when.
//!
//! Invariants: the targets come only from this machine's config or command line. No message contains the path or query
//! of a webhook, or the arguments of a command.

mod command;
pub(crate) mod test_message;
mod webhook;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use command::CommandHook;
use config::NotifyConfig;
use notify::delivery::{DeliveryError, FailureKind, Message, Notifier};
use tokio::time::timeout;
use webhook::Webhook;

/// Time limit of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// A receiver of notifications.
pub enum Hook {
    /// An HTTP server.
    Webhook(Webhook),
    /// A program on this machine.
    Command(CommandHook),
}

impl Hook {
    /// The hooks of a config.
    pub fn all(config: &NotifyConfig) -> Vec<Self> {
        let webhook = config.webhook.clone().map(Webhook::new).map(Self::Webhook);
        webhook.into_iter().chain(CommandHook::new(&config.command, &config.folder).map(Self::Command)).collect()
    }

    const fn kind(&self) -> &'static str {
        match self {
            Self::Webhook(_) => "webhook",
            Self::Command(_) => "command",
        }
    }

    /// The file of its undelivered notifications. `state` is the file of the sender.
    pub(crate) fn queue_file(&self, state: &Path) -> PathBuf {
        state.with_extension(format!("{}.json", self.kind()))
    }

    /// Makes one attempt to deliver a message.
    pub async fn deliver(&self, message: &Message) -> Result<(), DeliveryError> {
        let attempt = match self {
            Self::Webhook(webhook) => timeout(ATTEMPT_TIMEOUT, Box::pin(webhook.post(message))).await,
            Self::Command(command) => timeout(ATTEMPT_TIMEOUT, command.run(message)).await,
        };

        let kind = if matches!(self, Self::Webhook(_)) { FailureKind::Unexplained } else { FailureKind::Temporary };
        attempt.map_err(|_| kind.error(format!("no result within {} s", ATTEMPT_TIMEOUT.as_secs())))?
    }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Webhook(webhook) => write!(f, "webhook {}", webhook.url),
            Self::Command(command) => write!(f, "command {}", command.0),
        }
    }
}

/// Starts the hooks of a config. What they have not accepted yet is stored beside `state`, the file of the sender.
pub fn start(config: &NotifyConfig, state: Option<&Path>) -> Notifier {
    let mut notifier = Notifier::new(config);
    for hook in Hook::all(config).into_iter().map(Arc::new) {
        let file = state.map(|state| hook.queue_file(state));
        notifier.add_hook(hook.kind(), hook.to_string(), file, move |message| {
            let hook = Arc::clone(&hook);
            async move { hook.deliver(&message).await }
        });
    }
    notifier
}

#[cfg(test)]
mod tests {
    use config::WebhookUrl;
    use notify::delivery::FailureKind::{Refused, Temporary, Unexplained, Unreachable};
    use notify::delivery::MAIL_BYTES;
    use notify::{Kind, Notification};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    fn message(text: &str) -> Message {
        Message { notifications: vec![Notification::new(Kind::Banned, 1, text)], ..Message::default() }
    }

    #[test]
    fn only_a_status_that_may_change_is_retried() {
        let result =
            |status: u16| webhook::check_status(&http::Response::builder().status(status).body("").unwrap().into());
        let kinds = [302, 404, 429, 503, 500].map(|status| result(status).unwrap_err().kind);

        assert!(result(204).is_ok());
        assert_eq!(kinds, [Refused, Refused, Temporary, Temporary, Unexplained]);
    }

    #[test]
    fn the_request_for_google_chat_has_only_the_text() {
        let webhook = Webhook::new(WebhookUrl::parse("https://chat.googleapis.com?key=1").unwrap());
        let request = webhook.request(&message("hello")).unwrap();
        assert_eq!(request.url().as_str(), "https://chat.googleapis.com/?key=1");
        assert_eq!(request.body().unwrap().as_bytes().unwrap(), br#"{"text":"pingward: hello"}"#);
    }

    #[tokio::test]
    async fn a_webhook_follows_no_redirect_and_no_error_has_its_url() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/secret?m={{{{.secret}}}}", listener.local_addr().unwrap());
        let hook = Hook::Webhook(Webhook::new(WebhookUrl::parse(&url).unwrap()));
        let message = message("hello");

        for (answer, kind, text) in [
            (
                "HTTP/1.1 307 -\r\nlocation: /secret/2\r\ncontent-length: 0\r\n\r\n",
                Refused,
                "redirects are not followed",
            ),
            ("HTTP/1.1 404 -\r\ncontent-length: 7\r\n\r\n/secret", Refused, "404"),
            ("SSH-2.0-secret\r\n\r\n", Unexplained, "no HTTP answer"),
            ("", Unexplained, "no HTTP answer"),
        ] {
            let server = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 4_096];
                let length = stream.read(&mut request).await.unwrap();
                assert!(request[..length].starts_with(b"POST /secret?m={{.secret}} HTTP/1.1\r\n"));
                stream.write_all(answer.as_bytes()).await.unwrap();
            };
            let error = tokio::join!(server, hook.deliver(&message)).1.unwrap_err();
            assert!(error.kind == kind && error.message.contains(text), "{error:?}");
            assert!(!error.message.contains("secret"), "{error:?}");
        }

        drop(listener);
        let error = hook.deliver(&message).await.unwrap_err();
        assert!(error.kind == Unreachable && !error.message.contains("secret"), "{error:?}");
    }

    #[tokio::test]
    async fn a_command_gets_the_message_as_data() {
        let folder = tempfile::tempdir().unwrap();
        let hook = |script| CommandHook::new(&["sh", "-c", script].map(String::from), folder.path()).unwrap();
        let message = message("$(echo a) `echo b` \"; echo c");
        hook("cat > input; printf %s \"$PINGWARD_TEXT\" > text").run(&message).await.unwrap();
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!((read("input"), read("text")), (format!("{}\n", message.to_json()), message.text(MAIL_BYTES)));

        let error = hook("exit 3").run(&message).await.unwrap_err();
        assert!(error.kind == Temporary && error.message.ends_with("status: 3"), "{error:?}");
    }
}
