//! Whether an operator may make a decision.

use crate::model::access::{NamedOperator, OperatorError, OperatorRole};
use crate::{Author, Feature, Rejection, State};

impl State {
    /// All named operators, also those whose tokens have expired, in order of name.
    pub fn operators(&self) -> impl Iterator<Item = &NamedOperator> {
        self.access.operators.iter().flatten()
    }

    /// Checks the role of a named operator. The admin token, the socket and the config file have all rights.
    pub fn authorize(&self, author: Option<&Author>, needed: OperatorRole) -> Result<(), Rejection> {
        let named = author.and_then(|author| author.operator.as_ref()).filter(|_| self.has(Feature::NamedOperators));
        let Some((name, digest)) = named else { return Ok(()) };
        let operator = self.operators().find(|operator| (&operator.name, &operator.digest) == (name, digest));
        match operator.filter(|operator| !operator.is_expired(self.clock.stamp_ms)) {
            Some(operator) if operator.role >= needed => Ok(()),
            Some(_) => Err(Rejection::Operator(OperatorError::Forbidden(needed))),
            None => Err(Rejection::Operator(OperatorError::InvalidToken)),
        }
    }
}
