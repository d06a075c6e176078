//! Names the route behind each command and option that an error suggests.
//!
//! Texts of errors name commands in backticks, because logs and terminals show them too. An HTTP response adds the
//! route, as in "`pingward nodes` (GET /v1/nodes) lists all nodes", and the command line removes it again.

/// Each command or option, with what an HTTP client sends instead. A word in braces stands for any word, and the first
/// matching row applies.
pub const ROUTES: &[(&str, &str)] = &[
    ("--after none", "field after"),
    ("--after {name}", "field after"),
    ("--decimals {number}", "field decimals"),
    ("--declare-public", "field declare_public"),
    ("--force", "?force=true"),
    ("--owner", "?owner=KEY"),
    ("--read local", "?read=local"),
    ("--remove-others", "field remove_others"),
    ("--to-wallets", "?to_wallets=true"),
    ("--until {time}", "field until"),
    ("pingward accounts", "GET /v1/accounts/{key}"),
    ("pingward accounts {key}", "GET /v1/accounts/{key}"),
    ("pingward approve {number} --key FILE", "POST /v1/change-approvals"),
    ("pingward bans lift", "POST /v1/bans/lift"),
    ("pingward changes", "GET /v1/changes"),
    ("pingward claim --amount POINTS --to {key}", "POST /v1/claims"),
    ("pingward cluster add", "POST /v1/cluster/members"),
    ("pingward cluster confirm-restore", "POST /v1/cluster/restore/confirm"),
    ("pingward cluster confirm-restore --force", "POST /v1/cluster/restore/confirm?force=true"),
    ("pingward cluster members", "GET /v1/cluster/members"),
    ("pingward cluster remove", "DELETE /v1/cluster/members/{node}"),
    ("pingward cluster set", "PUT /v1/settings"),
    ("pingward cluster set {setting} {value}", "PUT /v1/settings"),
    ("pingward cluster settings", "GET /v1/settings/keys"),
    ("pingward earnings", "GET /v1/earnings"),
    ("pingward explain {node}", "GET /v1/nodes/{node}/explain"),
    ("pingward maintenance {node}", "GET /v1/nodes/{node}/maintenance"),
    ("pingward nodes", "GET /v1/nodes"),
    ("pingward nodes admit", "POST /v1/keys/{key}/admit"),
    ("pingward nodes admit {key}", "POST /v1/keys/{key}/admit"),
    ("pingward nodes set", "PUT /v1/nodes/{node}/labels, PUT /v1/nodes/{node}/class, PUT /v1/nodes/{node}/endpoint"),
    ("pingward nodes set {node} --endpoint none", "DELETE /v1/nodes/{node}/endpoint"),
    ("pingward nodes {node}", "GET /v1/nodes/{node}"),
    ("pingward objections --open", "GET /v1/objections?open=true"),
    ("pingward objections {node}", "GET /v1/nodes/{node}"),
    ("pingward operators add", "POST /v1/operators"),
    ("pingward operators add {name} --role {role}", "POST /v1/operators"),
    ("pingward operators list", "GET /v1/operators"),
    ("pingward operators revoke {name}", "DELETE /v1/operators/{name}"),
    ("pingward owner set", "POST /v1/owners"),
    ("pingward owner set --key NODE_KEY --owner-key FILE", "POST /v1/owners"),
    ("pingward payout list", "GET /v1/payouts"),
    ("pingward payout return {name}", "POST /v1/payouts/{name}/returns"),
    ("pingward payout show {name}", "GET /v1/payouts/{name}, GET /v1/payouts/{name}/rows"),
    ("pingward policy accept {slot}", "POST /v1/policies/{slot}/accept"),
    ("pingward policy approve", "POST /v1/approvals"),
    ("pingward policy approve {slot} {policy} --key FILE", "POST /v1/approvals"),
    ("pingward policy approvers", "GET /v1/approvers"),
    ("pingward policy approvers set", "PUT /v1/approvers"),
    ("pingward policy list", "GET /v1/policies"),
    ("pingward policy rollback {slot}", "POST /v1/policies/{slot}/rollback"),
    ("pingward policy stage signing FILE --activate", "POST /v1/policies/{slot}, POST /v1/policies/{slot}/activate"),
    ("pingward policy stage {slot} builtin:NAME --policy-config CONFIG", "POST /v1/policies/{slot}"),
    ("pingward policy status", "GET /v1/policies"),
    ("pingward record import --keys FILE", "POST /v1/records/earlier-sets"),
    ("pingward record watch --after 0 --once --output json", "GET /v1/records/watch?after=0&follow=false"),
    ("pingward rewards", "GET /v1/rewards"),
    ("pingward rounds", "GET /v1/rounds"),
    ("pingward rounds accept", "POST /v1/rounds/accept"),
    ("pingward rounds {round}", "GET /v1/rounds/{round}"),
    ("pingward statement status", "GET /v1/statements"),
    ("pingward status", "GET /v1/status"),
    ("pingward token create follower", "POST /v1/permits"),
    ("pingward token list", "GET /v1/permits"),
    ("pingward transfer", "POST /v1/transfers"),
    ("pingward validators add", "POST /v1/validators"),
    ("pingward validators add KEY@HOST:PORT", "POST /v1/validators"),
    ("pingward validators keys", "GET /v1/directory"),
    ("pingward validators list", "GET /v1/validators"),
    ("pingward validators remove", "DELETE /v1/validators/{node}"),
];

/// Adds the route after each command and option that has one.
pub fn with_routes(text: &str) -> String {
    text.split_inclusive('`').flat_map(|piece| [piece.to_owned(), route_after(piece).unwrap_or_default()]).collect()
}

/// Removes what [`with_routes`] has added.
pub fn without_routes(text: &str) -> String {
    let mut route = String::new();
    let mut plain = String::new();
    for piece in text.split_inclusive('`') {
        plain.push_str(piece.strip_prefix(&route).unwrap_or(piece));
        route = route_after(piece).unwrap_or_default();
    }
    plain
}

/// The text that follows a command and its closing backtick.
fn route_after(piece: &str) -> Option<String> {
    let command = piece.strip_suffix('`')?;
    let matches = |pattern: &str| {
        let mut words = command.split(' ');
        let mut wanted = pattern.split(' ');
        wanted.all(|wanted| words.next().is_some_and(|word| word == wanted || wanted.starts_with('{')))
            && words.next().is_none()
    };
    let (pattern, route) = ROUTES.iter().find(|(pattern, _)| matches(pattern))?;

    let values = pattern.split(' ').zip(command.split(' ')).filter(|(name, _)| name.starts_with('{'));
    Some(values.fold(format!(" ({route})"), |route, (name, value)| route.replace(name, value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_added_with_their_values_and_removed_again() {
        for (text, expected) in [
            ("`pingward nodes` lists them", "`pingward nodes` (GET /v1/nodes) lists them"),
            (
                "see `pingward rounds 7`, or add `--force`",
                "see `pingward rounds 7` (GET /v1/rounds/7), or add `--force` (?force=true)",
            ),
            ("run `pingward rounds accept`", "run `pingward rounds accept` (POST /v1/rounds/accept)"),
            ("`pingward doctor` (on that machine) and `key", "`pingward doctor` (on that machine) and `key"),
        ] {
            assert_eq!(with_routes(text), expected);
            assert_eq!(without_routes(expected), text);
            assert_eq!(without_routes(text), text, "a text without routes stays as it is");
        }
    }
}
