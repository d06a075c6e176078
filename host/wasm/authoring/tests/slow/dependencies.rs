//! A dependency that needs a browser or an operating system gets an error whose advice works. Small crates stand in for
//! the real ones, which take minutes to compile.

use std::fs;
use std::path::{Path, PathBuf};

use authoring::{BuildError, BuildOptions, Language, build, project};
use kernel::model::policies::Slot;

const BINDGEN: &str = r#"#[link(wasm_import_module = "__wbindgen_placeholder__")]
extern "C" { fn __wbindgen_describe(value: u32); }
#[no_mangle]
pub extern "C" fn __wbindgen_describe_date() { unsafe { __wbindgen_describe(1) } }
"#;

pub fn add_crate(dir: &Path, name: &str, manifest: &str, source: &str) {
    fs::create_dir_all(dir.join(name).join("src")).unwrap();
    // The compiler refuses a crate named wasm-bindgen before 0.2.88.
    let package = format!("[package]\nname = \"{name}\"\nversion = \"0.2.100\"\nedition = \"2021\"\n");
    fs::write(dir.join(name).join("Cargo.toml"), package + manifest).unwrap();
    fs::write(dir.join(name).join("src/lib.rs"), source).unwrap();
}

pub fn edit(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{text}");
    fs::write(file, text.replacen(old, new, 1)).unwrap();
}

/// A new project that calls the function `answer` of a crate in its folder.
fn project_with(folder: &Path, dependency: &str) -> PathBuf {
    let dir = folder.join("rule");
    project(&dir, "rule", Slot::Ban, Language::Rust).unwrap();
    let line = format!("[dependencies]\n{dependency} = {{ path = \"{dependency}\" }}\n");
    edit(&dir.join("Cargo.toml"), "[dependencies]\n", &line);
    edit(&dir.join("src/lib.rs"), "saturating_add(1)", &format!("saturating_add({dependency}::answer())"));
    dir
}

fn build_project(dir: &Path) -> Result<(), BuildError> {
    build(dir, &BuildOptions { target_dir: Some(dir.join("target")), locked: false }).map(drop)
}

/// The cause, and the indented lines of the cure.
fn advice(dir: &Path) -> (String, Vec<String>) {
    match build_project(dir) {
        Err(BuildError::Dependency { cause, cure, .. }) => {
            (cause, cure.lines().filter_map(|line| line.strip_prefix("    ")).map(String::from).collect())
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_crate_for_the_browser_builds_with_the_advised_features() {
    let folder = tempfile::tempdir().unwrap();
    let dir = project_with(folder.path(), "dates");
    add_crate(&dir, "wasm-bindgen", "", BINDGEN);
    let manifest = "[features]\ndefault = ['std', 'wasmbind']\nstd = []\nwasmbind = ['wasm-bindgen']\n\
                    [dependencies]\nwasm-bindgen = { path = '../wasm-bindgen', optional = true }\n";
    let source = "#[cfg(feature = \"wasmbind\")] extern crate wasm_bindgen;\n\
                  #[cfg(feature = \"std\")] pub fn answer() -> u16 { 1 }\n";
    add_crate(&dir, "dates", manifest, source);

    let (cause, lines) = advice(&dir);
    assert_eq!(cause, "the dependency `dates` links wasm-bindgen, which needs a browser");

    edit(&dir.join("Cargo.toml"), "path = \"dates\"", &format!("path = \"dates\", {}", lines[0]));
    build_project(&dir).unwrap();
}

#[test]
fn a_crate_with_random_hashes_builds_with_the_advised_patch() {
    let folder = tempfile::tempdir().unwrap();
    let dir = project_with(folder.path(), "schema");
    add_crate(&dir, "schema", "[dependencies]\nhasher = { path = '../hasher' }\n", "pub use hasher::answer;\n");
    let source =
        "pub use getrandom::SysRng;\npub fn answer() -> u16 { getrandom::u32().map_or(0, |bits| bits as u16) }\n";
    add_crate(
        &dir,
        "hasher",
        "[dependencies]\ngetrandom = { version = '0.4', features = ['std', 'sys_rng'] }\n",
        source,
    );

    let (cause, lines) = advice(&dir);
    assert!(cause.starts_with("the dependency `schema` ") && cause.ends_with("through hasher → getrandom"), "{cause}");

    let manifest = fs::read_to_string(dir.join("Cargo.toml")).unwrap();
    fs::write(dir.join("Cargo.toml"), manifest + "\n" + &lines.join("\n")).unwrap();
    build_project(&dir).unwrap();

    // A mistake of the author is no fault of a dependency.
    edit(&dir.join("src/lib.rs"), "schema::answer", "schema::question");
    assert!(matches!(build_project(&dir), Err(BuildError::Compile { .. })));
}
