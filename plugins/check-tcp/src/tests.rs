use pingward_sdk::check::Outcome::{Failed, Passed};
use pingward_sdk::testing::Trial;
use proptest::prelude::*;

use super::*;

fn trial(config: &str) -> Trial<Tcp> {
    Trial::new(config).unwrap()
}

#[test]
fn without_a_config_a_connection_is_enough() {
    let plain = trial("{}");
    assert_eq!((plain.check.transport(), plain.request()), (Transport::Tcp, Request::send("").read(0)));
    assert_eq!(plain.judge(&Reply::bytes("")), (Passed, "accepted the connection", 0));
    assert_eq!(trial(r#"{"tls":true}"#).check.transport(), Transport::Tls);
}

#[test]
fn the_reply_must_begin_with_the_expected_text() {
    let trial = trial(r#"{"expect":"+PONG\r\n","send":"PING\r\n"}"#);
    assert_eq!(trial.request(), Request::send("PING\r\n").read(7).read_until("\n"));
    assert_eq!(trial.judge(&Reply::bytes("+PONG\r\n")), (Passed, r#"the reply begins with "+PONG\r\n""#, 0));
    assert_eq!(trial.judge(&Reply::bytes("+PONG")), (Failed, r#"the reply does not begin with "+PONG\r\n""#, 0));
    assert_eq!(trial.judge(&Reply::bytes("")), (Failed, "closed the connection without a reply", 0));
}

#[test]
fn several_expected_lines_are_read_to_their_end() {
    assert_eq!(trial(r#"{"expect":"a\nb"}"#).request(), Request::send("").read(3));
}

#[test]
fn no_config_exceeds_the_size_of_a_request() {
    let config = |bytes| format!(r#"{{"expect":"a","send":"{}"}}"#, "x".repeat(bytes));
    assert_eq!(trial(&config(4_096)).request().bytes(), REQUEST_BYTES);
    assert_eq!(Trial::<Tcp>::new(&config(4_097)).unwrap_err(), "`send` has 4097 bytes; the limit is 4096");
}

proptest! {
    #[test]
    fn only_the_beginning_of_a_reply_decides(start in "[ab]{0,3}", rest in any::<Vec<u8>>()) {
        let body = [start.as_bytes(), b"-", &rest].concat();
        let outcome = trial(r#"{"expect":"ab"}"#).judge(&Reply::bytes(body)).0;
        prop_assert_eq!(outcome, if start.starts_with("ab") { Passed } else { Failed });
    }
}
