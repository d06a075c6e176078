//! Writes a query and reads its response (RFC 1035). A member chooses every byte of a response, so the reader cannot
//! panic, and its work has a fixed bound.

/// The size of datagram that a query accepts. It avoids fragments on nearly all paths.
pub const DATAGRAM_BYTES: u16 = 1_232;
const NAME_BYTES: usize = 255;
/// Most compression pointers in one name. This ends loops.
const POINTERS: usize = 16;
const CLASS_INTERNET: u16 = 1;

/// Types of records, with their codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    A = 1,
    Ns = 2,
    Cname = 5,
    Soa = 6,
    Ptr = 12,
    Mx = 15,
    Txt = 16,
    Aaaa = 28,
}

/// A domain name in lower case, with a length before each label. The empty label of the root is left out.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Name(Vec<u8>);

impl Name {
    pub fn parse(text: &str) -> Option<Self> {
        let mut name = Self::default();
        if text != "." {
            for label in text.strip_suffix('.').unwrap_or(text).split('.') {
                let is_valid = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_*".contains(&byte));
                name.push(is_valid.then_some(label.as_bytes())?)?;
            }
        }
        Some(name)
    }

    fn push(&mut self, label: &[u8]) -> Option<()> {
        self.0.push((1..64).contains(&label.len()).then_some(label.len() as u8)?);
        self.0.extend(label.iter().map(u8::to_ascii_lowercase));
        (self.0.len() < NAME_BYTES).then_some(())
    }
}

/// The part of a record that the config can require.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Data {
    /// An address, or the joined strings of a TXT record.
    Bytes(Vec<u8>),
    /// For MX, the name of the mail server.
    Name(Name),
    Serial(u32),
}

pub fn query(id: [u8; 2], name: &Name, kind: Type, wants_recursion: bool) -> Vec<u8> {
    // One question, and one additional record: the OPT record of RFC 6891, which allows more than 512 bytes.
    let header = [wants_recursion.into(), 0, 0, 1, 0, 0, 0, 0, 0, 1];
    let [high, low] = DATAGRAM_BYTES.to_be_bytes();
    let option = [0, 0, 41, high, low, 0, 0, 0, 0, 0, 0];
    [&id[..], &header, &name.0, &[0], &(kind as u16).to_be_bytes(), &CLASS_INTERNET.to_be_bytes(), &option].concat()
}

pub struct Response {
    pub code: u8,
    pub is_authoritative: bool,
    /// The server's flag TC. Then `answers` is empty.
    pub is_truncated: bool,
    /// The records of the queried type that belong to the queried name, or to the end of its chain of aliases.
    pub answers: Vec<Data>,
}

impl Response {
    /// `None` if the message is malformed, or answers another query.
    pub fn parse(message: &[u8], id: [u8; 2], name: &Name, kind: Type) -> Option<Self> {
        let mut reader = Reader { message, rest: message };
        let found_id = reader.array()?;
        let [flags, code] = reader.array()?;
        let questions = reader.number()?;
        let answers = reader.number()?;
        let _other_sections = reader.take(4)?;
        let mut response = Self {
            code: code & 0x0f,
            is_authoritative: flags & 4 != 0,
            is_truncated: flags & 2 != 0,
            answers: Vec::new(),
        };

        // The bit for a response, and the opcode of a standard query.
        (found_id == id && flags & 0xf8 == 0x80).then_some(())?;
        // Some servers leave the question out when they cannot or will not answer it.
        if questions == 0 && matches!(response.code, 1 | 2 | 4 | 5) {
            return Some(response);
        }

        let question = (reader.name()?, reader.number()?, reader.number()?);
        (questions == 1 && question == (name.clone(), kind as u16, CLASS_INTERNET)).then_some(())?;

        let mut wanted = question.0;
        for _ in 0..if response.is_truncated { 0 } else { answers } {
            let owner = reader.name()?;
            let found = reader.number()?;
            let class = reader.number()?;
            let _ttl = reader.take(4)?;
            let length = reader.number()?;
            let mut data = Reader { message, rest: reader.take(length.into())? };

            if owner != wanted || class != CLASS_INTERNET {
                continue;
            }
            if found == kind as u16 {
                response.answers.push(data.data(kind)?);
            } else if found == Type::Cname as u16 {
                wanted = data.name()?;
            }
        }

        Some(response)
    }
}

struct Reader<'a> {
    /// The whole message, into which compressed names point.
    message: &'a [u8],
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn number(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn name(&mut self) -> Option<Name> {
        let mut name = Name::default();
        let mut pointer = self.labels(&mut name)?;
        for _ in 0..=POINTERS {
            let Some(at) = pointer else { return Some(name) };
            pointer = Reader { message: self.message, rest: self.message.get(at..)? }.labels(&mut name)?;
        }
        None
    }

    /// Appends labels up to the root or a pointer. Returns the pointer's offset, if there is one.
    fn labels(&mut self, name: &mut Name) -> Option<Option<usize>> {
        loop {
            match self.array()? {
                [0] => return Some(None),
                [high @ 0xc0..=0xff] => {
                    let [low] = self.array()?;
                    return Some(Some(u16::from_be_bytes([high & 0x3f, low]).into()));
                }
                [length] => name.push(self.take(length.into())?)?,
            }
        }
    }

    fn data(&mut self, kind: Type) -> Option<Data> {
        let data = match kind {
            Type::A => Data::Bytes(self.take(4)?.into()),
            Type::Aaaa => Data::Bytes(self.take(16)?.into()),
            Type::Cname | Type::Ns | Type::Ptr => Data::Name(self.name()?),
            Type::Mx => {
                let _preference = self.number()?;
                Data::Name(self.name()?)
            }
            Type::Soa => {
                let _server = self.name()?;
                let _mailbox = self.name()?;
                let serial = self.array()?;
                let _timers = self.take(16)?;
                Data::Serial(u32::from_be_bytes(serial))
            }
            Type::Txt => {
                let mut text = Vec::new();
                while let Some([length]) = self.array() {
                    text.extend(self.take(length.into())?);
                }
                Data::Bytes(text)
            }
        };

        self.rest.is_empty().then_some(data)
    }
}
