//! Admission: a checklist for components. A component that passes is ready to run. A rejected one changes nothing, and
//! each finding says what is wrong and how to fix it.
//!
//! A *component* is the WebAssembly file of a policy. Admission finds its mistakes while an operator is waiting for the
//! answer, before they can spoil a round. The first checks only inspect the file, and the later ones run it in the
//! sandbox. The first check that fails ends the admission.
//!
//! ```text
//! size, component, decode, compile   Is it a valid component of an acceptable size?
//! imports                            Does it need nothing but the log and WASI?
//! world, version                     Does it export its slot's interface, in a version that this release runs?
//! resources, start                   Does it start within the limits?
//! config, description                Does it accept its config, and describe itself correctly?
//! self-test                          Does it handle made-up input?
//! ```
//!
//! Passing does not prove that a policy works for every input, so its later calls have limits too. A policy that has
//! passed before is loaded by the [`Loader`](crate::Loader), which checks less.

use std::sync::Arc;

use kernel::Digest;
use kernel::base::limits::{COMPONENT_BYTES, CONFIG_BYTES, REASON_BYTES};
use kernel::base::plain;
use kernel::model::checks::Verdict;
use kernel::model::policies::columns::table::EXTRA;
use kernel::model::policies::{Description, FaultKind, LimitSettings, PolicyLimits, Slot, WasiAnswers};
use kernel::rules::policies::columns::is_extra;
use wasmtime::component::Component;
use wasmtime::component::types::ComponentItem;

use crate::attempts;
use crate::contract;
use crate::engine::Engine;
use crate::finding::{Finding, Findings};
use crate::prepared::{PreparedPolicy, Program};
use crate::purpose::REPLAY_DEADLINE_MS;
use crate::sandbox::{MEMORIES, TABLE_ELEMENTS, TABLES};

pub(crate) mod rehearsal;
pub(crate) mod self_test;

/// Names of the checks, in the order in which they run.
pub const CHECKS: [&str; 12] = [
    "size",
    "component",
    "decode",
    "compile",
    "imports",
    "world",
    "version",
    "resources",
    "start",
    "config",
    "description",
    "self-test",
];

/// Versions of the contract that this release runs. A component that was built for a later 1.x also runs if it imports
/// only functions that 1.0 contains.
pub const WIT_VERSIONS: &str = "1.0.x";
/// Prefix of the contract versions that are accepted. A component that uses additions of a later minor version has
/// unknown imports, which are rejected by name.
const WIT_MAJOR: &str = "1.";
/// Longest name of a policy, characters.
const NAME_CHARS: usize = 64;
/// Longest `memory-schema`, characters. It may name several older layouts.
const SCHEMA_CHARS: usize = 200;
/// Longest version of a policy, characters.
const VERSION_CHARS: usize = 32;
/// Maximum number of reasons of a policy. The cluster's state contains their texts.
const MAX_REASONS: usize = 1_000;
/// Maximum number of extra columns of a policy. A column costs 8 bytes per member and call.
const MAX_EXTRA_COLUMNS: usize = 16;
/// Maximum number of names that one finding lists.
const MAX_LISTED: usize = 5;

/// An admitted policy.
#[derive(Clone, Debug)]
pub struct Admitted {
    /// The policy, ready to run.
    pub policy: PreparedPolicy,
    /// Identifies the policy: the digest of component and config together.
    pub digest: Digest,
    /// SHA-256 of the component's bytes.
    pub component: Digest,
    /// SHA-256 of the config.
    pub config_digest: Digest,
    /// The result of the policy's `describe`.
    pub description: Description,
}

/// Runs the checklist. `config` is canonical JSON. The engine's options determine whether a separate process compiles
/// the component; its code runs on the calling thread. A hostile component can take several minutes, so don't call this
/// on a thread that serves requests.
pub fn admit(
    engine: &Engine,
    slot: Slot,
    bytes: &[u8],
    config: &str,
    limits: &LimitSettings,
) -> Result<Admitted, Findings> {
    admit_for_cluster(engine, slot, bytes, config, limits, WasiAnswers::NEWEST)
}

