//! The body of an answer that is read as it arrives.

use bytes::Bytes;
use reqwest::Response;
use rest::end_mark::{HEADER, MARK};

use super::transport::cause;
use crate::failure::Failure;

/// A download or a stream. It fails if it ends without the end mark that the node has promised.
#[derive(Debug)]
pub struct Download {
    response: Response,
    has_end_mark: bool,
    /// The last bytes, which may be the mark or its start.
    held: Vec<u8>,
}

impl Download {
    pub(super) fn new(response: Response) -> Self {
        Self { has_end_mark: response.headers().contains_key(HEADER), response, held: Vec::new() }
    }

    /// False if the node is still starting, or if a proxy has dropped the header. The end of the answer then proves nothing.
    pub(crate) const fn has_end_mark(&self) -> bool {
        self.has_end_mark
    }

    /// The next bytes; `None` at the end. Dropping the future loses none.
    pub(crate) async fn next_chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        if let Some(chunk) = self.response.chunk().await.map_err(|error| incomplete(cause(&error)))? {
            return Ok(Some(if self.has_end_mark { hold_back_mark(&mut self.held, &chunk) } else { chunk }));
        }

        if self.has_end_mark && self.held != MARK {
            return Err(incomplete("the connection ended early"));
        }
        Ok(None)
    }
}

fn incomplete(why: impl std::fmt::Display) -> Failure {
    Failure::new(format!("the answer is incomplete: {why}"), "retry; the node's log may show the cause")
}

/// Adds a chunk to the held bytes, and returns those that cannot belong to the mark.
fn hold_back_mark(held: &mut Vec<u8>, chunk: &[u8]) -> Bytes {
    let mut bytes = std::mem::take(held);
    bytes.extend_from_slice(chunk);

    let length = (1..=MARK.len()).rfind(|length| bytes.ends_with(MARK.split_at(*length).0)).unwrap_or(0);
    *held = bytes.split_off(bytes.len() - length);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_mark_is_held_back_from_chunks_of_any_size() {
        let content = [b"a\0ping", MARK, b"b\0"].concat();
        let body = [&content, MARK].concat();
        for size in 1..=body.len() {
            let mut held = Vec::new();
            let passed: Vec<u8> = body.chunks(size).flat_map(|chunk| hold_back_mark(&mut held, chunk)).collect();
            assert_eq!((&passed, held.as_slice()), (&content, MARK));
        }
    }
}
