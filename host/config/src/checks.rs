//! The parts of the config that are about the services of members.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::CommandLine;

/// The command with which a follower tests its own service. `Default` gives only zeros.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealthConfig {
    /// `None` = the follower answers every ping.
    pub command: Option<CommandLine>,
    /// The pause between two runs.
    pub interval: Duration,
    /// A run that takes longer is killed and has failed.
    pub timeout: Duration,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum PortsError {
    #[error("write a port from 1 to 65535, or a range such as \"8000-8999\"")]
    Malformed,
    #[error("write the lower port first: \"{0}-{1}\"")]
    Reversed(u16, u16),
}

/// Reads a port, or a range such as `8000-8999`.
pub(super) fn parse_ports(text: &str) -> Result<RangeInclusive<u16>, PortsError> {
    let port = |text: &str| text.trim().parse().ok().filter(|port: &u16| *port != 0).ok_or(PortsError::Malformed);
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (port(first)?, port(last)?) {
        (first, last) if first > last => Err(PortsError::Reversed(last, first)),
        (first, last) => Ok(first..=last),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kernel::model::checks::{CheckMode, Service};
    use kernel::model::policies::Slot;
    use kernel::observe::checks::filter::Filter;

    use super::*;
    use crate::{Config, ConfigError, parse};

    fn read(role: &str, text: &str, env: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let env: Vec<_> = env.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        parse(Path::new("a/node.toml"), &format!("node.role = \"{role}\"\n{text}"), &env)
    }

    #[test]
    fn nothing_is_checked_by_default() {
        let config = read("super", "", &[]).unwrap();
        assert_eq!(config.settings.check_mode(), CheckMode::Off);
        assert!(!config.policies.contains_key(&Slot::Check) && config.service.is_none());
        let health = HealthConfig { command: None, interval: Duration::from_secs(5), timeout: Duration::from_secs(10) };
        assert_eq!((config.check_filter, config.health), (Filter::default(), health));
    }

    #[test]
    fn the_section_checks_has_settings_of_the_cluster_and_of_the_node() {
        let text = "[checks]\nmode = \"observe\"\nallow_networks = [\"10.1.0.0/16\"]\nallow_ports = [443, \"8000-8999\"]\n\
                    [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = { path = \"/lastsync\" }";
        let config = read("super", text, &[]).unwrap();
        assert_eq!(config.configured_settings, [("checks.mode".into(), "observe".into())]);
        assert_eq!(config.check_filter.ports, [443..=443, 8_000..=8_999]);
        let permits = |address: &str| config.check_filter.permit(address.parse().unwrap()).is_ok();
        assert_eq!(["10.1.2.3:443", "10.2.0.1:443", "10.1.2.3:80"].map(permits), [true, false, false]);
        assert_eq!(config.policies[&Slot::Check].config, r#"{"path":"/lastsync"}"#);
        assert!(config.warnings.is_empty(), "{:?}", config.warnings);

        let env = [("PINGWARD_CHECKS__MODE", "enforce"), ("PINGWARD_CHECKS__ALLOW_PORTS", "80, 90-91")];
        let config = read("super", text, &env).unwrap();
        assert_eq!(config.settings.check_mode(), CheckMode::Enforce);
        assert_eq!(config.check_filter.ports, [80..=80, 90..=91]);
    }

    #[test]
    fn a_mode_without_a_component_gives_a_warning() {
        let warnings = read("super", "[checks]\nmode = \"enforce\"", &[]).unwrap().warnings;
        assert!(warnings[0].starts_with("a/node.toml:3: `checks.mode` is \"enforce\", but"), "{warnings:?}");
    }

    #[test]
    fn a_follower_has_a_service_and_a_health_command() {
        let text = "[service]\nport = 80\npath = \"debian/\"\n[follower]\nhealth_command = [\"./ok.sh\", \"SECRET\"]";
        let config = read("follower", text, &[("PINGWARD_SERVICE__NAME", "Mirror.example.org")]).unwrap();
        assert_eq!(config.service, Service::new(80, "/debian", "mirror.example.org").ok());
        assert!(!format!("{config:?}").contains("SECRET"));
        assert_eq!(config.health.command.unwrap().to_string(), "./ok.sh");
    }

    #[test]
    fn each_mistake_is_reported_at_its_line_with_a_remedy() {
        for (role, text, line, expected) in [
            ("super", "[checks]\nmode = \"enforced\"", 3, "did you mean \"enforce\"?"),
            ("super", "[checks]\nmode = true", 3, "expected \"off\", \"observe\", \"enforce\""),
            ("super", "[checks]\nallow_ports = [80, 70000]", 3, "write a port from 1 to 65535"),
            ("super", "[checks]\nallow_ports = [\"90-80\"]", 3, "write the lower port first: \"80-90\""),
            ("super", "[checks]\nallow_ports = []", 3, "every check would fail"),
            ("super", "[checks]\nallow_networks = [\"lan\"]", 3, "10.0.0.0/8"),
            ("super", "[policy.check]\nconfig = { path = \"/\" }", 3, "needs `policy.check.component`"),
            ("super", "[policy.ban]\ncomponent = \"\"", 3, "builtin:NAME"),
            ("follower", "[service]\npath = \"/debian\"", 3, "`service.path` needs `service.port`"),
            ("follower", "[service]\nname = \"a.org\"", 3, "`service.name` needs `service.port`"),
            ("follower", "[service]\nport = 80\npath = \"/a/../b\"", 4, "the path must be like /debian"),
            ("follower", "[service]\nport = 80\nname = \"https://a.org\"", 4, "must be a DNS name"),
            ("follower", "[service]\nport = 7101", 3, "`service.port` 7101 is also `follower.connect_port`"),
            ("follower", "[follower]\nhealth_command = \"curl -u SECRET\"", 3, "a program and its arguments"),
            ("follower", "[follower]\nhealth_command = [\"curl\",\n\"-u\" \"a=SECRET\"]", 4, "not TOML"),
        ] {
            let message = read(role, text, &[]).unwrap_err().to_string();
            assert!(message.starts_with(&format!("a/node.toml:{line}:")), "{message}");
            assert!(message.contains(expected) && !message.contains("SECRET"), "{message}");
        }
    }
}
