//! Removed nodes leave a file that keeps the candidates of the pool.

use api::checks::{EndpointOrigin, PoolCandidate};

use super::*;

const FORMATS: [FileFormat; 4] = [FileFormat::Nginx, FileFormat::Haproxy, FileFormat::Hosts, FileFormat::Urls];
const APPROVED: EndpointOrigin = EndpointOrigin { approved: true, round: 3 };

/// All other nodes are removed.
fn pool(passing: &[u8], candidates: &[u8]) -> PoolView {
    let entries = passing.iter().map(|n| PoolEntryView { origin: APPROVED, ..entry(*n, &format!("192.0.2.{n}")) });
    let candidates =
        candidates.iter().map(|n| PoolCandidate { node: key(*n), origin: APPROVED, pending: false }).collect();
    PoolView {
        scope: Some("ours".into()),
        candidates: Some(candidates),
        ..view(PoolState::Current, &entries.collect::<Vec<_>>())
    }
}

struct Cron {
    folder: tempfile::TempDir,
    format: FileFormat,
    min: usize,
}

impl Cron {
    /// Begins with a file that has exactly `--min` nodes.
    fn new(format: FileFormat, first: PoolView) -> Self {
        let cron = Self { folder: tempfile::tempdir().unwrap(), format, min: first.entries.len() };
        assert_eq!(cron.run(first).1, None);
        cron
    }

    /// Each run has a new publisher, which knows only the file.
    fn publisher(&self) -> Publisher {
        Publisher { layout: layout(self.format), min: self.min, ..publisher(self.folder.path(), "true") }
    }

    fn text(&self) -> String {
        self.publisher().file().unwrap().read().unwrap().unwrap()
    }

    /// Returns the nodes in the file, and why its list is old.
    fn run(&self, pool: PoolView) -> (Vec<u8>, Option<Obstacle>) {
        let obstacle = self.publisher().update(Ok(Arc::new(pool))).err().map(|(obstacle, _)| obstacle);
        let text = self.text();
        assert_eq!(text.contains("# This list is old"), obstacle.is_some(), "{text}");
        ((1..=9).filter(|n| text.contains(&format!("192.0.2.{n}"))).collect(), obstacle)
    }
}

#[test]
fn below_the_minimum_removed_nodes_leave_and_candidates_stay() {
    for format in FORMATS {
        let cron = Cron::new(format, pool(&[1, 2, 3, 4, 5, 6], &[]));
        let too_few = Some(Obstacle::TooFew);
        assert_eq!(cron.run(pool(&[], &[1, 2, 3, 4, 5, 6])), (vec![1, 2, 3, 4, 5, 6], too_few));
        assert_eq!(cron.run(pool(&[1], &[3, 6])), (vec![1, 3, 6], too_few));
        assert_eq!(cron.run(pool(&[], &[3])), (vec![3], too_few));
        assert_eq!(cron.run(pool(&[], &[])), (vec![], None));

        // The minimum must not keep a file empty, and protects the node that has returned.
        assert_eq!(cron.run(pool(&[2], &[])), (vec![2], None));
        assert_eq!(cron.run(pool(&[], &[2])), (vec![2], too_few));
    }
}

#[tokio::test]
async fn a_removal_while_checks_are_off_leaves_a_valid_file_and_causes_one_reload() {
    for format in FORMATS {
        let cron = Cron::new(format, pool(&[1, 2], &[]));
        assert_eq!(cron.publisher().reload().await, Ok(true));

        for (left, reloads) in [(vec![1, 2], false), (vec![2], true), (vec![2], false), (vec![], true), (vec![], false)]
        {
            let expected = lines(&layout(format), &pool(&left, &[]).entries);
            assert_eq!(cron.run(PoolView { state: PoolState::Off, ..pool(&[], &left) }).1, Some(Obstacle::ChecksOff));
            assert_eq!(sorted(&cron.text()), sorted(&expected));
            assert_eq!(cron.publisher().reload().await, Ok(reloads));
        }
    }
}

#[test]
fn an_endpoint_leaves_if_an_operator_has_withdrawn_or_replaced_it() {
    for (was_approved, approved, stays) in
        [(true, true, false), (true, false, false), (false, true, false), (false, false, true)]
    {
        let mut first = pool(&[1], &[]);
        first.entries[0].origin.approved = was_approved;
        let moved = PoolCandidate { node: key(1), origin: EndpointOrigin { approved, round: 8 }, pending: false };
        let (nodes, _) =
            Cron::new(FileFormat::Urls, first).run(PoolView { candidates: Some(vec![moved]), ..pool(&[], &[]) });
        assert_eq!(nodes == [1], stays, "{was_approved} {approved}");
    }
}

#[test]
fn after_a_restore_a_removed_node_leaves_but_one_that_is_newer_than_the_backup_stays() {
    let mut first = pool(&[1, 2, 3], &[]);
    first.entries[2].origin.round = 8;
    let old = Some(OldPoolView::new(kernel::RoundId(7), 0, OldReason::Restored));
    let restored = PoolView { state: PoolState::Stale, old, ..pool(&[1, 4], &[]) };
    assert_eq!(Cron::new(FileFormat::Nginx, first).run(restored).0, [1, 3]);
}

#[test]
fn another_or_a_missing_scope_removes_nothing() {
    for scope in [Some("other"), None] {
        let other = |passing: &[u8]| PoolView { scope: scope.map(Into::into), ..pool(passing, &[]) };
        let kept = (vec![1], Some(Obstacle::TooFew));
        assert_eq!(Cron::new(FileFormat::Urls, pool(&[1], &[])).run(other(&[])), kept);
        assert_eq!(Cron::new(FileFormat::Urls, other(&[1])).run(pool(&[], &[])), kept);
    }
}

#[test]
fn a_replaced_endpoint_stays_while_the_new_one_awaits_its_check() {
    let cron = Cron::new(FileFormat::Urls, pool(&[1], &[]));
    for (pending, nodes) in [(true, vec![1]), (false, vec![])] {
        let moved = PoolCandidate { node: key(1), origin: EndpointOrigin { round: 8, ..APPROVED }, pending };
        assert_eq!(cron.run(PoolView { candidates: Some(vec![moved]), ..pool(&[], &[]) }).0, nodes);
    }
}
