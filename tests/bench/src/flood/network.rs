//! Starts a cluster in which every public read has an answer: three supers, a validator and followers with services.
//! It has rounds, records, statements, a payout, and a change that waits for approval.

use std::net::Ipv4Addr;
use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use anyhow::{Context as _, Result};
use test_cluster::kit::{TIMEOUT, Website, try_until};

use super::Options;
use crate::followers::{FollowerProcess, wait_for_first_turns};
use crate::group::SUPERS;
use crate::pool::CHECKS;
use crate::process::{SuperProcess, retry};
use crate::samples::{Sample, VALIDITY_MS, close_payout, newest_record, request_change};
use crate::soak::{set_payout_address, submit_record, text};
use crate::storing_node::StoringNode;

/// The highest default of `round.ping_timeout_ms`.
const LONGEST_PING_TIMEOUT_MS: u64 = 2_000;
/// Rounds between two statements. The floods begin only after the first statement that has the followers.
const STATEMENT_ROUNDS: u64 = 5;
const RECORDS: u32 = 20;
/// Members beyond one page of a payout's rows need no payout address.
const PAYOUT_ROWS: u32 = 1_000;

/// The processes are killed when this is dropped.
pub(super) struct Network {
    pub(super) supers: Vec<SuperProcess>,
    pub(super) samples: Vec<Sample>,
    pub(super) validator: StoringNode,
    _followers: FollowerProcess,
}

impl Network {
    pub(super) fn start(options: &Options, dir: &Path) -> Result<Self> {
        // The longest allowed timeout brings short rounds closest to those of a real network.
        let timeout_ms = LONGEST_PING_TIMEOUT_MS.min(options.round_ms / 2);
        let config = format!("ping_timeout_ms = {timeout_ms}\n\n[statements]\nrounds = {STATEMENT_ROUNDS}\n\n{CHECKS}");
        let binary = options.binary.as_deref();
        let supers = SuperProcess::group_with(binary, dir, options.round_ms, SUPERS.into(), &config)?;
        let first = supers.first().context("no super")?;
        let cluster = retry("the status", || text(&first.json("/v1/status")?, "cluster"))?;

        // The service of each follower is at its own address.
        let (service, _) = Website::fixed("200 OK", "").start_thread(Ipv4Addr::UNSPECIFIED);
        let followers = FollowerProcess::with_services(options.members.into(), &supers, service.port())?;
        let validator = StoringNode::validator(binary, dir, 1, from_ref(first))?;
        wait_for_first_turns(first, options.members.into(), options.round_ms)?;

        let round = retry("the last round", || first.settled())? + options.rounds;
        for number in 0..options.members.min(PAYOUT_ROWS) {
            let key = followers.key(number);
            retry("a payout address", || set_payout_address(first, &key.id().to_string(), &key, &cluster))?;
        }
        for _ in 0..RECORDS {
            retry("a record", || submit_record(&validator.site, &cluster, VALIDITY_MS))?;
        }
        let timeout = TIMEOUT + Duration::from_millis(2 * options.rounds * options.round_ms);
        try_until(timeout, "the rounds of history", || Ok(retry("the last round", || first.settled())? >= round))?;
        let payout = close_payout(first)?;

        let member = followers.key(0).id().to_string();
        let samples = vec![
            ("digest", text(&newest_record(first)?, "digest")?),
            ("key", member.clone()),
            ("name", payout),
            ("node", member),
            ("number", request_change(first, &cluster)?.to_string()),
            ("round", round.to_string()),
            ("slot", "reward".to_owned()),
        ];
        Ok(Self { supers, samples, validator, _followers: followers })
    }
}
