//! Explains a build that fails because a dependency needs a browser or an operating system.
//!
//! For this target, many crates assume a browser and link wasm-bindgen, or ask `getrandom` for random bytes. The tools
//! then name neither the dependency nor a cure.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde::Deserialize;

use super::{TARGET, cargo};
use crate::build::BuildError;

const BROWSER_CRATES: [&str; 4] = ["wasm-bindgen", "wasm-bindgen-futures", "js-sys", "web-sys"];
const GETRANDOM: &str = "getrandom";
/// With one of these features, `getrandom` compiles for this target.
const GETRANDOM_BACKENDS: [&str; 3] = ["js", "wasm_js", "custom"];
const STAND_IN: &str = include_str!("getrandom.rs.txt");

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Symptom {
    DoesNotCompile,
    /// The module imports functions of wasm-bindgen.
    NeedsBrowser,
}

/// A crate that is built into the policy.
#[derive(Clone, Debug)]
struct Crate {
    name: String,
    version: String,
    is_local: bool,
    features: Vec<String>,
}

/// The parts of `cargo metadata` that matter here.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    /// What each feature turns on.
    features: BTreeMap<String, Vec<String>>,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `None` for a normal dependency.
    kind: Option<String>,
    /// The accepted versions.
    req: String,
    optional: bool,
    uses_default_features: bool,
    features: Vec<String>,
}

/// Returns a better error if a dependency is the cause, and otherwise `error`.
pub(super) fn explain(dir: &Path, symptom: Symptom, error: BuildError) -> BuildError {
    let Some(chain) = chains(dir).into_iter().find(|chain| causes(chain, symptom)) else { return error };
    let Some(metadata) = metadata(dir) else { return error };
    let chain: Vec<Crate> = chain.into_iter().take_while(|it| !BROWSER_CRATES.contains(&it.name.as_str())).collect();
    let [root, dependency, ..] = &chain[..] else { return error };
    let culprit = chain.last().unwrap_or(dependency);

    let through: Vec<&str> = chain.iter().skip(2).map(|it| it.name.as_str()).collect();
    let through = if through.is_empty() { String::new() } else { format!(", through {}", through.join(" → ")) };
    let need = match symptom {
        Symptom::DoesNotCompile => "needs the random numbers of an operating system",
        Symptom::NeedsBrowser => "links wasm-bindgen, which needs a browser",
    };
    let cause = format!("the dependency `{}` {need}{through}", dependency.name);

    let cure = if culprit.name == GETRANDOM {
        match write_stand_in(dir, culprit, &metadata) {
            Ok(cure) => cure,
            Err(error) => return error,
        }
    } else {
        features_cure(root, dependency, chain.get(2), &metadata)
    };
    BuildError::Dependency { dir: dir.to_path_buf(), cause, cure }
}

fn causes(chain: &[Crate], symptom: Symptom) -> bool {
    let Some(last) = chain.last() else { return false };
    match symptom {
        Symptom::NeedsBrowser => BROWSER_CRATES.contains(&last.name.as_str()),
        Symptom::DoesNotCompile => {
            let has_backend = last.features.iter().any(|feature| GETRANDOM_BACKENDS.contains(&feature.as_str()));
            last.name == GETRANDOM && !last.is_local && !has_backend
        }
    }
}

/// For each crate of the policy, the dependencies that lead to it from the policy's package. Empty if cargo fails.
///
/// `cargo metadata` would mix in the features that only tests and macros need.
fn chains(dir: &Path) -> Vec<Vec<Crate>> {
    let tree =
        ["tree", "--target", TARGET, "--edges", "normal,no-proc-macro", "--prefix", "depth", "--format", " {p}|{f}"];
    let mut chains = Vec::new();
    let mut chain = Vec::new();
    for (depth, found) in output(dir, &tree).unwrap_or_default().lines().filter_map(parse_line) {
        chain.truncate(depth);
        chain.push(found);
        chains.push(chain.clone());
    }
    chains
}

/// Reads a line such as `2 getrandom v0.3.4|std,wasm_js`. A crate that is not from the registry has its source in brackets.
fn parse_line(line: &str) -> Option<(usize, Crate)> {
    let (package, features) = line.trim_end_matches(" (*)").rsplit_once('|')?;
    let mut words = package.split(' ');
    let depth = words.next()?.parse().ok()?;
    let name = words.next()?.into();
    let version = words.next()?.strip_prefix('v')?.into();
    let features = features.split(',').map(String::from).collect();
    Some((depth, Crate { name, version, is_local: words.next().is_some(), features }))
}

fn metadata(dir: &Path) -> Option<Metadata> {
    serde_json::from_str(&output(dir, &["metadata", "--format-version", "1", "--filter-platform", TARGET])?).ok()
}

