//! The messages on a validator's stream to a super.

use std::collections::BTreeSet;
use std::sync::Arc;

use kernel::base::limits::{OPEN_BATCHES, VALIDATORS};
use kernel::model::policies::{LimitSettings, WasiAnswers};
use kernel::model::records::{Batch, Certificate, Evidence, Seal, SealedBatch, Validators};
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::copies::Holdings;
use kernel::{Digest, FeatureLevel, LogIndex, NodeId};

use super::{
    OpenBatch, TEXT_BYTES, check_error, check_name, decode, encode, read_digest, read_holdings, read_rejection,
    write_holdings,
};
use crate::bulletin::read_key;
use crate::message::Malformed;
use crate::pb;
use crate::rejection::RecordRejection;

/// Why a collector got no quorum for a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsealedBatch {
    pub batch: u64,
    /// The attempt to seal it.
    pub attempt: u32,
    /// Which signatures are missing, and why.
    pub reason: String,
    /// The collector's own code for each record, if it has signed them.
    pub codes: Option<Vec<u16>>,
}

impl UnsealedBatch {
    /// Creates the message. Cuts a reason that is too long to be sent.
    pub fn new(batch: u64, attempt: u32, mut reason: String, codes: Option<Vec<u16>>) -> Self {
        reason.truncate(reason.floor_char_boundary(TEXT_BYTES));
        Self { batch, attempt, reason, codes }
    }
}

/// A message from a validator to a super.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromValidator {
    /// The first message, sent once.
    Hello(ValidatorHello),
    /// Log index up to which the validator has stored all sealed batches.
    StoredUpTo(LogIndex),
    /// Whether the validator can run a signing policy.
    PolicyReadiness {
        policy: Digest,
        /// Why it cannot run the policy; `None` if it can.
        error: Option<String>,
    },
    /// A certificate with the signatures that it collected.
    Seal(Box<Seal>),
    /// A keep-alive.
    Alive,
    /// The validator was the collector of a batch and could not seal it.
    Unsealed(UnsealedBatch),
    /// Evidence that another validator signed two roots for one batch (equivocation).
    Evidence(Box<Evidence>),
    /// Which records the validator stores.
    Holdings(Holdings),
    /// The last directory that the validator received in an earlier incarnation, as its super signed it.
    EarlierDirectory(Vec<u8>),
    /// Whether the validator needs more disk space.
    DiskLow(bool),
    /// Whether the validator's file of records was deleted or replaced.
    FileGone(bool),
    /// Whether the validator cannot write its records, and so signs none.
    CannotWrite(bool),
    /// The time of the validator's own clock, ms since 1970.
    Clock(u64),
    /// The other validators that it cannot reach.
    Unreachable(BTreeSet<NodeId>),
}

/// The first message of a validator's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorHello {
    /// `id#genesis`, or only the id on the first contact.
    pub cluster: String,
    /// The attempts from which it abstains; `None` if its file of records is new.
    pub lost: Option<LostAttempts>,
    /// Log index up to which the validator has stored all sealed batches.
    pub stored_up_to: LogIndex,
    /// Display name.
    pub name: String,
    /// Its software version.
    pub software: String,
    /// The highest feature level that it supports.
    pub level: FeatureLevel,
    /// Which records it stores.
    pub holdings: Holdings,
    /// The certificate of the newest batch that it stores; `None` if it has none, or cannot read it.
    pub newest_seal: Option<Box<Certificate>>,
}

/// A message from a super to a validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToValidator {
    /// The validator is in the set.
    Welcome {
        /// `id#genesis`.
        cluster: String,
        /// See [`LostAttempts::after_welcome`].
        lost: LostAttempts,
    },
    /// The super rejects the validator and closes the stream.
    Refused(RecordRejection),
    /// Whether this super leads.
    IsLeader(bool),
    /// The set of validators, and the settings for signing.
    SigningSetup(Box<SigningSetup>),
    /// A signing policy that is staged or in use.
    Policy {
        digest: Digest,
        component: Vec<u8>,
        /// Its config, exactly in the form that was hashed.
        config: String,
        /// As in the policy's stored description.
        wasi_answers: WasiAnswers,
    },
    /// Like [`Self::Policy`], with the digest of a component that would hold up the batches on this stream.
    LargePolicy { digest: Digest, component: Digest, config: String, wasi_answers: WasiAnswers },
    /// A batch to evaluate.
    Batch(Arc<OpenBatch>),
    /// Makes the validator the collector of a batch's signatures.
    BecomeCollector { batch: u64, attempt: u32 },
    /// A sealed batch, with its certificate and without its records.
    Sealed(Box<Batch>),
    /// A sealed batch of an earlier incarnation, without its records.
    EarlierSeal(Box<SealedBatch>),
    /// Answers a keep-alive.
    Alive,
}

