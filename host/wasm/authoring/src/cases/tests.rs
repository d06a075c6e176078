use kernel::model::policies::Description;
use kernel::model::rounds::fact::FAILED_CHECK;

use super::*;

const BAN: &[u8] = include_bytes!("../../../../../plugins/prebuilt/ban-strikes.wasm");
const REWARD: &[u8] = include_bytes!("../../../../../plugins/prebuilt/reward-flat.wasm");
const READINGS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/reward-readings.wasm");
const SIGNING: &[u8] = include_bytes!("../../../../../plugins/prebuilt/sign-basic.wasm");
const CHECK: &[u8] = include_bytes!("../../../../../plugins/prebuilt/check-http.wasm");

fn run_cases(slot: Slot, text: &str) -> Vec<CaseResult> {
    let engine = Engine::new().unwrap();
    let component = match slot {
        Slot::Ban => BAN,
        Slot::Reward => REWARD,
        Slot::Signing => SIGNING,
        Slot::Check => CHECK,
    };
    cases(text).unwrap().iter().map(|case| case.run(&engine, slot, component).unwrap()).collect()
}

#[test]
fn a_file_without_cases_is_refused_with_a_hint() {
    for text in ["", "# later\n"] {
        let error = cases(text).err().unwrap();
        assert_eq!(error.to_string(), "the file has no cases");
        assert!(error.hint().unwrap().contains("[[case]]"));
    }
}

#[test]
fn rounds_are_settled_by_the_kernel() {
    let results = run_cases(
        Slot::Ban,
        r#"
        [[case]]
        name = "a ban, probation and return to good standing"
        config = { warn = 1, suspend = 2, ban = 3, ban_rounds = 4 }
        rounds = ["+-+ x 3", "++? x 4", "+++ x 2"]
        expect.standing = ["good", "probation", "good"]
        expect.strikes = [0, 0, 0]

        [[case]]
        name = "only the misses outside of maintenance count"
        rounds = ["+m-", "mmm x 9", "+--"]
        expect.strikes = [0, 1, 2]

        [[case]]
        name = "the third miss, in round 5, bans until the end of round 9"
        config = { warn = 1, suspend = 2, ban = 3, ban_rounds = 4 }
        rounds = ["+-", "+?", "!+-", "+-", "+-"]
        expect.standing = ["good", "banned"]
        expect.until = [0, 9]
        expect.reason = ["", "banned for 4 rounds after 3 misses in a row"]
        "#,
    );

    for case in &results {
        assert!(case.passed(), "{case:?}");
    }
}

#[test]
fn points_come_from_the_ledger() {
    let results = run_cases(
        Slot::Reward,
        r#"
        [[case]]
        name = "members that answer are paid"
        config = { points_per_round = 7, min_age_rounds = 2 }
        rounds = ["+-? x 3", "!+-?"]
        start.age = [5, 5, 5]
        start.earned = 100
        expect.points = [28, 0, 0]
        "#,
    );
    assert!(results[0].passed(), "{results:?}");
}

#[test]
fn differences_are_listed_for_each_member() {
    let results = run_cases(
        Slot::Ban,
        "[[case]]\nname = \"wrong\"\nrounds = [\"+-\", \"+-\"]\nexpect.standing = [\"good\", \"good\"]\nexpect.strikes = [0, 1]\n",
    );
    assert_eq!(
        results[0].differences,
        ["member 2: standing should be good, but is warned", "member 2: strikes should be 1, but is 2"]
    );
}