/// The build has failed already, so a failure of cargo only costs the explanation.
fn output(dir: &Path, arguments: &[&str]) -> Option<String> {
    let output = cargo(dir, arguments).ok()?.args(["--color", "never"]).stderr(Stdio::null()).output().ok()?;
    String::from_utf8(output.stdout).ok().filter(|_| output.status.success())
}

impl Metadata {
    fn package(&self, wanted: &Crate) -> Option<&Package> {
        self.packages.iter().find(|package| package.name == wanted.name && package.version == wanted.version)
    }
}

impl Package {
    /// Whether a feature turns on one of these dependencies, or a feature of one. `NAME?/FEATURE` turns no dependency on.
    fn turns_on(&self, feature: &str, dependencies: &[&str]) -> bool {
        let name = feature.trim_start_matches("dep:").split('/').next().unwrap_or(feature);
        let mut implied = self.features.get(feature).into_iter().flatten();
        dependencies.contains(&name) || implied.any(|implied| self.turns_on(implied, dependencies))
    }
}

/// Advises the features of a direct dependency that do not lead to the browser. `next` is the crate between the two.
fn features_cure(root: &Crate, dependency: &Crate, next: Option<&Crate>, metadata: &Metadata) -> String {
    let name = &dependency.name;
    let no_cure = format!("No feature of `{name}` turns that off, so a policy cannot use this crate");
    let mut declared = metadata.package(root).into_iter().flat_map(|package| &package.dependencies);
    let declared = declared.find(|it| it.name == *name && it.kind.is_none());
    let (Some(declared), Some(package)) = (declared, metadata.package(dependency)) else { return no_cure };

    let unwanted = next.map_or(BROWSER_CRATES.to_vec(), |next| vec![next.name.as_str()]);
    let defaults = package.features.get("default").filter(|_| declared.uses_default_features);
    let features: BTreeSet<&String> = defaults.into_iter().flatten().chain(&declared.features).collect();
    let (dropped, kept): (Vec<_>, Vec<_>) = features.into_iter().partition(|it| package.turns_on(it, &unwanted));

    let is_required =
        package.dependencies.iter().any(|it| !it.optional && it.kind.is_none() && unwanted.contains(&&*it.name));
    if dropped.is_empty() || is_required && next.is_none() {
        return no_cure;
    }

    // `Cargo.toml` cannot name the features of a dependency's dependency.
    let kept: Vec<String> = kept.iter().filter(|it| !it.contains(['/', ':'])).map(|it| format!("\"{it}\"")).collect();
    format!(
        "In Cargo.toml, give `{name}` these keys, and build again:\n    default-features = false, features = [{}]",
        kept.join(", ")
    )
}

/// Writes a replacement of `getrandom` into the project, and advises the patch that uses it. The crate that needs
/// `getrandom` is often an indirect dependency, whose features the author cannot turn off.
fn write_stand_in(dir: &Path, getrandom: &Crate, metadata: &Metadata) -> Result<String, BuildError> {
    let series: Vec<&str> = getrandom.version.split('.').take(2).collect();
    let folder = format!("{GETRANDOM}-{}", series.join("-"));
    let manifest = stand_in_manifest(getrandom, metadata.package(getrandom));

    // The author may have edited an earlier copy.
    let path = dir.join(&folder);
    if !path.exists() {
        fs::create_dir_all(path.join("src"))
            .and_then(|()| fs::write(path.join("Cargo.toml"), manifest))
            .and_then(|()| fs::write(path.join("src/lib.rs"), STAND_IN))
            .map_err(|source| BuildError::File { path, source })?;
    }

    Ok(format!(
        "The new folder {folder} has a replacement. It gives every call the same bytes, which suits hash tables; draw \
         a lottery from the round's seed.\nAdd this to the end of Cargo.toml, with the first line only once, and build \
         again:\n    [patch.crates-io]\n    {folder} = {{ package = \"{GETRANDOM}\", path = \"{folder}\" }}"
    ))
}

/// Cargo uses a patch only if it has the version and all requested features of the original.
fn stand_in_manifest(getrandom: &Crate, original: Option<&Package>) -> String {
    let version = &getrandom.version;
    let mut manifest = format!("[package]\nname = \"{GETRANDOM}\"\nversion = \"{version}\"\nedition = \"2021\"\n");

    let mut dependencies = original.into_iter().flat_map(|package| &package.dependencies);
    if let Some(Dependency { req, .. }) = dependencies.find(|it| it.name == "rand_core" && it.kind.is_none()) {
        manifest.push_str(&format!("\n[dependencies]\nrand_core = \"{req}\"\n"));
    }

    // The source asks for `sys_rng`, which older versions lack.
    let features = original.into_iter().flat_map(|package| package.features.keys()).map(String::as_str);
    manifest.push_str("\n[features]\n");
    for feature in features.chain(["sys_rng"]).collect::<BTreeSet<_>>() {
        manifest.push_str(&format!("{feature} = []\n"));
    }
    manifest
}