/// The set of validators, and the settings for signing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningSetup {
    /// The set.
    pub validators: Validators,
    /// Number of signatures that seal a batch.
    pub quorum: u32,
    /// Time that a collector has to gather the signatures, ms.
    pub collect_timeout_ms: u64,
    /// The resource limits of signing policies.
    pub limits: LimitSettings,
    /// The digests of the cluster's signing policies. The validator may delete all others.
    pub policies: BTreeSet<Digest>,
    /// The active one; `None` if there is none.
    pub active_policy: Option<Digest>,
    /// The last change of sets, tenures or withdrawals; 0 if the cluster notes none.
    pub keys_changed_at: LogIndex,
}

fn read_lost(last_batch: u64, open: Option<Vec<u8>>) -> Result<LostAttempts, Malformed> {
    let open = open.map(|bytes| decode(&bytes, "attempts that cannot be read")).transpose()?;
    let lost = LostAttempts { last_batch, open };
    let is_valid = lost
        .open
        .as_ref()
        .is_none_or(|open| open.len() <= OPEN_BATCHES && open.keys().all(|batch| *batch <= last_batch));
    if is_valid { Ok(lost) } else { Err(Malformed("too many attempts, or attempts after the last batch")) }
}

pub fn write_validator_message(from: &FromValidator) -> pb::FromValidator {
    use pb::from_validator::{Able, Alive, Hello, Unreachable, Unsealed, What};

    let what = match from {
        FromValidator::Hello(hello) => What::Hello(Hello {
            cluster: hello.cluster.clone(),
            fresh: hello.lost.is_none(),
            last_lost_batch: hello.lost.as_ref().map_or(0, |lost| lost.last_batch),
            open_attempts: hello.lost.as_ref().and_then(|lost| lost.open.as_ref()).map(encode),
            held_to: hello.stored_up_to.0,
            name: hello.name.clone(),
            software: hello.software.clone(),
            level: hello.level.0,
            holdings: Some(write_holdings(&hello.holdings)),
            newest_seal: hello.newest_seal.as_ref().map(encode),
        }),
        FromValidator::StoredUpTo(at) => What::HeldTo(at.0),
        FromValidator::PolicyReadiness { policy, error } => {
            What::Able(Able { policy: policy.0.to_vec(), why_not: error.clone() })
        }
        FromValidator::Seal(seal) => What::Seal(encode(&**seal)),
        FromValidator::Alive => What::Alive(Alive::default()),
        FromValidator::Holdings(holdings) => {
            What::Alive(Alive { holdings: Some(write_holdings(holdings)), ..Alive::default() })
        }
        FromValidator::EarlierDirectory(envelope) => {
            What::Alive(Alive { earlier_directory: Some(envelope.clone()), ..Alive::default() })
        }
        FromValidator::DiskLow(is_low) => What::Alive(Alive { disk_low: Some(*is_low), ..Alive::default() }),
        FromValidator::FileGone(is_gone) => What::Alive(Alive { file_gone: Some(*is_gone), ..Alive::default() }),
        FromValidator::CannotWrite(cannot) => What::Alive(Alive { cannot_write: Some(*cannot), ..Alive::default() }),
        FromValidator::Clock(clock_ms) => What::Alive(Alive { clock_ms: Some(*clock_ms), ..Alive::default() }),
        FromValidator::Unreachable(nodes) => {
            let validators = nodes.iter().map(|node| node.0.to_vec()).collect();
            What::Alive(Alive { unreachable: Some(Unreachable { validators }), ..Alive::default() })
        }
        FromValidator::Unsealed(UnsealedBatch { batch, attempt, reason, codes }) => {
            let unsealed = Unsealed {
                batch: *batch,
                attempt: *attempt,
                reason: reason.clone(),
                codes: codes.as_ref().map(encode),
            };
            What::Alive(Alive { unsealed: Some(unsealed), ..Alive::default() })
        }
        FromValidator::Evidence(evidence) => What::Evidence(encode(&**evidence)),
    };

    pb::FromValidator { what: Some(what) }
}

