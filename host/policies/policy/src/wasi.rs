//! Links a component's imports of WASI to functions that end the call. A policy thus loads with any standard library, and
//! still learns nothing about the machine.

use kernel::base::plain;
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, Linker, ResourceType};

use crate::contract::is_wasi;
use crate::sandbox::Guest;

pub(crate) fn link_as_traps(linker: &mut Linker<Guest>, component: &Component) -> wasmtime::Result<()> {
    let (engine, component) = (linker.engine().clone(), component.component_type());
    for (interface, import) in component.imports(&engine).filter(|(name, _)| is_wasi(name)) {
        let ComponentItem::ComponentInstance(instance) = import.ty else { continue };
        let mut linked = linker.instance(interface)?;
        for (name, export) in instance.exports(&engine) {
            if let ComponentItem::ComponentFunc(_) = export.ty {
                let function = plain::shortened(&format!("{interface}#{name}"), 200);
                linked.func_new(name, move |_, _, _, _| Err(wasmtime::Error::msg(fault_text(&function))))?;
            } else if let ComponentItem::Resource(_) = export.ty {
                // No function returns, so no resource is ever created or dropped.
                linked.resource(name, ResourceType::host::<()>(), |_, _| Ok(()))?;
            }
        }
    }
    Ok(())
}

fn fault_text(function: &str) -> String {
    format!(
        "it called `{function}`, but a policy has no clock, randomness, files or output. Use the round's time and seed, \
         and `log`. In Rust, printing, a panic and `HashMap` call WASI"
    )
}
