//! Creates a policy project: a source folder that builds and passes its own cases, with only this program and the
//! language's tools installed.
//!
//! The project contains the SDK and the contract in its folder `pingward`, so the policy is built against the release
//! that created it. To update, replace that folder with the one from a newer release. A project in Python has no SDK,
//! and has the contract in its folder `wit`.
//!
//! If a folder `pingward-sdk` lies beside the project, `pingward` or `wit` is a link to the one copy there. A link keeps
//! the SDK inside the project's workspace; cargo would hash the absolute path of a package outside it.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use kernel::model::policies::Slot;
use policy::contract::{AUTHORS_WIT, CHECK_WIT, world};
use toml::Table;

use crate::build::Language;

mod lock;

const WORKSPACE: &str = include_str!("../embedded/workspace.toml");
/// Path of the SDK, in this repository and in a project.
const SDK: &str = "plugins/sdk";
/// The folder in which sibling projects share one SDK for each language.
const SHARED_SDKS: &str = "pingward-sdk";

macro_rules! files {
    ($($path:literal),* $(,)?) => { [$(($path, include_str!(concat!("../embedded/", $path)))),*] };
}

/// Embedded manifests are called `manifest.toml`: cargo would leave a folder with a `Cargo.toml` out of this package.
const SDK_MANIFEST: (&str, &str) = ("plugins/sdk/Cargo.toml", include_str!("../embedded/plugins/sdk/manifest.toml"));
/// The SDK's bindings with their macros expanded, so that a project does not have to compile the generator.
/// `.ci/generate bindings` writes the file.
///
/// The SDK in this repository keeps the macros. The names of a component's symbols depend on the features of its
/// dependencies, so the built-in policies would get new digests.
const SDK_BINDINGS: (&str, &str) = ("plugins/sdk/src/bindings.rs", include_str!("../embedded/bindings.rs.txt"));
/// The other sources of the Rust SDK.
const SDK_FILES: [(&str, &str); 23] = files![
    "plugins/sdk/src/authors.rs",
    "plugins/sdk/src/check.rs",
    "plugins/sdk/src/check/exchange.rs",
    "plugins/sdk/src/check/export.rs",
    "plugins/sdk/src/check/results.rs",
    "plugins/sdk/src/check/settings.rs",
    "plugins/sdk/src/check/trial.rs",
    "plugins/sdk/src/config.rs",
    "plugins/sdk/src/decision.rs",
    "plugins/sdk/src/export.rs",
    "plugins/sdk/src/extra.rs",
    "plugins/sdk/src/fixed.rs",
    "plugins/sdk/src/heap.rs",
    "plugins/sdk/src/json.rs",
    "plugins/sdk/src/lib.rs",
    "plugins/sdk/src/log.rs",
    "plugins/sdk/src/members.rs",
    "plugins/sdk/src/memory.rs",
    "plugins/sdk/src/reason.rs",
    "plugins/sdk/src/records.rs",
    "plugins/sdk/src/review.rs",
    "plugins/sdk/src/testing.rs",
    "plugins/sdk/src/wellformed.rs",
];
const POLICY_WIT: &str = include_str!("../wit/policy.wit");
/// The contract, with paths relative to its folder.
const WIT_FILES: [(&str, &str); 5] = [
    ("policy.wit", POLICY_WIT),
    ("check/deps/policy.wit", POLICY_WIT),
    ("authors/deps/policy.wit", POLICY_WIT),
    (CHECK_WIT, include_str!("../wit/check/check.wit")),
    (AUTHORS_WIT, include_str!("../wit/authors/authors.wit")),
];

/// Files of the C SDK.
const C_FILES: [(&str, &str); 12] = files![
    "plugins/sdk-c/ban.c",
    "plugins/sdk-c/check.c",
    "plugins/sdk-c/config.c",
    "plugins/sdk-c/internal.h",
    "plugins/sdk-c/libc.c",
    "plugins/sdk-c/pingward.h",
    "plugins/sdk-c/reward.c",
    "plugins/sdk-c/rule.c",
    "plugins/sdk-c/signing.c",
    "plugins/sdk-c/text.c",
    "plugins/sdk-c/include/stdlib.h",
    "plugins/sdk-c/include/string.h",
];

/// Files of the JavaScript SDK.
const JS_FILES: [(&str, &str); 3] =
    files!["plugins/sdk-js/pingward.d.ts", "plugins/sdk-js/pingward.js", "plugins/sdk-js/serve.js"];

