//! What differs between the programs that offer these commands.

use config::{Config, PolicySource, Role};
use futures_util::future::BoxFuture;
use kernel::Settings;
use kernel::model::policies::Slot;
use server::Options;

use crate::failure::Failure;
use crate::version::Build;

/// A program's name, and the nodes that it can run.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    pub name: &'static str,
    pub build: Build,
    /// The roles that `run_node` can run. `init`, `join` and `run` reject other roles before they write anything.
    pub roles: &'static [Role],
    /// Runs a node until a signal stops it. The logs and the runtime are already started.
    pub run_node: fn(Config, Options) -> BoxFuture<'static, anyhow::Result<()>>,
    /// `None` in a program without the engine for policies.
    pub check_policy: Option<PolicyCheck>,
}

/// Checks whether nodes would accept the policy that a super's config names for a slot.
pub type PolicyCheck = fn(Slot, &PolicySource, &Settings) -> Result<(), Failure>;

impl Program {
    pub(crate) fn require_role(&self, role: Role) -> Result<(), Failure> {
        if self.roles.contains(&role) { Ok(()) } else { Err(self.unsupported_role(role)) }
    }

    pub(crate) fn unsupported_role(&self, role: Role) -> Failure {
        let message = format!("{} cannot run a {role} node", self.name);
        Failure::new(message, "use the program `pingward`, which runs every role")
    }
}
