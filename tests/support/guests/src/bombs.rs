//! Small, valid components that are expensive to compile, and unusual ones that must not crash a parser.

use wasm_encoder::{
    BlockType, CodeSection, Component, ComponentTypeSection, EntityType, ExportKind, ExportSection, Function,
    FunctionSection, ImportSection, InstructionSink, Module, ModuleSection, NestedComponentSection, PrimitiveValType,
    TypeSection, ValType,
};

/// Size limit of components at admission, bytes.
pub const MAX_BYTES: usize = 4 << 20;

fn component(module: &Module) -> Vec<u8> {
    let mut component = Component::new();
    component.section(&ModuleSection(module));
    component.finish()
}

/// A module with `count` functions of the same type and with the same body.
fn functions(count: u32, locals: u32, body: impl FnOnce(&mut InstructionSink<'_>)) -> Module {
    let mut types = TypeSection::new();
    types.ty().function([ValType::I32], [ValType::I32]);

    let mut declared = FunctionSection::new();
    let mut code = CodeSection::new();
    let mut function = Function::new((locals > 0).then_some((locals, ValType::I32)));
    body(&mut function.instructions());
    function.instructions().end();
    for _ in 0..count {
        declared.function(0);
        code.function(&function);
    }

    let mut module = Module::new();
    module.section(&types).section(&declared).section(&code);
    module
}

/// One long function in which each step depends on the previous one.
pub fn one_huge_function(steps: u32) -> Vec<u8> {
    component(&functions(1, 0, |to| {
        to.local_get(0);
        for step in 0..steps {
            to.i32_const((step & 63) as i32).i32_add().local_get(0).i32_rotl();
        }
    }))
}

/// Nested loops around a body that changes every variable, so the compiler tracks each variable in each loop.
pub fn loops_of_variables(loops: u32, variables: u32) -> Vec<u8> {
    component(&functions(1, variables, |to| {
        for _ in 0..loops {
            to.loop_(BlockType::Empty);
        }
        for variable in 1..=variables {
            to.local_get(variable).i32_const(1).i32_add().local_set(variable);
        }
        for depth in 0..loops {
            to.local_get(depth % variables + 1).br_if(0).end();
        }
        to.local_get(0);
    }))
}

/// Jump tables, each with a target for each block.
pub fn tables_of_jumps(blocks: u32, tables: u32) -> Vec<u8> {
    component(&functions(1, 0, |to| {
        for _ in 0..blocks {
            to.block(BlockType::Result(ValType::I32));
        }

        let targets: Vec<u32> = (0..blocks).collect();
        to.local_get(0);
        for _ in 0..tables {
            to.block(BlockType::FunctionType(0));
            to.local_get(0).br_table(targets.iter().copied(), 0);
            to.end();
        }
        for _ in 0..blocks {
            to.end();
        }
    }))
}

/// `count` functions that do nothing.
pub fn many_functions(count: u32) -> Vec<u8> {
    component(&functions(count, 0, |to| {
        to.local_get(0);
    }))
}

/// A module that exports one function under `count` names.
pub fn many_exports(count: u32) -> Vec<u8> {
    let mut exports = ExportSection::new();
    for number in 0..count {
        exports.export(&format!("e{number}"), ExportKind::Func, 0);
    }

    let mut types = TypeSection::new();
    types.ty().function([], []);
    let mut declared = FunctionSection::new();
    declared.function(0);
    let mut code = CodeSection::new();
    let mut function = Function::new([]);
    function.instructions().end();
    code.function(&function);

    let mut module = Module::new();
    module.section(&types).section(&declared).section(&exports).section(&code);
    component(&module)
}

/// A module that imports `count` functions of the same type.
pub fn many_imports(count: u32) -> Vec<u8> {
    let mut types = TypeSection::new();
    types.ty().function([], []);
    let mut imports = ImportSection::new();
    for number in 0..count {
        imports.import("m", &format!("i{number}"), EntityType::Function(0));
    }

    let mut module = Module::new();
    module.section(&types).section(&imports);
    component(&module)
}

/// `count` unused types.
pub fn many_types(count: u32) -> Vec<u8> {
    let mut component = Component::new();
    let mut types = ComponentTypeSection::new();
    for _ in 0..count {
        types.defined_type().list(wasm_encoder::ComponentValType::Primitive(PrimitiveValType::U8));
    }
    component.section(&types);
    component.finish()
}

/// Nested pairs: the last type has 2^`steps` leaves.
pub fn types_that_double(steps: u32) -> Vec<u8> {
    let mut component = Component::new();
    let mut types = ComponentTypeSection::new();
    let mut last_type = wasm_encoder::ComponentValType::Primitive(PrimitiveValType::U8);
    for step in 0..steps {
        types.defined_type().tuple([last_type, last_type]);
        last_type = wasm_encoder::ComponentValType::Type(step);
    }
    component.section(&types);
    component.finish()
}

/// Components nested `depth` times.
pub fn nested_components(depth: u32) -> Vec<u8> {
    let mut component = Component::new();
    for _ in 0..depth {
        let mut around = Component::new();
        around.section(&NestedComponentSection(&component));
        component = around;
    }
    component.finish()
}
