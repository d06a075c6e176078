//! The table of all error codes, with cause and hint.

use crate::action::ActionKind::*;
use crate::action::Hint;
use crate::hint;

macro_rules! codes {
    ($($name:ident $code:literal $status:literal $title:literal, $cause:literal, $($hint:expr),+;)*) => {
        /// An error code of the API. The table below defines all codes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $(#[doc = $title] $name,)*
        }

        impl Code {
            /// All codes, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// The code with this name; `None` if this release has none.
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|code| code.row().code == name)
            }

            /// The code's row in the table.
            pub const fn row(self) -> Row {
                match self {
                    $(Self::$name => Row { code: $code, status: $status, title: $title, cause: $cause },)*
                }
            }

            /// How to fix it, unless the problem has a more exact hint.
            pub fn hint(self) -> Hint {
                match self {
                    $(Self::$name => hint![$($hint),+],)*
                }
            }
        }
    };
}

impl Code {
    /// Whether the same request can succeed after a wait.
    pub(super) const fn is_temporary(self) -> bool {
        matches!(self.row().status, 429 | 503)
            || matches!(self, Self::PolicyNotReady | Self::GroupBusy | Self::NotCaughtUp)
    }
}

/// An error code with its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The error code, stable across releases.
    pub code: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// What happened, in general.
    pub title: &'static str,
    /// The usual causes.
    pub cause: &'static str,
}