/// Files that all projects in Python have.
const PYTHON_FILES: [(&str, &str); 4] = [
    ("codes.py", include_str!("../embedded/plugins/templates/python/codes.py")),
    ("config_reader.py", include_str!("../embedded/plugins/templates/python/config_reader.py")),
    ("manifest.py", include_str!("../embedded/plugins/templates/python/manifest.py")),
    ("requirements.txt", include_str!("../embedded/plugins/templates/python/requirements.txt")),
];
/// The last three entries are the bindings that componentize-py generates. As in JavaScript, the component is not
/// ignored, because no later build gives the same bytes.
const PYTHON_IGNORED: &str = "/.venv\n/target\n__pycache__\n/wit_world\n/componentize_py_*\n/poll_loop.py\n";

macro_rules! template {
    ($folder:literal, $manifest:literal, $source:literal) => {
        Template {
            manifest: include_str!(concat!("../embedded/plugins/templates/", $folder, "/", $manifest)),
            source: include_str!(concat!("../embedded/plugins/templates/", $folder, "/", $source)),
        }
    };
}

macro_rules! page {
    ($folder:literal) => {
        include_str!(concat!("../embedded/plugins/templates/", $folder, "/README.md"))
    };
}

/// A template policy in one language. All languages share the same cases.
struct Template {
    manifest: &'static str,
    source: &'static str,
}

const fn template(slot: Slot, language: Language) -> Template {
    match (slot, language) {
        (Slot::Ban, Language::Rust) => template!("ban-rust", "manifest.toml", "src/lib.rs"),
        (Slot::Reward, Language::Rust) => template!("reward-rust", "manifest.toml", "src/lib.rs"),
        (Slot::Signing, Language::Rust) => template!("signing-rust", "manifest.toml", "src/lib.rs"),
        (Slot::Check, Language::Rust) => template!("check-rust", "manifest.toml", "src/lib.rs"),
        (Slot::Ban, Language::C) => template!("ban-c", "pingward.toml", "rule.c"),
        (Slot::Reward, Language::C) => template!("reward-c", "pingward.toml", "rule.c"),
        (Slot::Signing, Language::C) => template!("signing-c", "pingward.toml", "rule.c"),
        (Slot::Check, Language::C) => template!("check-c", "pingward.toml", "rule.c"),
        (Slot::Ban, Language::JavaScript) => template!("ban-js", "package.json", "rule.js"),
        (Slot::Reward, Language::JavaScript) => template!("reward-js", "package.json", "rule.js"),
        (Slot::Signing, Language::JavaScript) => template!("signing-js", "package.json", "rule.js"),
        (Slot::Check, Language::JavaScript) => template!("check-js", "package.json", "rule.js"),
        (Slot::Ban, Language::Python) => template!("ban-python", "pyproject.toml", "rule.py"),
        (Slot::Reward, Language::Python) => template!("reward-python", "pyproject.toml", "rule.py"),
        (Slot::Signing, Language::Python) => template!("signing-python", "pyproject.toml", "rule.py"),
        (Slot::Check, Language::Python) => template!("check-python", "pyproject.toml", "rule.py"),
    }
}

/// The placeholder name in a slot's templates, and the template's cases.
const fn cases(slot: Slot) -> (&'static str, &'static str) {
    match slot {
        Slot::Ban => ("my-ban-rule", include_str!("../embedded/plugins/templates/ban-rust/cases.toml")),
        Slot::Reward => ("my-reward-rule", include_str!("../embedded/plugins/templates/reward-rust/cases.toml")),
        Slot::Signing => ("my-signing-rule", include_str!("../embedded/plugins/templates/signing-rust/cases.toml")),
        Slot::Check => ("my-check", include_str!("../embedded/plugins/templates/check-rust/cases.toml")),
    }
}

/// Why a project cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum ProjectError {
    /// The name is not a valid package name.
    #[error("`{name}` is not a valid policy name: use 1 to 64 characters of a-z, 0-9 and -, starting with a letter")]
    Name {
        /// The name as given.
        name: String,
    },
    /// The folder exists; its files are never overwritten.
    #[error("{} already exists: choose another folder", dir.display())]
    Exists {
        /// The folder.
        dir: PathBuf,
    },
    /// A file cannot be written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A defect of this release: its embedded workspace cannot be used.
    #[error("this pingward release is defective, its embedded workspace is unusable: {0}")]
    Workspace(String),
}

