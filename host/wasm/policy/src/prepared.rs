//! A policy that is ready to run: compiled and linked once, with a fresh instance for each evaluation.
//!
//! Invariant: no guest state survives an evaluation. A call returns the policy's memory, and the next call gets it as
//! an argument.

use std::sync::Arc;

use kernel::base::plain;
use kernel::model::checks::exchange::REQUEST_BYTES;
use kernel::model::checks::{Reply, Request, Seed, Verdict};
use kernel::model::policies::{
    Call, Description, Evaluation, Fault, FaultKind, Judgement, LimitSettings, Policy, PolicyLimits, Reward,
    RoundInput, Slot, WasiAnswers,
};
use kernel::model::records::Review;
use wasmtime::component::{Component, Linker};

use crate::admit::{exports, imports};
use crate::contract::{AUTHORS_INTERFACE, is_wasi};
use crate::convert::{self, worlds};
use crate::engine::Engine;
use crate::purpose::{Environment, Purpose};
use crate::sandbox::Guest;
use crate::wasi::{self, Calls, WasiState};

/// The interface that a policy may import.
pub(crate) const LOG: &str = "pingward:policy/log@1.0.0";
/// The limits of a batch rise with the size of its records or replies: this many bytes count as one more member.
const BODY_UNIT_BYTES: u64 = 64;
/// Size of a record without its body: two numbers, author, digest.
const RECORD_BYTES: u64 = 8 + 8 + 32 + 32;
/// Output that a check may return for each seed: the largest request, and the pointers to its parts and headers.
const REQUEST_OUTPUT_BYTES: u64 = 2 * REQUEST_BYTES as u64;

/// A component, linked against its slot's world.
#[derive(Clone)]
pub(crate) struct Program {
    engine: Engine,
    /// One for each kind of answers that makes a difference to the component, in their order.
    worlds: Arc<[(WasiAnswers, World)]>,
    /// The index of the one in use.
    current: usize,
}

enum World {
    Reward(worlds::reward::RewardPolicyPre<Guest>),
    Ban(worlds::ban::BanPolicyPre<Guest>),
    Signing(worlds::signing::SigningPolicyPre<Guest>),
    SigningWithAuthors(worlds::authors::AuthorPolicyPre<Guest>),
    Check(worlds::check::CheckPolicyPre<Guest>),
}

impl World {
    fn link(engine: &Engine, slot: Slot, component: &Component, calls: Calls<'_>) -> wasmtime::Result<Self> {
        let mut linker = Linker::<Guest>::new(engine.wasmtime());
        linker.instance(LOG)?.func_wrap("write", |mut guest, (level, message): (u8, String)| {
            let guest: &mut Guest = wasmtime::StoreContextMut::data_mut(&mut guest);
            guest.write(level, &message)
        })?;
        wasi::link(&mut linker, component, calls)?;

        let linked = linker.instantiate_pre(component)?;
        Ok(match slot {
            Slot::Reward => Self::Reward(worlds::reward::RewardPolicyPre::new(linked)?),
            Slot::Ban => Self::Ban(worlds::ban::BanPolicyPre::new(linked)?),
            Slot::Signing if exports(engine, component, AUTHORS_INTERFACE) => {
                Self::SigningWithAuthors(worlds::authors::AuthorPolicyPre::new(linked)?)
            }
            Slot::Signing => Self::Signing(worlds::signing::SigningPolicyPre::new(linked)?),
            Slot::Check => Self::Check(worlds::check::CheckPolicyPre::new(linked)?),
        })
    }

    const fn slot(&self) -> Slot {
        match self {
            Self::Reward(_) => Slot::Reward,
            Self::Ban(_) => Slot::Ban,
            Self::Signing(_) | Self::SigningWithAuthors(_) => Slot::Signing,
            Self::Check(_) => Slot::Check,
        }
    }
}

impl Program {
    /// Links a component, with the answers of WASI. The error names a missing or mismatched import or export.
    pub(crate) fn link(engine: &Engine, slot: Slot, component: &Component) -> wasmtime::Result<Self> {
        let link = |calls: Calls<'_>| World::link(engine, slot, component, calls);
        let mut worlds = vec![(WasiAnswers::None, link(Calls::Fail(wasi::STAGED_EARLIER))?)];

        let imports = imports(engine, component);
        let imports_wasi = imports.iter().any(|name| is_wasi(name));
        let imports_clock = imports.iter().any(|name| name.starts_with(wasi::WALL_CLOCK));
        let has_seed = imports_wasi && Slot::OF_ROUNDS.contains(&slot);
        let useful = [
            imports_wasi.then_some(WasiAnswers::Runtime),
            imports_clock.then_some(WasiAnswers::Clock),
            has_seed.then_some(WasiAnswers::Seed),
        ];

        for answers in useful.into_iter().flatten() {
            // Release 0.10.0 admitted imports of any type, so a wrong one must not keep a policy from loading.
            let world = link(Calls::Answer(answers)).or_else(|error| {
                let error = plain::shortened(&format!("{error:#}"), 300);
                link(Calls::Fail(&format!("its imports differ from WASI 0.2: {error}")))
            })?;
            worlds.push((answers, world));
        }

        Ok(Self { engine: engine.clone(), current: worlds.len() - 1, worlds: worlds.into() })
    }

