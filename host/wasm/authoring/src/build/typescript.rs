//! Translates a policy's modules from TypeScript to JavaScript, with the project's own `tsc`.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;

use super::{BuildError, read};

const COMPILER: &str = "node_modules/typescript/bin/tsc";

/// The path of the JavaScript module for one in TypeScript; `None` for other files, and for declarations.
pub(super) fn output_of(path: &str) -> Option<String> {
    let (stem, extension) = path.rsplit_once('.').filter(|(stem, _)| !stem.ends_with(".d"))?;
    match extension {
        "ts" => Some(format!("{stem}.js")),
        "mts" => Some(format!("{stem}.mjs")),
        _ => None,
    }
}

/// Replaces each TypeScript module among the paths and texts in `sources`. A JavaScript file of the same name is the
/// output of an earlier run of `tsc`, and is replaced too. `folder` gets the intermediate files.
pub(super) fn translate(dir: &Path, folder: &Path, sources: &mut Vec<(String, String)>) -> Result<(), BuildError> {
    let (inputs, outputs): (Vec<String>, Vec<String>) =
        sources.iter().filter_map(|(path, _)| Some((path.clone(), output_of(path)?))).unzip();
    let Some(first) = inputs.first() else { return Ok(()) };
    if !dir.join(COMPILER).is_file() {
        return Err(BuildError::NoTool {
            message: format!("{first} needs the package typescript, which is not installed here"),
            hint: format!("run `npm install --save-dev typescript --prefix {}` and try again", dir.display()),
        });
    }

    // Beside the project's tsconfig.json, tsc 7 accepts files as arguments only with a flag that tsc 5 rejects.
    let root = dir.canonicalize().map_err(|source| BuildError::File { path: dir.to_path_buf(), source })?;
    let root = root.to_string_lossy();
    let config = json!({
        "compilerOptions": { "noCheck": true, "target": "es2022", "module": "es2022", "rootDir": root, "outDir": "." },
        "files": inputs.iter().map(|path| format!("{root}/{path}")).collect::<Vec<_>>(),
    });
    super::inputs::write(folder, &[("tsconfig.json".to_owned(), config.to_string())])?;

    let mut command = Command::new("node");
    command.current_dir(dir).args([COMPILER, "--project"]).arg(folder);
    // tsc prints its errors to standard output, which is reserved for the result of the build.
    let status = command.stdin(Stdio::null()).stdout(io::stderr()).status();
    if !status.map_err(|source| BuildError::File { path: "node".into(), source })?.success() {
        return Err(BuildError::Compile { dir: dir.to_path_buf(), tool: "tsc" });
    }

    sources.retain(|(path, _)| !inputs.contains(path) && !outputs.contains(path));
    for path in outputs {
        let text = read(&folder.join(&path))?;
        sources.push((path, text));
    }
    Ok(())
}
