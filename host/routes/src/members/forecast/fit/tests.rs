use kernel::Settings;
use kernel::base::random::Random;

use super::*;

/// Fits a month of 100 members. `is_down` gets the member and the age of the hour.
fn fit_month(mut is_down: impl FnMut(u64, u64) -> bool) -> Result<ForecastFit, FitError> {
    let timelines = (0..100).map(|member| Timeline {
        rate: FailureRate::default(),
        hours: (0..KEPT_HOURS).map(|age| if is_down(member, age) { Presence::Down } else { Presence::Up }).collect(),
    });
    fit(timelines.collect(), 576, Prior::of(&Settings::default()))
}

#[test]
fn the_common_failure_rate_of_equal_members_is_learned() {
    let mut random = Random::new(1);
    let fit = fit_month(|_, _| random.next_u64().is_multiple_of(100)).unwrap();

    let failures = fit.learned.prior_failures_milli;
    let hours = fit.learned.prior_hours_milli;
    assert!((80..125).contains(&(hours / failures)) && hours > 200_000 && fit.recommended, "{fit:?}");
    assert!(fit.learned.horizons.iter().all(|score| score.skill_percent < Some(1.0)), "chance cannot be foreseen");
}

#[test]
fn a_member_that_fails_every_other_hour_has_all_failures() {
    let fit = fit_month(|member, age| member == 0 && age % 2 == 0).unwrap();
    assert_eq!((fit.fitted_hours, fit.scored_hours), (352, 176));
    let score = &fit.current.horizons[1];
    assert_eq!(score.forecasts, 99 * 176 + 88);
    assert_eq!((score.top_right_percent, score.top_caught_percent), (Some(50.0), Some(100.0)));
    assert!(score.skill_percent > Some(99.0), "{score:?}");
}

#[test]
fn failures_in_the_scored_hours_are_not_learned_from() {
    let error = fit_month(|_, age| age < 200 && age % 2 == 1).unwrap_err();
    assert_eq!(error.to_string(), "the 352 hours to learn from have 0 failures; learning needs 20");
}

#[test]
fn an_unknown_hour_is_no_outcome() {
    let hours = vec![Presence::Down, Presence::Unknown, Presence::Up];
    let timeline = Timeline { rate: FailureRate::default(), hours };
    assert_eq!(timeline.case(2).unwrap().went_down, [None, Some(true), Some(true)]);
    assert!(timeline.case(1).is_none() && timeline.case(3).is_none());
}