#[test]
fn settings_of_a_case_apply() {
    let case = |settings: &str| {
        let text = format!(
            "[[case]]\nname = \"c\"\nconfig = {{ warn = 1, suspend = 1, ban = 1, ban_rounds = 1 }}\nrounds = [\"-\", \"-\", \"+ x 3\"]\n\
             settings = {settings}\nexpect.standing = [\"good\"]\n"
        );
        cases(&text).unwrap()[0].run(&Engine::new().unwrap(), Slot::Ban, BAN)
    };

    assert!(case("{ \"guardrails.probation_rounds\" = 1 }").unwrap().passed());
    assert!(!case("{ \"guardrails.probation_rounds\" = 9 }").unwrap().passed());
    let error = case("{ \"guardrails.probation\" = 9 }").unwrap_err().to_string();
    assert!(error.contains("guardrails.probation"), "{error}");
}

#[test]
fn invalid_file_is_rejected_with_a_reason() {
    let case = |text: &str| cases(&format!("[[case]]\nname = \"c\"\n{text}\n")).unwrap_err().to_string();
    for (text, expected) in [
        ("rounds = [\"+\"]", "missing field `expect`"),
        ("rounds = [\"+\"]\nexpect.standing = [\"fine\"]", "unknown standing `fine`; valid: good"),
        ("rounds = [\"+\"]\nexpect.strikes = [1, 2]", "must have one value for each of the 1 members"),
        ("rounds = [\"+\", \"+-\"]\nexpect.strikes = [0]", "must have 1 members, like the first round"),
        ("rounds = [\"+*\"]\nexpect.strikes = [0, 0]", "`*` is not one of + - ?"),
        ("rounds = [\"+ x many\"]\nexpect.strikes = [0]", "the number of repetitions"),
        ("rounds = [\"+ x 200000\"]\nexpect.strikes = [0]", "at most 100000 rounds"),
        ("rounds = []\nexpect.strikes = []", "the case has no inputs: add `rounds` with a letter for each member"),
        ("rounds = [\"\"]\nexpect.strikes = []", "a letter for each member"),
        ("rounds = [\"+\"]\nstart.age = [1, 2]\nexpect.strikes = [0]", "`start`: a list must have one value"),
        ("rounds = [\"+\"]\nexpect = {}", "`expect` is empty"),
        ("rounds = [\"+\"]\nexpct.strikes = [0]", "unknown field `expct`"),
    ] {
        let error = case(text);
        assert!(error.contains(expected), "{text}: {error}");
    }

    let engine = Engine::new().unwrap();
    let fraction =
        cases("[[case]]\nname = \"c\"\nconfig = { warn = 1.5 }\nrounds = [\"+\"]\nexpect.strikes = [0]\n").unwrap();
    let error = fraction[0].run(&engine, Slot::Ban, BAN).unwrap_err().to_string();
    assert!(error.contains("the fraction 1.5"), "{error}");

    let whole = cases("[[case]]\nname = \"c\"\nconfig = { warn = 2.0 }\nrounds = [\"+\"]\nexpect.strikes = [0]\n");
    assert_eq!(whole.unwrap()[0].config().unwrap(), r#"{"warn":2}"#);
}

fn position_and_hint(text: &str) -> (Option<(usize, usize)>, Option<String>, String) {
    let error = cases(text).unwrap_err();
    (error.position(), error.hint().map(ToString::to_string), error.to_string())
}

#[test]
fn errors_have_line_column_and_suggestion() {
    let head = "[[case]]\nname = \"c\"\n";
    for (text, position, hint, expected) in [
        ("expct.strikes = [0]", (3, 1), Some("did you mean `expect`?"), "unknown field `expct`"),
        ("rounds = [\"+\"]\nstart.agee = 1\nexpect.strikes = [0]", (4, 7), Some("did you mean `age`?"), "`agee`"),
        ("rounds = [\"+\"]\nstart.age = \"old\"\nexpect.strikes = [0]", (4, 13), None, "or a list with one for each"),
        ("rounds = [\"+\"]\nstart.strikes = 70000\nexpect.strikes = [0]", (4, 17), None, "70000"),
        ("rounds = [\"+\",\n  \"*\"]\nexpect.strikes = [0]", (4, 3), None, "`*` is not one of + - ?"),
        ("rounds = [\"+\"]\nexpect.standing = [\"baned\"]", (2, 8), None, "did you mean `banned`?"),
        ("rounds = [\"+\"]\nexpect.fault = \"trip\"", (2, 8), None, "did you mean `trap`?"),
        (
            "members = [\n  { },\n  { presence = \"dawn\" },\n]\nexpect.strikes = [0, 0]",
            (5, 16),
            Some("did you mean `down`?"),
            "`dawn`",
        ),
        (
            "members = [\n  { },\n  { facts = [\"absnt\"] },\n]\nexpect.strikes = [0, 0]",
            (5, 3),
            None,
            "did you mean `absent`?",
        ),
        ("members = [{ memory = \"0\" }]\nexpect.strikes = [0]", (3, 12), None, "`memory` must be hex"),
        ("members = [{ }]\nrounds = [\"+\"]\nexpect.strikes = [0]", (2, 8), None, "and not both"),
        ("members = [{ }]\nstart.age = 1\nexpect.strikes = [0]", (2, 8), None, "`round.interval_ms`"),
        ("members = [{ }]\nround.seed = \"00\"\nexpect.strikes = [0]", (2, 8), None, "64 hex digits"),
        ("rounds = [\"+\"]\nround.number = 1\nexpect.strikes = [0]", (2, 8), None, "use it with `members`"),
        ("rounds = [\"+\"]\nexpect.memory = [\"00\"]", (2, 8), None, "describe a single call"),
        ("slot = \"bann\"\nmembers = [{ }]\nexpect.strikes = [0]", (2, 8), None, "did you mean `ban`?"),
        ("records = [{ body = \"a\" }]\nexpect.verdict = [\"sing\"]", (2, 8), None, "did you mean `sign`?"),
        (
            "records = [\n  { },\n]\nexpect.verdict = [\"sign\"]",
            (4, 3),
            None,
            "a record needs a `body`, or bytes as `hex`",
        ),
        ("records = [{ hex = \"0\" }]\nexpect.verdict = [\"sign\"]", (3, 12), None, "two digits per byte"),
        ("records = [{ body = \"a\", hex = \"00\" }]\nexpect.verdict = [\"sign\"]", (3, 12), None, "and not both"),
        ("records = [{ body = \"a\", digest = \"00\" }]\nexpect.verdict = [\"sign\"]", (3, 12), None, "64 hex digits"),
        (
            "records = [{ body = \"a\", times = 65_537 }]\nexpect.verdict = [\"sign\"]",
            (3, 12),
            None,
            "the limit is 65536",
        ),
        ("records = [{ bdy = \"a\" }]\nexpect.verdict = [\"sign\"]", (3, 14), Some("did you mean `body`?"), "`bdy`"),
        ("records = []\nexpect.verdict = []", (2, 8), None, "1 to 512"),
        ("records = [{ body = \"a\" }]\nexpect.verdict = []", (2, 8), None, "each of the 1 records"),
        ("records = [{ body = \"a\" }]\nexpect.standing = [\"good\"]", (2, 8), None, "for records use only verdict"),
        ("records = [{ body = \"a\" }]\nexpect = { }", (2, 8), None, "add verdict, reason or fault"),
        (
            "records = [{ body = \"a\" }]\nrounds = [\"+\"]\nexpect.verdict = [\"sign\"]",
            (2, 8),
            None,
            "only one of `records`",
        ),
        ("records = [{ body = \"a\" }]\nstart.age = 1\nexpect.verdict = [\"sign\"]", (2, 8), None, "use `batch`"),
        (
            "slot = \"ban\"\nrecords = [{ body = \"a\" }]\nexpect.verdict = [\"sign\"]",
            (2, 8),
            None,
            "only for the slot signing",
        ),
        ("slot = \"signing\"\nrounds = [\"+\"]\nexpect.standing = [\"good\"]", (2, 8), None, "needs `records`"),
        ("rounds = [\"+\"]\nexpect.verdict = [\"sign\"]", (2, 8), None, "`expect.verdict` is only for records"),
        ("rounds = [", (3, 11), None, ""),
    ] {
        let (actual_position, actual_hint, error) = position_and_hint(&format!("{head}{text}\n"));
        assert_eq!((actual_position, actual_hint.as_deref()), (Some(position), hint), "{text}: {error}");
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn case_with_one_call_compares_the_policys_result() {
    let results = run_cases(
        Slot::Ban,
        r#"
        [[case]]
        name = "the third miss suspends, the first has no effect, and an answer clears the strikes"
        members = [
            { name = "a", presence = "down", strikes = 2, facts = ["missed"] },
            { name = "b", presence = "down" },
            { strikes = 2, standing = "warned" },
            { presence = "unknown", strikes = 2, standing = "warned" },
            { presence = "down", strikes = 2, flags = ["maintenance"] },
        ]
        expect.standing = ["suspended", "good", "good", "warned", "good"]
        expect.strikes = [3, 1, 0, 2, 2]
        expect.fault = "none"

        [[case]]
        name = "differences name the row"
        members = [{ name = "a", presence = "down", strikes = 2 }]
        expect.standing = ["good"]
        expect.until = [9]
        "#,
    );

    assert!(results[0].passed(), "{results:?}");
    let [standing, until] = results[1].differences.as_slice() else { panic!("{results:?}") };
    assert_eq!(standing, "member 1 (a): standing should be good, but is suspended");
    assert!(until.starts_with("member 1 (a): until should be 9, but is "), "{until}");
}

#[test]
fn call_of_a_reward_policy_has_points_and_a_tariff() {
    let results = run_cases(
        Slot::Reward,
        r#"
        [[case]]
        name = "members that are up are paid"
        slot = "reward"
        config = { points_per_round = 7 }
        members = [{ }, { presence = "down" }, { data = "0xffffffffffffffff" }]
        expect.points = [7, 0, 7]
        expect.tariff = { overclaim_bp = 1000, overclaim_min = 1, record_fee = 0, record_fee_kib = 0 }

        [[case]]
        name = "another tariff"
        members = [{ }]
        expect.tariff = { overclaim_bp = 1, overclaim_min = 1, record_fee = 0, record_fee_kib = 0 }

        [[case]]
        name = "a suspect round in which no member is paid"
        round = { suspect = true, number = 9 }
        members = [{ presence = "unknown" }]
        expect.points = [0]
        "#,
    );

    assert!(results[0].passed() && results[2].passed(), "{results:?}");
    assert!(results[1].differences[0].starts_with("the tariff should be { overclaim_bp = 1,"), "{results:?}");
}

#[test]
fn rows_that_do_not_fit_the_policy_are_rejected() {
    let case = |text: &str| {
        let text = format!("[[case]]\nname = \"c\"\n{text}\nexpect.strikes = [0]\n");
        cases(&text).unwrap()[0].run(&Engine::new().unwrap(), Slot::Ban, BAN).unwrap_err().to_string()
    };
    for (text, expected) in [
        ("members = [{ memory = \"00\" }]", "`memory` has 1 bytes, but with this config the policy stores 0"),
        ("members = [{ extra = { \"observer.0.presence\" = 1 } }]", "the policy requests no extra columns"),
        (
            "slot = \"reward\"\nmembers = [{ }]",
            "the case is for the slot reward, but the component is for the slot ban",
        ),
    ] {
        let error = case(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn a_case_of_an_earlier_layout_tests_a_later_version() {
    const COUNTER: &[u8] = include_bytes!("../../../../../tests/support/misbehave/misbehave.wasm");
    let engine = Engine::new().unwrap();
    let run = |schema: &str, expected: &str| {
        let text = format!(
            "[[case]]\nname = 'c'\nconfig = {{ memory = 4, schema = '{schema}' }}\nmembers = [{{ memory = '0500' }}]\n\
             expect.memory = ['{expected}']"
        );
        cases(&text).unwrap()[0].run(&engine, Slot::Ban, COUNTER).map(|result| result.differences)
    };

    for schema in ["v2 adds to v1", "v2 extends v1"] {
        assert!(run(schema, "0600").unwrap().is_empty() && run(schema, "06000000").unwrap().is_empty());
        assert_eq!(run(schema, "0700").unwrap(), ["member 1: memory should be 0700, but is 0600"]);
    }
    assert!(run("v2", "0600").unwrap_err().to_string().contains("`NEW adds to OLD`"));
}

#[test]
fn a_case_with_members_names_a_mistyped_column() {
    let mut component = include_bytes!("../../../../../plugins/prebuilt/cookbook/work-share.wasm").to_vec();
    while let Some(at) = component.windows(7).position(|bytes| bytes == b"number.") {
        component[at] = b'm';
    }

    let case = cases("[[case]]\nname = 'c'\nmembers = [{ }]\nexpect.points = [0]").unwrap().remove(0);
    let error = case.run(&Engine::new().unwrap(), Slot::Reward, &component).unwrap_err().to_string();
    assert!(error.contains("unknown extra column `mumber."), "{error}");
}

#[test]
fn members_repeat_their_readings_until_a_round_changes_them() {
    let engine = Engine::new().unwrap();
    let run = |keys: &str| {
        let all = cases(&format!("[[case]]\nname = 'c'\n{keys}"))?;
        all[0].run(&engine, Slot::Reward, READINGS).map(|result| result.differences)
    };

    // By default, the policy pays 10 points for a `temp` from -40 to 80.
    let rounds = "start.readings.temp = 21.4\nrounds = [\n'+++',\n\
                  { presence = '++- x 2', readings.temp = ['-40.000001', 80, 5] },\n'+++',\n\
                  { presence = '+++', readings = { temp = [-40.0, 'missing', 1e10] } },\n]";
    for keys in [
        format!("{rounds}\nexpect.points = [20, 40, 20]"),
        format!("{rounds}\nsettings = {{ 'readings.names' = 'other' }}\nexpect.points = [0, 0, 0]"),
        "members = [{ readings.temp = 80 }, { readings.temp = 80.000001 }, {}]\nexpect.points = [10, 0, 0]".into(),
    ] {
        assert_eq!(run(&keys).unwrap(), [""; 0], "{keys}");
    }

    for (keys, expected) in [
        ("rounds = ['+']\nstart.readings.tmp = 1", "unknown reading `tmp`; did you mean `temp`?"),
        ("rounds = [{ presence = '+', readings.tmp = 1 }]", "unknown reading `tmp`"),
        ("members = [{ readings.tmp = 1 }]", "unknown reading `tmp`"),
        ("rounds = [{ presence = '+', readings.temp = [1, 2] }]", "one value for each of the 1 members"),
        ("rounds = [{ presence = '+', reading.temp = 1 }]", "unknown field `reading`"),
        ("rounds = ['+']\nstart.readings.temp = '21,4'", "a number such as -3.5, or \"missing\""),
    ] {
        let error = run(&format!("{keys}\nexpect.points = [0]")).unwrap_err().to_string();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn all_bits_of_data_reach_the_policy_from_the_start_or_a_round() {
    const MISBEHAVE: &[u8] = include_bytes!("../../../../../tests/support/misbehave/misbehave.wasm");
    let engine = Engine::new().unwrap();
    // A failed call keeps its inputs, and this policy fails in the first round.
    let data = |round: &str| {
        let text = format!(
            "[[case]]\nname = 'c'\nconfig = {{ act = 'refuse' }}\nstart.data = [4294967296, '0xffffffffffffffff']\n\
             rounds = [{round}]\nexpect.fault = 'none'"
        );
        let result = cases(&text).unwrap()[0].run(&engine, Slot::Ban, MISBEHAVE).unwrap();
        result.failed_call.unwrap().inputs.members.data
    };

    assert_eq!(data("'++'"), [1 << 32, u64::MAX]);
    assert_eq!(data("{ presence = '+-', data = '0x8000000000000000' }"), [1 << 63, 0]);
}

#[test]
fn case_with_records_compares_verdicts() {
    let results = run_cases(
        Slot::Signing,
        r#"
        [[case]]
        name = "short records are signed"
        config = { max_bytes = 5 }
        records = [
            { body = "hello" },
            { name = "the long one", body = "hello", times = 2, author = "alice", sequence = 9, expires_ms = 7 },
            { hex = "00ff" },
        ]
        batch = { number = 3, round = 7, ordered_ms = 5, set_size = 9 }
        expect.verdict = ["sign", "refuse", "sign"]
        expect.reason = ["", "the body has more than 5 bytes: shorten it, or split it into several records", ""]
        expect.fault = "none"

        [[case]]
        name = "differences name the row"
        slot = "signing"
        config = { json = true }
        records = [{ name = "the text", body = "hello" }, { body = "{}" }]
        expect.verdict = ["sign", "refuse"]
        expect.reason = ["", "no such"]

        [[case]]
        name = "an expected fault that does not happen"
        records = [{ body = "" }]
        expect.fault = "trap"
        "#,
    );

    assert!(results[0].passed(), "{results:?}");
    let not_json = "the body is not well-formed JSON, and nothing else is signed here";
    assert_eq!(
        results[1].differences,
        [
            &format!("record 1 (the text): verdict should be sign, but is refuse: \"{not_json}\""),
            &format!("record 1 (the text): reason should be \"\", but is \"{not_json}\""),
            "record 2: verdict should be refuse, but is sign",
            "record 2: reason should be \"no such\", but is \"\"",
        ]
    );
    assert!(results[2].differences[0].starts_with("expected a fault of the kind trap"), "{results:?}");
}

#[test]
fn faults_name_the_record() {
    let text = "[[case]]\nname = \"c\"\nconfig = { json = true }\n\
                settings = { \"policy_limits.fuel_member\" = 0, \"policy_limits.fuel_base\" = 1_000_000 }\n\
                records = [{ body = \"{}\" }, { body = \"         \", times = 7_000 }]\n";
    let expected =
        "expect.verdict = [\"sign\", \"refuse\"]\nexpect.reason = [\"\", \"policy_fault\"]\nexpect.fault = \"fuel\"\n";

    for (expect, passes) in [(expected, true), ("expect.verdict = [\"sign\", \"refuse\"]\n", false)] {
        let result = run_cases(Slot::Signing, &format!("{text}{expect}")).remove(0);
        assert_eq!(result.passed(), passes, "{result:?}");
        assert!(result.faults[0].starts_with("the batch: fuel"), "{result:?}");
        assert!(result.faults[1].starts_with("record 2 alone: fuel"), "{result:?}");
    }
}

#[test]
fn case_for_another_slot_is_rejected() {
    let error = |slot, component: &[u8], text: &str| {
        let text = format!("[[case]]\nname = \"c\"\n{text}");
        cases(&text).unwrap()[0].run(&Engine::new().unwrap(), slot, component).unwrap_err().to_string()
    };

    let records = "records = [{ body = \"a\" }]\nexpect.verdict = [\"sign\"]\n";
    assert!(
        error(Slot::Ban, BAN, records)
            .contains("the case is for the slot signing, but the component is for the slot ban")
    );
    let members = "members = [{ }]\nexpect.strikes = [0]\n";
    assert!(error(Slot::Signing, SIGNING, members).contains("use `records` instead"));
}

#[test]
fn a_failed_check_is_a_miss_only_if_checks_are_enforced() {
    let case = |mode: &str, strikes: u16| {
        format!(
            "[[case]]\nname = '{mode}'\nsettings = {{ 'checks.mode' = '{mode}' }}\nrounds = ['+f x 2']\nexpect.strikes = [0, {strikes}]\n"
        )
    };

    for result in run_cases(Slot::Ban, &(case("enforce", 2) + &case("observe", 0))) {
        assert!(result.passed(), "{result:?}");
    }
    assert!(cases(&case("off", 0)).unwrap_err().to_string().contains("`f` and `start.check_value` need checks"));
}

#[test]
fn one_call_can_have_the_results_of_checks() {
    let text = "[[case]]\nname = 'c'\nexpect.fault = 'none'
        members = [{ facts = ['failed_check'], extra = { 'check.result' = 0, 'check.value' = -5 } }, {}]";
    let extra = ["check.result", "check.value", "observer.1.check-result"].map(String::from).to_vec();
    let description = Description { extra, ..Default::default() };
    let members = cases(text).unwrap()[0].inputs(Slot::Ban, &description).unwrap().unwrap().members;
    assert_eq!(members.facts, [FAILED_CHECK, 0]);
    let columns: Vec<&[i64]> = members.extra.iter().map(|column| column.values.as_slice()).collect();
    assert_eq!(columns, [[0, 2], [-5, 0], [2, 2]]);
}

#[test]
fn replies_are_compared_with_requests_and_verdicts() {
    let case = |expect: &str| {
        format!(
            "[[case]]\nname = 'c'\nconfig = {{ path = '/lastsync', max_age = '6h' }}\nnow_ms = 1_000_000_000
            replies = [{{ body = '999940' }}, {{ name = 'gone', status = 404 }}]\n{expect}\n"
        )
    };
    let right = case(
        "expect = { outcome = ['passed', 'failed'], value = [60, 404], reason = ['1 min behind, limit 6 h', 'answered 404'], \
         request = { method = 'GET', path = '/lastsync', body = '' } }",
    );
    let wrong = case("expect = { outcome = ['passed', 'passed'], value = [61, 404], request = { path = '/' } }");

    let results = run_cases(Slot::Check, &(right + &wrong));
    assert!(results[0].passed(), "{:?}", results[0]);
    assert_eq!(
        results[1].differences,
        [
            "reply 1: the request's path should be \"/\", but is \"/lastsync\"",
            "reply 1: value should be 61, but is 60",
            "reply 2 (gone): outcome should be passed, but is failed: \"answered 404\"",
        ]
    );
}

#[test]
fn invalid_cases_with_replies_are_rejected() {
    for (keys, words) in [
        ("replies = []\nexpect.fault = 'none'", "`replies` must have 1 to 256 rows"),
        ("slot = 'check'\nrounds = ['+']\nexpect.fault = 'none'", "a case for a check needs `replies`"),
        ("replies = [{}]\nrounds = ['+']\nexpect.fault = 'none'", "only one of `replies`"),
        ("replies = [{ seed = '00' }]\nexpect.fault = 'none'", "`seed` must have 64 hex digits"),
        ("replies = [{ body = 'x', times = 999_999 }]\nexpect.fault = 'none'", "the limit is 131072"),
        ("replies = [{}]\nexpect.outcome = ['pased']", "did you mean `passed`?"),
        ("replies = [{}]\nexpect.value = [1, 2]", "one value for each of the 1 replies"),
        ("replies = [{}]\nexpect.points = [1]", "for replies use only outcome"),
        ("replies = [{}]\nexpect.request = {}", "`expect.request` is empty"),
        ("rounds = ['+']\nexpect.outcome = ['passed']", "are only for `replies`"),
        ("rounds = ['+']\nnow_ms = 1\nexpect.points = [1]", "`now_ms` is only for `replies`"),
    ] {
        let error = cases(&format!("[[case]]\nname = 'c'\n{keys}")).unwrap_err().to_string();
        assert!(error.contains(words), "{error}\nlacks: {words}");
    }
}
