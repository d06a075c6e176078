//! Users' records, and the validators that sign and store them.

mod last_copy;
mod missing;
mod sealed;
mod validators;

use kernel::{Digest, NodeId};

use crate::change::{Changed, Reason};
use crate::directory::{Directory, ImportedSets};
use crate::envelope::Envelope;
use crate::operation::operations;

pub use last_copy::*;
pub use missing::*;
pub use sealed::*;
pub use validators::*;

operations! {
    /// Starts another attempt at one unsealed batch or at all of them, under the active signing policy.
    RetryRecords = post "/v1/records/retry", Admin, RetryBody => 200 Changed,
        "retry" in "records", 404 "unknown_batch";

    /// Accepts the loss of the sealed records that no validator stores.
    ///
    /// They then raise no alert, and nodes stop looking for them. They can still be imported. `changed` is their number.
    AcceptLoss = post "/v1/records/accept-loss", Admin, Reason => 200 Changed,
        "accept_loss" in "records";

    /// Returns the set of validators, and the state of the records.
    Validators = get "/v1/validators", Read => 200 ValidatorsView,
        "validators" in "records";

    /// Adds a validator to the set, or changes the name or address of an existing one.
    ///
    /// The new set signs all batches that are not sealed yet.
    AddValidator = post "/v1/validators", Admin, AddValidator => 200 Changed,
        "add_validator" in "records", 409 "wrong_role, full";

    /// Adds the sets of validators from keys that were saved before a restore.
    ///
    /// The body is a saved answer of `GET /v1/directory`. The admin vouches for it, so its signer may be unknown: a wrong
    /// file can make forged records valid. Its withdrawals, reopenings and ends apply if they are later decisions than the
    /// known ones. Known sets keep their keys and tenures otherwise. The answer lists all changes, and each known set for
    /// which the file has other keys.
    ImportSets = post "/v1/records/earlier-sets", Admin, Envelope => 200 ImportedSets,
        "import_sets" in "records", 409 "not_imported, full";

    /// Withdraws earlier sets of validators, so that none of their proofs is valid.
    ///
    /// The directory then lists these sets without keys. Nodes keep their batches, but no longer send them. The present set
    /// cannot be withdrawn. `changed` is the number of sets that were not withdrawn before.
    WithdrawSets = post "/v1/validators/sets/withdraw", Admin, SetsBody => 200 Changed,
        "withdraw_sets" in "records";

    /// Undoes the withdrawal of sets of validators.
    ///
    /// Their proofs are valid again, within their tenures. `changed` is the number of sets that were withdrawn.
    ReinstateSets = post "/v1/validators/sets/reinstate", Admin, SetsBody => 200 Changed,
        "reinstate_sets" in "records";

    /// Lifts the tenure of a set of an earlier incarnation, and can move the end of that incarnation.
    ///
    /// The set then counts for any number and round, with times up to that end. Use it if an old disk has ended the set too
    /// early. `changed` is 0 if the set had no tenure to lift, and the end stays.
    ReopenSet = post "/v1/validators/sets/reopen", Admin, ReopenSetBody => 200 Changed,
        "reopen_set" in "records", 409 "full";

    /// Removes a validator from the set.
    ///
    /// The new set signs all batches that are not sealed yet. Unless it is forced, the removal is refused if the validator
    /// has, or may have, sealed records that no other connected validator stores.
    RemoveValidator(NodeId) = delete "/v1/validators/{node}", Admin, Reason => 200 Changed,
        "remove_validator" in "records"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))],
        404 "unknown_validator", 409 "last_copy";

    /// Reports equivocation: a validator signed two roots for the same batch and attempt.
    ///
    /// Any client can report it. The validator is removed from the set.
    SubmitEvidence = post "/v1/evidence", Public, EvidenceBody => 200 Changed,
        "evidence" in "records"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated report gets `unknown_validator`, because the validator is removed"))],
        409 "unsigned: the evidence does not prove equivocation", 404 "unknown_validator";

    /// Returns how many records wait, how fast they are sealed, and why the latest ones were refused.
    RecordSummary = get "/v1/records/summary", Read => 200 RecordSummary,
        "record_summary" in "records";

    /// Lists sealed records, ordered by cluster incarnation and sequence number.
    ///
    /// Without a position, this is the newest page. Without `author`, `from`, `to` and `body`, the list has the records that
    /// this node stores. With one of them, a follower or validator asks the validators for the records that it lacks. A
    /// super knows only the records that have not expired. If reads are private, a key token implies its key as `author`.
    Records = get "/v1/records", Own => 200 RecordsPage,
        "list" in "records";

    /// Returns a record with its certificate.
    ///
    /// A node that does not store it fetches it from a validator. A super knows records until they expire, and their bodies
    /// until they are sealed. Other nodes answer 404 before the seal; the node that accepted the record adds
    /// `"state":"ordered"` to that error. If reads are private, a key token shows only the records of that key.
    Record(Digest) = get "/v1/records/{digest}", Own => 200 RecordView,
        "one" in "records"
        [params(("digest" = String, Path, description = "`sha256:` and 64 hex digits, or at least 8 of the digits"))],
        404 "unknown_record, unknown_record_here", 410 "record_deleted", 503 "not_ready: the record may exist";

    /// Streams records with their certificates as they are sealed (server-sent events).
    ///
    /// The stream begins with its position: an `id` without data, which browsers remember. Each event `record` contains a
    /// RecordView. A client that reconnects with its last event id receives all later records that this node stores.
    ///
    /// After a sequence number, the stream has each later record once. It also has an earlier record that is sealed only
    /// while the stream is open.
    ///
    /// An event `lagged` with `ends_at` means that the client's position is beyond the last record, which is at `ends_at`.
    /// Otherwise its `hint` says which records are left out. On a super, the bodies of sealed records are null.
    ///
    /// With `after` and `follow=false`, the stream has the records that were sealed when it began. If the node may lack
    /// some, a last event `lagged` has `"incomplete":true`. A response that cannot reach its end is aborted.
    WatchRecords = get "/v1/records/watch", Read => 200 String [description = "A stream of sealed records",
        content_type = "text/event-stream"],
        "watch" in "records";

    /// Returns the addresses of supers and validators, and the keys that may sign records.
    ///
    /// The response is a DSSE envelope signed by the super. Its payload is a Directory, type
    /// `application/vnd.pingward.directory+json`. `pingward verify --keys` accepts the response as a file.
    Directory = get "/v1/directory", Own => 200 Envelope
        [description = "Signed by this super; a bootstrap node forwards a directory that a super signed"],
        "directory" in "records";

    /// Returns the directory that this node uses to check certificates, without a signature.
    ///
    /// Nodes of all roles answer, also without a leader. `pingward verify --keys` reads the answer.
    ValidatorKeys = get "/v1/validators/keys", Own => 200 Directory,
        "validator_keys" in "records";

    /// Submits a record.
    ///
    /// The body is a DSSE envelope signed by its author, type `application/vnd.pingward.record`. Its payload is one line of
    /// JSON, as described by RecordHeader, then a newline and the record's body: any bytes, at most 65,536.
    ///
    /// For any other body, this node is the author and pays the fee. It accepts such bodies only from its operator, unless
    /// `records.raw` is `open`. A body that only resembles an envelope is refused as a mistake, unless its content type is
    /// `application/octet-stream`.
    ///
    /// Submitting the same record again gives the same response, also after its expiry, while a validator stores it.
    ///
    /// A web page of an origin in `rest.allowed_origins` can submit an envelope, but no other body.
    SubmitRecord = post "/v1/records", Public, Envelope
        [description = "An envelope, or the body of a record without a signature",
        content((Envelope = "application/json"), (Vec<u8> = "application/octet-stream"))] => 202 Submitted
        [description = "The record is ordered; with wait=sealed: it is not sealed yet"],
        "submit" in "records"
        [params(("Idempotency-Key" = Option<String>, Header, description = "For an hour, the same author, key and body give the same record on this node, even if the author signs it again"))],
        201 "wait=sealed: a quorum has signed or refused it" [body = Submitted], 401 "sign_it",
        403 "ask_a_node: supers accept no records",
        409 "insufficient: the fee is above the balance of the author's wallet; restore_unconfirmed: the cluster has lost history",
        415 "body_encoded", 503 "no_policy, no_validators, records_full, no_super";

    /// Stores sealed records from an export, after checking their certificates.
    ///
    /// `pingward record import` sends this request for each part of a file. Other nodes then copy the records from a
    /// validator that has imported them. Importing records again changes nothing.
    ///
    /// If the node refuses some batches, it still stores the others. The answer is then the problem `not_imported`, whose
    /// field `result` is an ImportedRecords.
    ImportRecords = post "/v1/records/import", Admin, Vec<u8>
        [description = "Whole sealed batches in CBOR, as validators stream them; at most 10 MiB",
        content_type = "application/octet-stream"] => 200 ImportedRecords,
        "import_records" in "records"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated import changes nothing"))],
        403 "ask_a_node: supers store no records", 409 "not_imported", 503 "not_ready";

    /// Makes the cluster learn the sets of validators from the keys that were saved with an export.
    ///
    /// The body is a saved answer of `GET /v1/directory`. A validator forwards it to the supers, which accept it only if
    /// a present or earlier super that they know has signed it. The answer lists what this node has learned. Known
    /// sets keep their keys, but can get a tenure and an admin's later decisions.
    ImportKeys = post "/v1/records/import/keys", Admin, Envelope => 200 ImportedSets,
        "import_keys" in "records"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated import changes nothing"))],
        403 "ask_a_node: supers store no records", 409 "not_imported", 503 "not_ready";
}
