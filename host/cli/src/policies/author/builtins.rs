//! `policy builtins`: lists the policies that are part of the program, and shows their config keys.

use api::policies::{ConfigKey, PolicyAbout, PolicyParts};
use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::text::{Columns, NONE, pairs, sentence};
use config::builtin::{self, Builtin};
use kernel::model::policies::Description;
use kernel::{Digest, Settings};
use serde_json::{Value, json};

/// List the built-in policies, or show the config keys of one
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy builtins
  pingward policy builtins ban-uptime")]
pub struct Builtins {
    /// The policy to show, with or without `builtin:`
    name: Option<String>,
    #[command(flatten)]
    output: OutputOptions,
}

impl Builtins {
    pub fn run(self) -> Result<(), Failure> {
        let Some(name) = &self.name else {
            let all: Vec<Value> = builtin::ALL.iter().map(builtin_json).collect();
            return self.output.print(&json!({ "builtins": all }), |_| list_text());
        };
        let builtin = builtin::find(name.strip_prefix("builtin:").unwrap_or(name)).ok_or_else(|| {
            Failure::usage("there is no such builtin", builtin::unknown_name_hint(name)).at(name.clone())
        })?;
        self.output.print(&builtin_json(builtin), |_| builtin_text(builtin))
    }
}

/// The documentation that a super gives for this builtin. It needs no compiled component.
fn about(builtin: &Builtin) -> PolicyAbout {
    let description = Description { name: builtin.name.into(), ..Description::default() };
    let parts = PolicyParts { component: Digest::of(builtin.component), config: "{}", description: &description };
    PolicyAbout::of(parts, &Settings::default())
}

fn builtin_json(builtin: &Builtin) -> Value {
    let PolicyAbout { summary, keys, .. } = about(builtin);
    let key = |key: &ConfigKey| json!({ "key": key.key, "default": key.default, "example": key.example, "unit": key.unit, "meaning": key.meaning });
    let keys: Vec<Value> = keys.iter().map(key).collect();
    json!({ "name": builtin.name, "slot": builtin.slot.name(), "summary": summary, "keys": keys })
}

fn list_text() -> String {
    let mut table = Columns::new(&["NAME", "SLOT", "SUMMARY"]);
    for builtin in &builtin::ALL {
        table.row([builtin.name.into(), builtin.slot.name().into(), about(builtin).summary.unwrap_or_default()]);
    }
    let usage = "Use one as `builtin:NAME`. `pingward policy builtins NAME` shows its config keys.";
    format!("{}\n{}", table.whole_text(NONE), sentence(usage, 0))
}

fn builtin_text(builtin: &Builtin) -> String {
    let PolicyAbout { summary, keys, .. } = about(builtin);
    let mut text = pairs(&[
        ("component", format!("builtin:{}", builtin.name)),
        ("slot", builtin.slot.name().into()),
        ("summary", summary.unwrap_or_default()),
    ]);

    for ConfigKey { key, default, example, meaning, .. } in keys {
        let default = if default.is_null() { "no default".into() } else { format!("default {default}") };
        text.push_str(&format!("\n{key} ({default})\n"));
        text.push_str(&sentence(&format!("  {}", meaning.unwrap_or_default()), 2));
        if !example.is_null() {
            text.push_str(&format!("  example: {example}\n"));
        }
    }

    let slot = builtin.slot;
    let name = builtin.name;
    text + "\nTo use it with a config, which is public:\n"
        + &format!("  pingward policy stage {slot} builtin:{name} --policy-config JSON --activate\n")
}
