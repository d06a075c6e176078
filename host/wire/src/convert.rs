//! Converts the protobuf messages between followers and supers to plain types and back.
//!
//! Each field is checked against its limit here, once. A message with an invalid field is [`Malformed`]; fields are
//! never truncated or guessed. Texts have no control or formatting characters, which could forge lines in a log or on a
//! screen.

use kernel::base::limits::{ANCESTORS, PONG_ADDRESS_CHARS, REASON_BYTES};
use kernel::model::members::{
    AdmissionError, HelloRejection, Intent, ReadingNames, Readings, Warning, WarningCause, Window, is_printable,
    readings,
};
use kernel::model::rounds::Presence;
use kernel::{ClusterId, Genesis, MemberStatus, NodeId, Points, ProtocolVersion, RoundId, Standing, Term};

use crate::message::{
    FollowerStatus, FromFollower, GoodbyeAnswer, Hello, Malformed, Ping, Pong, RefusalMessage, Role, SUPERS,
    SuperAddress, ToFollower, Welcome,
};
use crate::pb;
use crate::pb::from_follower::What as FollowerWhat;
use crate::pb::refusal::{Admission, Why};
use crate::pb::to_follower::What as SuperWhat;
use crate::raft::ADDRESS_BYTES;
use crate::text::Alphabet::{Plain, Printable};

pub mod checks;
pub mod incident;
mod policies;
pub mod state;

/// Maximum length of `id#genesis`: 32 characters, `#`, 32 hex digits.
const CLUSTER_BYTES: usize = 65;
/// Maximum length of names and software versions, in bytes: twice the limit of the kernel. The kernel therefore rejects
/// a text that is slightly too long, and its rejection names the remedy. Only much longer texts are rejected here.
const NAME_BYTES: usize = 64;
/// Maximum length of the secret of an invitation, in bytes.
const SECRET_BYTES: usize = 64;
/// Maximum length of reasons, warnings and other texts from a super, in bytes.
const TEXT_BYTES: usize = 2 * REASON_BYTES;

/// Reads a follower's message. An invalid message becomes [`FromFollower::Malformed`].
pub fn read_follower_message(message: pb::FromFollower) -> FromFollower {
    try_read_follower_message(message).unwrap_or_else(FromFollower::Malformed)
}

fn try_read_follower_message(message: pb::FromFollower) -> Result<FromFollower, Malformed> {
    Ok(match message.what.ok_or(Malformed("an unknown message"))? {
        FollowerWhat::Hello(hello) => FromFollower::Hello(read_hello(hello)?),
        // An empty pong answers nothing, just like an empty ping. As an invalid message, it would not count as out of turn.
        FollowerWhat::Pong(pong) if pong.nonce == 0 && pong.version.is_none() => {
            FromFollower::Ping(read_ping(&pb::Ping::default()))
        }
        FollowerWhat::Pong(pong) => FromFollower::Pong(Pong {
            round: RoundId(pong.round),
            term: Term(pong.term),
            nonce: pong.nonce,
            version: read_version(pong.version)?,
            data: pong.data,
            readings: read_readings(&pong.readings)?,
            address: Printable.check(
                pong.address,
                PONG_ADDRESS_CHARS,
                "an address that is too long or not printable",
            )?,
        }),
        FollowerWhat::Ping(ping) => FromFollower::Ping(read_ping(&ping)),
        FollowerWhat::Goodbye(pb::Goodbye {}) => FromFollower::Goodbye,
        FollowerWhat::Return(pb::Return {}) => FromFollower::Return,
        FollowerWhat::Alive(pb::Alive {}) => FromFollower::Alive,
    })
}

