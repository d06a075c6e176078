use super::columns::{ReadingColumn, ReadingColumns};
use super::names::{NamesError, ReadingNames};
use super::*;
use crate::base::random::Random;
use crate::model::rounds::Report;

#[test]
fn decimal_text_becomes_exact_millionths() {
    for (text, millionths) in [
        ("21.4", 21_400_000),
        ("-3.5", -3_500_000),
        ("-0.25", -250_000),
        ("-0", 0),
        ("7", 7 * ONE),
        ("1.2E+3", 1_200 * ONE),
        ("1e-6", 1),
        ("4.9e-7", 0),
        ("-5e-7", -1),
        ("0.9999996", ONE),
        ("21.400000000000002", 21_400_000),
        ("8999999999.999999", BOUND - 1),
        ("-9e9", -BOUND),
    ] {
        assert_eq!(parse(text), Ok(millionths), "{text}");
    }
    for text in ["9000000000.000001", "-9000000001", "1e308", "-9223372036854775808"] {
        assert_eq!(parse(text), Err(ReadingError::OutOfBounds), "{text}");
    }
    for text in ["", "-", ".", "1,000", "1 000", "1_0", "1.2.3", "--1", "0x10", "NaN", "21.4C", "1e"] {
        assert_eq!(parse(text), Err(ReadingError::NotANumber), "{text}");
    }
}

#[test]
fn a_reading_survives_its_text() {
    assert_eq!([0, 100 * ONE, -3_500_000, -1].map(format), ["0", "100", "-3.5", "-0.000001"]);

    let mut random = Random::new(1);
    for _ in 0..1_000 {
        let millionths = (random.below(2 * BOUND as u64) as i64 - BOUND) >> random.below(54);
        assert_eq!(parse(&format(millionths)), Ok(millionths));
    }
}

#[test]
fn the_setting_has_at_most_eight_different_names() {
    let text = |text: &str| text.parse::<ReadingNames>().map(|names| names.to_string());
    assert_eq!(text(" temp , pm2_5"), Ok("temp,pm2_5".into()));
    assert_eq!(text(r#"["temp", "pm25"]"#), Ok("temp,pm25".into()));
    assert_eq!([text(""), text("[]")], [Ok(String::new()), Ok(String::new())]);
    assert_eq!(text("a,b,c,d,e,f,g,h"), Ok("a,b,c,d,e,f,g,h".into()));
    assert_eq!(text("a,b,c,d,e,f,g,h,i"), Err(NamesError::TooMany));
    assert_eq!(text("a,b,a"), Err(NamesError::Repeated("a".into())));
    for name in ["", "2m", "a b", "pm2.5", "é", &"x".repeat(NAME_CHARS + 1)] {
        assert_eq!(text(&format!("a,{name}")), Err(NamesError::Invalid(name.into())));
    }
}

#[test]
fn columns_keep_only_their_names_and_values_within_the_bounds() {
    let mut columns = ReadingColumns::missing(&"temp,pm25".parse().unwrap(), 2);
    columns.set_member(1, &Readings::from_iter([("wind", 1), ("temp", -BOUND), ("pm25", BOUND + 1)]));
    assert_eq!(columns.column("temp"), Some(&[MISSING, -BOUND][..]));
    assert_eq!(columns.of_member(1), Readings::from_iter([("temp", -BOUND)]));
    assert_eq!(columns.select(2, |at| Some(at + 1)).column("temp"), Some(&[-BOUND, MISSING][..]));

    assert!(columns.is_well_formed(2) && !columns.is_well_formed(3));
    columns.0[1].values[0] = BOUND + 1;
    assert!(!columns.is_well_formed(2));
}

#[test]
fn a_report_without_readings_has_no_field_for_them() {
    let fields = |report: &Report| {
        let bytes = minicbor::to_vec(report).unwrap();
        assert_eq!(minicbor::decode::<Report>(&bytes).unwrap(), *report);
        minicbor::Decoder::new(&bytes).array().unwrap()
    };
    let readings = ReadingColumns(vec![ReadingColumn { name: "temp".into(), values: vec![MISSING, 0, -BOUND] }]);
    assert_eq!(fields(&Report::default()), Some(11));
    assert_eq!(fields(&Report { readings, ..Report::default() }), Some(14));
}

#[test]
fn names_exclude_a_queue_whose_settlement_would_not_fit_the_log() {
    let mut settings = crate::Settings::default();
    settings.set("guardrails.members", "100_001").unwrap();
    let error = settings.set("readings.names", "temp").unwrap_err().to_string();
    assert!(error.contains("at most 100000"), "{error}");

    settings.set("guardrails.members", "100_000").unwrap();
    settings.set("readings.names", "temp").unwrap();
    assert!(settings.set("guardrails.members", "100_001").is_err());
}