    /// Gives it those of `answers` that it has a use for.
    pub(crate) fn with_wasi_answers(&self, answers: WasiAnswers) -> Self {
        let current = self.worlds.iter().skip(1).filter(|(linked, _)| *linked <= answers).count();
        Self { current, ..self.clone() }
    }

    fn linked(&self) -> &(WasiAnswers, World) {
        self.worlds.get(self.current).expect("`current` counts the worlds after the first")
    }

    fn world(&self) -> &World {
        &self.linked().1
    }

    /// Creates an instance and drops it, which checks the types and runs the guest's start function.
    pub(crate) fn instantiate(&self, limits: &PolicyLimits) -> Evaluation<()> {
        self.engine.run(limits, |store| match self.world() {
            World::Reward(world) => world.instantiate(store).map(|_| Ok(())),
            World::Ban(world) => world.instantiate(store).map(|_| Ok(())),
            World::Signing(world) => world.instantiate(store).map(|_| Ok(())),
            World::SigningWithAuthors(world) => world.instantiate(store).map(|_| Ok(())),
            World::Check(world) => world.instantiate(store).map(|_| Ok(())),
        })
    }

    /// Calls `describe` with a config.
    pub(crate) fn describe(&self, config: &str, limits: &PolicyLimits) -> Evaluation<Description> {
        let mut run = flatten(self.engine.run(limits, |store| {
            let description = match self.world() {
                World::Reward(world) => {
                    world.instantiate(&mut *store)?.pingward_policy_reward().call_describe(store, config)?
                }
                World::Ban(world) => {
                    world.instantiate(&mut *store)?.pingward_policy_ban().call_describe(store, config)?
                }
                World::Signing(world) => {
                    world.instantiate(&mut *store)?.pingward_policy_signing().call_describe(store, config)?
                }
                World::SigningWithAuthors(world) => {
                    world.instantiate(&mut *store)?.pingward_authors_signing().call_describe(store, config)?
                }
                World::Check(world) => {
                    let instance = world.instantiate(&mut *store)?;
                    let description = instance.pingward_check_check().call_describe(store, config)?;
                    return Ok(description.map(convert::check_description));
                }
            };

            let reads_authors = matches!(self.world(), World::SigningWithAuthors(_));
            Ok(description.map(|description| Ok(Description { reads_authors, ..convert::description(description) })))
        }));

        run.result = run.result.map(|description| description.with_wasi_answers(self.linked().0));
        run
    }

    /// This must precede the instance, because a runtime such as Go's draws its seed when it starts.
    fn enter_round(&self, wasi: &mut WasiState, round: &RoundInput) {
        wasi.time_ms = round.now_ms;
        if self.linked().0.has_seed() {
            wasi.seed_random(self.world().slot(), &round.seed);
        }
    }

    fn reward(&self, call: &Call<'_>, limits: &PolicyLimits) -> Evaluation<Reward> {
        let World::Reward(world) = self.world() else { return self.wrong_slot() };
        self.engine.run(limits, |store| {
            self.enter_round(&mut store.data_mut().wasi, call.round);
            let extra = convert::extra(call.members);
            let round = convert::round(call.round);
            let members = convert::members(call.members, &extra);
            let instance = world.instantiate(&mut *store)?;
            let policy = instance.pingward_policy_reward();
            Ok(policy.call_settle(store, call.config, round, members, call.memory)?.map(convert::reward))
        })
    }

    fn judge(&self, call: &Call<'_>, limits: &PolicyLimits) -> Evaluation<Judgement> {
        let World::Ban(world) = self.world() else { return self.wrong_slot() };
        self.engine.run(limits, |store| {
            self.enter_round(&mut store.data_mut().wasi, call.round);
            let extra = convert::extra(call.members);
            let round = convert::round(call.round);
            let members = convert::members(call.members, &extra);
            let instance = world.instantiate(&mut *store)?;
            let policy = instance.pingward_policy_ban();
            Ok(policy.call_judge(store, call.config, round, members, call.memory)?.map(convert::judgement))
        })
    }

    fn review(&self, review: &Review<'_>, limits: &PolicyLimits) -> Evaluation<Vec<u16>> {
        if let World::SigningWithAuthors(world) = self.world() {
            let Some((records, context)) = convert::batch_with_authors(review) else {
                return Evaluation::native(Err(Fault::new(
                    FaultKind::NotPrepared,
                    "the facts about authors are missing",
                )));
            };
            return self.engine.run(limits, |store| {
                store.data_mut().wasi.time_ms = review.context.ordered_ms;
                let instance = world.instantiate(&mut *store)?;
                instance.pingward_authors_signing().call_review(store, review.config, &records, context)
            });
        }

        let World::Signing(world) = self.world() else { return self.wrong_slot() };
        self.engine.run(limits, |store| {
            store.data_mut().wasi.time_ms = review.context.ordered_ms;
            let records = convert::records(review.records);
            let instance = world.instantiate(&mut *store)?;
            let policy = instance.pingward_policy_signing();
            policy.call_review(store, review.config, &records, convert::context(review.context))
        })
    }

