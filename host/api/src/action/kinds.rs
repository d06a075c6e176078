//! The table of all actions: the usual machine, the command and the route.
//!
//! A word in braces is a placeholder. The short form of a command ends at `|`, so that a hint can also just name
//! the command. A command that starts with `--` is an option for the command that has failed.

use serde::{Deserialize, Serialize};

use super::Machine;

macro_rules! actions {
    ($($name:ident $machine:ident $command:literal $route:literal;)*) => {
        /// What an action does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum ActionKind {
            $(#[doc = concat!("`", $command, " ", $route, "`")] $name,)*
            /// An action that only a later release knows.
            #[serde(other)]
            Unknown,
        }

        impl ActionKind {
            /// All kinds that this release knows.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            pub(super) const fn machine(self) -> Machine {
                match self { $(Self::$name => Machine::$machine,)* Self::Unknown => Machine::Unknown }
            }

            pub(super) const fn command(self) -> &'static str {
                match self { $(Self::$name => $command,)* Self::Unknown => "" }
            }

            pub(super) const fn route(self) -> &'static str {
                match self { $(Self::$name => $route,)* Self::Unknown => "" }
            }
        }
    };
}

actions! {
    // Options.
    AcceptWarnings Any "--accept-warnings" "field accept_warnings";
    After Any "--after {name}" "field after";
    Again Any "--again" "";
    Api Any "--api {url}" "";
    Config Any "--config {file}" "";
    Decimals Any "--decimals {number}" "field decimals";
    DeclarePublic Any "--declare-public" "field declare_public";
    Force Any "--force" "?force=true";
    ForNode Any "--node {node}" "";
    FromRound Any "--from {round}" "?first_round=ROUND";
    ForOwner Any "--owner {key}" "?owner=KEY";
    OwnerKey Any "--owner-key {file}" "";
    Rate Any "--rate {tokens}" "field rate";
    ReadLocal Any "--read local" "?read=local";
    ToWallets Any "--to-wallets" "?to_wallets=true";
    Until Any "--until {time}" "field until";

    // A node's own machine.
    CheckConfig ThisNode "config check" "";
    Doctor ThisNode "doctor" "";
    Join Member "join {token} --no-run" "";
    NewKey Any "key new" "";
    Run Member "run" "";
    TestHooks ThisNode "notify test" "";

    // Members and rounds.
    AcceptRounds Any "rounds accept" "POST /v1/rounds/accept";
    AdmitKey Any "nodes admit |{key}" "POST /v1/keys/{key}/admit";
    CheckNode Any "nodes check |{node}" "POST /v1/nodes/{node}/check";
    CheckUrl Any "check {url}" "";
    Explain Any "explain {node}" "GET /v1/nodes/{node}/explain";
    ListNodes Any "nodes" "GET /v1/nodes";
    ListOutages Any "outages" "GET /v1/outages";
    ListRounds Any "rounds" "GET /v1/rounds";
    SetNode Any "nodes set"
        "PUT /v1/nodes/{node}/labels, PUT /v1/nodes/{node}/class, PUT /v1/nodes/{node}/endpoint";
    ShowNode Any "nodes {node}" "GET /v1/nodes/{node}";
    ShowPool Any "pool" "GET /v1/pool";
    ShowRound Any "rounds {round}" "GET /v1/rounds/{round}";
    WithdrawEndpoint Any "nodes set {node} --endpoint none" "DELETE /v1/nodes/{node}/endpoint";

    // Owners and points.
    Claim Member "claim --amount {points} --to {key}" "POST /v1/claims";
    Compensate Any "compensate {file}" "POST /v1/compensations";
    ListObjections Any "objections --open" "GET /v1/objections?open=true";
    ListPayouts Any "payout list" "GET /v1/payouts";
    ListRewards Any "rewards" "GET /v1/rewards";
    ListWindows Any "maintenance {node}" "GET /v1/nodes/{node}/maintenance";
    NewOwnerToken Any "owner token |{key}" "";
    ReturnPayout Any "payout return {name} --all" "POST /v1/payouts/{name}/returns";
    SetOwner Member "owner set |--key {node_key} --owner-key {file}" "POST /v1/owners";
    SetPayoutAddress Member "owner payout-address ADDRESS" "POST /v1/payout-addresses";
    ShowAccount Any "accounts |{key}" "GET /v1/accounts/{key}";
    ShowEarnings Any "earnings" "GET /v1/earnings";
    ShowObjections Any "objections {node}" "GET /v1/nodes/{node}";
    ShowPayout Any "payout show {name}" "GET /v1/payouts/{name}, GET /v1/payouts/{name}/rows";
    Sign Any "sign {file} --key {key}" "";
    Transfer Any "transfer" "POST /v1/transfers";

    // The advice for a node's owner, and its options.
    ClaimAll Member "claim --amount all" "POST /v1/claims";
    EndMaintenance Member "maintenance end" "";
    NewOwnerKey Owner "key new owner.key" "";
    Object Member "object --reason {text}" "POST /v1/objections";
    ShowOwnerKey Owner "key show owner.key" "";
    VerifyOwner Super "nodes verify {node} --owner {public_key}" "";
    Component Any "--component {component}" "";
    InRound Any "--round {round}" "";
    PolicyConfig Any "--policy-config {config}" "";
    SecretFile Any "--secret-file {file}" "";
    Timeout Any "--timeout {duration}" "";

    // Policies.
    AcceptPolicy Any "policy accept {slot}" "POST /v1/policies/{slot}/accept";
    ApprovePolicy Any "policy approve |{slot} {policy} --key {file}" "POST /v1/approvals";
    CaptureCall Any "policy capture --slot {slot} --round {round}" "GET /v1/rounds/{round}/inputs";
    CheckPolicy Any "policy check" "";
    DryRunPolicy Any "policy stage {slot} {file} --dry-run" "";
    ListApprovers Any "policy approvers" "GET /v1/approvers";
    ListBuiltins Any "policy builtins" "";
    ListPolicies Any "policy list" "GET /v1/policies";
    RollBackPolicy Any "policy rollback {slot}" "POST /v1/policies/{slot}/rollback";
    SetApprovers Any "policy approvers set" "PUT /v1/approvers";
    ShowPolicyStatus Any "policy status" "GET /v1/policies";
    StageAndActivate Any "policy stage {slot} {file} --activate"
        "POST /v1/policies/{slot}, POST /v1/policies/{slot}/activate";
    StageBuiltin Any "policy stage {slot} builtin:{name} --policy-config {config}" "POST /v1/policies/{slot}";
    StageWithConfig Any "policy stage {slot} {component} --policy-config {config} --activate"
        "POST /v1/policies/{slot}, POST /v1/policies/{slot}/activate";
    TestPolicy Any "policy test" "";

    // Records and validators.
    AddValidator Any "validators add |{key}@{address}" "POST /v1/validators";
    Audit Any "audit" "";
    ExportRecords Any "record watch --after 0 --once --output json" "GET /v1/records/watch?after=0&follow=false";
    ImportKeys Super "record import --keys {file}" "POST /v1/records/earlier-sets";
    ListValidatorKeys Any "validators keys" "GET /v1/directory";
    ListValidatorSets Any "validators sets" "GET /v1/validators/keys";
    ListValidators Any "validators list" "GET /v1/validators";
    RemoveValidator Any "validators remove |{node}" "DELETE /v1/validators/{node}";
    ShowStatements Any "statement status" "GET /v1/statements";
    SubmitRecord Any "record submit --key {file}" "";

    // The cluster and its operators.
    AddOperator Any "operators add |{name} --role {role}" "POST /v1/operators";
    AddSuper Super "cluster add |{key}@{address}" "POST /v1/cluster/members";
    ApproveChange Any "approve {number} --key {file}" "POST /v1/change-approvals";
    ConfirmRestore Any "cluster confirm-restore" "POST /v1/cluster/restore/confirm";
    CreateToken Any "token create {role}" "POST /v1/permits";
    ForceConfirmRestore Any "cluster confirm-restore --force" "POST /v1/cluster/restore/confirm?force=true";
    ListChanges Any "changes" "GET /v1/changes";
    ListOperators Any "operators list" "GET /v1/operators";
    ListSettings Any "cluster settings" "GET /v1/settings/keys";
    ListSupers Any "cluster members" "GET /v1/cluster/members";
    ListTokens Any "token list" "GET /v1/permits";
    Rejoin Super "cluster rejoin" "";
    RemoveSuper Any "cluster remove |{node}" "DELETE /v1/cluster/members/{node}";
    RestoreGroup Super "cluster restore --replace --keep-supers" "";
    RevokeOperator Any "operators revoke {name}" "DELETE /v1/operators/{name}";
    SetSetting Any "cluster set |{setting} {value}" "PUT /v1/settings";
    ShowStatus Any "status" "GET /v1/status";

    // The cures of alerts.
    AcceptRecordLoss Any "record accept-loss --reason {text}" "POST /v1/records/accept-loss";
    BackUpCluster Super "cluster backup {file}" "";
    BackUpOwnState ThisNode "cluster backup {file} --read local" "GET /v1/cluster/backup?read=local";
    ConfirmConcerns Any "policy activate {policy} --accept-warnings" "POST /v1/policies/activate";
    ConfirmTimeJump Any "cluster time confirm" "POST /v1/cluster/time/confirm";
    GiveBackDeductions Any "compensate --policy {policy} --from {round}" "GET /v1/deductions, POST /v1/compensations";
    GroupPageByLabel Any "cluster page --group-by {label}" "PUT /v1/page";
    ImportRecordFile Validator "record import {file}" "POST /v1/records/import";
    LengthenRounds Any "cluster set round.interval_ms {duration}" "PUT /v1/settings";
    LiftBansOfGroup Any "bans lift --label {label}={value} --reason {text}" "POST /v1/bans/lift";
    LiftBansOfPolicy Any "bans lift --policy {digest}" "POST /v1/bans/lift";
    ListFailingGroup Any "nodes --state not_up --label {label}={value}" "GET /v1/nodes?state=not_up";
    ListFailingNodes Any "nodes --state not_up" "GET /v1/nodes?state=not_up";
    ListRestoreLosses Any "cluster confirm-restore --dry-run" "GET /v1/cluster/restore";
    ReplaceWithBackup Super "cluster restore {file} --replace" "";
    RestoreComponentFile ThisNode "policy restore-file {slot}" "";
    RetryAllBatches Any "record retry --all" "POST /v1/records/retry";
    RewindClusterTime Any "cluster time rewind {time}" "POST /v1/cluster/time/rewind";
    StagePolicy Any "policy stage {slot}" "POST /v1/policies/{slot}";

    // Routes that hints name for the authors of HTTP clients.
    GetOpenApi Any "" "GET /openapi.json";
    GetPolicies Any "" "GET /v1/policies";
    GetRecord Any "" "GET /v1/records/{digest}";
    GetRecordSummary Any "" "GET /v1/records/summary";
    GetRounds Any "" "GET /v1/rounds";
    GetStatus Any "" "GET /v1/status";
    Preview Any "" "?preview=true";
    SubmitUntilSealed Any "" "POST /v1/records?wait=sealed";
    TryOn Any "" "?try_on=NODE";
    WaitUntilSealed Any "" "?wait=sealed";
}
