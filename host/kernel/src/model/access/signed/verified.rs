//! Remembers that this process has verified a proof. A leader verifies a request when it arrives, and need not repeat
//! that in `apply`.

use once_cell::race::OnceBox;

use crate::Digest;

/// The digest of a type, a payload and its valid signatures. It is never encoded, so no other node relies on it, and it
/// does not fit a proof that was changed afterwards.
#[derive(Clone, Debug, Default)]
pub(super) struct Verified(OnceBox<Digest>);

impl Verified {
    /// Runs `verify`, unless it has succeeded for this content before.
    pub(super) fn or_verify<E>(&self, content: Digest, verify: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if self.0.get() != Some(&content) {
            verify()?;
            self.0.get_or_init(|| Box::new(content));
        }
        Ok(())
    }
}

// Two proofs are equal whether or not they have been verified.
impl PartialEq for Verified {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Verified {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_for_the_same_content_is_remembered() {
        let verified = Verified::default();
        let content = Digest::of(b"content");
        for (result, expected) in [(Err(()), Err(())), (Err(()), Err(())), (Ok(()), Ok(())), (Err(()), Ok(()))] {
            assert_eq!(verified.or_verify(content, || result), expected);
        }
        assert_eq!(verified.or_verify(Digest::of(b"other"), || Err(())), Err(()));
    }
}