/// Like [`admit`], for a cluster that may not [answer WASI](kernel::State::wasi_answers).
pub fn admit_for_cluster(
    engine: &Engine,
    slot: Slot,
    bytes: &[u8],
    config: &str,
    limits: &LimitSettings,
    answers: WasiAnswers,
) -> Result<Admitted, Findings> {
    let component = check_contract(engine, slot, bytes)?;
    check_resources(&component, limits)?;
    let program = check_start(engine, slot, &component, limits, answers)?;
    let description = check_config(&program, config, limits)?;
    check_description(slot, &description, limits)?;
    let policy = PreparedPolicy::new(Arc::new(program), description.clone(), *limits);
    self_test::run(slot, &policy, config)?;

    // The digest covers the config too, so a new config is a new policy that can be activated and rolled back.
    let component = Digest::of(bytes);
    let config_digest = Digest::of(config.as_bytes());
    let digest = Digest::of_policy(component, config_digest);
    Ok(Admitted { policy, digest, component, config_digest, description })
}

/// Compiles a policy that passed [`admit`] before. Skips the self-test and the checks against the cluster's limits: an
/// operator may have lowered the limits since, and the self-test can time out on a busy machine. Neither may disable an
/// active policy when a node restarts. If the policy exceeds a limit, its calls fail, as they would without a restart.
///
/// The result has neither the cluster's limits nor its answers of WASI, so only the loader may use it.
pub(crate) fn compile_admitted(
    engine: &Engine,
    slot: Slot,
    bytes: &[u8],
    config: &str,
) -> Result<PreparedPolicy, Findings> {
    let component = check_contract(engine, slot, bytes)?;
    let program = check_start(engine, slot, &component, &PERMISSIVE_LIMITS, WasiAnswers::NEWEST)?;
    let description = check_config(&program, config, &PERMISSIVE_LIMITS)?;
    Ok(PreparedPolicy::new(Arc::new(program), description, PERMISSIVE_LIMITS))
}

/// Limits for starting a policy that was admitted before. All except the timeout are at least as high as any settings
/// allow.
const PERMISSIVE_LIMITS: LimitSettings = LimitSettings {
    fuel_base: 1_000_000_000_000,
    fuel_member: 0,
    memory_base_bytes: 1 << 32,
    memory_member_bytes: 0,
    output_base_bytes: 1 << 30,
    deadline_ms: REPLAY_DEADLINE_MS,
    log_bytes: 1 << 20,
    state_bytes: 4_096,
};

/// The checks that do not depend on cluster settings.
fn check_contract(engine: &Engine, slot: Slot, bytes: &[u8]) -> Result<Component, Findings> {
    check_size(bytes)?;
    check_is_component(bytes)?;
    let component = decode(engine, bytes)?;
    check_imports(engine, &component)?;
    check_world(engine, slot, &component)?;
    check_version(engine, slot, &component)?;
    Ok(component)
}

pub(crate) fn check_size(bytes: &[u8]) -> Result<(), Findings> {
    let size = bytes.len();
    if size == 0 {
        return Err(Findings::one("size", "the file is empty", "name a file that `pingward policy build` wrote"));
    }
    if size > COMPONENT_BYTES {
        let message = format!("the file has {size} bytes; the limit is {COMPONENT_BYTES}");
        return Err(Findings::one("size", message, "build with optimisation and without debug information"));
    }
    Ok(())
}

pub(crate) fn check_is_component(bytes: &[u8]) -> Result<(), Findings> {
    if wasmparser::Parser::is_component(bytes) {
        return Ok(());
    }

    let build = "`pingward policy build DIR` makes a component, and so does componentize-py";
    if wasmparser::Parser::is_core_wasm(bytes) {
        let hint = format!("{build}; without our SDK, compile for wasm32-wasip2, or run `wasm-tools component new`");
        return Err(Findings::one("component", "this is a core module, not a component", hint));
    }

    let start = String::from_utf8_lossy(bytes.get(..bytes.len().min(16)).unwrap_or_default());
    let message = format!("this is not a WebAssembly file: it starts with `{}`", plain::shortened(&start, 40));
    Err(Findings::one("component", message, build))
}

pub(crate) fn decode(engine: &Engine, bytes: &[u8]) -> Result<Component, Findings> {
    engine.load(bytes).map_err(|error| error.findings())
}

