//! The warnings that a member receives with its standing.

crate::named_enum! {
    /// The subject of a warning. Its text changes with each round of a countdown, and its causes do not.
    pub enum WarningCause {
        /// The member will be suspended if it stays down.
        Suspension = "suspension",
        /// The member will be banned if it stays down.
        Ban = "ban",
        /// A guardrail holds a move that the ban policy wants.
        Hold = "hold",
        FailedCheck = "failed_check",
        /// The member's protocol version will be rejected.
        Outdated = "outdated",
        /// The cluster pays nobody.
        Unpaid = "unpaid",
        /// The member is up, and the reward policy gives it nothing.
        NoPoints = "no_points",
        /// Another machine connects with the member's key.
        DuplicateKey = "duplicate_key",
        /// A certificate that the checks of its service need will soon expire.
        Certificate = "certificate",
    }
}

/// One or more problems that the owner of a member should act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub text: String,
    /// A follower leaves out the causes that its release does not know.
    pub causes: Vec<WarningCause>,
    /// The part about a certificate. Its text is the end of `text`.
    pub certificate: Option<Box<CertificateWarning>>,
    /// The `ip:port` of a second machine with the member's key. It is no part of `text`, which anybody may read.
    pub other_machine: Option<Box<str>>,
}

impl Warning {
    pub fn new(cause: WarningCause, text: String) -> Self {
        Self { text, causes: Vec::from([cause]), certificate: None, other_machine: None }
    }

    pub fn about_certificate(until_ms: u64, text: String) -> Self {
        let certificate = Some(Box::new(CertificateWarning { until_ms, text: text.clone() }));
        Self { certificate, ..Self::new(WarningCause::Certificate, text) }
    }

    /// `from` is the address of the second machine; `None` if the reader may not see it.
    pub fn about_same_key(from: Option<&str>) -> Self {
        let from = from.map(|from| format!(" from {from}")).unwrap_or_default();
        let text = format!("a second machine connects{from} with the same key: give it a key of its own");
        Self::new(WarningCause::DuplicateKey, text)
    }

    /// Adds the address of the second machine to the text, for a reader who may see it.
    pub fn reveal_address(&mut self) {
        if let Some(from) = self.other_machine.take() {
            // The text about a certificate must stay at the end.
            self.text = format!("another machine connects from {from}; {}", self.text);
        }
    }

    /// All these warnings in one; `None` if there are none.
    pub fn join(warnings: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        let mut warnings: Vec<_> = warnings.into_iter().flatten().collect();
        warnings.sort_by_key(|warning| warning.certificate.is_some());
        warnings.into_iter().reduce(|first, second| Self {
            text: format!("{}; {}", first.text, second.text),
            causes: [first.causes, second.causes].concat(),
            certificate: second.certificate,
            other_machine: first.other_machine.or(second.other_machine),
        })
    }

    /// The other problems; `None` if there are none.
    pub fn without_certificate(mut self) -> Option<Self> {
        if let Some(certificate) = self.certificate.take() {
            self.text = self.text.strip_suffix(certificate.text.as_str())?.strip_suffix("; ")?.into();
            self.causes.retain(|cause| *cause != WarningCause::Certificate);
        }
        Some(self)
    }

    pub fn certificate_until_ms(&self) -> Option<u64> {
        Some(self.certificate.as_ref()?.until_ms)
    }
}

/// A warning about a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateWarning {
    /// The certificate's end, ms since 1970. It tells one certificate from the next.
    pub until_ms: u64,
    pub text: String,
}
