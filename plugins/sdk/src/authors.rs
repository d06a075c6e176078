//! Signing policies that know the author of each record, for example to enforce a quota.
//!
//! ```
//! use pingward_sdk::authors::{AuthorFacts, AuthorPolicy};
//! use pingward_sdk::{About, Config, Context, Policy, Records, Review, reasons, testing::Batch};
//!
//! /// Signs ten records of each author in a day.
//! pub struct Rule;
//!
//! reasons! {
//!     /// Why a record is refused.
//!     pub enum Why of rule: &Rule {
//!         TooMany: "an author may submit 10 records a day",
//!     }
//! }
//!
//! # impl Policy for Rule {
//! #     fn configure(_: &mut Config) -> Result<Self, String> { Ok(Self) }
//! #     fn about(&self) -> About { About::new("rule", "1").reasons(Why::texts(self)) }
//! # }
//! impl AuthorPolicy for Rule {
//!     fn review(&self, _: &Context, records: &Records<'_>, authors: &[AuthorFacts]) -> Result<Review, String> {
//!         Ok(Review::each_with_author(records, authors, |_record, author| {
//!             if author.records_today < 10 { Ok(()) } else { Err(Why::TooMany) }
//!         }))
//!     }
//! }
//!
//! pingward_sdk::export_author_policy!(Rule);
//!
//! let author = AuthorFacts { records_today: 9, ..AuthorFacts::default() };
//! let reviewed = Batch::of(["tenth", "eleventh"]).review_by::<Rule>("{}", author).unwrap();
//! assert_eq!(reviewed, ["", "an author may submit 10 records a day"]);
//! ```

use crate::bindings::authors::exports::pingward::authors::signing as wit;
use crate::export::{catch_panics, configured};
use crate::{Context, Policy, Records, Review, Standing, types};

/// The author of a record at the time when the record was ordered. The default is a stranger without records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct AuthorFacts {
    /// Whether the author's key is that of a member, even an offline or banned one.
    pub is_member: bool,
    /// Whether the author's key is the owner key of a member.
    pub is_owner: bool,
    /// A member's own standing, or the best one among an owner's members; `None` for a stranger.
    pub standing: Option<Standing>,
    /// The author's records that were ordered since midnight UTC and before this one, signed or refused.
    pub records_today: u64,
    /// Bytes of the bodies of those records.
    pub bytes_today: u64,
}

/// Like [`SigningPolicy`](crate::SigningPolicy), with facts about the authors.
pub trait AuthorPolicy: Policy {
    /// Reviews the records of one batch. `authors` has an entry for each record.
    ///
    /// # Errors
    /// An error is a fault: the host retries with single records, and refuses those that fail. Use it only for bugs.
    fn review(&self, context: &Context, records: &Records<'_>, authors: &[AuthorFacts]) -> Result<Review, String>;
}

/// Implements `review` of the contract, for the export macro.
///
/// # Errors
/// The policy's error, or keys with a wrong length.
#[doc(hidden)]
pub fn review<P: AuthorPolicy>(
    config: &str,
    records: Vec<wit::Record>,
    context: wit::Context,
) -> Result<Vec<u16>, String> {
    catch_panics();

    let split = |wit::Record { sequence, author, digest, expires_ms, body, facts }| {
        let wit::AuthorFacts { is_member, is_owner, standing, records_today, bytes_today } = facts;
        let standing = standing.map(Standing::from_code);
        (
            types::Record { sequence, author, digest, expires_ms, body },
            AuthorFacts { is_member, is_owner, standing, records_today, bytes_today },
        )
    };

    let (records, authors): (Vec<_>, Vec<_>) = records.into_iter().map(split).unzip();
    let wit::Context { batch, round, ordered_ms, set_size } = context;
    let context = Context { batch, round, ordered_ms, set_size };

    Ok(configured::<P>(config)?.review(&context, &Records::new(&records)?, &authors)?.into_wit())
}

/// Exports an [`AuthorPolicy`] as a component for the slot `signing`. Use it once in a crate, in place of
/// [`export_signing!`](crate::export_signing). In native builds it has no effect.
#[macro_export]
macro_rules! export_author_policy {
    ($rule:ty) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            use $crate::bindings::authors::exports::pingward::authors::signing;
            use $crate::bindings::{authors, types};
            struct Component;
            impl signing::Guest for Component {
                fn describe(config: String) -> Result<types::Description, String> {
                    $crate::export::describe::<$rule>(&config)
                }
                fn review(
                    config: String,
                    records: Vec<signing::Record>,
                    context: signing::Context,
                ) -> Result<Vec<u16>, String> {
                    $crate::authors::review::<$rule>(&config, records, context)
                }
            }
    authors::export_world!(Component with_types_in authors);
        };
    };
}
