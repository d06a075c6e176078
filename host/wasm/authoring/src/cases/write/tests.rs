use kernel::Digest;
use kernel::model::members::readings::{BOUND, MISSING};
use kernel::model::policies::{Column, Description, Members, RoundInput, Slot};
use proptest::prelude::{Strategy, any};
use proptest::{prop_assert_eq, proptest};

use super::*;
use crate::cases::cases;

type RandomRow = ([u64; 4], [u32; 5], [u16; 3], u8, u8, [u8; 3]);

/// A reading of either sign, which a member that is not up lacks.
fn reading(row: &RandomRow) -> i64 {
    if row.3 == presence::UP { row.0[3] as i64 % BOUND } else { MISSING }
}

/// A random call of a policy with three bytes of memory and three extra columns.
fn call() -> impl Strategy<Value = Inputs> {
    let row = (any::<[u64; 4]>(), any::<[u32; 5]>(), any::<[u16; 3]>(), 0_u8..3, 0_u8..5, any::<[u8; 3]>());
    let round = (any::<u32>(), any::<bool>(), any::<[u8; 32]>());
    (proptest::collection::vec(row, 0..12), round, any::<bool>()).prop_map(|(rows, (number, suspect, seed), sparse)| {
        // In half of the calls most values are zero, as in cases that people write.
        let factor = u64::from(!sparse);
        let each = |value: fn(&[u64; 4]) -> u64| rows.iter().map(|row| value(&row.0) * factor).collect::<Vec<_>>();
        let wide = |at: usize| rows.iter().map(|row| row.1[at] * factor as u32).collect::<Vec<_>>();
        let short = |at: usize| rows.iter().map(|row| row.2[at] * factor as u16).collect::<Vec<_>>();
        let column = |name: &str, values| Column { name: name.into(), values };

        Inputs {
            slot: Slot::Ban,
            config: r#"{"a key":[1,true,{"b":"c\"\\\n"}],"warn":2}"#.into(),
            round: RoundInput {
                number: number.into(),
                now_ms: 1_767_225_600_000,
                elapsed_ms: 10_001,
                interval_ms: 10_000,
                population: rows.len() as u32,
                suspect,
                seed: Digest(seed),
            },
            members: Members {
                presence: rows.iter().map(|row| row.3).collect(),
                facts: short(0),
                rtt_us: wide(0),
                observers: short(1),
                age: wide(1),
                standing: rows.iter().map(|row| row.4).collect(),
                strikes: short(2),
                earned: each(|row| row[0] >> 1),
                data: each(|row| row[1]),
                class: wide(2),
                group: wide(3),
                flags: wide(4),
                extra: vec![
                    column("observer.0.presence", rows.iter().map(|row| i64::from(row.3)).collect()),
                    column("observer.3.rtt-us", each(|row| row[2]).into_iter().map(|v| v as i64).collect()),
                    column("reading.temp", rows.iter().map(reading).collect()),
                ],
            },
            memory: rows.iter().flat_map(|row| row.5).map(|byte| byte * factor as u8).collect(),
            settings: Settings { points_member: 7, state_bytes: 1_262, ..Settings::default() },
        }
    })
}

fn description() -> Description {
    let extra = ["observer.0.presence", "observer.3.rtt-us", "reading.temp"].map(String::from).to_vec();
    Description { memory_bytes: 3, extra, reasons: vec!["one".into(), "two".into()], ..Description::default() }
}

proptest! {
    #[test]
    fn written_call_is_read_back_unchanged(inputs in call()) {
        let len = inputs.members.len();
        let names: Vec<String> = (0..len / 2).map(|at| format!("n\"{at}")).collect();
        let judgement = Judgement {
            strikes: inputs.members.strikes.clone(),
            standing: vec![1; len],
            until: vec![9; len],
            reasons: vec![2; len],
            memory: inputs.memory.clone(),
        };
        let reasons = description().reasons;
        let remarks = ["a remark\nof two lines".to_string()];

        for expected in [Expected::Fault(FaultKind::Fuel), Expected::Judged(&judgement, &reasons)] {
            let text = CaseWriter { remarks: &remarks, name: "a \"case\"", inputs: &inputs, has_fixed_random: false, names: &names, expected }.text();
            let read = cases(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
            prop_assert_eq!(read[0].name(), "a \"case\"");
            let again = read[0].inputs(Slot::Ban, &description()).unwrap().unwrap();
            prop_assert_eq!(again.digest(), inputs.digest());
            prop_assert_eq!(again, inputs.clone());
        }
    }
}
