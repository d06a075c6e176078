//! Reads lines that have one URL each, such as `https://a.example/debian` or `Server = https://a.example/$repo`.

use commands::failure::Failure;
use commands::spreadsheet::begins_with_formula_error;
use kernel::base::text::trim_copied;

use super::skipped::Reason;
use super::{Column, FORMS, ReadingOptions, Record, Records, columns};

pub const DEBIAN_RECIPE: &str = r#"awk -v RS= -F'\n' 'BEGIN {print "url,country"} {split("", f); for (i = NF; i; i--) {split($i, w, " "); f[w[1]] = w[2]}} "Archive-http:" in f {print "http://" f["Site:"] f["Archive-http:"] "," f["Country:"]}' Mirrors.masterlist >debian.csv"#;
pub const GENTOO_RECIPE: &str = r#"awk -F'[<>]' 'BEGIN {print "url,country"} /<!--/ {off = 1} !off && /<mirrorgroup/ {c = $0; sub(/.* country="/, "", c); sub(/".*/, "", c)} !off && /<uri/ {print $3 "," c} /-->/ {off = 0}' distfiles.xml >gentoo.csv"#;

/// Lists have URLs in these fields that are no services. Any other field may be a mistyped `Server`, or a mirror's name.
const OTHER_FIELDS: [&str; 10] =
    ["homepage", "website", "sponsor", "maintainer", "contact", "source", "documentation", "comment", "note", "gpgkey"];

/// A URL with the rest of its line.
struct Found<'a> {
    before: &'a str,
    url: &'a str,
    after: &'a str,
}

impl<'a> Found<'a> {
    fn first_in(text: &'a str) -> Option<Self> {
        let (head, _) = text.split_once("://")?;
        let before = head.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '+');
        let rest = text.get(before.len()..).filter(|_| before.len() < head.len())?;
        let end = rest.find(ends_url).unwrap_or(rest.len());
        let (url, after) = rest.split_at(end);
        Some(Self { before, url: trim_copied(url), after })
    }

    /// The `Server` of `Server = URL`, or the `Sponsor` of `Sponsor: Name URL`.
    fn field(&self) -> Option<&'a str> {
        self.before.split_once(['=', ':']).map(|(name, _)| name)
    }

    /// Whether the line has words besides the URL and its field.
    fn has_other_text(&self) -> bool {
        let before = self.before.split_once(['=', ':']).map_or(self.before, |(_, rest)| rest);
        before.contains(char::is_alphabetic) || self.after.contains(char::is_alphanumeric)
    }
}

pub fn ends_url(c: char) -> bool {
    c.is_whitespace() || ",;|\"'`<>)".contains(c)
}

/// Whether a cell begins with a URL.
pub fn is_url(cell: &str) -> bool {
    Found::first_in(trim_copied(cell)).is_some_and(|found| found.before.is_empty())
}

/// Whether a line is like `<https://a.example>`, as in an e-mail.
pub fn is_url_in_brackets(line: &str) -> bool {
    line.trim_start().strip_prefix('<').is_some_and(is_url)
}

/// The URL in a cell of the column of URLs.
pub fn url_of_cell(cell: &str) -> Result<String, Reason> {
    let cell = trim_copied(cell);
    match cell.matches("://").count() {
        0 => Err(Reason::NoUrl),
        1 => Ok(cell.into()),
        _ => Err(Reason::SeveralUrls),
    }
}

/// A line without its comments, and whether all of it is a comment.
fn uncomment(line: &str) -> (&str, bool) {
    let line = line.trim_start_matches(|c: char| c == '"' || c.is_whitespace());
    let is_comment = ["#", "//", ";"].iter().any(|mark| line.starts_with(mark)) && !begins_with_formula_error(line);
    let line = if is_comment { line.trim_start_matches(['#', '/', ';']) } else { line };
    let end = [" #", "\t#"].iter().filter_map(|mark| line.find(mark)).min();
    (end.and_then(|end| line.get(..end)).unwrap_or(line), is_comment)
}