fn read_hello(hello: pb::Hello) -> Result<Hello, Malformed> {
    let role = match hello.role() {
        pb::Role::Unspecified => return Err(Malformed("a hello without a role")),
        pb::Role::Follower => Role::Follower,
        pb::Role::Validator => Role::Validator,
        pb::Role::Super => Role::Super,
        pb::Role::Bootstrap => Role::Bootstrap,
    };
    let intent = match hello.intent() {
        pb::Intent::Unspecified => Intent::Attach,
        pb::Intent::First => Intent::First,
        pb::Intent::Additional => Intent::Additional,
        pb::Intent::Leave => Intent::Leave,
    };

    let rest = hello
        .rest
        .map(|rest| Printable.check(rest, PONG_ADDRESS_CHARS, "a REST address that is too long or not printable"));
    if hello.invitation.len() > SECRET_BYTES {
        return Err(Malformed("an invitation that is too long"));
    }

    Ok(Hello {
        invitation: Some(hello.invitation).filter(|secret| !secret.is_empty()),
        cluster: Printable.check(hello.cluster, CLUSTER_BYTES, "a cluster that is not id#genesis")?,
        role,
        name: Printable.check(hello.name, NAME_BYTES, "a name that is far too long or not printable")?,
        version: read_version(hello.version)?,
        software: Printable.check(
            hello.software,
            NAME_BYTES,
            "a software version that is far too long or not printable",
        )?,
        port: read_port(hello.port)?,
        rest: rest.transpose()?,
        service: hello.service.map(checks::read_service).transpose()?,
        intent,
    })
}

/// A name that no setting can have is dropped like any other name that supers do not keep.
fn read_readings(all: &[pb::Reading]) -> Result<Readings, Malformed> {
    if all.len() > readings::MAX_IN_PONG {
        return Err(Malformed("too many readings"));
    }
    let named = all.iter().filter(|reading| readings::is_name(&reading.name));
    Ok(named.map(|reading| (&reading.name, reading.millionths)).collect())
}

/// Writes a follower's message. `None` for [`FromFollower::Malformed`], which is never sent.
pub fn write_follower_message(message: FromFollower) -> Option<pb::FromFollower> {
    let what = match message {
        FromFollower::Hello(hello) => FollowerWhat::Hello(write_hello(hello)),
        FromFollower::Pong(pong) => FollowerWhat::Pong(pb::Pong {
            round: pong.round.0,
            term: pong.term.0,
            nonce: pong.nonce,
            version: Some(write_version(pong.version)),
            data: pong.data,
            address: pong.address,
            readings: pong
                .readings
                .iter()
                .map(|(name, millionths)| pb::Reading { name: name.into(), millionths })
                .collect(),
        }),
        FromFollower::Ping(ping) => FollowerWhat::Ping(write_ping(ping)),
        FromFollower::Goodbye => FollowerWhat::Goodbye(pb::Goodbye {}),
        FromFollower::Return => FollowerWhat::Return(pb::Return {}),
        FromFollower::Alive => FollowerWhat::Alive(pb::Alive {}),
        FromFollower::Malformed(_) => return None,
    };
    Some(pb::FromFollower { what: Some(what) })
}

fn write_hello(hello: Hello) -> pb::Hello {
    let role = match hello.role {
        Role::Follower => pb::Role::Follower,
        Role::Validator => pb::Role::Validator,
        Role::Super => pb::Role::Super,
        Role::Bootstrap => pb::Role::Bootstrap,
    };
    let intent = match hello.intent {
        Intent::Attach => pb::Intent::Unspecified,
        Intent::First => pb::Intent::First,
        Intent::Additional => pb::Intent::Additional,
        Intent::Leave => pb::Intent::Leave,
    };

    pb::Hello {
        intent: intent.into(),
        cluster: hello.cluster,
        role: role.into(),
        name: hello.name,
        version: Some(write_version(hello.version)),
        software: hello.software,
        port: hello.port.into(),
        rest: hello.rest,
        service: hello.service.map(checks::write_service),
        invitation: hello.invitation.unwrap_or_default(),
    }
}

/// Reads a super's message to the follower `me`.
///
/// # Errors
/// [`Malformed`]: the super sent an invalid message; close the stream.
pub fn read_super_message(message: pb::ToFollower, me: NodeId) -> Result<ToFollower, Malformed> {
    Ok(match message.what.ok_or(Malformed("an unknown message"))? {
        SuperWhat::Welcome(welcome) => ToFollower::Welcome(read_welcome(welcome)?),
        SuperWhat::Refusal(refusal) => {
            let retry_ms = Some(refusal.retry_ms).filter(|ms| *ms > 0);
            ToFollower::Refused(RefusalMessage { refusal: read_refusal(refusal)?, retry_ms })
        }
        SuperWhat::Ping(ping) => ToFollower::Ping(read_ping(&ping)),
        SuperWhat::Pong(pong) => ToFollower::Pong { nonce: pong.nonce },
        SuperWhat::Own(own) => ToFollower::Status(read_status(own, me)?),
        SuperWhat::Alive(pb::Alive {}) => ToFollower::Alive,
        SuperWhat::GoodbyeAnswer(answer) => {
            ToFollower::Goodbye(if answer.over_limit { GoodbyeAnswer::OverLimit } else { GoodbyeAnswer::Accepted })
        }
    })
}