fn check_imports(engine: &Engine, component: &Component) -> Result<(), Findings> {
    let offenders: Vec<String> =
        imports(engine, component).into_iter().filter(|name| !is_log(name) && !contract::is_wasi(name)).collect();
    if offenders.is_empty() {
        return Ok(());
    }

    let more = offenders.len().saturating_sub(MAX_LISTED);
    let mut names: Vec<String> = offenders.iter().take(MAX_LISTED).map(|name| format!("`{name}`")).collect();
    if more > 0 {
        names.push(format!("{more} more"));
    }

    if let Some(version) = offenders.iter().find_map(|name| contract_version(name)) {
        let message = format!(
            "it imports {} of contract version {version}, but this release runs {WIT_VERSIONS}",
            names.join(", ")
        );
        return Err(Findings::one(
            "imports",
            message,
            "upgrade pingward, or build the policy without the newer functions",
        ));
    }

    let hint = "a policy may import `pingward:policy/log` and WASI, and nothing else";
    Err(Findings::one("imports", format!("it imports {}", names.join(", ")), hint))
}

/// Functions and resources that a component imports, as `interface#name`. Imported types are left out.
pub(crate) fn imports(engine: &Engine, component: &Component) -> Vec<String> {
    let wasmtime = engine.wasmtime();
    let mut names = Vec::new();
    for (name, item) in component.component_type().imports(wasmtime) {
        let name = plain::shortened(name, 100);
        match item.ty {
            ComponentItem::ComponentInstance(instance) => {
                for (inner, item) in instance.exports(wasmtime) {
                    if !matches!(item.ty, ComponentItem::Type(_)) {
                        names.push(format!("{name}#{}", plain::shortened(inner, 100)));
                    }
                }
            }
            ComponentItem::Type(_) => {}
            ComponentItem::ComponentFunc(_)
            | ComponentItem::CoreFunc(_)
            | ComponentItem::Module(_)
            | ComponentItem::Component(_)
            | ComponentItem::Resource(_) => names.push(name),
        }
    }
    names
}

/// The contract version in an import's name: `1.1.0` in `pingward:policy/clock@1.1.0#now`.
fn contract_version(name: &str) -> Option<&str> {
    let (_, version) = name.split_once('@').filter(|(interface, _)| contract::is_named_in(interface))?;
    Some(version.split_once('#').map_or(version, |(version, _)| version))
}

fn is_log(name: &str) -> bool {
    let version = name.strip_prefix("pingward:policy/log@").and_then(|rest| rest.strip_suffix("#write"));
    version.is_some_and(|version| version.starts_with(WIT_MAJOR))
}

/// Slots whose interface a component exports, each with its contract version.
pub(crate) fn slots(engine: &Engine, component: &Component) -> Vec<(Slot, String)> {
    let exports = component.component_type();
    let exports = exports.exports(engine.wasmtime());
    exports
        .filter_map(|(name, _)| {
            let (interface, version) = name.split_once('@')?;
            Some((contract::slot_of(interface)?, plain::shortened(version, 32)))
        })
        .collect()
}

/// Whether a component exports an interface, in any version.
pub(crate) fn exports(engine: &Engine, component: &Component, interface: &str) -> bool {
    let is_named = |name: &str| name.split_once('@').is_some_and(|(name, _)| name == interface);
    component.component_type().exports(engine.wasmtime()).any(|(name, _)| is_named(name))
}

fn check_world(engine: &Engine, slot: Slot, component: &Component) -> Result<(), Findings> {
    let plain = contract::interface(Slot::Signing);
    let authors = contract::AUTHORS_INTERFACE;
    if exports(engine, component, plain) && exports(engine, component, authors) {
        let hint = "export only one of them: validators of different releases would call different ones";
        return Err(Findings::one("world", format!("it exports both `{plain}` and `{authors}`"), hint));
    }

    let exported_slots = slots(engine, component);
    if exported_slots.iter().any(|(exported, _)| *exported == slot) {
        return Ok(());
    }

    let (message, hint) = match exported_slots.first() {
        Some((other, _)) => (
            format!("this component exports the world `{other}-policy`, but the slot `{slot}` needs `{slot}-policy`"),
            format!("load it into the slot `{other}`"),
        ),
        None => (
            format!("it does not export `{}`", contract::interface(slot)),
            format!(
                "export the world `{slot}-policy` of {}; in Rust: `pingward_sdk::export_{slot}!`",
                contract::file(slot)
            ),
        ),
    };
    Err(Findings::one("world", message, hint))
}

