//! Reads the kernel's feature levels from its source, so that these checks need no build of the product.

use std::collections::BTreeMap;

use crate::root;

/// The names of each level's features, in the order of the table.
pub type Levels = BTreeMap<u32, Vec<String>>;

pub fn levels() -> Levels {
    let source = std::fs::read_to_string(root().join("host/kernel/src/model/features/table.rs")).unwrap();
    let table = source.lines().skip_while(|line| *line != "features! {").skip(1).take_while(|line| *line != "}");

    let mut levels = Levels::new();
    for row in table.map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")) {
        let parts = row.strip_suffix(',').and_then(|row| row.split_once(" = "));
        let (name, level) = parts.unwrap_or_else(|| panic!("table.rs: write `{row}` as `Name = LEVEL,`"));
        levels.entry(level.parse().unwrap()).or_default().push(name.into());
    }
    levels
}

/// The value of `FeatureLevel::OLDEST_LIVE`.
pub fn oldest_live_level() -> u32 {
    let source = std::fs::read_to_string(root().join("host/kernel/src/model/features.rs")).unwrap();
    let mut lines = source.lines().map(str::trim);
    let number = lines.find_map(|line| line.strip_prefix("pub const OLDEST_LIVE: Self = Self(")?.strip_suffix(");"));
    number.expect("features.rs must have `pub const OLDEST_LIVE: Self = Self(LEVEL);`").parse().unwrap()
}