pub fn write_super_message(message: ToFollower) -> pb::ToFollower {
    let what = match message {
        ToFollower::Welcome(welcome) => SuperWhat::Welcome(pb::Welcome {
            cluster: welcome.cluster.to_string(),
            leader: welcome.leader.map(|leader| leader.0.to_vec()),
            interval_ms: welcome.interval_ms,
            timeout_ms: welcome.timeout_ms,
            settings_version: welcome.settings_version,
            reconnect_spread_ms: welcome.reconnect_spread_ms,
            backoff_cap_ms: welcome.backoff_cap_ms,
            supers: welcome.supers.into_iter().map(write_super_address).collect(),
            observers: welcome.observers,
            set_version: welcome.validator_set_version,
            keys_changed_at: welcome.keys_changed_at.0,
            had_validators: welcome.had_validators,
            ancestors: welcome.ancestors.map(|all| pb::Ancestors { genesis: write_ancestors(&all) }),
            policies: welcome.policies.map(policies::write),
            time_ms: welcome.time_ms.unwrap_or(0),
            public_url: welcome.public_url.unwrap_or_default(),
            reading_names: welcome.reading_names.iter().map(String::from).collect(),
            // Without it, a follower may close its stream before the answer.
            answers_goodbye: true,
        }),
        ToFollower::Refused(RefusalMessage { refusal: why, retry_ms }) => {
            SuperWhat::Refusal(pb::Refusal { why: Some(write_refusal(why)), retry_ms: retry_ms.unwrap_or(0) })
        }
        ToFollower::Ping(ping) => SuperWhat::Ping(write_ping(ping)),
        ToFollower::Pong { nonce } => SuperWhat::Pong(pb::OwnPong { nonce }),
        ToFollower::Status(own) => SuperWhat::Own(write_status(own)),
        ToFollower::Alive => SuperWhat::Alive(pb::Alive {}),
        ToFollower::Goodbye(answer) => {
            SuperWhat::GoodbyeAnswer(pb::GoodbyeAnswer { over_limit: answer == GoodbyeAnswer::OverLimit })
        }
    };

    pb::ToFollower { what: Some(what) }
}

fn read_welcome(welcome: pb::Welcome) -> Result<Welcome, Malformed> {
    let leader = welcome.leader.map(|bytes| read_key(&bytes, "an invalid key of the leader"));
    if welcome.supers.len() > SUPERS {
        return Err(Malformed("more supers than a group can have"));
    }

    Ok(Welcome {
        cluster: read_cluster(&welcome.cluster)?,
        leader: leader.transpose()?,
        interval_ms: welcome.interval_ms,
        timeout_ms: welcome.timeout_ms,
        settings_version: welcome.settings_version,
        reconnect_spread_ms: welcome.reconnect_spread_ms,
        backoff_cap_ms: welcome.backoff_cap_ms,
        supers: welcome.supers.into_iter().map(read_super_address).collect::<Result<_, _>>()?,
        observers: welcome.observers,
        validator_set_version: welcome.set_version,
        keys_changed_at: kernel::LogIndex(welcome.keys_changed_at),
        had_validators: welcome.had_validators,
        ancestors: welcome.ancestors.map(|all| read_ancestors(all.genesis)).transpose()?,
        policies: welcome.policies.map(policies::read).transpose()?,
        time_ms: Some(welcome.time_ms).filter(|ms| *ms > 0),
        reading_names: ReadingNames::new(&welcome.reading_names).map_err(|_| Malformed("invalid names of readings"))?,
        // A follower must not lose its super over a link, so an invalid one is dropped.
        public_url: Some(welcome.public_url).filter(|url| !url.is_empty() && is_printable(url, TEXT_BYTES)),
    })
}

