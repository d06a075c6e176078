//! The default ban policy: each miss in a row is a strike, and an answer clears all strikes.
//!
//! Config: `warn` (2), `suspend` (3), `ban` (5): strikes that cause this standing; `ban_rounds`: length of a ban.
//! Without `ban_rounds`, a ban lasts 60 rounds, but at most an hour. `out_of_turn` (true): see below.
//!
//! - A round in which a member answers out of turn is one strike too, even if it also answers its ping. Such an answer
//!   belongs to no ping, or is repeated after its turn. A late answer is not out of turn.
//! - An unknown presence, a suspect round or a miss during declared maintenance changes nothing.
//! - After a ban, a member starts without strikes. It is on probation, and the host supervises it.

use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, fact,
    reasons,
};

const DEFAULT_BAN_ROUNDS: u32 = 60;
const HOUR_MS: u64 = 3_600_000;

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct Strikes {
    warn: u16,
    suspend: u16,
    ban: u16,
    /// `None` if the config leaves it out.
    ban_rounds: Option<u32>,
    out_of_turn: bool,
}

reasons! {
    /// Reasons for a member's standing.
    enum Why of rule: &Strikes {
        Missed: "missed a round",
        Warned: format!("warned after {} misses in a row", rule.warn),
        Suspended: format!("suspended after {} misses in a row; the next answer ends it", rule.suspend),
        Banned: format!(
            "banned for {} rounds after {} misses in a row",
            rule.ban_rounds.unwrap_or(DEFAULT_BAN_ROUNDS),
            rule.ban
        ),
        Unknown: "was not observed: nothing moves",
        Maintenance: "missed under declared maintenance: nothing moves",
        Answered: "answered again: strikes are zero",
        BannedForAnHour: format!("banned for an hour after {} misses in a row", rule.ban),
        OutOfTurn: "answered out of turn",
        WarnedOutOfTurn: format!("warned after {} strikes in a row, the last for an answer out of turn", rule.warn),
        SuspendedOutOfTurn: format!(
            "suspended after {} strikes in a row, the last for an answer out of turn",
            rule.suspend
        ),
        BannedOutOfTurn: format!("banned after {} strikes in a row, the last for an answer out of turn", rule.ban),
    }
}

impl Strikes {
    /// The length of a ban in rounds, and the reason that names it.
    fn ban_length(&self, round: &Round) -> (u32, Why) {
        let hour_rounds = HOUR_MS.div_ceil(round.interval_ms.max(1)) as u32;
        match self.ban_rounds {
            Some(rounds) => (rounds, Why::Banned),
            None if hour_rounds < DEFAULT_BAN_ROUNDS => (hour_rounds, Why::BannedForAnHour),
            None => (DEFAULT_BAN_ROUNDS, Why::Banned),
        }
    }

    /// The decision on a member after a round.
    #[inline]
    fn judge_one(&self, round: &Round, row: &Row) -> Verdict {
        let before = self.strikes_before(row);
        let is_out_of_turn = self.out_of_turn && row.facts & fact::OUT_OF_TURN != 0;

        match row.presence {
            Presence::Unknown => self.unmoved(round, row, before, Why::Unknown),
            Presence::Down if round.suspect => self.unmoved(round, row, before, Why::Unknown),
            Presence::Down if row.in_maintenance() => self.unmoved(round, row, before, Why::Maintenance),
            Presence::Down => self.missed(round, before.saturating_add(1)),
            Presence::Up if is_out_of_turn && round.suspect => self.unmoved(round, row, before, Why::Unknown),
            Presence::Up if is_out_of_turn => self.answered_out_of_turn(round, before.saturating_add(1)),
            Presence::Up => {
                let reason = (before > 0).then_some(Why::Answered);
                Verdict::new(Standing::Good).because(reason)
            }
        }
    }

    /// The current strikes. During probation, `suspend` or more strikes can only be from before the ban, because new
    /// ones would have suspended the member at once. They are cleared.
    #[inline]
    const fn strikes_before(&self, row: &Row) -> u16 {
        match row.standing {
            Standing::Probation if row.strikes >= self.suspend => 0,
            Standing::Good | Standing::Warned | Standing::Suspended | Standing::Banned | Standing::Probation => {
                row.strikes
            }
        }
    }