/// Creates the project `name` for a slot in `dir`, which must not exist.
pub fn project(dir: &Path, name: &str, slot: Slot, language: Language) -> Result<(), ProjectError> {
    let is_name = name.len() <= 64
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if !is_name {
        return Err(ProjectError::Name { name: name.into() });
    }
    if dir.exists() {
        return Err(ProjectError::Exists { dir: dir.into() });
    }

    let (template_name, cases) = cases(slot);
    let mut files = match language {
        Language::Rust => rust(slot, name)?,
        Language::C => c(slot, name),
        Language::JavaScript => javascript(slot, name),
        Language::Python => python(slot, name),
    };
    files.push(("cases.toml".into(), cases.replace(template_name, name)));

    if dir.with_file_name(SHARED_SDKS).is_dir() {
        create_with_shared_sdk(dir, files, language)
    } else {
        create_folder(dir, &files)
    }
}

/// Creates a project that links to the shared SDK of its language, and that SDK if it is missing.
fn create_with_shared_sdk(dir: &Path, files: Files, language: Language) -> Result<(), ProjectError> {
    let (link_name, sdk_name) = match language {
        Language::Rust => ("pingward", "rust"),
        Language::C => ("pingward", "c"),
        Language::JavaScript => ("pingward", "js"),
        Language::Python => ("wit", "python"),
    };

    let (mut sdk_files, mut own_files) = (Files::new(), Files::new());
    for (path, text) in files {
        match path.strip_prefix(link_name) {
            Ok(in_sdk) => sdk_files.push((in_sdk.to_owned(), text)),
            Err(_) => own_files.push((path, text)),
        }
    }

    // Another SDK would change the components of the siblings.
    let sdk = dir.with_file_name(SHARED_SDKS).join(sdk_name);
    if !sdk.exists() {
        create_folder(&sdk, &sdk_files)?;
    }
    create_folder(dir, &own_files)?;

    let link = dir.join(link_name);
    symlink(format!("../{SHARED_SDKS}/{sdk_name}"), &link).map_err(|source| ProjectError::File { path: link, source })
}

fn create_folder(dir: &Path, files: &[(PathBuf, String)]) -> Result<(), ProjectError> {
    write(dir, files).inspect_err(|_| {
        // The folder did not exist before, so an incomplete one can be removed.
        let _ = fs::remove_dir_all(dir);
    })
}

type Files = Vec<(PathBuf, String)>;

fn rust(slot: Slot, name: &str) -> Result<Files, ProjectError> {
    let template = template(slot, Language::Rust);
    let manifest = template.manifest.replace(cases(slot).0, name).replace("../../sdk", &format!("pingward/{SDK}"));
    let workspace_table =
        "# Keep this project and its SDK out of any surrounding workspace.\n[workspace]\nexclude = [\"pingward\"]\n";
    // The build's profile inherits this. It must not set the key itself, which would change the digests of existing projects.
    let profile_table = "# An integer overflow is a fault of the component, as it is a panic in `cargo test`.\n\
                         [profile.release]\noverflow-checks = true\n";

    let mut files = vec![
        ("Cargo.toml".into(), format!("{manifest}\n{profile_table}\n{workspace_table}")),
        ("Cargo.lock".into(), lock::lock_file(cases(slot).0, name)?),
        (".gitignore".into(), "/target\n/*.wasm\n".into()),
        ("src/lib.rs".into(), template.source.into()),
        ("pingward/Cargo.toml".into(), sdk_workspace()?),
    ];
    files.extend(
        SDK_FILES
            .iter()
            .chain([&SDK_MANIFEST, &SDK_BINDINGS])
            .map(|(path, text)| (Path::new("pingward").join(path), (*text).into())),
    );
    files.extend(contract(&Path::new("pingward").join(SDK).join("wit")));
    Ok(files)
}

