//! The id of a request, which is in its response and in the log.

use std::cell::RefCell;
use std::fmt::Write as _;

use axum::http::{HeaderName, HeaderValue};
use kernel::base::format::hex;

/// Response header with the id of the request.
pub const HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// One call of the system gives the random bytes of this many ids.
const IDS_PER_CALL: usize = 256;

thread_local! {
    static UNUSED: RefCell<Vec<[u8; 16]>> = const { RefCell::new(Vec::new()) };
}

/// Generates a UUID of version 4, which has 122 random bits.
pub(crate) fn generate() -> HeaderValue {
    let mut bytes = UNUSED.with_borrow_mut(|unused| {
        if unused.is_empty() {
            unused.resize(IDS_PER_CALL, [0; 16]);
            // Without randomness, ids repeat. That only makes logs harder to read.
            let _ = getrandom::fill(unused.as_flattened_mut());
        }
        unused.pop().expect("it was just filled")
    });

    let [_, _, _, _, _, _, version, _, variant, ..] = &mut bytes;
    *version = (*version & 0x0f) | 0x40;
    *variant = (*variant & 0x3f) | 0x80;

    let mut id = String::with_capacity(36);
    write!(id, "{}", hex(&bytes)).expect("a string accepts all text");
    for at in [8, 13, 18, 23] {
        id.insert(at, '-');
    }
    HeaderValue::try_from(id).expect("a header may have digits and hyphens")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn request_ids_are_different_uuids_of_version_4() {
        let ids: BTreeSet<String> = (0..1_000).map(|_| generate().to_str().unwrap().to_owned()).collect();
        assert_eq!(ids.len(), 1_000);
        for id in ids {
            assert_eq!((id.len(), &id[14..15]), (36, "4"), "{id}");
            assert!(matches!(&id[19..20], "8" | "9" | "a" | "b"), "{id}");
        }
    }
}
