//! The alert about this super's own [link](kernel::round::link). It follows from this super's walks, because the settled
//! rounds do not show a bad link while other supers reach the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::view::{Alert, AlertCode};
use kernel::round::link::{Doubts, Path, PathState};
use parking_lot::Mutex;

use super::Findings;
use crate::checks::health::LASTING_ROUNDS;

/// Rounds in a row without a doubt that end the alert. A bad link does not cause a silence in every round.
const QUIET_ROUNDS: u32 = 3;

/// The paths that were in doubt lately. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct LinkWatch(Arc<Mutex<Link>>);

#[derive(Debug, Default)]
struct Link {
    paths: BTreeMap<Path, Trouble>,
    /// The rounds that this process has walked.
    rounds: u32,
}

#[derive(Clone, Copy, Debug)]
struct Trouble {
    state: PathState,
    doubted_rounds: u32,
    quiet_rounds: u32,
}

impl LinkWatch {
    pub(crate) fn note_round(&self, doubts: &Doubts) {
        let mut link = self.0.lock();
        link.rounds = link.rounds.saturating_add(1);

        let paths = &mut link.paths;
        paths.values_mut().for_each(|trouble| trouble.quiet_rounds += 1);
        for (path, state) in doubts.iter() {
            let doubted_rounds = paths.get(&path).map_or(1, |before| before.doubted_rounds.saturating_add(1));
            paths.insert(path, Trouble { state, doubted_rounds, quiet_rounds: 0 });
        }
        paths.retain(|_, trouble| trouble.quiet_rounds < QUIET_ROUNDS);
    }

    pub(super) fn findings(&self) -> Findings {
        let link = self.0.lock();
        let mut findings = Findings::default();
        findings.rule_out_others(AlertCode::LinkDoubted, link.rounds >= QUIET_ROUNDS);

        for (path, trouble) in &link.paths {
            let alert = alert(*path, trouble.state);
            if trouble.doubted_rounds >= LASTING_ROUNDS {
                findings.push(alert);
            } else {
                findings.note_unknown(AlertCode::LinkDoubted, alert.about);
            }
        }
        findings
    }
}

fn alert(path: Path, state: PathState) -> Alert {
    let name = match path {
        Path::Ipv4 => "IPv4",
        Path::Ipv6 => "IPv6",
        Path::Names => "DNS",
    };

    let (summary, suspects) = if path == Path::Names {
        ("this super fails to resolve the names of nodes that were working".into(), "resolver")
    } else if state == PathState::Lossy {
        (format!("this super loses many packets over {name}"), "uplink")
    } else {
        (
            format!("most nodes that this super reaches over {name} were silent at the same time"),
            "address, routes and uplink",
        )
    };

    let hint = format!(
        "check this super's {suspects}. Meanwhile these failures give no strike, for at most a week. If the nodes are \
         really down, run `pingward rounds accept`"
    );
    AlertCode::LinkDoubted.alert(summary, hint).about(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_doubts_raise_one_alert_that_outlasts_short_pauses() {
        let watch = LinkWatch::default();
        let alerts = "x---x-x--x---".chars().map(|letter| {
            let mut doubts = Doubts::default();
            if letter == 'x' {
                doubts.add(Path::Ipv6, PathState::Silent);
            }
            watch.note_round(&doubts);
            watch.findings().alerts().len().to_string()
        });
        assert_eq!(alerts.collect::<String>(), "0000001111110");
    }
}