fn c(slot: Slot, name: &str) -> Files {
    let template = template(slot, Language::C);
    let manifest = template.manifest.replace("sdk = \"../../sdk-c\"\nwit = \"../../../wit/policy.wit\"\n", "");

    let mut files = vec![
        ("pingward.toml".into(), manifest.replace(cases(slot).0, name)),
        ("rule.c".into(), template.source.into()),
        ("README.md".into(), readme([page!("ban-c"), page!("signing-c"), page!("check-c")], slot, name)),
        ("compile_flags.txt".into(), include_str!("../embedded/plugins/templates/ban-c/compile_flags.txt").into()),
        (".gitignore".into(), "/target\n/*.wasm\n".into()),
    ];
    files.extend(sdk("plugins/sdk-c/", &C_FILES));
    files
}

fn javascript(slot: Slot, name: &str) -> Files {
    let template = template(slot, Language::JavaScript);
    let manifest =
        template.manifest.replace("    \"sdk\": \"../../sdk-js\",\n    \"wit\": \"../../../wit/policy.wit\",\n", "");
    let lock = include_str!("../embedded/plugins/templates/ban-js/package-lock.json");

    let mut files = vec![
        ("package.json".into(), manifest.replace(cases(slot).0, name)),
        ("package-lock.json".into(), lock.replace(cases(Slot::Ban).0, name)),
        ("rule.js".into(), template.source.into()),
        ("tsconfig.json".into(), include_str!("../embedded/plugins/templates/ban-js/tsconfig.json").into()),
        ("README.md".into(), readme([page!("ban-js"), page!("signing-js"), page!("check-js")], slot, name)),
        (".gitignore".into(), "/node_modules\n/target\n".into()),
    ];
    files.extend(sdk("plugins/sdk-js/", &JS_FILES));
    files
}

fn python(slot: Slot, name: &str) -> Files {
    let template = template(slot, Language::Python);
    let test = match slot {
        Slot::Ban => include_str!("../embedded/plugins/templates/ban-python/test_rule.py"),
        Slot::Reward => include_str!("../embedded/plugins/templates/reward-python/test_rule.py"),
        Slot::Signing => include_str!("../embedded/plugins/templates/signing-python/test_rule.py"),
        Slot::Check => include_str!("../embedded/plugins/templates/check-python/test_rule.py"),
    };

    let wit = if slot == Slot::Check { "wit/check" } else { "wit" };
    let page = include_str!("../embedded/plugins/templates/python/README.md")
        .replace("-d wit -w ban-policy", &format!("-d {wit} -w {}", world(slot, false)))
        .replace(cases(Slot::Ban).0, name);

    let mut files: Files = vec![
        ("pyproject.toml".into(), template.manifest.replace(cases(slot).0, name)),
        ("rule.py".into(), template.source.into()),
        ("test_rule.py".into(), test.into()),
        ("README.md".into(), page),
        (".gitignore".into(), PYTHON_IGNORED.into()),
    ];
    files.extend(PYTHON_FILES.map(|(path, text)| (PathBuf::from(path), text.to_owned())));
    files.extend(contract(Path::new("wit")));
    files
}

/// The files of the SDK and the contract, moved from `folder` into the folder `pingward` of the project.
fn sdk(folder: &str, sources: &'static [(&str, &str)]) -> Files {
    let flat = |path: &str| Path::new("pingward").join(path.strip_prefix(folder).unwrap_or(path));
    let mut files: Files = sources.iter().map(|(path, text)| (flat(path), (*text).into())).collect();
    files.extend(contract(Path::new("pingward")));
    files
}

fn contract(folder: &Path) -> Files {
    WIT_FILES.iter().map(|(path, text)| (folder.join(path), (*text).into())).collect()
}

/// The README of a project. Reward projects use an adapted version of the page for ban policies.
fn readme([ban, signing, check]: [&str; 3], slot: Slot, name: &str) -> String {
    let page = ban.replace(cases(Slot::Ban).0, name);
    match slot {
        Slot::Ban => page,
        Slot::Reward => page
            .replace("judge_one", "pay_one")
            .replace("judgeOne", "payOne")
            .replace("to its verdict", "to its points")
            .replace("--policy ban=", "--policy reward="),
        Slot::Signing => signing.replace(cases(slot).0, name),
        Slot::Check => check.replace(cases(slot).0, name),
    }
}

fn write(dir: &Path, files: &[(PathBuf, String)]) -> Result<(), ProjectError> {
    for (path, text) in files {
        let path = dir.join(path);
        let parent = path.parent().unwrap_or(dir);
        let written = fs::create_dir_all(parent).and_then(|()| fs::write(&path, text));
        written.map_err(|source| ProjectError::File { path: path.clone(), source })?;
    }
    Ok(())
}

