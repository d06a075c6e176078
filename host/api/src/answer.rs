//! What the function behind an alert returns.

/// Whether a problem exists. `F` are its facts, from which another function makes the sentences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Answer<F> {
    /// The problem does not exist, so an open alert ends.
    Absent,
    /// The node cannot tell, so an alert neither begins nor ends.
    #[default]
    Unknown,
    /// The problem exists.
    Present(F),
}

impl<F> Answer<F> {
    /// The answer of a source that sees the problem whenever it exists.
    pub fn of(facts: Option<F>) -> Self {
        facts.map_or(Self::Absent, Self::Present)
    }

    /// The answer of a source that sees no problem.
    pub const fn absent_if(can_tell: bool) -> Self {
        if can_tell { Self::Absent } else { Self::Unknown }
    }

    /// The facts of a problem that exists.
    pub fn facts(self) -> Option<F> {
        if let Self::Present(facts) = self { Some(facts) } else { None }
    }

    /// Converts the facts.
    pub fn map<T>(self, convert: impl FnOnce(F) -> T) -> Answer<T> {
        match self {
            Self::Absent => Answer::Absent,
            Self::Unknown => Answer::Unknown,
            Self::Present(facts) => Answer::Present(convert(facts)),
        }
    }
}