fn check_version(engine: &Engine, slot: Slot, component: &Component) -> Result<(), Findings> {
    let exported_slots = slots(engine, component);
    let Some((_, version)) =
        exported_slots.iter().find(|(exported, version)| *exported == slot && !version.starts_with(WIT_MAJOR))
    else {
        return Ok(());
    };

    let message = format!("it was built for contract version {version}, but this release runs {WIT_VERSIONS}");
    let file = contract::file(slot);
    let hint = format!("build it against the {file} of this release, or use a pingward release that runs its version");
    Err(Findings::one("version", message, hint))
}

fn check_resources(component: &Component, limits: &LimitSettings) -> Result<(), Findings> {
    let Some(needs) = component.resources_required() else { return Ok(()) };
    let memory = needs.max_initial_memory_size.unwrap_or_default().saturating_mul(64 << 10);
    let table = needs.max_initial_table_size.unwrap_or_default();
    let bounds = [
        ("bytes of memory", memory, limits.memory_base_bytes),
        ("memories", u64::from(needs.num_memories), MEMORIES as u64),
        ("tables", u64::from(needs.num_tables), TABLES as u64),
        ("elements in a table", table, TABLE_ELEMENTS),
    ];

    let findings: Vec<Finding> = bounds
        .into_iter()
        .filter(|(_, needed, limit)| needed > limit)
        .map(|(unit, needed, limit)| Finding {
            check: "resources",
            message: format!("it starts with {needed} {unit}; the limit is {limit}"),
            hint: "request less at the start; later growth is limited too".into(),
        })
        .collect();
    if findings.is_empty() { Ok(()) } else { Err(Findings(findings)) }
}

fn check_start(
    engine: &Engine,
    slot: Slot,
    component: &Component,
    limits: &LimitSettings,
    answers: WasiAnswers,
) -> Result<Program, Findings> {
    let type_hint =
        format!("build it against the {} of this release: its types must match exactly", contract::file(slot));
    let type_hint = type_hint.as_str();
    let program = Program::link(engine, slot, component)
        .map_err(|error| Findings::one("start", plain::shortened(&format!("{error:#}"), 300), type_hint))?
        .with_wasi_answers(answers);

    match attempts::repeat(|| program.instantiate(&empty_call_limits(limits))).result {
        Ok(()) => Ok(program),
        Err(fault) => {
            let is_type_mismatch = fault.kind == FaultKind::Trap && fault.message.starts_with("expected ");
            let hint = if is_type_mismatch {
                type_hint
            } else if fault.kind == FaultKind::NotPrepared {
                "the cause is on this machine, not in the policy: check its memory and the limits of this process"
            } else {
                "this happened in the code that runs before each call, such as a start function or `init` in Go"
            };
            Err(Findings::one("start", fault.to_string(), hint))
        }
    }
}

/// The limits of a call without members.
pub(crate) const fn empty_call_limits(limits: &LimitSettings) -> PolicyLimits {
    limits.scaled(0, 0, 0)
}

fn check_config(program: &Program, config: &str, limits: &LimitSettings) -> Result<Description, Findings> {
    if config.len() > CONFIG_BYTES {
        let message = format!("the config has {} bytes; the limit is {CONFIG_BYTES}", config.len());
        return Err(Findings::one("config", message, "shorten it"));
    }

    attempts::repeat(|| program.describe(config, &empty_call_limits(limits))).result.map_err(|fault| match fault.kind {
        FaultKind::Refused => {
            let message = format!("the policy rejects its config: {}", fault.message);
            Findings::one("config", message, format!("fix the config, which is {}", plain::shortened(config, 300)))
        }
        FaultKind::Code => Findings::one("description", fault.message, "return a valid code from `describe`"),
        FaultKind::Trap
        | FaultKind::Fuel
        | FaultKind::Deadline
        | FaultKind::Memory
        | FaultKind::Stack
        | FaultKind::Output
        | FaultKind::Length
        | FaultKind::Delta
        | FaultKind::Points
        | FaultKind::Log
        | FaultKind::NotPrepared => Findings::one(
            "config",
            format!("`describe` failed: {fault}"),
            "fix `describe`: it must return a result or an error for every config",
        ),
    })
}