    #[inline]
    fn unmoved(&self, round: &Round, row: &Row, strikes: u16, why: Why) -> Verdict {
        let until = match row.standing {
            Standing::Suspended => 1,
            Standing::Banned => self.ban_length(round).0,
            Standing::Good | Standing::Warned | Standing::Probation => 0,
        };
        Verdict::new(row.standing).strikes(strikes).until(until).because(why)
    }

    #[inline]
    fn missed(&self, round: &Round, strikes: u16) -> Verdict {
        let (standing, until, why) = if strikes >= self.ban {
            let (rounds, why) = self.ban_length(round);
            (Standing::Banned, rounds, why)
        } else if strikes >= self.suspend {
            // The next answer ends the suspension.
            (Standing::Suspended, 1, Why::Suspended)
        } else if strikes >= self.warn {
            (Standing::Warned, 0, Why::Warned)
        } else {
            (Standing::Good, 0, Why::Missed)
        };
        Verdict::new(standing).strikes(strikes).until(until).because(why)
    }

    /// The strike counts as that of a miss does. Only its reason differs.
    fn answered_out_of_turn(&self, round: &Round, strikes: u16) -> Verdict {
        let why = if strikes >= self.ban {
            Why::BannedOutOfTurn
        } else if strikes >= self.suspend {
            Why::SuspendedOutOfTurn
        } else if strikes >= self.warn {
            Why::WarnedOutOfTurn
        } else {
            Why::OutOfTurn
        };
        self.missed(round, strikes).because(why)
    }
}

impl Policy for Strikes {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let mut strikes = |key, default| config.integer(key, default, 1..=10_000).map(|value| value as u16);
        let warn = strikes("warn", 2)?;
        let suspend = strikes("suspend", 3)?;
        let ban = strikes("ban", 5)?;
        let ban_rounds = Some(config.integer("ban_rounds", 0, 1..=100_000_000)? as u32).filter(|rounds| *rounds > 0);
        let out_of_turn = config.boolean("out_of_turn", true)?;

        if warn > suspend {
            return Err(format!("`warn` ({warn}) is above `suspend` ({suspend}); nobody would be warned in time"));
        }
        if suspend > ban {
            return Err(format!("`suspend` ({suspend}) is above `ban` ({ban}); a ban would come first"));
        }

