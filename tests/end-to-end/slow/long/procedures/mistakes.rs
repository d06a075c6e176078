//! Commands that an operator types by mistake. Each must be refused, or be harmless.

use std::fs;

use cluster::kit::{Site, get, run_err};

use super::operator::{EXPORT, Operator, Step};

#[derive(Clone, Copy, Debug)]
pub enum Mistake {
    /// Restores a super on a new machine, although its group works.
    RestoreBesideTheGroup,
    RejoinWithoutRestore,
    /// Restores on a validator and on a running super, and imports on a super.
    WrongMachine,
    /// Imports records that are not lost, twice.
    NeedlessImports,
    AcceptNoLoss,
}

impl Mistake {
    pub fn make(self, operator: &mut Operator) {
        let first = operator.supers[0].clone();
        let backup = operator.any_backup();
        let validator = operator.full_validator();
        let incarnation = || get(&first.api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
        let before = incarnation();

        match self {
            Self::RestoreBesideTheGroup => {
                let spare = Site::of_super(&operator.folder, "spare", 1_000, "");
                fs::copy(first.folder.join("node.key"), spare.folder.join("node.key")).unwrap();

                let (_, error) = run_err(&spare.folder, &["cluster", "restore", &backup, "--no-previous"]);
                assert!(error.contains("--force"), "{error}");
            }
            Self::RejoinWithoutRestore => {
                let last = operator.supers.last().unwrap();
                operator.running.pop().unwrap().stop();
                run_err(&last.folder, &["cluster", "rejoin"]);
                operator.running.push(last.start());
            }
            Self::WrongMachine => {
                operator.take(Step::Export);
                run_err(&validator.folder, &["cluster", "restore", &backup, "--replace"]);
                run_err(&first.folder, &["cluster", "restore", &backup, "--replace"]);
                run_err(&first.folder, &["record", "import", EXPORT]);
            }
            Self::NeedlessImports => {
                operator.take(Step::Export);
                for _ in 0..2 {
                    validator.run_ok(&["record", "import", EXPORT]);
                }
            }
            Self::AcceptNoLoss => {
                first.run_ok(&["record", "accept-loss", "--reason", "by mistake"]);
            }
        }

        assert_eq!(incarnation(), before);
    }
}
