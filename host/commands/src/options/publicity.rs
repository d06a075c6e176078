//! The option that overrules a super which takes something for a secret.

use clap::Args;

/// It is apart from `--yes`, which scripts and timers always give.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct PublicityOptions {
    /// Publish a URL or a check's header although it seems to contain a key or a credential
    #[arg(long)]
    pub declare_public: bool,
}