/// The check `description` of the admission alone.
pub fn check_description(slot: Slot, description: &Description, limits: &LimitSettings) -> Result<(), Findings> {
    let mut findings = Vec::new();
    let mut finding = |message: String, hint: &str| {
        findings.push(Finding { check: "description", message, hint: hint.into() });
    };

    for (field, text, max_chars, may_be_empty) in [
        ("name", &description.name, NAME_CHARS, false),
        ("version", &description.version, VERSION_CHARS, false),
        ("memory-schema", &description.memory_schema, SCHEMA_CHARS, description.memory_bytes == 0),
    ] {
        if text.is_empty() && !may_be_empty {
            finding(format!("`{field}` is empty"), "set a text");
        }
        if text.chars().count() > max_chars || !text.chars().all(plain::is_allowed_in_protocol) {
            let shown = plain::shortened(text, 80);
            finding(format!("`{field}` is `{shown}`"), &format!("use at most {max_chars} printable characters"));
        }
    }

    if slot == Slot::Signing && description.memory_bytes != 0 {
        let message = format!("`memory-bytes` is {}, but a signing policy has no memory", description.memory_bytes);
        finding(message, "set it to 0; to count an author's records, use the facts of wit/authors/authors.wit");
    } else if description.memory_bytes > limits.state_bytes {
        let message = format!("`memory-bytes` is {}; the limit is {}", description.memory_bytes, limits.state_bytes);
        finding(message, "store less for each member, or raise `policy_limits.state_bytes` (up to 4,096)");
    }

    if description.reasons.len() > MAX_REASONS {
        finding(format!("there are {} reasons", description.reasons.len()), "the limit is 1,000");
    }
    if let Some(at) = description
        .reasons
        .iter()
        .position(|text| text.len() > REASON_BYTES || !text.chars().all(plain::is_allowed_in_protocol))
    {
        let text = description.reasons.get(at).map(|text| plain::shortened(text, 80)).unwrap_or_default();
        finding(format!("reason {} is `{text}`", at + 1), "use at most 200 bytes of printable characters");
    }

    let mut placeholders =
        (1..).zip(&description.reasons).filter_map(|(code, text)| Some((code, unknown_placeholder(text)?)));
    if slot == Slot::Check
        && let Some((code, word)) = placeholders.next()
    {
        let message = format!("reason {code} has the unknown placeholder `{{{}}}`", plain::shortened(&word, 40));
        finding(message, "show the verdict's value with `{number}`, `{seconds}` or `{micros}`");
    }

    if slot == Slot::Signing && !description.extra.is_empty() {
        let message =
            format!("it requests {} extra columns, but a signing policy gets no members", description.extra.len());
        finding(message, "leave `extra` empty");
        return Err(Findings(findings));
    }
    if description.extra.len() > MAX_EXTRA_COLUMNS {
        finding(format!("it requests {} extra columns", description.extra.len()), "the limit is 16");
    }
    if let Some(name) = description.extra.iter().find(|name| !is_extra(name)) {
        let known: Vec<&str> = EXTRA.iter().map(|(name, _)| *name).collect();
        let known = format!(
            "this release has {} (N is a seat, 0 to 7; KEY has a-z, 0-9 and _; VALUES is up to 32 lists, such as NZ,AU;DE)",
            known.join(", ")
        );
        finding(format!("it requests the unknown extra column `{}`", plain::shortened(name, 80)), &known);
    }

    if findings.is_empty() { Ok(()) } else { Err(Findings(findings)) }
}

/// The first word in braces that [`Verdict::text`] would not replace.
fn unknown_placeholder(reason: &str) -> Option<String> {
    let text = Verdict { reason: 1, ..Verdict::default() }.text(&[reason.into()]);
    let is_word = |word: &&str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    text.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)).find(is_word).map(str::to_owned)
}
