//! Lists as files for spreadsheet programs.

use std::io;

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use futures_util::stream::{self, StreamExt as _};
use rest::input::NOTE_HEADER;
use serde::Deserialize;
use utoipa::ToSchema;

/// The format of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// Pages of JSON.
    Json,
    /// A file for spreadsheet programs.
    Csv,
}

impl Format {
    /// The format that a client asks for, in the query or else in the header `Accept`. Browsers accept everything, and
    /// get JSON.
    pub fn requested(in_query: Option<Self>, headers: &HeaderMap) -> Self {
        let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let mut types = accept.split(',').map(|range| range.split(';').next().unwrap_or_default().trim());
        let first =
            types.find(|name| name.eq_ignore_ascii_case("text/csv") || name.eq_ignore_ascii_case("application/json"));
        let prefers_csv = first.is_some_and(|name| name.eq_ignore_ascii_case("text/csv"));
        in_query.unwrap_or(if prefers_csv { Self::Csv } else { Self::Json })
    }
}

/// The error for a request that asks for a page of a file.
pub fn has_no_pages() -> Problem {
    Problem::new(Code::BadQuery, "a CSV file has no pages: `limit`, `after` and `before` are not allowed")
}

/// Writes lines, after the header if there is one. Users' texts must have passed `plain::for_spreadsheet`.
pub fn lines<'a>(
    header: Option<impl IntoIterator<Item = &'a str>>,
    rows: impl IntoIterator<Item = impl IntoIterator<Item = String>>,
) -> Result<Bytes, Problem> {
    write_lines(header, rows).map(Bytes::from).map_err(|error| {
        tracing::error!(%error, "cannot write CSV");
        Problem::of(Code::Internal)
    })
}

fn write_lines<'a>(
    header: Option<impl IntoIterator<Item = &'a str>>,
    rows: impl IntoIterator<Item = impl IntoIterator<Item = String>>,
) -> Result<Vec<u8>, csv::Error> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    if let Some(header) = header {
        writer.write_record(header)?;
    }
    for row in rows {
        writer.write_record(row)?;
    }
    writer.into_inner().map_err(|error| error.into_error().into())
}

/// Some lines of a file, and the position at which more follow.
pub type Part<K> = (Bytes, Option<K>);

/// A body of which only one part is in memory at a time. `read` returns the part at a position.
///
/// The caller reads the first part before the response begins, so that the client gets an error if that read fails.
pub fn in_parts<K: Send + 'static, F: Future<Output = Result<Part<K>, Problem>> + Send + 'static>(
    (first, next): Part<K>,
    read: impl Fn(K) -> F + Send + 'static,
) -> Body {
    let rest = stream::try_unfold(next, move |next: Option<K>| {
        let part = next.map(&read);
        async move {
            let Some(part) = part else { return Ok(None) };
            part.await.map(Some).map_err(|problem| io::Error::other(problem.detail))
        }
    });
    Body::from_stream(stream::iter([Ok(first)]).chain(rest))
}

/// A response that browsers save as a file. The words `["entries", "home-1"]` give the name `entries-home-1.csv`.
pub fn response(words: &[&str], body: Body) -> Response {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/csv; charset=utf-8; header=present"));
    if let Ok(value) = HeaderValue::from_str(&format!("attachment; filename=\"{}\"", file_name(words))) {
        headers.insert(header::CONTENT_DISPOSITION, value);
    }
    response
}

/// Sends the notes of a file as headers too, which commands print. A file without lines has no other place for them.
pub fn with_notes(mut response: Response, notes: &[String]) -> Response {
    // Proxies refuse large headers, and each restore adds a note.
    const MAX_HEADERS: usize = 8;
    for value in notes.iter().take(MAX_HEADERS).filter_map(|note| HeaderValue::from_str(note).ok()) {
        response.headers_mut().append(NOTE_HEADER, value);
    }
    response
}

/// The word for a node in a file name: the node's name if all its characters are safe, or else the first digits of its
/// key.
pub fn word_for(key: &str, name: Option<&str>) -> String {
    let name = name.filter(|name| name.chars().all(is_safe));
    name.map_or_else(|| key.chars().take(8).collect(), Into::into)
}

/// Whether a character means nothing special to a header, a file system or a shell.
fn is_safe(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-_.".contains(c)
}

fn file_name(words: &[&str]) -> String {
    let words: Vec<_> = words.iter().map(|word| word.trim().replace(|c| !is_safe(c), "_")).collect();
    format!("{}.csv", words.join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clients_that_prefer_csv_get_it() {
        let headers = |accept| HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
        let accepted = |accept| Format::requested(None, &headers(accept));
        assert_eq!(accepted("text/csv"), Format::Csv);
        assert_eq!(accepted("Text/CSV; q=0.9, */*"), Format::Csv);
        assert_eq!(accepted("application/json, text/csv"), Format::Json);
        assert_eq!(accepted("text/html,application/xhtml+xml,*/*;q=0.8"), Format::Json);
        assert_eq!(Format::requested(None, &HeaderMap::new()), Format::Json);
        assert_eq!(Format::requested(Some(Format::Json), &headers("text/csv")), Format::Json);
    }

    #[test]
    fn the_name_of_a_file_has_only_safe_characters() {
        assert_eq!(file_name(&["entries", "a\"/\r\né", "10:00"]), "entries-a_____-10_00.csv");
        let key = "ab".repeat(32);
        assert_eq!(
            [Some("home-1"), Some("дом"), None].map(|name| word_for(&key, name)),
            ["home-1", "abababab", "abababab"]
        );
    }
}
