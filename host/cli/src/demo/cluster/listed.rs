//! The demo's listed members: mirrors that run no follower.

use api::problem::Problem;
use kernel::rules::members::list::key_of;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::{AuthMethod, Command, NodeId, Operate, Operation};

use super::{Cluster, LOOPBACK};
use crate::demo::Options;
use crate::failure::Failure;

/// The list is not `default`, so that a user's own `nodes sync` leaves it alone.
const LIST: &str = "demo";
pub(super) const LABEL: &str = "country";
const COUNTRIES: [&str; 3] = ["DE", "FR", "DE"];

/// A mirror of the demo's list.
pub(super) struct ListedMirror {
    pub(super) name: String,
    pub(super) node: NodeId,
}

impl Cluster {
    /// Starts the listed mirrors, and makes the list equal to them. A data folder may have the list of an earlier run.
    pub async fn start_listed(&mut self, options: &Options) -> Result<(), Failure> {
        let mut rows = Vec::new();
        for (number, country) in (1..=options.listed).zip(COUNTRIES.into_iter().cycle()) {
            let name = format!("mirror-{number}");
            let node = key_of(LIST, &name);
            let earlier_port =
                self.read(|state| Some(state.members.get(&node)?.profile.approved_endpoint()?.service.port));
            let mirror = self.start_mirror(earlier_port.flatten()).await?;

            let url = format!("http://{LOOPBACK}:{}/", mirror.port());
            let labels = vec![(LABEL.into(), country.into())];
            rows.push(InputRow { url, id: Some(name.clone()), labels });
            self.mirrors.insert(node, mirror);
            self.listed.push(ListedMirror { name, node });
        }

        let read = self.read(|state| state.plan_sync(LIST, prepare(&rows)).map(|plan| state.sync_operation(&plan)));
        let operation = read.ok_or_else(|| self.no_super_runs())?;
        if let Some(operation) = operation.map_err(|rejection| cannot_set_up(&Problem::from(rejection).detail))? {
            self.set_up(operation).await?;
        }
        Ok(())
    }

    pub(super) async fn set_up(&self, operation: Operation) -> Result<(), Failure> {
        let group = self.group().ok_or_else(|| self.no_super_runs())?;
        let by = AuthMethod::Console;
        let reason = "the demo's setup".into();
        let operate = Operate { by, reason, now_ms: group.now_ms(), operation, author: None };

        let reply =
            group.propose(Command::Operate(operate)).await.map_err(|error| cannot_set_up(&error.to_string()))?;
        reply.map(drop).map_err(|rejection| cannot_set_up(&Problem::from(rejection).detail))
    }

    pub(super) fn is_listed(&self, name: &str) -> bool {
        self.listed.iter().any(|listed| listed.name == name)
    }
}

fn cannot_set_up(why: &str) -> Failure {
    Failure::new(format!("the demo cannot set up its list and its page: {why}"), "start the demo again")
}
