//! What a source of alerts answers if several subjects can have its problem, such as supers or slots.
//!
//! Invariant: a problem is unknown until its source reports it or rules it out.

pub(crate) use api::answer::Answer;

/// Rounds in a row that must have a problem before it is reported.
pub(crate) const LASTING_ROUNDS: u32 = 2;

/// The answers about one kind of problem. A subject without an answer, such as a removed one, does not have it.
#[derive(Clone, Debug)]
pub struct Answers<F> {
    pub(crate) subjects: Vec<Subject<F>>,
    /// If not, every absence is unknown, including that of a worse degree of a problem.
    pub(crate) can_rule_out: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Subject<F> {
    /// What its alert would be about.
    pub about: String,
    /// The display name of a node that has a series of its own.
    pub node: Option<String>,
    pub answer: Answer<F>,
}

/// No subject has the problem.
impl<F> Default for Answers<F> {
    fn default() -> Self {
        Self { subjects: Vec::new(), can_rule_out: true }
    }
}

/// For a problem that exists at most once.
impl<F> From<Answer<F>> for Answers<F> {
    fn from(answer: Answer<F>) -> Self {
        match answer {
            Answer::Absent => Self::default(),
            Answer::Unknown => Self::default().conclusive_if(false),
            Answer::Present(_) => [("", answer)].into_iter().collect(),
        }
    }
}

impl<F, A: ToString> FromIterator<(A, Answer<F>)> for Answers<F> {
    fn from_iter<I: IntoIterator<Item = (A, Answer<F>)>>(answers: I) -> Self {
        let mut all = Self::default();
        answers.into_iter().for_each(|(about, answer)| all.add(about, answer));
        all
    }
}

impl<F> Answers<F> {
    pub(crate) fn add(&mut self, about: impl ToString, answer: Answer<F>) {
        self.subjects.push(Subject { about: about.to_string(), node: None, answer });
    }

    pub(crate) fn add_node(&mut self, about: impl ToString, name: String, answer: Answer<F>) {
        self.subjects.push(Subject { about: about.to_string(), node: Some(name), answer });
    }

    /// Makes every absence unknown, unless the source can tell.
    pub(crate) fn conclusive_if(self, can_tell: bool) -> Self {
        Self { can_rule_out: self.can_rule_out && can_tell, ..self }
    }

    /// The facts of the problems that exist.
    pub(crate) fn present(&self) -> impl Iterator<Item = &F> {
        self.subjects.iter().filter_map(|it| if let Answer::Present(facts) = &it.answer { Some(facts) } else { None })
    }

    pub(crate) fn unknown(&self) -> impl Iterator<Item = &Subject<F>> {
        self.subjects.iter().filter(|subject| matches!(subject.answer, Answer::Unknown))
    }

    /// Whether a subject has a problem whose facts match.
    pub(crate) fn answer(&self, about: &str, is_match: impl Fn(&F) -> bool) -> Answer<()> {
        let mut own = self.subjects.iter().filter(|subject| subject.about == about);
        if own.any(|subject| matches!(&subject.answer, Answer::Present(facts) if is_match(facts))) {
            return Answer::Present(());
        }
        Answer::absent_if(self.can_rule_out && self.unknown().all(|subject| subject.about != about))
    }
}
