//! Links a component's imports of WASI. What a language's runtime needs gets a repeatable answer (`answers`), and
//! every other function ends the call. A policy thus runs with any standard library, and learns nothing about the
//! machine.

use kernel::base::plain;
use kernel::model::policies::WasiAnswers;
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, Linker, ResourceType};

use crate::contract::is_wasi;
use crate::sandbox::Guest;

mod answers;
mod clock;
mod output;
mod panics;

pub(crate) use answers::{Exit, WasiState};
pub(crate) use output::Stream;

/// The interface of the date and time, without its version.
pub(crate) const WALL_CLOCK: &str = "wasi:clocks/wall-clock";

/// Why a function has no answer in any policy.
const FORBIDDEN: &str = "a policy has no files, input or network";
/// The same for [`WasiAnswers::Runtime`].
const FORBIDDEN_WITH_CLOCK: &str =
    "a policy has no wall clock, files, input or network. Use the time that the call passes";
/// Why no function has an answer with [`WasiAnswers::None`].
pub(crate) const STAGED_EARLIER: &str = "every call of WASI fails in a policy that is staged while a super runs 0.10.0. \
    In Rust, printing, a panic and `HashMap` call WASI. Upgrade all supers, then stage a new version of the policy";

/// What a component's calls of WASI do.
#[derive(Clone, Copy)]
pub(crate) enum Calls<'a> {
    /// The functions of `answers` return, and all others fail.
    Answer(WasiAnswers),
    /// All functions fail, for this reason.
    Fail(&'a str),
}

pub(crate) fn link(linker: &mut Linker<Guest>, component: &Component, calls: Calls<'_>) -> wasmtime::Result<()> {
    let engine = linker.engine().clone();
    let component = component.component_type();

    for (interface, import) in component.imports(&engine).filter(|(name, _)| is_wasi(name)) {
        let ComponentItem::ComponentInstance(instance) = import.ty else { continue };
        let mut linked = linker.instance(interface)?;

        for (name, export) in instance.exports(&engine) {
            if let ComponentItem::Resource(_) = export.ty {
                linked.resource(name, ResourceType::host::<()>(), answers::drop_handle)?;
            }
            let ComponentItem::ComponentFunc(_) = export.ty else { continue };

            let reason = match calls {
                Calls::Answer(given) if answers::link(&mut linked, interface, name, given)? => continue,
                Calls::Answer(given) if given.has_clock() => FORBIDDEN,
                Calls::Answer(_) => FORBIDDEN_WITH_CLOCK,
                Calls::Fail(reason) => reason,
            };
            let text = fault_text(interface, name, reason);
            linked.func_new(name, move |_, _, _, _| Err(wasmtime::Error::msg(text.clone())))?;
        }
    }
    Ok(())
}

fn fault_text(interface: &str, name: &str, reason: &str) -> String {
    let function = plain::shortened(&format!("{interface}#{name}"), 200);
    format!("it called `{function}`, but {reason}")
}