codes! {
    UnknownRoute "unknown_route" 404 "there is no such route",
        "this API has no route with this path",
        GetOpenApi, " lists all routes";
    WrongMethod "wrong_method" 405 "the route does not support this method",
        "the route exists, but supports other methods",
        "see the Allow header and ", GetOpenApi;
    WrongRole "wrong_role" 404 "the node has the wrong role for this request",
        "nodes of this role do not serve the route, or the key in the request belongs to a node with another role",
        "ask a super; ", ListNodes, " shows the role of each node";
    BadHost "bad_host" 400 "the Host header is repeated",
        "a request may have only one Host header", "send `Host` once, with the address from the URL, as HTTP libraries do";
    BadQuery "bad_query" 400 "the query is invalid",
        "a parameter is unknown, out of bounds or of the wrong type", "correct the parameter that the error names";
    BadPath "bad_path" 400 "the path is invalid",
        "a part of the path has the wrong type", "name a node by its key, the first 8 digits or its name, and a round by its number";
    BadJson "bad_json" 400 "the body is not the JSON that this route expects",
        "the body is not JSON, a field is unknown or missing, or a value has the wrong type",
        "correct the value that the error names; nothing was done";
    BodyTooLarge "body_too_large" 413 "the body is too large",
        "the body has more bytes than this route accepts", "send less, or split the request into several";
    BodyEncoded "body_encoded" 415 "a record cannot be submitted with a Content-Encoding",
        "the node does not decompress a submission, so it would record other bytes than the client means",
        "send the body uncompressed; to record compressed bytes, leave out the header";
    BodyTruncated "body_truncated" 400 "the body is incomplete",
        "the body has fewer bytes than the request announced", "send the complete request again";
    BodyTimeout "body_timeout" 408 "the body arrived too slowly",
        "the body has stalled, or has arrived at less than 8 kbit/s", "send the request again; on a slow line, send fewer requests at once";
    Busy "busy" 503 "this node is busy",
        "the node is processing its maximum number of requests", "retry in a few seconds";
    TooManyStreams "too_many_streams" 503 "too many clients read this stream",
        "this node is serving its maximum number of streams of this kind",
        "close a stream, or use another node; if this is the address of a proxy, add it to rest.trusted_proxies";
    OutcomeUnknown "outcome_unknown" 504 "the request timed out; its outcome is unknown",
        "the request was accepted, but no result arrived in time: it may have been applied or not",
        "retrying a request unchanged is safe if it is signed or has an Idempotency-Key; otherwise look at the \
         change log (", ListChanges, ") before you repeat a decision";
    NoLeader "no_leader" 503 "the supers have no leader",
        "a majority of the supers does not answer, or an election is running: nothing was done",
        "retry in a second; ", ShowStatus, " names the leader";
    NotInGroup "not_in_group" 503 "this super belongs to no group yet",
        "it has not been added to a group",
        "run the ", AddSuper, " command from this super's log on a super of the group";
    Stopping "stopping" 503 "this node is stopping",
        "the node is shutting down", "retry when the node is back; a signed request can be sent again unchanged";
    Internal "internal" 500 "internal error of this node",
        "a bug or a broken disk", "the node's log has the details under the request's id; please report it";
    StoreFailed "store_failed" 500 "the history cannot be read",
        "the disk failed or a row is damaged", "the node's log has the details; check the disk, make a backup, then restart the node";
    NoToken "no_token" 401 "this request needs an operator",
        "only operators may use this route, and the request has no token",
        "send `Authorization: Bearer` with an operator's token or the content of data_dir/admin.token, \
         or use the socket data_dir/admin.sock";
    BadToken "bad_token" 401 "the token is not valid",
        "the token is neither the admin token of this node nor that of an operator, or it has expired or was revoked",
        "use a token from ", AddOperator, ", or the content of data_dir/admin.token of the node that gets the request";
    Forbidden "forbidden" 403 "the operator's role does not allow this",
        "the request needs a higher role than the token has: nothing was done",
        "ask an operator with a higher role";
    UnknownOperator "unknown_operator" 404 "there is no such operator",
        "no operator has this name",
        ListOperators, " shows the names";
    OperatorExists "operator_exists" 409 "the operator exists already",
        "an operator with this name or this token exists",
        "choose another name; to give somebody else a new token or role, run ", RevokeOperator, " first";
    UnknownPayout "unknown_payout" 404 "there is no such payout",
        "no payout has this name",
        ListPayouts, " shows the names";
    BadCutOff "bad_cut_off" 409 "a payout cannot have this cut-off",
        "the time has not come, lies before the end of an earlier payout, or history cannot tell what was earned since",
        "choose another time; nothing was done";
    AddressesMissing "addresses_missing" 409 "a budget would go only to the nodes that have an address",
        "points wait for an address, and a budget reserves nothing for them: nothing was closed",
        "use ", Rate, " instead of the budget, or wait for the addresses; ", AcceptWarnings, " closes it anyway";
    AfterMissing "after_missing" 400 "a close must name the last payout in the payer's books",
        "supers that start from an old disk cannot know which payouts they have lost, but the payer can",
        "add ", After, ", or ", After.of(["none"]),
        " before your first payout; take the name from your own books, and not from the cluster";
    AfterOutdated "after_outdated" 409 "the cluster has later payouts than the payer's books",
        "somebody else has closed them, or the books lack them",
        "look at each with ", ShowPayout,
        ". A payout ends at its cut-off, or without one at its close. Send it only if it ends later than your last \
         payout, and nobody has sent it. Then name the last one with ", After;
    AfterUnknown "after_unknown" 409 "the cluster lacks the last payout in the payer's books",
        "the name is mistyped, or the cluster has started from an old disk or backup",
        "check the name. If it is right, restore a backup that has this payout, or the data of a stopped super. Or \
         else close each lost payout again, oldest first, with ", Until,
        " for its cut-off or time, and send nothing for it. Give it its old name and predecessor, but no minimum \
         and no price. If its preview lacks an address that you have paid, the owner must first set that address \
         again. Compensate any points that these payouts take beyond the lost ones";
    NotInPayout "not_in_payout" 404 "the payout has no row with this address",
        "the address is mistyped, or another payout has it",
        ShowPayout, " lists the addresses";
    CrossSite "cross_site" 403 "a browser sent this request from another site",
        "a page of another origin made the request, or a proxy did not forward the Host header",
        "use the command line, or a page that this node serves; let the proxy send the Host header that it received. \
         A page of an origin in rest.allowed_origins can submit signed records, and nothing else";
    UnknownHost "unknown_host" 403 "this node does not answer for this host name",
        "the API listens on loopback, and a website could have pointed its own name at that address",
        "use an IP address or localhost; or add the proxy's address to rest.trusted_proxies, or on a super put the name \
         into rest.public_url";
    BadEnvelope "bad_envelope" 400 "the envelope is invalid",
        "the body is not a DSSE envelope with the signatures that its type needs",
        "send {payloadType, payload, signatures: [{keyid, sig}]}, payload and sig in base64, keyid the key in hex";
    WrongType "wrong_type" 400 "the payload is signed for another purpose",
        "payloadType is not the type that this route expects", "sign it with the payload type that the route names";
    WeakKey "weak_key" 400 "the key is unusable",
        "keyid is not an ed25519 public key, or signatures can be forged under it",
        "create a key with ", NewKey;
    BadSignature "bad_signature" 403 "the signature does not verify",
        "the signature was not made with this key over this type and payload",
        "sign the DSSE pre-authentication encoding of the payload's bytes exactly as sent";
    BadPayload "bad_payload" 400 "the signed payload is invalid",
        "the payload is not JSON of its type, or a field is unknown or missing",
        GetOpenApi, " describes the payload; correct it and sign it again";
    WrongCluster "wrong_cluster" 403 "the request is meant for another cluster",
        "it names another cluster, or another incarnation of this cluster",
        GetStatus, " names the cluster as id#genesis; sign the payload again with that value";
    Expired "expired" 400 "the signed payload has expired",
        "expires_ms is not in the future by the cluster's time",
        "compute expires_ms from `time_ms` of ", GetStatus, ", not from your own clock; then sign the payload again";
    ExpiresTooLate "expires_too_late" 400 "the signed payload expires too late",
        "a signed payload may be valid for 24 hours at most; an approval or a list of approvers for 7 days",
        "compute expires_ms from `time_ms` of ", GetStatus, ", not from your own clock; then sign the payload again";
    ExpiresTooEarly "expires_too_early" 400 "the signed payload expires too early",
        "the key had no free sequence and starts again at 1; a payload with this expiry could be from before that",
        "sign the payload again with `earliest_ms` as expires_ms";
    Overclaim "overclaim" 409 "the claim exceeds the earned points",
        "the amount is above the earned points: nothing is paid, a penalty is taken once, the sequence is used up",
        "look at the earned points with ", ShowAccount.in_full(), " first, or claim \"all\"";
    StaleSequence "stale_sequence" 409 "the sequence was used before",
        "the sequence is not above the last one of this key",
        "see what was done with ", ShowAccount,
        "; only if this is still to be done, sign it again with a free sequence";
    PaidBefore "paid_before" 409 "this compensation was paid already",
        "a compensation with the same key was paid before: this request paid nothing",
        "to pay a line again on purpose, send it alone, with another `key` or none";
    LinePaid "line_paid" 409 "a line of this compensation was paid already",
        "a member was compensated for the same round before: this request paid nothing",
        "leave out that line; to pay it again, put it into a file of its own and add ", Again,
        ", or send it alone without a `key`";
    Unsupported "unsupported" 503 "the cluster does not support this request yet",
        "a super runs an older release, or was upgraded only now: nothing was done",
        "update all supers, then retry after the next round";
    NotRemovable "not_removable" 409 "the node cannot be removed",
        "it is in the queue, is suspended or banned, or has left only now: nothing was done",
        "remove the obstacle first; ", ShowNode, " shows the node";
    BadWindow "bad_window" 400 "the maintenance window is not possible",
        "it starts too early or too late, is shorter than a round, or overlaps another window",
        "choose another start or length";
    MaintenanceQuota "maintenance_quota" 409 "the quota of maintenance is exceeded",
        "with this window, the node would have more than guardrails.maintenance_minutes in 30 days",
        "choose a shorter or later window, or cancel a planned one; ", ListWindows, " lists them";
    NoWindow "no_window" 409 "there is no maintenance to end",
        "the node has no such window that is active or planned; an owner cannot end an operator's window",
        ListWindows, " lists its windows";
    CannotObject "cannot_object" 409 "the objection is not possible",
        "the node has no ban or suspension, or its last objection is open or was just rejected",
        ShowObjections, " shows the last objection and its answer";
    NoObjection "no_objection" 409 "there is no objection to answer",
        "the node has no open objection",
        ListObjections, " lists those without an answer";
    Retired "retired" 409 "the node is retired",
        "the owner has retired this node", "to run a node again, give it a new key";
    WrongSigner "wrong_signer" 403 "this key may not make the request",
        "only the owner key of a node claims, retires or changes keys; without an owner, only the node's own key does",
        "sign the request with that key", hint!["; on the command line, pass an owner key with ", OwnerKey];
    NoOwner "no_owner" 409 "the node has no owner key",
        "only an owner key can replace the key of a node",
        "set one first: ", SetOwner.in_full();
    KeyInUse "key_in_use" 409 "the new key is not free",
        "the new key is, or was, the key of a node or of this node's owner",
        "create another key with ", NewKey;
    KeyReplacing "key_replacing" 409 "the node's key is being replaced",
        "another replacement takes effect at the next settlement", "wait for the next round, then name the node by its new key";
    TooManyReplacements "too_many_replacements" 409 "the node's key was replaced too often",
        "the limit of replacements within 24 hours is reached", "wait until the limit allows another replacement, then sign the request again";
    KeyReplaced "key_replaced" 410 "the key was replaced",
        "the owner has given the node another key, and this one is refused permanently", "use the new key";
    Expelled "expelled" 403 "the key is expelled",
        "an operator has expelled this key permanently",
        Explain, " shows the reason; earned points can still be claimed";
    NotInvited "not_invited" 403 "the network admits only invited nodes",
        "cluster.admission requires an invitation, and the key has none and is not admitted",
        "ask an operator for an invitation (", CreateToken.of(["follower"]), "), or to run ", AdmitKey.in_full();
    UnknownInvitation "unknown_invitation" 403 "the invitation is not valid",
        "the invitation has expired, was revoked or was never issued",
        "ask an operator for a new one: ", CreateToken.of(["follower"]);
    UsedInvitation "used_invitation" 403 "the invitation is used up",
        "as many keys have joined with it as it admits",
        "ask an operator for a new one: ", CreateToken.of(["follower"]);
    KeyUsed "key_used" 422 "the Idempotency-Key belongs to another request",
        "a request with this key, but another route or body, was applied before: this request had no effect",
        "use a new key for each change, and the same one only to repeat a request unchanged";
    OtherTerms "other_terms" 409 "the name is taken by a request with other terms",
        "an earlier request has the same name and other terms: this request had no effect",
        "use another name, or repeat the earlier request unchanged";
    NothingToPay "nothing_to_pay" 409 "there is nothing to pay",
        "nothing is earned, or the amount does not cover the fee of a new wallet",
        "wait until the node has earned enough, and claim at least the amount that the error names. Retry with the same \
         sequence, because a copy that got no answer may still be paid";
    Insufficient "insufficient" 409 "the wallet's balance is too low",
        "the cost is above the wallet's balance: this copy of the request was refused, and no sequence is used up",
        "claim earned points into this wallet first, or ask for less; ", ShowAccount.in_full(), " shows the balance. \
         Retry with the same sequence, because a copy that got no answer may still be paid";
    AskANode "ask_a_node" 403 "supers accept no records",
        "clients send records to followers and validators, which forward them",
        "send a record or an import to a follower or a validator; ", ListValidators, " shows the validators";
    SignIt "sign_it" 401 "the author's signature is missing",
        "the node itself authors and pays for an unsigned body, so only its operator may submit one",
        "send a DSSE envelope, as ", SubmitRecord,
        " does; or use the node's token or admin socket, or set records.raw = \"open\" in its config";
    Forged "forged" 400 "the records fail verification",
        "a signature or digest of the forwarded records does not verify",
        "submit the records again; report it if the error persists";
    NoPolicy "no_policy" 503 "no signing policy is active",
        "the slot `signing` is empty, so no record can be judged",
        "an operator stages and activates a policy: ", StageAndActivate.of(["signing"]);
    NoValidators "no_validators" 503 "there are no validators",
        "records need validators to sign them",
        "an operator adds them: ", AddValidator.in_full();
    RecordsFull "records_full" 503 "the cluster has no capacity for more records",
        "records wait for signatures, or too many have not expired yet",
        "retry later; ", ListValidators, " shows whether validators are connected";
    NoSuper "no_super" 503 "no super can be reached",
        "this node is attached to no super, or none answers",
        ShowStatus, " of this node shows why; the same request can be sent again";
    UnknownRecord "unknown_record" 404 "there is no such record",
        "no record with this digest was ordered, or it is not sealed yet",
        "check the digest. Before its seal, only the supers and the node that accepted it know a record: ask them, \
         or submit with ", WaitUntilSealed;
    UnknownRecordHere "unknown_record_here" 404 "this node cannot tell whether the record exists",
        "the node knows only some of the records, and cannot ask the validators; a super forgets a record when it expires",
        "ask a validator or a follower, with all 64 digits of the digest";
    RecordDeleted "record_deleted" 410 "the record is not among those that the cluster keeps",
        "if it was sealed, all validators have deleted it by their limits, or an admin has accepted its loss or withdrawn its validators",
        "check the digest, and look for the record in an export; if it may not be sealed yet, ask a super";
    UnknownBatch "unknown_batch" 404 "there is no such batch",
        "the batch does not exist or is sealed",
        ListValidators, " shows the batches that are stuck";
    StaleSet "stale_set" 409 "the set of validators changed",
        "the signatures belong to an earlier set", "nothing to do: the new set signs the batch automatically";
    Unsigned "unsigned" 409 "the signatures are no valid proof",
        "a signature does not verify, or the two attestations do not conflict", "send the signatures unchanged, as the validators made them";
    UnknownValidator "unknown_validator" 404 "there is no such validator",
        "the key is not in the set",
        ListValidators, " shows the set";
    NotImported "not_imported" 409 "the records cannot be imported",
        "a certificate does not verify, or the records do not belong to this cluster",
        "use an unchanged export of ", ExportRecords;
    LastCopy "last_copy" 409 "the validator has the last copy of records",
        "no other connected validator stores some sealed records that this one has, or may have",
        "add or start another validator, and wait until ", ListValidators, " shows that it lacks none",
        hint!["; ", Force, " removes the validator at once, and gives up these copies"];
    UnknownNode "unknown_node" 404 "there is no such node",
        "no node has this key",
        "check the key or name; ", ListNodes, " lists all nodes";
    UnknownAccount "unknown_account" 404 "there is no such account",
        "the key belongs to no node and has no wallet",
        ListRewards, " lists nodes; a wallet is created with its first points";
    NoStatement "no_statement" 404 "there is no such statement",
        "the cluster makes no statements, no quorum has signed one yet, or history no longer has it",
        ShowStatements, " shows the progress of the validators";
    StatementMismatch "statement_mismatch" 409 "this super derives other balances than the validators signed",
        "the history of this super is damaged or was changed, or a quorum of the validators is wrong",
        "ask another super; an operator finds the cause with ", Audit;
    UnknownRound "unknown_round" 404 "this round cannot be shown",
        "it is not settled yet, or is older than the stored history",
        "choose another round; ", ListRounds, " lists the latest ones";
    NotCalled "not_called" 409 "the policy was not called in this round",
        "the slot had no policy, the policy was not prepared, or the round was suspect and no node was judged",
        "choose another round; ", ShowRound, " shows which policies were called";
    InputsUnknown "inputs_unknown" 409 "the policy's inputs cannot be rebuilt exactly",
        "the stored history is too short, or another release settled the round and this one rebuilds it differently",
        "choose a later round; a node with the release that settled the round can show its inputs";
    TooManyMembers "too_many_members" 409 "too many members for one answer",
        "the round has more members than one answer can list", "name the members that you need in `nodes`";
    UnknownSlot "unknown_slot" 404 "there is no such slot",
        "the slots are `reward`, `ban`, `signing` and `check`", "use one of them";
    NotOfRounds "not_of_rounds" 409 "the slot decides no rounds",
        "its policy runs on validators when records arrive: it decided no round, so there is none to replay",
        "no route replays records. On your machine, ", DryRunPolicy.of(["signing"]), " does, and ", TestPolicy,
        " tries your own; to check a policy without staging it, send ", Preview;
    NotReplayable "not_replayable" 409 "a check cannot be simulated or replayed",
        "it judges the replies of services, and replies are not stored",
        "try it on one service with ", CheckUrl, " or ", TryOn,
        "; to try it on all nodes, activate it while checks.mode is `observe`";
    BadEndpoint "bad_endpoint" 400 "the endpoint is invalid",
        "its host, port, path or server name has the wrong form",
        "write it like mirror.example.org:443/debian, 192.0.2.1:123 or [2001:db8::1]:80";
    ListShrinks "list_shrinks" 409 "the list would lose many nodes",
        "the rows are empty, or lack more than a fifth of the list; nothing was changed",
        "check that the file is complete; if it is, repeat the sync with `allow_shrink`";
    EndpointTaken "endpoint_taken" 409 "another node has that endpoint",
        "an operator approved the same host, port and path for another node",
        "withdraw that approval first: ", WithdrawEndpoint;
    CannotCheck "cannot_check" 409 "this super cannot check the node",
        "no check is running, the node has no service, or its follower is not connected to this super",
        Explain, " shows the node's situation";
    TooManyChecks "too_many_checks" 429 "too many checks were requested",
        "the limit of checks per minute, for this node or for all nodes, is reached", "retry in a minute";
    UnknownPolicy "unknown_policy" 404 "there is no such policy in the slot",
        "no policy with this digest is staged or in use",
        ListPolicies, " shows the policies; stage this one again if it was removed";
    NothingToRollBack "nothing_to_roll_back" 409 "the slot has no previous policy",
        "there is no policy to which a rollback could return",
        "activate a staged policy instead";
    PolicyNotReady "policy_not_ready" 409 "the policy is not ready",
        "a majority of the supers must first compile and test it; in the slot `signing`, also a quorum of validators",
        "retry in a moment; ", ShowPolicyStatus, " shows which nodes are ready, or why they are not";
    NotAdmitted "not_admitted" 422 "the component is not admitted",
        "it failed an admission check; it was not sent to the cluster, and the active policy stays",
        "correct the component or its config; ", CheckPolicy, " runs the same checks without a node";
    NotApproved "not_approved" 409 "approvals are missing",
        "fewer approvers have signed the policy, the change or the new list of approvers than the cluster requires: nothing was done",
        "ask the approvers that have not signed; they approve a policy with ", ApprovePolicy;
    NotAnApprover "not_an_approver" 403 "the signer is not an approver",
        "a key that signed the approval is not in the list of approvers, or policies need no approval",
        ListApprovers, " lists the keys; send the approval with only their signatures";
    UnknownRequest "unknown_request" 404 "there is no such request",
        "the change was made, its request has expired or was displaced by newer ones, or the signed words differ",
        ListApprovers, " lists the open requests; an operator opens one by attempting the change";
    NeedsSocket "needs_socket" 403 "a token is not enough for this",
        "the request could switch off approvals, so it needs the admin socket of a super: nothing was done",
        "run the command on a super's machine, with ", Config, " and without a token";
    StaleApprovers "stale_approvers" 409 "the list of approvers has another version",
        "the list changed after this one was signed, or `version` is not the next one: nothing was done",
        "look at the current list with ", ListApprovers, ", then make and sign the new one again";
    BadForm "bad_form" 400 "the form is invalid",
        "the body is not multipart/form-data, or a part is unknown, missing or of the wrong type",
        "send multipart/form-data with the part `component` (a file) or `builtin` (a name), the part `config` (JSON or TOML), \
         or both; with curl: -F component=@policy.wasm";
    TooEarly "too_early" 409 "the round is too early",
        "a policy change applies after its notice period, which has at least two rounds",
        "choose a later round, or leave the round out to get the earliest";
    BadChunk "bad_chunk" 400 "a chunk of the component is invalid",
        "it is out of order or too large, or the complete component has another digest",
        "continue after the first `received` bytes";
    NothingSettled "nothing_settled" 409 "no round is settled yet",
        "the cluster was just created", "wait for the first settled round";
    TooLittleHistory "too_little_history" 409 "there is too little history to learn from",
        "the cluster is too young, or its nodes hardly fail", "keep the current constants; the forecast works without learning";
    OutOfBounds "out_of_bounds" 400 "a number is out of bounds",
        "a length, count or amount is below its minimum or above its maximum", "choose a value within these bounds; nothing was done";
    BadSetting "bad_setting" 400 "a setting is invalid",
        "the key is unknown, or the value has the wrong type, is out of bounds or conflicts with another",
        "nothing was changed; ", ListSettings, " lists all keys";
    Malformed "malformed" 400 "a text is not valid",
        "a name, address or reason is invalid", "correct it and try again; nothing was done";
    AlreadyFounded "already_founded" 409 "the cluster exists already",
        "a cluster is created only once", "use another data_dir for another cluster";
    ClusterNotCreated "not_founded" 503 "there is no cluster yet",
        "this super has not created or joined a cluster", "wait, or see the node's log";
    StaleTerm "stale_term" 409 "another leader has taken over",
        "the term is not above the current one",
        "ask the leader that ", ShowStatus, " names";
    StaleSettlement "stale_settlement" 409 "the settlement is outdated",
        "its round, digests or settings are not the current ones",
        "nothing to do: another settlement ends the round";
    Banned "banned" 403 "the node is banned",
        "the ban policy or an operator banned it", "wait until the earliest return";
    Outdated "outdated" 403 "the protocol version is not accepted",
        "the node's release is too old or too new for this cluster",
        "install a release whose protocol version is in the accepted range";
    PortMismatch "port_mismatch" 403 "the node connects from another port than it declares",
        "a device in between, such as NAT, rewrites the port",
        "set follower.connect_port to a stable port, or round.require_declared_port = false on the supers";
    PortTaken "port_taken" 409 "another node has that address and port",
        "two nodes share one address and port", "give each its own follower.connect_port";
    SameKey "same_key" 409 "two machines use one key",
        "another machine is connected with the same key, and answers", "stop one of the two, or give it its own key";
    Full "full" 503 "the cluster is full",
        "the queue, the member table or the network group is at capacity",
        "raise the limit with ", SetSetting, ", or wait until nodes have left";
    SlowDown "slow_down" 429 "too many requests in one round",
        "the limit of joins, or of this key's signed requests, in this round is reached; the request had no effect",
        "retry after the next round; send a signed request unchanged";
    Changed "changed" 412 "the resource changed since you read it",
        "the tag in If-Match or the digest of a preview is outdated: another client changed the resource",
        "somebody else has changed it: look at the current values, then decide again";
    BadIfMatch "bad_if_match" 400 "the If-Match header is invalid",
        "the header is empty or not plain text, or the route changes a resource without a tag",
        "send the ETag from your read, or omit the header";
    AlreadyMember "already_member" 409 "the super is in the group already",
        "a replica with that key answers, or it is a voter already",
        ListSupers, " lists the group";
    UnknownMember "unknown_member" 404 "the super is not in the group",
        "no replica of the group has that key",
        ListSupers, " lists the group; ", AddSuper, " adds one";
    GroupFull "group_full" 409 "the group of supers is full",
        "all seats are taken, or the group has its maximum number of replicas", "remove a super first";
    GroupBusy "group_busy" 409 "the group is being changed",
        "another change is running, and only one can run at a time", "retry when it is done";
    Unreachable "unreachable" 409 "the super does not answer",
        "it is not running, is cut off, or has another key or address", "start it, and check its key and address";
    NotCaughtUp "not_caught_up" 409 "the super has not caught up",
        "it has not received all log entries yet",
        "retry later; ", ListSupers, " shows how many are missing";
    Quorum "quorum" 409 "the group would lose its quorum",
        "too few voters answer, before or after the change",
        "bring a voter back first; if the majority is lost for good, ", ShowStatus, " says how to restore the group";
    Invitation "invitation" 409 "the super does not join",
        "it is not empty, belongs to another cluster, or does not name this group",
        "give it an empty data_dir, the group's cluster.id, and supers of the group in cluster.supers";
    ChangeRefused "change_refused" 409 "the group was not changed",
        "the group rejected the change",
        ListSupers, " shows the state of the group";
    RestoreUnconfirmed "restore_unconfirmed" 409 "the restore is not confirmed",
        "no admin has confirmed the restore from a backup, or the cluster has lost history and must be restored first",
        "an admin must run ", ConfirmRestore;
    SupersAwaited "supers_awaited" 409 "a kept super has not rejoined",
        "its files may have a payout that the restored cluster lacks",
        "run ", Rejoin, " on each of them. If one is lost for good, give it up with ", ForceConfirmRestore;
    NoPermit "no_permit" 409 "there is no such permit",
        "the join token was used or revoked, or has expired",
        ListTokens, " shows the valid tokens";
    CannotProfile "cannot_profile" 409 "no profile can be recorded",
        "another profile is being recorded, or the node cannot read /proc/self", "wait until the other profile is done, or let the node read /proc/self";
    NotReady "not_ready" 503 "this node is not ready",
        "a check that the node needs for its work has failed",
        Doctor, " shows what is wrong, and how to fix it";
}