fn read_ancestors(ancestors: Vec<Vec<u8>>) -> Result<Vec<Genesis>, Malformed> {
    if ancestors.len() > ANCESTORS {
        return Err(Malformed("more ancestors than a cluster stores"));
    }

    let genesis =
        |bytes: Vec<u8>| bytes.try_into().map(Genesis).map_err(|_| Malformed("an invalid genesis of an ancestor"));
    ancestors.into_iter().map(genesis).collect()
}

fn write_ancestors(ancestors: &[Genesis]) -> Vec<Vec<u8>> {
    ancestors.iter().map(|genesis| genesis.0.to_vec()).collect()
}

fn read_super_address(at: pb::SuperAt) -> Result<SuperAddress, Malformed> {
    let address = Printable.check(at.address, ADDRESS_BYTES, "a super's address that is too long or not printable")?;
    Ok(SuperAddress { key: read_key(&at.key, "an invalid key of a super")?, address })
}

fn write_super_address(at: SuperAddress) -> pb::SuperAt {
    pb::SuperAt { key: at.key.0.to_vec(), address: at.address }
}

fn read_key(bytes: &[u8], what: &'static str) -> Result<NodeId, Malformed> {
    let bytes = bytes.try_into().map_err(|_| Malformed(what))?;
    NodeId::checked(bytes).map_err(|_| Malformed(what))
}

fn read_refusal(refusal: pb::Refusal) -> Result<HelloRejection, Malformed> {
    Ok(match refusal.why.ok_or(Malformed("an unknown refusal"))? {
        Why::WrongCluster(why) => {
            let ancestors = read_ancestors(why.ancestors)?;
            HelloRejection::WrongCluster { ours: read_cluster(&why.ours)?.to_string(), ancestors }
        }
        Why::Outdated(why) => HelloRejection::Outdated { accept: check_super_text(why.accept)? },
        Why::Banned(why) => HelloRejection::Banned {
            until: RoundId(why.until_round),
            until_ms: why.until_ms,
            reason: check_super_text(why.reason)?,
        },
        Why::PortMismatch(why) => {
            HelloRejection::PortMismatch { declared: read_port(why.declared)?, seen: read_port(why.seen)? }
        }
        Why::PortTaken(pb::refusal::PortTaken {}) => HelloRejection::PortTaken,
        Why::Busy(why) => HelloRejection::Busy { retry_ms: why.retry_ms },
        Why::Full(why) => HelloRejection::Full { what: check_super_text(why.what)?, retry_ms: why.retry_ms },
        Why::SlowDown(why) => HelloRejection::SlowDown { retry_ms: why.retry_ms },
        Why::WrongRole(pb::refusal::WrongRole {}) => HelloRejection::WrongRole,
        Why::Malformed(why) if why.retired => HelloRejection::Retired,
        Why::Malformed(why) if let Some(error) = read_admission(&why)? => HelloRejection::NotAdmitted(error),
        Why::Malformed(why) => match why.same_key {
            Some(from) => HelloRejection::SameKey {
                from: Printable.check(from, PONG_ADDRESS_CHARS, "an address that is too long or not printable")?,
            },
            None => HelloRejection::Malformed { what: check_super_text(why.what)? },
        },
    })
}

/// Reads why a key may not be a member; `None` if the refusal has another reason.
pub fn read_admission(why: &pb::refusal::Malformed) -> Result<Option<AdmissionError>, Malformed> {
    Ok(Some(match why.admission() {
        Admission::Unspecified => return Ok(None),
        Admission::NotInvited => AdmissionError::NotInvited,
        Admission::UnknownInvitation => AdmissionError::UnknownInvitation,
        Admission::UsedInvitation => AdmissionError::UsedInvitation,
        Admission::Expelled => AdmissionError::Expelled,
        Admission::Replaced => AdmissionError::Replaced(read_key(&why.replaced_by, "an invalid new key")?),
    }))
}