pub fn read_validator_message(from: pb::FromValidator) -> Result<FromValidator, Malformed> {
    use pb::from_validator::{Alive, What};

    Ok(match from.what.ok_or(Malformed("an empty message"))? {
        What::Hello(hello) => FromValidator::Hello(ValidatorHello {
            cluster: check_name(hello.cluster)?,
            lost: if hello.fresh { None } else { Some(read_lost(hello.last_lost_batch, hello.open_attempts)?) },
            stored_up_to: LogIndex(hello.held_to),
            name: check_name(hello.name)?,
            software: check_name(hello.software)?,
            level: FeatureLevel(hello.level),
            // A validator that is too old to send them must get the refusal of its level, which says what to do.
            holdings: hello.holdings.as_deref().map(read_holdings).transpose()?.unwrap_or_default(),
            newest_seal: hello
                .newest_seal
                .map(|bytes| decode(&bytes, "a certificate that cannot be read"))
                .transpose()?,
        }),
        What::HeldTo(at) => FromValidator::StoredUpTo(LogIndex(at)),
        What::Able(able) => FromValidator::PolicyReadiness {
            policy: read_digest(&able.policy)?,
            error: able.why_not.map(check_error).transpose()?,
        },
        What::Seal(seal) => FromValidator::Seal(Box::new(decode(&seal, "a certificate that cannot be read")?)),
        What::Alive(Alive { holdings: Some(holdings), .. }) => FromValidator::Holdings(read_holdings(&holdings)?),
        What::Alive(Alive { earlier_directory: Some(envelope), .. }) => FromValidator::EarlierDirectory(envelope),
        What::Alive(Alive { disk_low: Some(is_low), .. }) => FromValidator::DiskLow(is_low),
        What::Alive(Alive { file_gone: Some(is_gone), .. }) => FromValidator::FileGone(is_gone),
        What::Alive(Alive { cannot_write: Some(cannot), .. }) => FromValidator::CannotWrite(cannot),
        What::Alive(Alive { clock_ms: Some(clock_ms), .. }) => FromValidator::Clock(clock_ms),
        What::Alive(Alive { unreachable: Some(unreachable), .. }) => {
            if unreachable.validators.len() > VALIDATORS {
                return Err(Malformed("too many unreachable validators"));
            }
            let nodes = unreachable.validators.iter().map(|key| read_key(key));
            FromValidator::Unreachable(nodes.collect::<Result<_, _>>()?)
        }
        What::Alive(Alive { unsealed: None, .. }) => FromValidator::Alive,
        What::Alive(Alive { unsealed: Some(unsealed), .. }) => {
            let reason = check_error(unsealed.reason)?;
            let codes = unsealed.codes.map(|bytes| decode(&bytes, "codes that cannot be read")).transpose()?;
            FromValidator::Unsealed(UnsealedBatch { batch: unsealed.batch, attempt: unsealed.attempt, reason, codes })
        }
        What::Evidence(bytes) => FromValidator::Evidence(Box::new(decode(&bytes, "evidence that cannot be read")?)),
    })
}

