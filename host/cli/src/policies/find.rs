//! Finds the policy that an operator means by a digest, by its first digits, or by a name.
//!
//! A name means the policy of that name that was staged last. The change log has that order, also for two policies of
//! one round, and for a policy that the cluster has dropped since.

use std::collections::{BTreeMap, BTreeSet};

use api::op;
use api::policies::{PoliciesView, PolicyView};
use api::status::{ChangeView, Changes};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::field;
use kernel::IdPrefix;
use kernel::base::text::trim_copied;
use kernel::model::policies::Slot;

use super::status::policies_of_slot;

/// Most pages of the change log that are searched for a name.
const MAX_PAGES: usize = 100;

/// Policies by slot and digest, each with its config.
type Matches = BTreeMap<(Slot, String), String>;

/// Returns the policy's slot and complete digest.
pub async fn find_policy(api: &ApiClient, text: &str) -> Result<(Slot, String), Failure> {
    let policies = api.read(op::Policies).await?;
    let by_digits = with_digits(&policies, text);
    let name = trim_copied(text).trim_start_matches("builtin:");
    let by_name = select(&policies, |policy| policy.name.as_deref() == Some(name));
    if !by_digits.is_empty() || by_name.is_empty() {
        return single(&by_digits, text);
    }

    let mut search = NameSearch { name, policies: &by_name, last_resorts: BTreeSet::new() };
    let mut position = String::new();
    for _ in 0..MAX_PAGES {
        let page: Changes = api.read(op::Changes.with(&format!("topic=policies{position}"))).await?;
        if let Some(found) = search.read_page(&page.changes)? {
            return Ok(found);
        }
        let Some(previous) = page.links.previous else { break };
        position = format!("&before={previous}");
    }

    // The change log no longer reaches back that far.
    single(&by_name, text)
}

fn select(policies: &PoliciesView, fits: impl Fn(&PolicyView) -> bool) -> Matches {
    let mut matches = Matches::new();
    for slot in Slot::ALL {
        for policy in policies_of_slot(policies, slot).into_iter().filter(|policy| fits(policy)) {
            matches.insert((slot, field(&policy.digest)), field(&policy.config));
        }
    }
    matches
}

fn with_digits(policies: &PoliciesView, text: &str) -> Matches {
    let Some(prefix) = IdPrefix::parse(text) else { return Matches::new() };
    select(policies, |policy| policy.digest.trim_start_matches("sha256:").starts_with(prefix.digits()))
}

fn single(matches: &Matches, text: &str) -> Result<(Slot, String), Failure> {
    if matches.len() > 1 {
        let all: String =
            matches.iter().map(|((slot, digest), config)| format!("\n  {slot}  {digest}  {config}")).collect();
        let message = format!("`{text}` matches several policies:{all}");
        return Err(Failure::new(message, "use the digest, or more digits of it"));
    }

    matches.keys().next().cloned().ok_or_else(|| {
        let digits = IdPrefix::MIN_DIGITS;
        Failure::new(
            format!("no policy has the digest or the name `{text}`"),
            format!("`pingward policy list` lists them; use a name, a digest, or at least {digits} digits of it"),
        )
    })
}

/// Reads the change log backwards.
struct NameSearch<'a> {
    name: &'a str,
    /// The cluster's policies of this name.
    policies: &'a Matches,
    /// In old entries of the log, supers staged these policies on their own. No person has asked for them.
    last_resorts: BTreeSet<String>,
}

impl NameSearch<'_> {
    /// `changes` has the oldest first.
    fn read_page(&mut self, changes: &[ChangeView]) -> Result<Option<(Slot, String)>, Failure> {
        for change in changes.iter().rev() {
            let Some(digest) = &change.to else { continue };
            let known = self.policies.keys().find(|(_, known)| known == digest).cloned();
            let is_by_file = change.by == "file";

            match &*change.kind {
                "builtin" => {
                    self.last_resorts.insert(digest.clone());
                }
                // A super skips the staging if the cluster has the policy of its file already.
                "activation" if is_by_file && known.is_some() => return Ok(known),
                "staged" if is_by_file && self.last_resorts.contains(digest) => {}
                "staged" if known.is_some() => return Ok(known),
                // The reason of a staging is the policy's name.
                "staged" if change.reason.as_deref() == Some(self.name) => {
                    return Err(Failure::new(
                        format!("the last policy named `{}` is no longer staged: {}", self.name, field(digest)),
                        "stage it again, or use a digest from `pingward policy list`",
                    ));
                }
                _ => {}
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use api::typed::Typed;

    use super::*;

    /// Each entry of `log` has a kind, an author and a digest. The cluster has the policies `a` and `b`.
    fn last_staged(log: &str) -> Result<Option<String>, Failure> {
        let change = |entry: &str| {
            let words: Vec<String> = entry.split(' ').map(Into::into).collect();
            let [kind, by, digest] = <[String; 3]>::try_from(words).unwrap();
            let reason = Some(if digest == "other" { "lenient" } else { "strict" }.into());
            ChangeView { kind: Typed::read(kind), by: by.into(), to: Some(digest), reason, ..ChangeView::default() }
        };

        let policies = ["a", "b"].map(|digest| ((Slot::Ban, digest.into()), String::new())).into();
        let mut search = NameSearch { name: "strict", policies: &policies, last_resorts: BTreeSet::new() };
        Ok(search.read_page(&log.split(", ").map(change).collect::<Vec<_>>())?.map(|(_, digest)| digest))
    }

    #[test]
    fn a_name_means_the_policy_that_a_person_staged_last() {
        for log in [
            "staged token b, staged token a, staged token other",
            "staged token a, staged token b, staged token a",
            "staged token b, staged token a, activation token b, rollback token b",
            "staged token a, staged file b, builtin file b",
            "staged file a, builtin file a, staged token b, staged token a",
            "staged file a, staged file b, activation file a",
        ] {
            assert_eq!(last_staged(log), Ok(Some("a".into())), "{log}");
        }

        assert_eq!(last_staged("staged token other"), Ok(None));
    }

    #[test]
    fn an_older_policy_does_not_inherit_the_name_of_a_dropped_one() {
        let failure = last_staged("staged token a, staged token c").unwrap_err();
        assert_eq!(failure.message, "the last policy named `strict` is no longer staged: c");
    }

    #[test]
    fn eight_digits_are_enough_if_they_match_one_policy() {
        let mut policies = PoliciesView::default();
        let digests = ["sha256:aaaaaaaa11", "sha256:aaaaaaaa22", "sha256:bbbbbbbb33"];
        policies.slots.ban.staged =
            digests.map(|digest| PolicyView { digest: digest.into(), ..PolicyView::default() }).into();
        let find = |text| single(&with_digits(&policies, text), text).map_err(|failure| failure.message);

        assert_eq!(find("BBBBBBBB"), Ok((Slot::Ban, digests[2].into())));
        assert_eq!(find("sha256:aaaaaaaa2"), Ok((Slot::Ban, digests[1].into())));
        assert!(find("aaaaaaaa").unwrap_err().contains("matches several policies"));
        assert!(find("bbbb").unwrap_err().starts_with("no policy has the digest"));
    }
}
