//! Checks whether bytes are valid JSON, and finds a value in them, without building values. A batch has up to 1 MiB, and
//! a full parser would need more fuel than most policies.

/// Maximum nesting of lists and objects. Deeper JSON is treated as invalid.
const DEPTH: u32 = 128;

/// Whether the bytes are one JSON value (RFC 8259), with only white space around it.
pub fn is_json(bytes: &[u8]) -> bool {
    // Check UTF-8 first, because the following code only looks at single ASCII bytes.
    if core::str::from_utf8(bytes).is_err() {
        return false;
    }

    let mut rest = Rest { bytes };
    rest.value(DEPTH).is_some() && rest.peek().is_none()
}

/// The remaining bytes.
struct Rest<'a> {
    bytes: &'a [u8],
}

impl Rest<'_> {
    fn next(&mut self) -> Option<u8> {
        let (first, rest) = self.bytes.split_first()?;
        self.bytes = rest;
        Some(*first)
    }

    /// The next byte that is not white space, without consuming it.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.bytes.first()? {
                b' ' | b'\t' | b'\r' | b'\n' => self.next()?,
                byte => return Some(*byte),
            };
        }
    }

    fn value(&mut self, depth: u32) -> Option<()> {
        match self.peek()? {
            b'"' => self.string(),
            b'[' => self.all(depth, b']', Self::value),
            b'{' => self.all(depth, b'}', |rest, depth| {
                (rest.peek()? == b'"').then_some(())?;
                rest.string()?;
                (rest.peek()? == b':').then(|| rest.next())?;
                rest.value(depth)
            }),
            b't' => self.word(b"true"),
            b'f' => self.word(b"false"),
            b'n' => self.word(b"null"),
            _ => self.number(),
        }
    }

    /// Items in brackets, separated by commas.
    fn all(&mut self, depth: u32, end: u8, each: impl Fn(&mut Self, u32) -> Option<()>) -> Option<()> {
        let depth = depth.checked_sub(1)?;
        self.next()?;
        if self.peek()? == end {
            return self.next().map(|_| ());
        }

        loop {
            each(self, depth)?;
            match self.peek()? {
                b',' => self.next()?,
                byte if byte == end => return self.next().map(|_| ()),
                _ => return None,
            };
        }
    }

    fn word(&mut self, word: &[u8]) -> Option<()> {
        self.bytes = self.bytes.strip_prefix(word)?;
        Some(())
    }

    fn string(&mut self) -> Option<()> {
        self.next()?;
        loop {
            match self.next()? {
                b'"' => return Some(()),
                // A control character must be escaped.
                0..0x20 => return None,
                b'\\' => match self.next()? {
                    b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => {}
                    b'u' => {
                        for _ in 0..4 {
                            self.next().filter(u8::is_ascii_hexdigit)?;
                        }
                    }
                    _ => return None,
                },
                _ => {}
            }
        }
    }

    fn number(&mut self) -> Option<()> {
        self.skip(b"-");
        if self.skip(b"0") == 0 {
            self.digits()?;
        } else if self.bytes.first().is_some_and(u8::is_ascii_digit) {
            return None;
        }

        if self.skip(b".") > 0 {
            self.digits()?;
        }

        if self.skip(b"eE") > 0 {
            self.skip(b"+-");
            self.digits()?;
        }

        Some(())
    }

    fn digits(&mut self) -> Option<()> {
        let count = self.bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.bytes = self.bytes.get(count..)?;
        (count > 0).then_some(())
    }

    /// Consumes one of these bytes if it is next. Returns the number of consumed bytes.
    fn skip(&mut self, any: &[u8]) -> usize {
        match self.bytes.split_first() {
            Some((first, rest)) if any.contains(first) => {
                self.bytes = rest;
                1
            }
            _ => 0,
        }
    }
}

/// The value at a JSON pointer (RFC 6901), and the bytes after it, which this function does not check.
#[inline]
pub fn find<'a>(bytes: &'a [u8], pointer: &str) -> Option<(&'a [u8], &'a [u8])> {
    let mut rest = Rest { bytes };
    let mut steps = pointer.split('/');
    steps.next().filter(|before_slash| before_slash.is_empty())?;

    for step in steps {
        let is_object = match rest.peek()? {
            b'{' => true,
            b'[' => false,
            _ => return None,
        };
        rest.next()?;

        let key = format!("\"{}\"", step.replace("~1", "/").replace("~0", "~"));
        let index = step.parse::<usize>().ok();

        for at in 0.. {
            let mut is_wanted = index == Some(at);
            if is_object {
                is_wanted = rest.source().filter(|found| found.starts_with(b"\""))? == key.as_bytes();
                (rest.peek()? == b':').then(|| rest.next())?;
            }

            if is_wanted {
                break;
            }
            rest.value(DEPTH)?;
            (rest.peek()? == b',').then(|| rest.next())?;
        }
    }

    Some((rest.source()?, rest.bytes))
}

impl<'a> Rest<'a> {
    /// Consumes a value, and returns its text.
    #[inline]
    fn source(&mut self) -> Option<&'a [u8]> {
        self.peek()?;
        let start = self.bytes;
        self.value(DEPTH)?;
        start.get(..start.len() - self.bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_told_from_what_only_looks_like_it() {
        for text in [
            "null",
            " true\n",
            "false",
            "0",
            "-0",
            "-0.5e-3",
            "1E+3",
            "120",
            "\"\"",
            r#""a\"\\\/\b\f\n\r\t\u00e9é""#,
            "[]",
            "[ 1 , [2] ]",
            "{ }",
            r#"{"b":1, "a":[true,{}]}"#,
            r#"{"a":1,"a":2}"#,
            "[\r\n\t]",
        ] {
            assert!(is_json(text.as_bytes()), "{text}");
        }

        for text in [
            "",
            " ",
            "tru",
            "truefalse",
            "nil",
            "1.",
            "1e",
            "1e+",
            "01",
            "00",
            "-",
            "+1",
            ".5",
            "[1,]",
            "[,1]",
            "[1 2]",
            "[",
            "]",
            "{\"a\":1,}",
            "{\"a\" 1}",
            "{a:1}",
            "{1:1}",
            "\"",
            "\"\n\"",
            r#""\x""#,
            r#""\u12""#,
            "1 1",
            "[}",
            "{]",
            "{\"a\":}",
        ] {
            assert!(!is_json(text.as_bytes()), "{text}");
        }

        assert!(!is_json(b"\"\xff\""));
    }

    #[test]
    fn depth_is_bounded() {
        let deep = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(is_json(deep(DEPTH as usize).as_bytes()));
        assert!(!is_json(deep(DEPTH as usize + 1).as_bytes()));
        assert!(!is_json("[".repeat(60_000).as_bytes()));
    }
}
