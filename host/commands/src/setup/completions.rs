//! `completions`: prints completions for a shell.

use clap::Args;
use clap_complete::Shell;

use crate::failure::Failure;
use crate::text::print;

/// Print completions for a shell
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward completions bash > /etc/bash_completion.d/pingward
  pingward completions zsh > ~/.zfunc/_pingward
  pingward completions fish > ~/.config/fish/completions/pingward.fish")]
pub struct Completions {
    /// The shell
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub fn run(self, command: &mut clap::Command) -> Result<(), Failure> {
        let name = command.get_name().to_owned();
        let mut text = Vec::new();
        clap_complete::generate(self.shell, command, name, &mut text);
        print(&String::from_utf8_lossy(&text))
    }
}
