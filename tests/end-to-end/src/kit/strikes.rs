//! Reads strikes from a super's history.

use std::ops::RangeBounds;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use serde_json::Value;
use test_support::strikes;

use super::{Process, Site, find_member, get, member_key, until_event, wait_until_paid_again};

/// A ban policy that warns after the first missed ping, so that every wrong strike is detected.
pub const STRICT: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                      config = { warn = 1, suspend = 2, ban = 3, ban_rounds = 10 }\n";

/// A ban policy that never warns within a test. A test that keeps a follower away needs it, unless it is about
/// bans: a delay of the test would otherwise get the follower banned.
pub const LENIENT: &str = "[policy.ban]\nconfig = { warn = 9000, suspend = 9001, ban = 9002 }\n";

/// The default ban policy, with a ban that lasts until the test lifts it.
pub const LONG_BAN: &str = "[policy.ban]\nconfig = { ban_rounds = 100000 }\n";

/// Asserts that the member with this name had no strike in these rounds; `..` is the whole history.
pub fn assert_no_strike(api: &str, name: &str, rounds: impl RangeBounds<u64>) {
    block_on(strikes::assert_no_strike(reader(api), &key_of(api, name), rounds));
}

/// The first of these rounds in which the member with this name had a strike.
pub fn first_strike(api: &str, name: &str, rounds: impl RangeBounds<u64>) -> Option<u64> {
    block_on(strikes::first_strike(reader(api), &key_of(api, name), rounds))
}

/// Kills a follower, and waits until its absence has a result. Returns the member.
///
/// If the machine pauses the super at that moment, the follower leaves the queue without a strike, because its goodbye may
/// have been lost. It is then started and killed again.
pub fn kill_until(api: &str, follower: &Site, mut process: Process, has_result: impl Fn(&Value) -> bool) -> Value {
    let name = &follower.name;
    loop {
        process.kill();
        if let Some(member) = wait_for_result_of_kill(api, name, &has_result) {
            return member;
        }

        process = follower.start();
        wait_until_paid_again(api, name);
    }
}

/// Kills a follower, and waits until it [`is_missed`].
pub fn kill_until_missed(api: &str, follower: &Site, process: Process) {
    kill_until(api, follower, process, is_missed);
}

/// Whether the absence of a killed follower counts. It then stays in the queue, also if the super pauses later.
pub fn is_missed(member: &Value) -> bool {
    member["presence"] == "down" || member["standing"] != "good"
}

/// Waits until the absence of a killed follower has a result. `None` if it has left the queue without a strike.
pub fn wait_for_result_of_kill(api: &str, name: &str, has_result: impl Fn(&Value) -> bool) -> Option<Value> {
    let has_ended = |member: &Value| has_result(member) || member["queued"] == false;
    let member =
        until_event(api, &format!("the result of killing {name}"), || find_member(api, name).filter(has_ended));
    if has_result(&member) {
        return Some(member);
    }

    assert_ne!(member["standing"], "banned", "the result has passed unseen: {member}");
    None
}

fn key_of(api: &str, name: &str) -> String {
    member_key(api, name).unwrap_or_else(|| panic!("no member is named {name}"))
}

fn reader(api: &str) -> impl AsyncFn(&str) -> Value {
    async move |path: &str| get(api, path)
}

/// The kit's requests block, so a future that awaits only them is ready at its first poll.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the future awaits something other than a request"),
    }
}
