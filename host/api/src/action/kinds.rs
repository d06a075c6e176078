//! The table of all actions: the usual machine, the command, the operations after `=>`, and a query or a field to add.
//!
//! A word in braces is a placeholder. The short form of a command ends at `|`, so that a hint can also just name
//! the command. A command that starts with `--` is an option for the command that has failed.

use serde::{Deserialize, Serialize};

use super::Machine;
use crate::op;
use crate::operation::Operation;

fn route_of<O: Operation>() -> String {
    format!("{} {}", O::METHOD, O::PATH)
}

macro_rules! actions {
    ($($name:ident $machine:ident $command:literal $(=> $($operation:ident),+)? $($addition:literal)?;)*) => {
        /// What an action does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum ActionKind {
            $(#[doc = stringify!($command $($($operation)+)? $($addition)?)] $name,)*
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

            pub(super) fn route(self) -> String {
                let (routes, addition): (&[String], &str) = match self {
                    $(Self::$name => (&[$($(route_of::<op::$operation>()),+)?], concat!($($addition)?)),)*
                    Self::Unknown => (&[], ""),
                };
                routes.join(", ") + addition
            }
        }
    };
}

actions! {
    // Options.
    AcceptWarnings Any "--accept-warnings" "field accept_warnings";
    After Any "--after {name}" "field after";
    Again Any "--again";
    Api Any "--api {url}";
    Config Any "--config {file}";
    Decimals Any "--decimals {number}" "field decimals";
    DeclarePublic Any "--declare-public" "field declare_public";
    Force Any "--force" "?force=true";
    ForNode Any "--node {node}";
    FromRound Any "--from {round}" "?first_round=ROUND";
    ForOwner Any "--owner {key}" "?owner=KEY";
    OwnerKey Any "--owner-key {file}";
    Rate Any "--rate {tokens}" "field rate";
    ReadLocal Any "--read local" "?read=local";
    ToWallets Any "--to-wallets" "?to_wallets=true";
    Until Any "--until {time}" "field until";

    // A node's own machine.
    CheckConfig ThisNode "config check";
    Doctor ThisNode "doctor";
    Join Member "join {token} --no-run";
    NewKey Any "key new";
    Run Member "run";
    TestHooks ThisNode "notify test";

    // Members and rounds.
    AcceptRounds Any "rounds accept" => AcceptRound;
    AdmitKey Any "nodes admit |{key}" => AdmitKey;
    CheckNode Any "nodes check |{node}" => CheckNode;
    CheckUrl Any "check {url}";
    Explain Any "explain {node}" => Explain;
    ListNodes Any "nodes" => Nodes;
    ListOutages Any "outages" => Outages;
    ListRounds Any "rounds" => Rounds;
    SetNode Any "nodes set" => SetLabels, SetClass, ApproveEndpoint;
    ShowNode Any "nodes {node}" => Node;
    ShowPool Any "pool" => Pool;
    ShowRound Any "rounds {round}" => Round;
    WithdrawEndpoint Any "nodes set {node} --endpoint none" => WithdrawEndpoint;

    // Owners and points.
    Claim Member "claim --amount {points} --to {key}" => Claim;
    Compensate Any "compensate {file}" => Compensate;
    ListObjections Any "objections --open" => Objections "?open=true";
    ListPayouts Any "payout list" => Payouts;
    ListRewards Any "rewards" => Rewards;
    ListWindows Any "maintenance {node}" => NodeMaintenance;
    NewOwnerToken Any "owner token |{key}";
    ReturnPayout Any "payout return {name} --all" => ReturnPayout;
    SetOwner Member "owner set |--key {node_key} --owner-key {file}" => SetOwner;
    SetPayoutAddress Member "owner payout-address ADDRESS" => SetPayoutAddress;
    ShowAccount Any "accounts |{key}" => Account;
    ShowEarnings Any "earnings" => Earnings;
    ShowObjections Any "objections {node}" => Node;
    ShowPayout Any "payout show {name}" => Payout, PayoutRows;
    Sign Any "sign {file} --key {key}";
    Transfer Any "transfer" => Transfer;

    // The advice for a node's owner, and its options.
    ClaimAll Member "claim --amount all" => Claim;
    EndMaintenance Member "maintenance end";
    NewOwnerKey Owner "key new owner.key";
    Object Member "object --reason {text}" => SubmitObjection;
    ShowOwnerKey Owner "key show owner.key";
    VerifyOwner Super "nodes verify {node} --owner {public_key}";
    Component Any "--component {component}";
    InRound Any "--round {round}";
    PolicyConfig Any "--policy-config {config}";
    SecretFile Any "--secret-file {file}";
    Timeout Any "--timeout {duration}";

    // Policies.
    AcceptPolicy Any "policy accept {slot}" => AcceptPolicy;
    ApprovePolicy Any "policy approve |{slot} {policy} --key {file}" => ApprovePolicy;
    CaptureCall Any "policy capture --slot {slot} --round {round}" => Inputs;
    CheckPolicy Any "policy check";
    DryRunPolicy Any "policy stage {slot} {file} --dry-run";
    ListApprovers Any "policy approvers" => Approvers;
    ListBuiltins Any "policy builtins";
    ListPolicies Any "policy list" => Policies;
    RollBackPolicy Any "policy rollback {slot}" => Rollback;
    SetApprovers Any "policy approvers set" => SetApprovers;
    ShowPolicyStatus Any "policy status" => Policies;
    StageAndActivate Any "policy stage {slot} {file} --activate" => Stage, Activate;
    StageBuiltin Any "policy stage {slot} builtin:{name} --policy-config {config}" => Stage;
    StageWithConfig Any "policy stage {slot} {component} --policy-config {config} --activate" => Stage, Activate;
    TestPolicy Any "policy test";

    // Records and validators.
    AddValidator Any "validators add |{key}@{address}" => AddValidator;
    Audit Any "audit";
    ExportRecords Any "record watch --after 0 --once --output json" => WatchRecords "?after=0&follow=false";
    ImportKeys Super "record import --keys {file}" => ImportSets;
    ListValidatorKeys Any "validators keys" => Directory;
    ListValidatorSets Any "validators sets" => ValidatorKeys;
    ListValidators Any "validators list" => Validators;
    RemoveValidator Any "validators remove |{node}" => RemoveValidator;
    ShowStatements Any "statement status" => Statements;
    SubmitRecord Any "record submit --key {file}";

    // The cluster and its operators.
    AddOperator Any "operators add |{name} --role {role}" => AddOperator;
    AddSuper Super "cluster add |{key}@{address}" => AddSuper;
    ApproveChange Any "approve {number} --key {file}" => ApproveChange;
    ConfirmRestore Any "cluster confirm-restore" => ConfirmRestore;
    CreateToken Any "token create {role}" => IssuePermit;
    ForceConfirmRestore Any "cluster confirm-restore --force" => ConfirmRestore "?force=true";
    ListChanges Any "changes" => Changes;
    ListOperators Any "operators list" => Operators;
    ListSettings Any "cluster settings" => SettingKeys;
    ListSupers Any "cluster members" => Supers;
    ListTokens Any "token list" => Permits;
    Rejoin Super "cluster rejoin";
    RemoveSuper Any "cluster remove |{node}" => RemoveSuper;
    RestoreGroup Super "cluster restore --replace --keep-supers";
    RevokeOperator Any "operators revoke {name}" => RevokeOperator;
    SetSetting Any "cluster set |{setting} {value}" => SetSettings;
    ShowStatus Any "status" => Status;

    // The cures of alerts.
    AcceptRecordLoss Any "record accept-loss --reason {text}" => AcceptLoss;
    BackUpCluster Super "cluster backup {file}";
    BackUpOwnState ThisNode "cluster backup {file} --read local" => Backup "?read=local";
    ConfirmConcerns Any "policy activate {policy} --accept-warnings" => ActivateAll;
    ConfirmTimeJump Any "cluster time confirm" => ConfirmTime;
    GiveBackDeductions Any "compensate --policy {policy} --from {round}" => Deductions, Compensate;
    GroupPageByLabel Any "cluster page --group-by {label}" => SetPage;
    ImportRecordFile Validator "record import {file}" => ImportRecords;
    LengthenRounds Any "cluster set round.interval_ms {duration}" => SetSettings;
    LiftBansOfGroup Any "bans lift --label {label}={value} --reason {text}" => LiftBans;
    LiftBansOfPolicy Any "bans lift --policy {digest}" => LiftBans;
    ListFailingGroup Any "nodes --state not_up --label {label}={value}" => Nodes "?state=not_up";
    ListFailingNodes Any "nodes --state not_up" => Nodes "?state=not_up";
    ListRestoreLosses Any "cluster confirm-restore --dry-run" => RestoreStatus;
    ReplaceWithBackup Super "cluster restore {file} --replace";
    RestoreComponentFile ThisNode "policy restore-file {slot}";
    RetryAllBatches Any "record retry --all" => RetryRecords;
    RewindClusterTime Any "cluster time rewind {time}" => RewindTime;
    StagePolicy Any "policy stage {slot}" => Stage;

    // Routes that hints name for the authors of HTTP clients.
    GetOpenApi Any "" => Description;
    GetPolicies Any "" => Policies;
    GetRecord Any "" => Record;
    GetRecordSummary Any "" => RecordSummary;
    GetRounds Any "" => Rounds;
    GetStatus Any "" => Status;
    Preview Any "" "?preview=true";
    SubmitUntilSealed Any "" => SubmitRecord "?wait=sealed";
    TryOn Any "" "?try_on=NODE";
    WaitUntilSealed Any "" "?wait=sealed";
}