/// A workspace manifest for the SDK, with only those dependencies that the SDK uses, and without the generator of
/// bindings.
fn sdk_workspace() -> Result<String, ProjectError> {
    let invalid = |part: &str| ProjectError::Workspace(format!("invalid {part}"));
    let root: Table = WORKSPACE.parse().map_err(|_| invalid("TOML"))?;
    let workspace = root.get("workspace").and_then(|w| w.as_table()).ok_or_else(|| invalid("workspace"))?;
    let part = |name: &str| workspace.get(name).and_then(|p| p.as_table()).cloned().ok_or_else(|| invalid(name));

    let used = SDK_MANIFEST.1;
    let mut dependencies = part("dependencies")?;
    dependencies.retain(|name, _| used.contains(&format!("\n{name}.workspace")));
    let features = dependencies.get_mut("wit-bindgen").and_then(|entry| entry.get_mut("features")?.as_array_mut());
    features.ok_or_else(|| invalid("features of wit-bindgen"))?.retain(|feature| feature.as_str() != Some("macros"));

    let mut out = Table::new();
    out.insert("resolver".into(), "3".into());
    out.insert("members".into(), vec![SDK].into());
    out.insert("package".into(), part("package")?.into());
    out.insert("lints".into(), part("lints")?.into());
    out.insert("dependencies".into(), dependencies.into());

    let mut file = Table::new();
    file.insert("workspace".into(), out.into());
    let text = toml::to_string(&file).map_err(|error| ProjectError::Workspace(error.to_string()))?;
    Ok(format!("# The SDK and the contract of the pingward release that created this project.\n{text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn project_contains_all_sdk_files() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let rust = [&SDK_FILES[..], &[SDK_BINDINGS]].concat();
        let sdks = [("plugins/sdk/src", &rust[..]), ("plugins/sdk-c", &C_FILES), ("plugins/sdk-js", &JS_FILES)];

        for (folder, files) in sdks {
            let sources = [".rs", ".c", ".h", ".js", ".ts"]
                .map(|suffix| test_support::files(&root.join(folder), suffix))
                .concat();
            let mut existing: Vec<&str> =
                sources.iter().map(|path| path.strip_prefix(&root).unwrap().to_str().unwrap()).collect();
            let mut embedded: Vec<&str> = files.iter().map(|(path, _)| *path).collect();
            existing.sort();
            embedded.sort_unstable();
            assert_eq!(existing, embedded);
        }
    }

    #[test]
    fn project_has_its_name_and_its_own_workspace() {
        let folder = tempfile::tempdir().unwrap();
        for slot in Slot::ALL {
            let dir = folder.path().join(format!("my-{slot}"));
            project(&dir, "tempo-7", slot, Language::Rust).unwrap();
            let manifest: Table = fs::read_to_string(dir.join("Cargo.toml")).unwrap().parse().unwrap();
            assert_eq!(manifest["package"]["name"].as_str(), Some("tempo-7"));
            assert_eq!(manifest["dependencies"]["pingward-sdk"]["path"].as_str(), Some("pingward/plugins/sdk"));
            assert_eq!(manifest["profile"]["release"]["overflow-checks"].as_bool(), Some(true));

            let sdk: Table = fs::read_to_string(dir.join("pingward/Cargo.toml")).unwrap().parse().unwrap();
            let dependencies = sdk["workspace"]["dependencies"].as_table().unwrap();
            assert_eq!(dependencies.keys().collect::<Vec<_>>(), ["wit-bindgen"]);
            assert_eq!(dependencies["wit-bindgen"]["features"], vec!["realloc"].into());
            assert!(!fs::read_to_string(dir.join("pingward").join(SDK_BINDINGS.0)).unwrap().contains("generate!("));
            assert!(WIT_FILES.iter().all(|(path, _)| dir.join("pingward/plugins/sdk/wit").join(path).exists()));
            assert!(matches!(project(&dir, "tempo-7", slot, Language::Rust), Err(ProjectError::Exists { .. })));
        }

        for name in ["", "7up", "My-rule", "a/b", "../x", &"x".repeat(65)] {
            let error = project(&folder.path().join("x"), name, Slot::Ban, Language::Rust).unwrap_err();
            assert!(matches!(error, ProjectError::Name { .. }), "{name}");
        }
        assert!(!folder.path().join("x").exists());
    }

    #[test]
    fn siblings_share_one_sdk_which_no_new_project_replaces() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join(SHARED_SDKS)).unwrap();
        for (language, link, file) in [
            (Language::Rust, "pingward", "plugins/sdk/wit/policy.wit"),
            (Language::C, "pingward", "policy.wit"),
            (Language::JavaScript, "pingward", "policy.wit"),
            (Language::Python, "wit", "policy.wit"),
        ] {
            let [pay, ban] = ["pay", "ban"].map(|name| folder.path().join(format!("{name}-{language:?}")));
            project(&pay, "pay", Slot::Reward, language).unwrap();
            assert!(pay.join(link).read_link().unwrap().starts_with("../pingward-sdk"));
            assert_eq!(fs::read_to_string(pay.join(link).join(file)).unwrap(), POLICY_WIT);

            fs::write(pay.join(link).join(file), "of an older release").unwrap();
            project(&ban, "ban", Slot::Ban, language).unwrap();
            assert_eq!(fs::read_to_string(ban.join(link).join(file)).unwrap(), "of an older release");
            assert_eq!(Language::of(&ban).unwrap(), language);
        }
    }

    #[test]
    fn project_in_python_contains_the_contract_and_its_name() {
        let folder = tempfile::tempdir().unwrap();
        for slot in Slot::ALL {
            let dir = folder.path().join(slot.to_string());
            project(&dir, "tempo-7", slot, Language::Python).unwrap();
            assert_eq!(Language::of(&dir).unwrap(), Language::Python);

            let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
            assert!(WIT_FILES.iter().all(|(path, text)| read(&format!("wit/{path}")) == *text));
            assert!(PYTHON_FILES.iter().all(|(path, text)| read(path) == *text));
            assert!(read("test_rule.py").contains("from rule import"));
            assert!(read("rule.py").contains("Description(NAME, VERSION, "));
            assert!(!read(".gitignore").contains("wasm"));

            for file in ["pyproject.toml", "README.md", "cases.toml"].map(read) {
                assert!(file.contains("tempo-7") && !file.contains("my-"), "{file}");
            }
        }
    }

    #[test]
    fn project_in_c_or_javascript_contains_its_sdk_and_its_name() {
        let folder = tempfile::tempdir().unwrap();
        for (language, sources) in [(Language::C, &C_FILES[..]), (Language::JavaScript, &JS_FILES)] {
            for slot in Slot::ALL {
                let dir = folder.path().join(format!("{slot}-{}", language.manifest()));
                project(&dir, "tempo-7", slot, language).unwrap();
                assert_eq!(Language::of(&dir).unwrap(), language);
                let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
                let manifest = read(language.manifest());
                // Without `sdk` and `wit` in the manifest, the SDK in the project's own folder is used.
                assert!(!manifest.contains("..") && manifest.contains(&format!("\"{slot}\"")), "{manifest}");
                assert!(WIT_FILES.iter().all(|(path, text)| read(&format!("pingward/{path}")) == *text));

                for (path, text) in sources {
                    let relative_path =
                        path.strip_prefix("plugins/sdk-c/").or(path.strip_prefix("plugins/sdk-js/")).unwrap();
                    assert_eq!(read(&format!("pingward/{relative_path}")), *text);
                }

                let function_names = match slot {
                    Slot::Ban => ["judge_one", "judgeOne"],
                    Slot::Reward => ["pay_one", "payOne"],
                    Slot::Signing => ["review_one", "reviewOne"],
                    Slot::Check => ["judge_reply", "judgeReply"],
                };
                let page = read("README.md");
                assert!(function_names.iter().any(|name| page.contains(name)), "{page}");
                let option = if slot == Slot::Check { "--component ".into() } else { format!("demo --policy {slot}=") };
                assert!(page.contains(&format!("{option}tempo-7.wasm")), "{page}");

                for file in [&manifest, &page, &read("cases.toml")] {
                    assert!(
                        file.contains("tempo-7")
                            && ["my-ban", "my-reward", "my-signing", "my-check"]
                                .iter()
                                .all(|name| !file.contains(name)),
                        "{file}"
                    );
                }
            }
        }

        let lock = fs::read_to_string(folder.path().join("ban-package.json/package-lock.json")).unwrap();
        assert!(lock.contains("tempo-7") && !lock.contains("http"), "the lock file must not name a registry");
    }
}
