//! Reads the config. It rejects every request that the host would refuse to send, so that the error names the key.

use pingward_sdk::Config;
use pingward_sdk::check::{Limit, REQUEST_BYTES, Request, excerpt};
use pingward_sdk::config::Value;

use crate::{File, Http, PATH, REDIRECTS, SECOND_PATH, Source, chain, is_redirect};

/// Each file has three reasons, and a check may have 1,000.
const MAX_FILES: usize = 300;
const HOST_HEADERS: [&str; 7] =
    ["host", "connection", "content-length", "transfer-encoding", "upgrade", "expect", "accept-encoding"];

pub fn read(config: &mut Config) -> Result<Http, String> {
    let path = config.optional_string("path")?;
    let contains = config.optional_string("contains")?;
    let statuses = statuses(config)?;
    let tls = config.boolean("tls", false)?;
    let method = config.optional_string("method")?;
    let body = config.optional_string("body")?;
    let headers = headers(config)?;
    let number = source(config)?;
    let max_age = max_age(config)?;
    let time_after = config.optional_string("time_after")?;
    let files = files(config)?;
    let chain_id = config.integer("chain_id", 0, 1..=(1 << 53) - 1)? as i64;
    let redirects = redirects(config, &statuses)?;

    let body_keys = [("max_age", max_age.is_some()), ("number", number.is_some()), ("contains", contains.is_some())];
    let request_keys = [("path", path.is_some()), ("method", method.is_some()), ("body", body.is_some())];
    let first_set = |keys: [(&'static str, bool); 3]| keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key));
    let has_page = files.is_empty() || first_set(body_keys).or(first_set(request_keys)).is_some();
    let is_url_itself = path.is_none() && files.is_empty();

    let own_keys = [("files", !files.is_empty()), ("method", method.is_some()), ("body", body.is_some())];
    let (body, number) = match first_set(body_keys).or(first_set(own_keys)) {
        _ if chain_id == 0 => (body, number),
        None => (Some(chain::BATCH.into()), Some(Source::Chain(chain_id))),
        Some(key) => {
            return Err(format!(
                "`chain_id` and `{key}` exclude each other, because `chain_id` sets the request, and makes the height \
                 the value: remove one"
            ));
        }
    };

    let method = method.unwrap_or_else(|| if body.is_some() { "POST" } else { "GET" }.into());
    if !["GET", "HEAD", "POST"].contains(&method.as_str()) {
        return Err(format!("`method` is \"{}\"; it may be \"GET\", \"HEAD\" or \"POST\"", excerpt(&method)));
    }
    if body.is_some() && method != "POST" {
        return Err("`body` needs the `method` \"POST\"".into());
    }
    if let Some(key) = first_set(body_keys).filter(|_| method == "HEAD") {
        return Err(format!("`{key}` needs the body of the reply, and `method` \"HEAD\" gets none: use \"GET\""));
    }

    let path = path.unwrap_or_else(|| "/".into());
    check_path("`path`", &path)?;

    let mut request = Request { method, path, headers, ..Request::send(body.unwrap_or_default()) };
    // JSON-RPC servers refuse a request without this header.
    let has_type = request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    if !has_type && matches!(request.body.trim_ascii_start().first(), Some(b'{' | b'[')) {
        request = request.header("content-type", "application/json");
    }
    if redirects != "none" {
        request = request.header(REDIRECTS, &redirects);
    }
    if is_url_itself {
        request = request.header(PATH, "as-written");
    }

    let number = match (time_after, number) {
        (None, number) => number.or(max_age.map(|_| Source::Body)),
        (Some(_), _) if max_age.is_none() => return Err("`time_after` needs `max_age`, such as \"6h\"".into()),
        (Some(marker), _) if marker.is_empty() => {
            return Err("`time_after` is empty; it must be the text before the time, such as \"Synced:\"".into());
        }
        (Some(marker), None | Some(Source::Body)) => Some(Source::After(marker)),
        (Some(_), Some(_)) => {
            return Err("`time_after` and a JSON pointer in `number` both say where the time is: remove one".into());
        }
    };

    let http =
        Http { tls, statuses, has_page, request, contains: contains.unwrap_or_default(), number, max_age, files };

    let bytes = http.request_for(http.files.iter().max_by_key(|file| file.path.len())).bytes();
    if bytes > REQUEST_BYTES {
        return Err(format!(
            "the path, `headers` and `body` make a request of {bytes} bytes; the limit is {REQUEST_BYTES}"
        ));
    }

    Ok(http)
}

fn redirects(config: &mut Config, statuses: &[u16]) -> Result<String, String> {
    let redirects = config.optional_string("redirects")?.unwrap_or_else(|| "same-host".into());
    if !["none", "same-host", "any-host"].contains(&redirects.as_str()) {
        let found = excerpt(&redirects);
        return Err(format!("`redirects` is \"{found}\"; it may be \"none\", \"same-host\" or \"any-host\""));
    }
    // A config that expects a redirect must get to see it.
    Ok(if statuses.iter().copied().any(is_redirect) { "none".into() } else { redirects })
}

fn check_path(what: &str, path: &str) -> Result<(), String> {
    if path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic() && !b"#<>`".contains(&byte)) {
        return Ok(());
    }
    Err(format!("{what} is \"{}\"; it must begin with / and be percent-encoded, such as \"/a%20b\"", excerpt(path)))
}

fn statuses(config: &mut Config) -> Result<Vec<u16>, String> {
    let status = |value: &Value| if let Value::Whole(code @ 200..=599) = value { Some(*code as u16) } else { None };
    let statuses = match config.take("statuses") {
        None => return Ok(Vec::new()),
        Some(Value::List(list)) if !list.is_empty() => list.iter().map(status).collect(),
        Some(_) => None,
    };
    statuses.ok_or_else(|| "`statuses` must be a list of numbers from 200 to 599, such as [200, 204]".into())
}

fn source(config: &mut Config) -> Result<Option<Source>, String> {
    match config.take("number") {
        None => Ok(None),
        Some(Value::Text(text)) if text == "body" => Ok(Some(Source::Body)),
        Some(Value::Text(text)) if text.starts_with('/') => Ok(Some(Source::Pointer(text))),
        Some(_) => Err("`number` must be \"body\", or a JSON pointer such as \"/result\"".into()),
    }
}

fn max_age(config: &mut Config) -> Result<Option<Limit>, String> {
    let limit = match config.take("max_age") {
        None => return Ok(None),
        Some(Value::Whole(seconds)) => Limit::from_seconds(seconds),
        Some(Value::Text(text)) => text.parse().map_or_else(|_| Limit::parse(&text), Limit::from_seconds),
        Some(_) => None,
    };
    let hint = "`max_age` must be whole seconds from 1 s to 3650 days: a number, or a text such as \"90s\", \"1h30m\" or \"3d\"";
    limit.filter(|limit| limit.us % 1_000_000 == 0).map(Some).ok_or_else(|| hint.into())
}

/// Reads a table of texts. `None` if the key is missing.
fn table(config: &mut Config, key: &'static str, example: &str) -> Result<Option<Vec<(String, String)>>, String> {
    let entry = |(name, value)| if let Value::Text(text) = value { Some((name, text)) } else { None };
    let entries = match config.take(key) {
        None => return Ok(None),
        Some(Value::Object(entries)) => entries.into_iter().map(entry).collect(),
        Some(_) => None,
    };
    entries.map(Some).ok_or_else(|| format!("`{key}` must be a table of texts, such as {example}"))
}

fn headers(config: &mut Config) -> Result<Vec<(String, String)>, String> {
    let headers = table(config, "headers", r#"{"accept":"text/plain"}"#)?.unwrap_or_default();

    for (name, value) in &headers {
        let flaw = if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)) {
            "a name may have only letters, digits, and - _ ."
        } else if !value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            "its value must be printable ASCII"
        } else if name.eq_ignore_ascii_case("host") {
            "remove it, because each follower sets its own with `service.name`"
        } else if HOST_HEADERS.iter().chain(&[REDIRECTS, PATH, SECOND_PATH]).any(|own| own.eq_ignore_ascii_case(name)) {
            "remove it, because the super sets this header itself"
        } else {
            continue;
        };
        return Err(format!("`headers` has \"{}\"; {flaw}", excerpt(name)));
    }

    Ok(headers)
}

fn files(config: &mut Config) -> Result<Vec<File>, String> {
    let Some(entries) = table(config, "files", r#"{"/a.deb":"SHA-256 in hex"}"#)? else { return Ok(Vec::new()) };
    if !(1..=MAX_FILES).contains(&entries.len()) {
        return Err(format!("`files` has {} entries; it may have 1 to {MAX_FILES}", entries.len()));
    }

    let mut files = Vec::with_capacity(entries.len());
    for (index, (path, hex)) in (0..).zip(entries) {
        check_path("a path in `files`", &path)?;
        let Some(sha256) = digest(&hex) else {
            let path = excerpt(&path);
            return Err(format!(
                "`files` needs 64 hex digits for {path}, as `head -c 65536 FILE | sha256sum` prints them"
            ));
        };
        files.push(File { index, path, sha256 });
    }

    Ok(files)
}

fn digest(hex: &str) -> Option<[u8; 32]> {
    let mut digits = hex.strip_prefix("sha256:").unwrap_or(hex).chars().map(|digit| digit.to_digit(16));
    let mut digest = [0; 32];
    for byte in &mut digest {
        *byte = (digits.next()?? << 4 | digits.next()??) as u8;
    }
    digits.next().is_none().then_some(digest)
}