    fn prepare_checks(
        &self,
        config: &str,
        now_ms: u64,
        seeds: &[Seed],
        limits: &PolicyLimits,
    ) -> Evaluation<Vec<Request>> {
        let World::Check(world) = self.world() else { return self.wrong_slot() };
        self.engine.run(limits, |store| {
            store.data_mut().wasi.time_ms = now_ms;
            let seeds: Vec<&[u8]> = seeds.iter().map(Seed::as_slice).collect();
            let instance = world.instantiate(&mut *store)?;
            let requests = instance.pingward_check_check().call_prepare(store, config, now_ms, &seeds)?;
            Ok(requests.map(|requests| requests.into_iter().map(convert::request).collect()))
        })
    }

    fn grade_replies(&self, config: &str, replies: &[Reply], limits: &PolicyLimits) -> Evaluation<Vec<Verdict>> {
        let World::Check(world) = self.world() else { return self.wrong_slot() };
        flatten(self.engine.run(limits, |store| {
            store.data_mut().wasi.time_ms = replies.iter().map(|reply| reply.received_us / 1_000).max().unwrap_or(0);
            let headers = convert::headers(replies);
            let replies = convert::replies(replies, &headers);
            let instance = world.instantiate(&mut *store)?;
            let verdicts = instance.pingward_check_check().call_judge(store, config, &replies)?;
            Ok(verdicts.map(|verdicts| verdicts.into_iter().map(convert::verdict).collect()))
        }))
    }

    fn wrong_slot<T>(&self) -> Evaluation<T> {
        let message = format!("this policy is for the slot `{}`", self.world().slot());
        Evaluation::native(Err(Fault::new(FaultKind::NotPrepared, &message)))
    }
}

/// Makes a fault in the conversion of a result the fault of its call.
fn flatten<T>(run: Evaluation<Result<T, Fault>>) -> Evaluation<T> {
    Evaluation { result: run.result.and_then(|converted| converted), fuel: run.fuel, log: run.log }
}

/// A policy that is ready to run, with its limits. Clones share the compiled code.
#[derive(Clone)]
pub struct PreparedPolicy {
    program: Arc<Program>,
    description: Description,
    limits: LimitSettings,
}

impl PreparedPolicy {
    pub(crate) const fn new(program: Arc<Program>, description: Description, limits: LimitSettings) -> Self {
        Self { program, description, limits }
    }

    /// The same policy under other limits.
    pub fn with_limits(&self, limits: LimitSettings) -> Self {
        Self { limits, ..self.clone() }
    }

    /// The same compiled code, with the limits of `purpose` and the answers of WASI that the cluster has stored.
    pub(crate) fn for_purpose(&self, purpose: Purpose, environment: Environment) -> Self {
        let program = self.program.with_wasi_answers(environment.wasi_answers);
        let description = self.description.clone().with_wasi_answers(program.linked().0);
        Self::new(Arc::new(program), description, purpose.limits(environment.limits))
    }

    fn limits_for_call(&self, call: &Call<'_>) -> PolicyLimits {
        let population = call.members.len() as u64;
        let columns = call.members.bytes() as u64;
        self.limits.scaled(population, u64::from(self.description.memory_bytes), columns)
    }

    /// Scales the limits to the size of a batch. Each record counts as one member. Every 64 bytes of the bodies count
    /// as one more, because a policy may read every byte that it signs. By default, a batch has at most 512 records and
    /// 1 MiB of bodies.
    fn limits_for_batch(&self, review: &Review<'_>) -> PolicyLimits {
        let records = review.records.len() as u64;
        let bodies = review.bytes() as u64;
        self.limits.scaled(records + bodies / BODY_UNIT_BYTES, 0, records * RECORD_BYTES + bodies)
    }
}

impl Policy for PreparedPolicy {
    fn description(&self) -> &Description {
        &self.description
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.program.reward(call, &self.limits_for_call(call))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.program.judge(call, &self.limits_for_call(call))
    }

    fn review(&self, review: &Review<'_>) -> Evaluation<Vec<u16>> {
        self.program.review(review, &self.limits_for_batch(review))
    }

    fn prepare_checks(&self, config: &str, now_ms: u64, seeds: &[Seed]) -> Evaluation<Vec<Request>> {
        let count = seeds.len() as u64;
        self.program.prepare_checks(config, now_ms, seeds, &self.limits.scaled(count, 0, count * REQUEST_OUTPUT_BYTES))
    }

    fn grade_replies(&self, config: &str, replies: &[Reply]) -> Evaluation<Vec<Verdict>> {
        let count = replies.len() as u64;
        let bytes = replies.iter().map(Reply::bytes).sum::<usize>() as u64;
        // Verdicts are small, so the base of the output limit suffices.
        self.program.grade_replies(config, replies, &self.limits.scaled(count + bytes / BODY_UNIT_BYTES, 0, 0))
    }
}

impl std::fmt::Debug for PreparedPolicy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PreparedPolicy").field("description", &self.description).field("limits", &self.limits).finish()
    }
}