/// Writes why a key may not be a member, with a text for followers that do not read `admission`.
pub fn write_admission(error: AdmissionError) -> pb::refusal::Malformed {
    let (admission, replaced_by) = match error {
        AdmissionError::NotInvited => (Admission::NotInvited, Vec::new()),
        AdmissionError::UnknownInvitation => (Admission::UnknownInvitation, Vec::new()),
        AdmissionError::UsedInvitation => (Admission::UsedInvitation, Vec::new()),
        AdmissionError::Expelled => (Admission::Expelled, Vec::new()),
        AdmissionError::Replaced(by) => (Admission::Replaced, by.0.to_vec()),
    };

    let what = format!("the key: {error}");
    pb::refusal::Malformed { what, admission: admission.into(), replaced_by, ..Default::default() }
}

fn write_refusal(refusal: HelloRejection) -> Why {
    use pb::refusal as to;

    match refusal {
        HelloRejection::WrongCluster { ours, ancestors } => {
            Why::WrongCluster(to::WrongCluster { ours, ancestors: write_ancestors(&ancestors) })
        }
        HelloRejection::Outdated { accept } => Why::Outdated(to::Outdated { accept }),
        HelloRejection::Banned { until, until_ms, reason } => {
            Why::Banned(to::Banned { until_round: until.0, until_ms, reason: sanitize_text(&reason) })
        }
        HelloRejection::PortMismatch { declared, seen } => {
            Why::PortMismatch(to::PortMismatch { declared: declared.into(), seen: seen.into() })
        }
        HelloRejection::PortTaken => Why::PortTaken(to::PortTaken {}),
        HelloRejection::Busy { retry_ms } => Why::Busy(to::Busy { retry_ms }),
        HelloRejection::Full { what, retry_ms } => Why::Full(to::Full { what: sanitize_text(&what), retry_ms }),
        HelloRejection::SlowDown { retry_ms } => Why::SlowDown(to::SlowDown { retry_ms }),
        HelloRejection::WrongRole => Why::WrongRole(to::WrongRole {}),
        HelloRejection::Malformed { what } => {
            Why::Malformed(to::Malformed { what: sanitize_text(&what), ..Default::default() })
        }
        HelloRejection::Retired => {
            let what = "the key: its owner has retired this node".into();
            Why::Malformed(to::Malformed { what, retired: true, ..Default::default() })
        }
        HelloRejection::NotAdmitted(error) => Why::Malformed(write_admission(error)),
        HelloRejection::SameKey { from } => {
            let what = format!("another machine at {from} uses the same key; give each machine its own key");
            Why::Malformed(to::Malformed { what, same_key: Some(from), ..Default::default() })
        }
    }
}

fn read_status(own: pb::Own, me: NodeId) -> Result<FollowerStatus, Malformed> {
    let presence = match own.presence() {
        pb::Presence::Unknown => Presence::Unknown,
        pb::Presence::Up => Presence::Up,
        pb::Presence::Down => Presence::Down,
    };
    let standing = read_standing(own.standing()).ok_or(Malformed("a status without a standing"))?;

    let status = MemberStatus {
        node: me,
        round: RoundId(own.round),
        presence,
        standing,
        reason: check_super_text(own.reason)?,
        earned: Points(own.earned),
        wallet: Points(own.wallet),
        until: own.until_round.map(RoundId),
    };

    let causes =
        WarningCause::ALL.into_iter().filter(|cause| own.warning_causes.iter().any(|name| name == cause.name()));
    let other_machine = own.other_machine.map(check_super_text).transpose()?;
    let warning = own.warning.map(check_super_text).transpose()?.map(|text| Warning {
        text,
        causes: causes.collect(),
        certificate: None,
        other_machine: other_machine.map(Into::into),
    });
    let certificate = own.certificate_warning.map(check_super_text).transpose()?;
    let certificate = certificate.map(|text| Warning::about_certificate(own.certificate_until_ms, text));

    Ok(FollowerStatus {
        status,
        until_ms: own.until_ms,
        warning: Warning::join([warning, certificate]),
        checks: own.checks.map(checks::read_own).transpose()?,
        state: own.state.map(|own| state::read_state(*own)).transpose()?.map(Box::new),
        maintenance: own.maintenance.map(|pb::MaintenanceWindow { start_ms, end_ms }| Window { start_ms, end_ms }),
    })
}

