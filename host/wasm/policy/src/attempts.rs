//! Repeats a call of a policy whose fault may come from the machine.
//!
//! A busy machine can delay any call. One delay must not reject a correct policy, or keep a new super from starting.
//! A policy that is far too slow still misses its time limit in every attempt.

use kernel::model::policies::Evaluation;

const ATTEMPTS: usize = 3;

/// Whether a call has missed its time limit, or could not run on this machine. Another attempt may succeed.
pub fn is_inconclusive<T>(evaluation: &Evaluation<T>) -> bool {
    evaluation.result.as_ref().is_err_and(|fault| !fault.kind.is_deterministic())
}

/// The first evaluation that is not [inconclusive](is_inconclusive), or else the last one.
pub fn repeat<T>(mut call: impl FnMut() -> Evaluation<T>) -> Evaluation<T> {
    for _ in 1..ATTEMPTS {
        let evaluation = call();
        if !is_inconclusive(&evaluation) {
            return evaluation;
        }
    }
    call()
}

#[cfg(test)]
mod tests {
    use kernel::model::policies::{Fault, FaultKind};

    use super::*;

    /// The fault and the number of calls, for a policy whose first calls have these faults.
    fn run(faults: &[FaultKind]) -> (Option<FaultKind>, usize) {
        let mut calls = 0;
        let evaluation = repeat(|| {
            calls += 1;
            Evaluation::native(faults.get(calls - 1).map_or(Ok(()), |kind| Err(Fault::new(*kind, ""))))
        });
        (evaluation.result.err().map(|fault| fault.kind), calls)
    }

    #[test]
    fn only_an_inconclusive_call_is_repeated_and_a_slow_policy_still_fails() {
        use FaultKind::{Deadline, Fuel, NotPrepared};

        assert_eq!(run(&[]), (None, 1));
        assert_eq!(run(&[Fuel]), (Some(Fuel), 1));
        assert_eq!(run(&[Deadline, Fuel]), (Some(Fuel), 2));
        assert_eq!(run(&[Deadline, NotPrepared]), (None, 3));
        assert_eq!(run(&[Deadline; 3]), (Some(Deadline), 3));
    }
}
