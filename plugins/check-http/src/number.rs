//! Reads numbers from the text of a reply.

/// The text without the quotes of a JSON string.
pub fn unquote(text: &str) -> &str {
    text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text)
}

/// A number in decimal, or in hex after `0x`. A fraction is dropped.
pub fn integer(text: &str) -> Option<i64> {
    if let Some(hex) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return i64::from_str_radix(hex, 16).ok().filter(|_| !hex.starts_with(['+', '-']));
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    whole.parse().ok().filter(|_| is_digits(fraction))
}

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