/// Writes a super's message to a validator.
pub fn write_super_message(from: &ToValidator) -> pb::ToValidator {
    use pb::to_validator::{Alive, Lead, Policy, Refused, Welcome, What};

    let what = match from {
        ToValidator::Welcome { cluster, lost } => What::Welcome(Welcome {
            cluster: cluster.clone(),
            came: lost.last_batch > 0,
            last_batch: lost.last_batch,
            open_attempts: lost.open.as_ref().map(encode),
        }),
        ToValidator::Refused(why) => {
            What::Refused(Refused { code: why.code.name().into(), detail: why.detail.clone() })
        }
        ToValidator::IsLeader(leads) => What::Leading(*leads),
        ToValidator::SigningSetup(set) => What::Set(pb::to_validator::Set {
            validators: encode(&set.validators),
            quorum: set.quorum,
            turn_ms: set.collect_timeout_ms,
            limits: encode(&set.limits),
            policies: set.policies.iter().map(|digest| digest.0.to_vec()).collect(),
            active_policy: set.active_policy.map(|digest| digest.0.to_vec()).unwrap_or_default(),
            keys_changed_at: set.keys_changed_at.0,
        }),
        ToValidator::Policy { digest, component, config, wasi_answers } => What::Policy(Policy {
            digest: digest.0.to_vec(),
            component: component.clone(),
            config: config.clone(),
            answers_wasi: wasi_answers.has_runtime(),
            answers_clock: wasi_answers.has_clock(),
            component_digest: Vec::new(),
        }),
        ToValidator::LargePolicy { digest, component, config, wasi_answers } => What::Policy(Policy {
            digest: digest.0.to_vec(),
            component: Vec::new(),
            config: config.clone(),
            answers_wasi: wasi_answers.has_runtime(),
            answers_clock: wasi_answers.has_clock(),
            component_digest: component.0.to_vec(),
        }),
        ToValidator::Batch(batch) => What::Batch(batch.write()),
        ToValidator::BecomeCollector { batch, attempt } => What::Lead(Lead { batch: *batch, attempt: *attempt }),
        ToValidator::Sealed(batch) => What::Sealed(encode(&**batch)),
        ToValidator::EarlierSeal(seal) => What::EarlierSeal(encode(&**seal)),
        ToValidator::Alive => What::Alive(Alive {}),
    };

    pb::ToValidator { what: Some(what) }
}

pub fn read_super_message(from: pb::ToValidator) -> Result<ToValidator, Malformed> {
    use pb::to_validator::What;

    Ok(match from.what.ok_or(Malformed("an empty message"))? {
        What::Welcome(welcome) => ToValidator::Welcome {
            cluster: check_name(welcome.cluster)?,
            lost: read_lost(if welcome.came { welcome.last_batch } else { 0 }, welcome.open_attempts)?,
        },
        What::Refused(refused) => ToValidator::Refused(read_rejection(refused.code, refused.detail)?),
        What::Leading(leads) => ToValidator::IsLeader(leads),
        What::Set(set) => ToValidator::SigningSetup(Box::new(SigningSetup {
            validators: decode(&set.validators, "a set that cannot be read")?,
            quorum: set.quorum,
            collect_timeout_ms: set.turn_ms,
            limits: decode(&set.limits, "limits that cannot be read")?,
            policies: set.policies.iter().map(|bytes| read_digest(bytes)).collect::<Result<_, _>>()?,
            active_policy: (!set.active_policy.is_empty()).then(|| read_digest(&set.active_policy)).transpose()?,
            keys_changed_at: LogIndex(set.keys_changed_at),
        })),
        What::Policy(policy) if !policy.component_digest.is_empty() => ToValidator::LargePolicy {
            digest: read_digest(&policy.digest)?,
            component: read_digest(&policy.component_digest)?,
            config: policy.config,
            wasi_answers: WasiAnswers::of(policy.answers_wasi, policy.answers_clock, false),
        },
        What::Policy(policy) => ToValidator::Policy {
            digest: read_digest(&policy.digest)?,
            component: policy.component,
            config: policy.config,
            wasi_answers: WasiAnswers::of(policy.answers_wasi, policy.answers_clock, false),
        },
        What::Batch(batch) => ToValidator::Batch(Arc::new(OpenBatch::read(&batch)?)),
        What::Lead(lead) => ToValidator::BecomeCollector { batch: lead.batch, attempt: lead.attempt },
        What::Sealed(bytes) => ToValidator::Sealed(Box::new(decode(&bytes, "a batch that cannot be read")?)),
        What::EarlierSeal(bytes) => ToValidator::EarlierSeal(Box::new(decode(&bytes, "a seal that cannot be read")?)),
        What::Alive(_) => ToValidator::Alive,
    })
}