/// Whether a word may be what a typo has left of a URL, unlike `Europe:`, `U.S.A.` or `Asia/Pacific`.
fn is_like_address(word: &str) -> bool {
    let has_part = |length, is_part: fn(&[u8]) -> bool| word.as_bytes().windows(length).any(is_part);
    let has_scheme = word.contains(":/") || word.contains("//");
    let has_domain =
        has_part(3, |part| matches!(part, [b'.', b'a'..=b'z' | b'A'..=b'Z', next] if next.is_ascii_alphanumeric()));
    let has_port = has_part(3, |part| matches!(part, [last, b':', b'0'..=b'9'] if !last.is_ascii_digit()));
    let has_ip = word.split('.').skip(1).filter(|part| part.starts_with(|c: char| c.is_ascii_digit())).count() >= 3;
    has_scheme || has_domain || has_port || has_ip
}

fn read_line(line: &str) -> Result<Found<'_>, Reason> {
    let has_address = || begins_with_formula_error(line) || line.split_whitespace().any(is_like_address);
    let found = Found::first_in(line).ok_or_else(|| if has_address() { Reason::NoUrl } else { Reason::Heading })?;
    if found.field().is_some_and(|name| OTHER_FIELDS.iter().any(|known| known.eq_ignore_ascii_case(name.trim()))) {
        return Err(Reason::OtherField);
    }
    if found.after.contains("://") {
        return Err(Reason::SeveralUrls);
    }
    if found.field().is_some_and(|name| columns::url_rank(name, &ReadingOptions::default()).is_none()) {
        return Err(Reason::UnknownField);
    }
    Ok(found)
}

pub fn read(text: &str, options: &ReadingOptions) -> Result<Records, Failure> {
    let mut records = Records::default();
    let mut with_urls = 0;
    let mut unreadable = Vec::new();
    let mut first_with_text = None;
    let unended_line = (!text.ends_with('\n')).then(|| text.lines().count());

    for (number, line) in (1..).zip(text.lines()) {
        let (line, is_comment) = uncomment(line);
        let is_heading = with_urls == 0 && columns::url_rank(line, options).is_some();
        if is_heading || !line.contains(char::is_alphanumeric) {
            continue;
        }

        let record =
            |url| Record { line: number, text: line.into(), url, cells: Vec::new(), shifted_cells: Vec::new() };
        match read_line(line) {
            // A comment such as `# see https://example.org` is not a row that somebody has switched off.
            Ok(found) if is_comment && found.has_other_text() => {}
            Err(_) if is_comment => {}
            Err(reason) => {
                unreadable.push(number);
                records.rows.push(record(Err(reason)));
            }
            Ok(found) => {
                with_urls += 1;
                if is_comment && !options.include_commented {
                    Reason::Commented.skip(number, &mut records.skipped);
                    continue;
                }

                if found.has_other_text() {
                    first_with_text.get_or_insert(number);
                }
                if unended_line == Some(number) && found.after.is_empty() {
                    records.last_column = Some(Column::Url);
                }
                records.rows.push(record(Ok(found.url.into())));
            }
        }
    }

    if unreadable.len() > with_urls
        && let Some(first) = unreadable.first()
    {
        let hint = if text.contains("\nArchive-http:") {
            format!("this looks like Debian's list. Convert it first:\n{DEBIAN_RECIPE}")
        } else {
            FORMS.into()
        };
        let message = format!("this is not a list of URLs: most lines, such as line {first}, do not name one service");
        return Err(Failure::new(message, hint));
    }

    if let Some(line) = first_with_text {
        records.notes.push(format!(
            "only the URLs are read, and not the text beside them, as in line {line}; labels need a header such as \
             `url,country`"
        ));
    }
    Ok(records)
}