fn write_status(own: FollowerStatus) -> pb::Own {
    let presence = match own.status.presence {
        Presence::Unknown => pb::Presence::Unknown,
        Presence::Up => pb::Presence::Up,
        Presence::Down => pb::Presence::Down,
    };

    // The certificate has fields of its own: a follower that drops a cause which it does not know would miss the next
    // warning.
    let certificate = own.warning.as_ref().and_then(|warning| warning.certificate.clone());
    let warning = own.warning.and_then(Warning::without_certificate);

    let mut status = pb::Own {
        round: own.status.round.0,
        presence: presence.into(),
        standing: write_standing(own.status.standing).into(),
        reason: sanitize_text(&own.status.reason),
        earned: own.status.earned.0,
        wallet: own.status.wallet.0,
        until_round: own.status.until.map(|round| round.0),
        until_ms: own.until_ms,
        warning: warning.as_ref().map(|warning| sanitize_text(&warning.text)),
        warning_causes: warning.iter().flat_map(|warning| &warning.causes).map(ToString::to_string).collect(),
        other_machine: warning.as_ref().and_then(|warning| warning.other_machine.as_deref()).map(sanitize_text),
        certificate_warning: certificate.as_ref().map(|certificate| sanitize_text(&certificate.text)),
        certificate_until_ms: certificate.map_or(0, |certificate| certificate.until_ms),
        checks: own.checks.map(checks::write_own),
        state: own.state.map(|own| Box::new(state::write_state(&own))),
        maintenance: own.maintenance.map(|Window { start_ms, end_ms }| pb::MaintenanceWindow { start_ms, end_ms }),
    };

    // Long texts of many supers can fill a message. The rest is reserved for the field that contains the status.
    if prost::Message::encoded_len(&status) > crate::codec::MESSAGE_BYTES - 8
        && let Some(state) = &mut status.state
    {
        state.cure.clear();
    }
    status
}

const fn read_standing(standing: pb::Standing) -> Option<Standing> {
    Some(match standing {
        pb::Standing::Unspecified => return None,
        pb::Standing::Good => Standing::Good,
        pb::Standing::Warned => Standing::Warned,
        pb::Standing::Suspended => Standing::Suspended,
        pb::Standing::Banned => Standing::Banned,
        pb::Standing::Probation => Standing::Probation,
    })
}

const fn write_standing(standing: Standing) -> pb::Standing {
    match standing {
        Standing::Good => pb::Standing::Good,
        Standing::Warned => pb::Standing::Warned,
        Standing::Suspended => pb::Standing::Suspended,
        Standing::Banned => pb::Standing::Banned,
        Standing::Probation => pb::Standing::Probation,
    }
}

fn read_ping(ping: &pb::Ping) -> Ping {
    Ping { round: RoundId(ping.round), term: Term(ping.term), nonce: ping.nonce, next_within_ms: ping.next_within_ms }
}

fn write_ping(ping: Ping) -> pb::Ping {
    pb::Ping { round: ping.round.0, term: ping.term.0, nonce: ping.nonce, next_within_ms: ping.next_within_ms }
}

fn read_version(version: Option<pb::Version>) -> Result<ProtocolVersion, Malformed> {
    let number = |n: u32| u16::try_from(n).map_err(|_| Malformed("a protocol version above 65535"));
    let version = version.ok_or(Malformed("no protocol version"))?;
    Ok(ProtocolVersion { major: number(version.major)?, minor: number(version.minor)? })
}

fn write_version(version: ProtocolVersion) -> pb::Version {
    pb::Version { major: version.major.into(), minor: version.minor.into() }
}

fn read_port(port: u32) -> Result<u16, Malformed> {
    u16::try_from(port).map_err(|_| Malformed("a port above 65535"))
}

fn read_cluster(text: &str) -> Result<ClusterId, Malformed> {
    text.parse().map_err(|_| Malformed("a cluster that is not id#genesis"))
}

fn check_super_text(text: String) -> Result<String, Malformed> {
    Plain.check(text, TEXT_BYTES, "a text that is too long or not printable")
}

/// Truncates a text from a policy or an operator, and replaces characters that could start a new line or change the
/// direction of the text.
fn sanitize_text(text: &str) -> String {
    Plain.sanitize(text, TEXT_BYTES)
}

#[cfg(test)]
mod tests;
