//! The nodes that the supers watch: their lists, labels, owners, maintenance and outages.

mod cause;
mod detail;
pub mod explanation;
mod forecast_fit;
mod groups;
mod incident;
mod keys;
mod label_table;
mod list_labels;
mod lists;
mod maintenance;
mod nodes;
mod outages;
mod overview;
mod owner;
mod queue;
mod readings;
mod reliability;
mod state;
mod summary;
mod warnings;

use kernel::NodeId;

use crate::change::{Changed, Reason};
use crate::envelope::Envelope;
use crate::members::explanation::Explanation;
use crate::operation::operations;
use crate::standing::Moves;

pub use cause::*;
pub use detail::*;
pub use forecast_fit::*;
pub use groups::*;
pub use incident::*;
pub use keys::*;
pub use label_table::*;
pub use list_labels::*;
pub use lists::*;
pub use maintenance::*;
pub use nodes::*;
pub use outages::*;
pub use overview::*;
pub use owner::*;
pub use queue::*;
pub use readings::*;
pub use reliability::*;
pub use state::*;
pub use summary::*;
pub use warnings::*;

operations! {
    /// Lists the follower queue, in the ping order of the last settled round.
    ///
    /// `/get_follower_queue` is a short name for this route.
    Queue = get "/v1/followers/queue", Read => 200 Queue,
        "queue" in "read";

    /// Lists the nodes of all roles that the cluster knows.
    ///
    /// `/node_info` is a short name for this route. Members stay in the list after they have left. Use `connected=true` to leave them out, or `sort=connected_first` to list
    /// them last.
    Nodes = get "/v1/nodes", Own => 200 Nodes,
        "nodes" in "read";

    /// Returns the details of a node.
    ///
    /// The `ETag` covers only the node's class and labels, which operators set.
    Node(NodeId) = get "/v1/nodes/{node}", Own => 200 NodeDetail,
        "node" in "read" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))],
        410 "key_replaced: `successor` is the new key";

    /// Removes a member that is out of the queue, and not suspended or banned.
    ///
    /// A member with earned points needs `to_wallets`. Its wallet and its movements of points stay. If the node
    /// connects again, it joins as a new member, unless it was retired.
    RemoveNode(NodeId) = delete "/v1/nodes/{node}", Admin, Reason => 200 Changed,
        "remove_node" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))], 409 "not_removable";

    /// Removes all members that have been absent for some days.
    ///
    /// Members that are suspended or banned stay. If any of the others has earned points, the request needs `to_wallets`.
    RemoveAbsent = post "/v1/nodes/remove", Admin, RemoveAbsentBody => 200 Removed,
        "remove_absent" in "operator", 409 "not_removable";

    /// Lists the changes of a node's standing, also under its earlier keys.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first.
    Moves(NodeId) = get "/v1/nodes/{node}/moves", Own => 200 Moves,
        "moves" in "read" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Explains what was seen and decided about a member in a round, and what comes next.
    ///
    /// This works for every stored round. The round of a ban can be explained for as long as the member is known. A
    /// replaced key names the member that had it.
    Explain(NodeId) = get "/v1/nodes/{node}/explain", Own => 200 Explanation,
        "explain" in "read" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Returns a follower's uptime beside the network's median, and its chance of going down.
    NodeForecast(NodeId) = get "/v1/nodes/{node}/forecast", Own => 200 NodeForecast,
        "node_forecast" in "read"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Returns the network's median uptime, and how many nodes are expected to go down.
    ///
    /// `/v1/nodes?sort=-down_6h_percent` ranks the nodes.
    NetworkForecast = get "/v1/forecast", Read => 200 NetworkForecast,
        "network_forecast" in "read";

    /// Learns the two constants of the forecast from the last month, and scores them beside the current ones.
    ///
    /// This changes nothing. It needs an operator, because it can take seconds.
    ForecastFit = get "/v1/forecast/fit", Auditor => 200 ForecastFit,
        "fit_forecast" in "read", 409 "too_little_history";

    /// Counts the members by state and by standing, and names those whose moves wait for an operator.
    ///
    /// `health` is the state of the network in one sentence.
    MemberSummary = get "/v1/followers/summary", Read => 200 MemberSummary,
        "member_summary" in "read";

    /// Returns the members that do not serve or get no traffic, with the causes, and counts the members by the page's label.
    PageNodes = get "/v1/page/nodes", Read => 200 PageNodes,
        "page_nodes" in "read";

    /// Returns the latest 50 rounds of each member that `/v1/page/nodes` names.
    PageRounds = get "/v1/page/rounds", Read => 200 PageRounds,
        "page_rounds" in "read";

    /// Returns what happened in the last 24 hours, with outages that began together as one group.
    PageOutages = get "/v1/page/outages", Read => 200 RecentOutages,
        "page_outages" in "read";

    /// Returns each member's uptime in the last 90 days.
    PageUptimes = get "/v1/page/uptimes", Read => 200 PageUptimes,
        "page_uptimes" in "read";

    /// Lists the outages of the last 90 days: when each node did not serve, and why.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first. A filter looks at 100,000
    /// outages at most, so a page can be short or empty although the list continues. An outage moves towards the start
    /// when it ends, so only paging with `before` is sure to meet it.
    Outages = get "/v1/outages", Own => 200 OutageList,
        "outages" in "read";

    /// Sets a member's class, a number that is an input of policies.
    SetClass(NodeId) = put "/v1/nodes/{node}/class", Operator, ClassBody => 200 Class,
        "class" in "operator" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Sets or removes labels of a member.
    ///
    /// They override the labels of the member's list, and a sync leaves them alone. A label that a policy reads as a number is
    /// converted to digits, or refused. A replaced key names the member that had it.
    SetLabels(NodeId) = put "/v1/nodes/{node}/labels", Operator, LabelsBody => 200 Changed,
        "set_labels" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Sets labels of many members in one decision.
    ///
    /// It suits a job that reports work or stakes, which policies read as numbers. Members without a row keep their labels,
    /// unless `remove_others` is set. The change log gets one line.
    SetLabelTable = put "/v1/labels", Operator, LabelTableBody => 200 LabelsSet,
        "set_label_table" in "operator", 412 "changed";

    /// Returns the lists, each with the number of its members.
    Lists = get "/v1/lists", Read => 200 Lists,
        "lists" in "read";

    /// Makes the members of a list equal to these rows.
    ///
    /// Every super checks a listed member in every round; it needs no follower. A member whose row is missing leaves the queue without
    /// a strike, and gets its history back if the row returns. A sync makes all of its changes or none.
    SyncList(String) = put "/v1/lists/{list}", Admin, SyncListBody => 200 ListSynced,
        "sync_list" in "operator"
        [params(("list" = String, Path, description = "The name of the list: 1 to 32 of a-z, 0-9 and -"))],
        409 "list_shrinks", 412 "changed";

    /// Gives a listed member its first owner. From then on it earns, and only the owner's key can pass it on.
    ///
    /// The caller must have seen the key at `/.well-known/pingward-owner` on the member's server, as `pingward nodes verify` does.
    /// Supers fetch nothing. If approvers must sign payouts, they must sign this too.
    VerifyOwner(NodeId) = put "/v1/nodes/{node}/owner", Admin, FirstOwnerBody => 200 Changed,
        "verify_owner" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Returns a badge with a member's name, its state, and its uptime in the last 90 days.
    ///
    /// It shows this super's state, and needs no leader. A replaced key shows its successor, so embedded badges keep
    /// working. Caches may store it for a minute, unless reads need a token.
    NodeBadge(NodeId) = get "/v1/nodes/{node}/badge.svg", Own => 200 String [description = "The badge",
        content_type = "image/svg+xml"],
        "node_badge" in "read" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"),
        ("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since"))],
        304 "nothing changed since the read with this tag";

    /// Lists the active or next maintenance window of each member that has one, with its other windows.
    Maintenance = get "/v1/maintenance", Read => 200 MaintenanceList,
        "maintenance" in "read";

    /// Declares a maintenance window for a node.
    ///
    /// Policies see the flag `maintenance` in each round that overlaps the window. The default ban policy gives no strikes
    /// in these rounds.
    DeclareMaintenance = post "/v1/maintenance", Public, Envelope
        [description = "The payload is a MaintenancePayload, type application/vnd.pingward.maintenance+json"]
        => 200 MaintenanceView,
        "declare_maintenance" in "signed", 400 "bad_window", 409 "maintenance_quota, retired, stale_sequence";

    /// Ends a maintenance window of a node early, or cancels a planned one.
    ///
    /// The unused time returns to the quota.
    EndMaintenance = post "/v1/maintenance/end", Public, Envelope
        [description = "The payload is a MaintenanceEndPayload, type application/vnd.pingward.maintenance-end+json"]
        => 200 MaintenanceView,
        "end_maintenance" in "signed", 409 "no_window, retired, stale_sequence";

    /// Declares a maintenance window for one member or several, as an operator.
    ///
    /// The window has the effects of an owner's window. It uses no quota, may overlap other windows, and only an operator
    /// can end it. A member that has a window with the same start, end and reason does not change.
    AddMaintenance = post "/v1/maintenance/add", Operator, AddMaintenanceBody => 200 MaintenanceAdded,
        "add_maintenance" in "operator", 400 "bad_window", 409 "maintenance_quota";

    /// Ends operators' maintenance windows early, or cancels planned ones.
    ///
    /// The windows of owners stay. At least one of the members must have a window to end. The request is refused if
    /// it matches windows of one member that differ in their reasons and times.
    LiftMaintenance = post "/v1/maintenance/lift", Operator, LiftMaintenanceBody => 200 Changed,
        "lift_maintenance" in "operator", 400 "bad_window", 409 "no_window";

    /// Returns the maintenance windows of a member, and the rest of its quota.
    NodeMaintenance(NodeId) = get "/v1/nodes/{node}/maintenance", Own => 200 MaintenanceView,
        "node_maintenance" in "read"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Lists the latest objection of each member, and those that were still open when it was made.
    Objections = get "/v1/objections", Read => 200 Objections,
        "objections" in "read";

    /// Objects to the last ban or suspension of a node.
    ///
    /// The ban continues meanwhile. The operator's answer appears in `objection` of `GET /v1/nodes/{node}`.
    SubmitObjection = post "/v1/objections", Public, Envelope
        [description = "The payload is an ObjectionPayload, type application/vnd.pingward.objection+json"]
        => 200 ObjectionView,
        "submit_objection" in "signed", 409 "cannot_object, retired, stale_sequence";

    /// Answers an open objection of a member.
    ///
    /// Accepting ends only the contested decision. A later suspension or ban stays in force.
    AnswerObjection(NodeId) = post "/v1/objections/{node}/answer", Operator, ObjectionAnswerBody => 200 ObjectionView,
        "answer_objection" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))], 409 "no_objection";

    /// Retires a node.
    ///
    /// The node leaves the queue without a strike, and the supers refuse its key. Its earned points wait for a payout or a
    /// claim. The owner cannot undo this.
    /// If the node has an owner key, only that key may sign.
    Retire = post "/v1/retirements", Public, Envelope
        [description = "The payload is a RetirementPayload, type application/vnd.pingward.retirement+json"]
        => 200 RetirementView,
        "retire" in "signed", 403 "wrong_signer", 409 "retired, stale_sequence";

    /// Gives a node an owner key, or another one.
    ///
    /// From then on, only that key claims the node's points, retires it, or changes its keys. The node's own key can still
    /// declare maintenance and object.
    SetOwner = post "/v1/owners", Public, Envelope
        [description = "The payload is an OwnerPayload, type application/vnd.pingward.owner+json, with two signatures"]
        => 200 Ownership,
        "set_owner" in "signed", 403 "wrong_signer", 409 "key_in_use, retired, stale_sequence";

    /// Replaces a node's key at the next settlement.
    ///
    /// The member keeps its age, class, standing, ban, policy memory and points. The old key is refused permanently.
    ReplaceKey = post "/v1/key-replacements", Public, Envelope
        [description = "The payload is a KeyReplacementPayload, type application/vnd.pingward.key-replacement+json, with two signatures"]
        => 200 Ownership,
        "replace_key" in "signed", 403 "wrong_signer, expelled",
        409 "no_owner, key_in_use, key_replacing, too_many_replacements, retired, stale_sequence";

    /// Sets or clears the address to which a node's points are paid out.
    ///
    /// `payouts.hide_addresses` decides who sees the address. If the node has an owner key, only that key may sign, and a change of the owner clears it.
    SetPayoutAddress = post "/v1/payout-addresses", Public, Envelope
        [description = "The payload is a PayoutAddressPayload, type application/vnd.pingward.payout-address+json"]
        => 200 Ownership,
        "set_payout_address" in "signed", 400 "malformed: for example a wrong checksum", 403 "wrong_signer, expelled",
        409 "stale_sequence";

    /// Lists the keys that are expelled or replaced, and those that are admitted and have not joined yet.
    Keys = get "/v1/keys", Auditor => 200 Keys,
        "keys" in "operator";

    /// Lets a key join without an invitation.
    ///
    /// This also works for a follower of a release that knows no invitations. Nothing changes for a member. The role
    /// `admin` is needed for an `endpoint`, and for an expelled key: admitting it takes the expulsion back.
    AdmitKey(NodeId) = post "/v1/keys/{key}/admit", Operator, AdmitBody => 200 Changed,
        "admit_key" in "operator"
        [params(("key" = String, Path, description = "Public key of the node, 64 hex digits", pattern = "^[0-9a-fA-F]{64}$"))],
        403 "forbidden", 409 "retired, endpoint_taken";

    /// Refuses a key permanently, whether it is a member or not.
    ///
    /// A member is disconnected, and leaves the queue at the next settlement. Its earned points can still be claimed.
    /// Only an admin can take this back, by admitting the key.
    ExpelKey(NodeId) = post "/v1/keys/{key}/expel", Operator, ExpelBody => 200 Changed,
        "expel_key" in "operator"
        [params(("key" = String, Path, description = "Public key of the node, 64 hex digits", pattern = "^[0-9a-fA-F]{64}$"))],
        410 "key_replaced: `successor` is the new key";
}
