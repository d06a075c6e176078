//! Long variants of other tests. Each comment names the shorter check.

// The tests in `tests/nodes` kill a super once during a burst of claims.
mod claims;
// The integration tests have invitations, owner keys and approvals, and `console::access` tests the roles.
mod consortium;
// The client's unit tests and `exports` have incomplete answers.
mod cuts;
// The tests of the kernel and the store upload components in parts.
mod large_components;
// The integration tests `kept_records`, `restores` and `backup` follow single procedures.
mod procedures;
// The sandbox's tests cause each fault, and the integration tests have faulty policies in a cluster.
mod slots;
// The unit tests of `net::pace` limit the data in flight.
mod slow_line;
// The integration tests and `console::access` revoke tokens and replace keys.
mod stolen_secrets;
// The tests in `tests/nodes` and `faults_command` pause and kill supers.
mod super_faults;
