//! Runs that must fail, because a rule is left out or a bug is planted, and seeds with rare cases. `cargo test` does not
//! run them; `.ci/run slow` does.

use kernel::model::rounds::ExcuseKind;
use sim::{Options, PlantedBug, S, Scenario, Script, run_seed};

#[test]
fn every_excuse_has_a_scenario_that_needs_it() {
    let failovers = Options { scenario: Scenario::Failovers, length_us: 40 * S, ..Options::default() };
    for kind in ExcuseKind::ALL {
        let (options, seed, expected) = match kind {
            ExcuseKind::NoResult => (Options::scripted(Script::BlindSupers, 3, 1), 2, "was up, and is down"),
            ExcuseKind::Leaving => (Options::scripted(Script::FullSupers, 4, 1), 0, "said goodbye, and counts as down"),
            ExcuseKind::Reconnecting => (failovers, 0, "was up, and is down"),
            ExcuseKind::CutOff => (Options::scripted(Script::LostFamily, 5, 1), 0, "was up, and is down"),
            ExcuseKind::Outage => (Options::scripted(Script::Goodbyes, 4, 3), 2, "said goodbye, and counts as down"),
            ExcuseKind::OtherSuper => (Options::scripted(Script::TwoFamilies, 8, 3), 0, "was up, and is down"),
            ExcuseKind::CommonCause => (Options::scripted(Script::StoppingOrigin, 3, 1), 0, "was up, and is down"),
            ExcuseKind::Patience => (Options::scripted(Script::ShortOutages, 3, 1), 0, "was up, and is down"),
            ExcuseKind::NeverPassed => (Options::scripted(Script::NewList, 2, 1), 0, "is not suspended"),
            // The guard and the ban policy give these, so the merge cannot leave them out.
            ExcuseKind::SuspectRound | ExcuseKind::Maintenance => continue,
        };
        assert_eq!(run_seed(seed, options).violation, None, "with {kind}");
        let violation = run_seed(seed, Options { without: Some(kind), ..options }).violation.unwrap_or_default();
        assert!(violation.contains(expected), "without {kind}: {violation}");
    }
}

#[test]
fn a_lost_disk_needs_the_abstention_a_current_state_and_a_new_attempt() {
    for (bug, expected) in [
        (PlantedBug::NoAbstention, "signs two roots"),
        (PlantedBug::LocalRead, "signs two roots"),
        (PlantedBug::NoRenewal, "is not sealed"),
    ] {
        let options = Options { scenario: Scenario::Validators, bug, ..Options::default() };
        let violation = (0..4).find_map(|seed| run_seed(seed, options).violation).unwrap_or_default();
        assert!(violation.contains(expected), "{bug:?}: {violation}");
    }
}

#[test]
fn rare_cases_of_the_scripts_keep_all_invariants() {
    // All places move in one round; a member is displaced just after its other super has died.
    for (script, seed) in [(Script::TwoFamilies, 21), (Script::FullSupers, 29)] {
        let options = Options { scenario: Scenario::Scripted(script), ..Options::default() };
        assert_eq!(run_seed(seed, options).violation, None, "{script:?}");
    }
}

/// `cargo test` plants other bugs for the oracle, and `.ci/run simulations` has distant supers.
mod long {
    use super::*;

    #[test]
    fn the_oracle_detects_an_endless_excuse_and_an_excused_member_that_is_shown_as_up() {
        for (bug, expected) in
            [(PlantedBug::EndlessExcuse, "got no strike"), (PlantedBug::ExcusedAsUp, "did not serve")]
        {
            let violation = run_seed(0, Options { bug, ..Options::scripted(Script::LoneFault, 3, 1) })
                .violation
                .unwrap_or_default();
            assert!(violation.contains(expected), "{bug:?}: {violation}");
            let options = Options { bug, listed: 3, ..Options::scripted(Script::NewList, 2, 1) };
            let violation = run_seed(0, options).violation.unwrap_or_default();
            assert!(violation.contains(expected) && violation.contains("listed member"), "{bug:?}: {violation}");
        }
    }

    #[test]
    fn the_oracle_detects_the_faults_of_feature_level_5() {
        for (script, fault) in [
            (Script::BlindSupers, "failed and passed nowhere, but is in the pool"),
            (Script::TwoFamilies, "works, but is not in the pool"),
            (Script::StoppingOrigin, "kept up with the stopped origin, but is not in the pool"),
        ] {
            let options =
                Options { scenario: Scenario::Scripted(script), bug: PlantedBug::LevelFive, ..Options::default() };
            let mut violations = (0..4).filter_map(|seed| run_seed(seed, options).violation);
            assert!(violations.any(|violation| violation.contains(fault)), "{script:?}");
        }
    }

    #[test]
    fn the_oracle_detects_the_broken_promises_of_feature_level_12() {
        let options = Options { scenario: Scenario::Shipped, bug: PlantedBug::LevelTwelve, ..Options::default() };
        let violation = run_seed(2, options).violation.unwrap_or_default();
        for promise in ["HoldStopsPolicy", "GoodMirrorsGetTraffic"] {
            assert!(violation.contains(promise), "{promise}: {violation}");
        }
    }

    #[test]
    fn the_oracle_detects_a_deliberate_bug() {
        let options = Options { bug: PlantedBug::SettledTwice, ..Options::default() };
        let mut violations = (0..10).filter_map(|seed| run_seed(seed, options).violation);
        assert!(violations.any(|violation| violation.contains("has a wrong state at entry")));
    }

    #[test]
    fn distant_supers_replace_their_leader_in_time_and_old_ones_cannot_harm_a_restore() {
        for seed in 0..6 {
            let run = run_seed(seed, Options { scenario: Scenario::Continents, ..Options::default() });
            assert_eq!(run.violation, None, "sim --continents --seed {seed}");
            assert_eq!((run.counts["failovers"], run.counts["restores"]), (5, 1));
        }
    }
}