        Ok(Self { warn, suspend, ban, ban_rounds, out_of_turn })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl BanPolicy for Strikes {
    fn judge(&self, round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Judgement, String> {
        Ok(Judgement::each(members, |row| self.judge_one(round, &row)))
    }
}

pingward_sdk::export_ban!(Strikes);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    use pingward_sdk::Reason;
    use pingward_sdk::testing::{Cluster, describe};

    use super::*;

    const GOOD: Standing = Standing::Good;
    const WARNED: Standing = Standing::Warned;
    const SUSPENDED: Standing = Standing::Suspended;
    const BANNED: Standing = Standing::Banned;
    const PROBATION: Standing = Standing::Probation;

    /// Runs the rounds of one member, and compares its standing after each.
    fn check(from: Standing, strikes: u16, seen: &str, expected: &[Standing]) -> Cluster {
        let mut cluster = Cluster::new(1);
        cluster.members.standing = vec![from.code()];
        cluster.members.strikes = vec![strikes];
        let standings: Vec<Standing> = seen
            .chars()
            .map(|letter| {
                cluster.judge::<Strikes>("{}", &letter.to_string()).unwrap();
                cluster.standing(0)
            })
            .collect();
        assert_eq!(standings, expected, "{from:?} {strikes} {seen}");
        cluster
    }

    #[test]
    fn misses_in_a_row_warn_suspend_and_ban() {
        let cluster = check(GOOD, 0, "-----", &[GOOD, WARNED, SUSPENDED, SUSPENDED, BANNED]);
        assert_eq!((cluster.members.strikes[0], cluster.until[0], cluster.reasons[0]), (5, 60, Why::Banned.into()));
    }

    #[test]
    fn long_rounds_shorten_only_the_default_ban() {
        for (config, interval_ms, rounds, why) in [
            ("{}", 60_000, 60, Why::Banned),
            ("{}", 900_000, 4, Why::BannedForAnHour),
            ("{}", HOUR_MS, 1, Why::BannedForAnHour),
            (r#"{"ban_rounds":60}"#, HOUR_MS, 60, Why::Banned),
        ] {
            let mut cluster = Cluster::new(1);
            cluster.round.interval_ms = interval_ms;
            (0..5).for_each(|_| cluster.judge::<Strikes>(config, "-").unwrap());
            assert_eq!((cluster.until[0], cluster.reasons[0]), (rounds, why.into()), "{config} {interval_ms}");
        }
    }

    #[test]
    fn an_answer_sets_strikes_to_zero() {
        check(GOOD, 0, "--+--+---+-", &[GOOD, WARNED, GOOD, GOOD, WARNED, GOOD, GOOD, WARNED, SUSPENDED, GOOD, GOOD]);
    }

    #[test]
    fn no_news_and_maintenance_move_nothing() {
        let cluster =
            check(GOOD, 0, "--?m?-?m", &[GOOD, WARNED, WARNED, WARNED, WARNED, SUSPENDED, SUSPENDED, SUSPENDED]);
        assert_eq!((cluster.members.strikes[0], cluster.reasons[0]), (3, Why::Maintenance.into()));
    }

    /// The strikes and the reason after each round, which has a presence and facts.
    fn with_facts(config: &str, rounds: &[(&str, u16)]) -> Vec<(u16, Reason)> {
        let mut cluster = Cluster::new(1);
        let judge = |&(seen, facts): &(&str, u16)| {
            cluster.members.facts = vec![facts];
            cluster.judge::<Strikes>(config, seen).unwrap();
            (cluster.members.strikes[0], cluster.reasons[0])
        };
        rounds.iter().map(judge).collect()
    }

    #[test]
    fn a_round_with_an_answer_out_of_turn_is_one_strike() {
        let wrong = fact::OUT_OF_TURN;
        let rounds = [("+", wrong), ("+", wrong), ("?", wrong), ("+", wrong), ("-", wrong), ("+", wrong)];
        let expected = [
            (1, Why::OutOfTurn),
            (2, Why::WarnedOutOfTurn),
            (2, Why::Unknown),
            (3, Why::SuspendedOutOfTurn),
            (4, Why::Suspended),
            (5, Why::BannedOutOfTurn),
        ];
        assert_eq!(with_facts("{}", &rounds), expected.map(|(strikes, why)| (strikes, why.into())));

        assert_eq!(with_facts(r#"{"out_of_turn":false}"#, &[("+", wrong)]), [(0, Reason::NONE)]);
        assert_eq!(with_facts("{}", &[("+", fact::LATE | fact::STALE_NONCE)]), [(0, Reason::NONE)]);
    }

    #[test]
    fn a_suspect_round_strikes_nobody() {
        let mut cluster = Cluster::new(1);
        cluster.round.suspect = true;
        for _ in 0..9 {
            cluster.judge::<Strikes>("{}", "-").unwrap();
        }
        assert_eq!((cluster.standing(0), cluster.members.strikes[0]), (GOOD, 0));
    }

    #[test]
    fn strikes_start_anew_after_a_ban() {
        let cluster = check(PROBATION, 5, "?--", &[PROBATION; 3]);
        assert_eq!(cluster.members.strikes[0], 2);
        check(PROBATION, 5, "---", &[PROBATION, PROBATION, SUSPENDED]);
        check(PROBATION, 5, "-----", &[PROBATION, PROBATION, SUSPENDED, SUSPENDED, BANNED]);
    }

    #[test]
    fn a_deferred_ban_is_asked_for_again() {
        check(SUSPENDED, 5, "-", &[BANNED]);
        check(SUSPENDED, 5, "?+", &[SUSPENDED, GOOD]);
    }

    #[test]
    fn a_bad_config_is_refused_with_the_reason() {
        let refused = |config| describe::<Strikes>(config).unwrap_err();
        assert_eq!(refused(r#"{"wran":1}"#), "unknown key `wran`; did you mean `warn`?");
        assert_eq!(refused(r#"{"warn":0}"#), "`warn` is 0; it may be 1 to 10000");
        assert_eq!(refused(r#"{"ban":"5"}"#), "`ban` is a text; it must be a whole number from 1 to 10000");
        assert_eq!(refused(r#"{"warn":4}"#), "`warn` (4) is above `suspend` (3); nobody would be warned in time");
        assert_eq!(refused(r#"{"suspend":6}"#), "`suspend` (6) is above `ban` (5); a ban would come first");
        let demo = r#"{"ban":4,"ban_rounds":5,"suspend":2,"warn":1}"#;
        assert_eq!(describe::<Strikes>(demo).unwrap().reasons[3], "banned for 5 rounds after 4 misses in a row");
    }
}
