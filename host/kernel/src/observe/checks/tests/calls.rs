use super::*;
use crate::model::checks::exchange;

/// Asks for one request, traps on the status 500, fails replies after 6 ms, and otherwise gives the status as its reason.
struct Native(Description, Request);

impl Native {
    fn new(transport: Transport, request: Request) -> Self {
        Self(Description { transport: Some(transport), reasons: vec!["one".into()], ..Description::default() }, request)
    }
}

impl Policy for Native {
    fn description(&self) -> &Description {
        &self.0
    }

    fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
        unreachable!()
    }

    fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
        unreachable!()
    }

    fn prepare_checks(&self, _: &str, _: u64, _: &[Seed]) -> Evaluation<Vec<Request>> {
        Evaluation::native(Ok(vec![self.1.clone()]))
    }

    fn grade_replies(&self, _: &str, replies: &[Reply]) -> Evaluation<Vec<Verdict>> {
        let grade = |reply: &Reply| match reply.status {
            500 => Err(Fault::new(FaultKind::Trap, "unreachable")),
            _ if reply.sent_us > 6_000 => Ok(NOT_FOUND),
            reason => Ok(Verdict { reason, ..PASSED }),
        };
        Evaluation::native(replies.iter().map(grade).collect())
    }
}

#[test]
fn a_request_cannot_choose_its_host_or_hide_a_second_one() {
    let get = Request { method: "GET".into(), path: "/a?b=c".into(), ..Request::default() };
    let header = |name: &str, value: &str| Request { headers: vec![(name.into(), value.into())], ..get.clone() };
    let is_valid = |transport, request, seeds| {
        exchange::prepare(&Native::new(transport, request), "{}", 0, &vec![[0; 32]; seeds]).result.is_ok()
    };

    assert!(is_valid(Transport::Http, header("accept", "text/plain"), 1));
    assert!(!is_valid(Transport::Http, get.clone(), 2) && !is_valid(Transport::Udp, get.clone(), 1));
    for request in [
        header("Host", "example.org"),
        header("content-length", "0"),
        header("x", "a\r\nhost: example.org"),
        header("x: y", "z"),
        Request { method: "CONNECT".into(), ..get.clone() },
        Request { path: "http://example.org/".into(), ..get.clone() },
        Request { path: "/ HTTP/1.1\r\n".into(), ..get.clone() },
        Request { body: vec![0; exchange::REQUEST_BYTES], ..get.clone() },
        Request { reply_bytes: exchange::REPLY_BYTES + 1, ..get.clone() },
    ] {
        assert!(!is_valid(Transport::Https, request.clone(), 1), "{request:?}");
    }
}

#[test]
fn a_failure_is_void_if_it_passes_by_another_possible_time() {
    let check = Native::new(Transport::Http, Request::default());
    let replies = [6_000, 8_000, 8_001].map(|sent_us| Reply { sent_us, ..Reply::default() });
    let mut verdicts = exchange::grade_each(&check, "{}", &replies, || true).verdicts;
    exchange::void_failures_by_clock(&check, "{}", &replies, &mut verdicts, &[5, -2]);
    assert_eq!(verdicts, [PASSED, HostReason::TimeJumped.into(), NOT_FOUND]);
}

#[test]
fn a_reply_that_causes_a_fault_voids_only_its_own_check() {
    let check = Native::new(Transport::Http, Request::default());
    let replies = [0, 500, 1, HostReason::Timeout.code()].map(|status| Reply { status, ..Reply::default() });
    let graded = exchange::grade_each(&check, "{}", &replies, || true);
    let fault = HostReason::Fault.into();
    assert_eq!(graded.verdicts, [PASSED, fault, Verdict { reason: 1, ..PASSED }, fault]);
    assert_eq!(graded.fault.unwrap().kind, FaultKind::Trap);
    assert_eq!(exchange::grade_each(&check, "{}", &replies, || false).verdicts, [HostReason::Busy.into(); 4]);
}
