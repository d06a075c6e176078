//! The process and the release that runs in it. The names are those that Prometheus clients in all languages use.

use config::Role;
use kernel::ProtocolVersion;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use super::Series;

/// The commit of this program, which sets it at its start. As a constant, it would rebuild this crate at each commit.
pub static COMMIT: std::sync::OnceLock<&str> = std::sync::OnceLock::new();

/// Adds the series about the process. Values that the system does not provide are left out.
pub(super) fn add_process(registry: &mut Registry) {
    let read = |file: &str| std::fs::read_to_string(file).unwrap_or_default();
    if let Some(stat) = ProcessStat::read(&read("/proc/self/stat")) {
        let ticks = clock_ticks_per_second().max(1) as f64;
        let cpu = ConstCounter::new(stat.cpu_ticks as f64 / ticks);
        registry.register_with_unit("process_cpu", "Processor time that this process has used", Unit::Seconds, cpu);

        let bytes = stat.resident_pages.saturating_mul(page_size() as u64);
        registry.register("process_resident_memory_bytes", "Memory that this process uses", ConstGauge::new(bytes));

        if let Some(boot) = boot_time(&read("/proc/stat")) {
            let start = boot as f64 + stat.start_ticks as f64 / ticks;
            let help = "Start of this process, seconds since 1970";
            registry.register("process_start_time_seconds", help, ConstGauge::new(start));
        }
    }

    if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
        // One of them is the folder that is read here.
        let open = ConstGauge::new(files.count().saturating_sub(1));
        registry.register("process_open_fds", "Files and connections that this process has open", open);
    }
    if let Some(max) = getrlimit(Resource::Nofile).current {
        registry.register("process_max_fds", "Limit of open files and connections", ConstGauge::new(max));
    }
}

/// Adds the series whose labels name the release and the role.
pub(super) fn add_build(series: &mut Series, role: Role) {
    let mut labels = vec![
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("protocol", ProtocolVersion::OURS.to_string()),
        ("role", role.name().to_owned()),
    ];
    labels.extend(COMMIT.get().copied().map(|commit| ("commit", commit.to_owned())));
    series.add("build", "Release and role of this node", Info::new(labels));
}

/// Values of `/proc/self/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ProcessStat {
    cpu_ticks: u64,
    /// Ticks from the boot of the machine to the start of the process.
    start_ticks: u64,
    resident_pages: u64,
}

impl ProcessStat {
    fn read(text: &str) -> Option<Self> {
        // The second field, the name in parentheses, may contain spaces, so count from the third field.
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split_whitespace().collect();
        let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
        Some(Self { cpu_ticks: number(14)? + number(15)?, start_ticks: number(22)?, resident_pages: number(24)? })
    }
}

/// When the machine started, seconds since 1970, from `/proc/stat`.
fn boot_time(text: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_the_system_are_read() {
        let stat = "42 (a) b) S 1 42 42 0 -1 4194560 9000 0 12 0 250 50 3 4 20 0 9 0 123456 900000000 2048 184467";
        let expected = ProcessStat { cpu_ticks: 300, start_ticks: 123_456, resident_pages: 2_048 };
        assert_eq!(ProcessStat::read(stat), Some(expected));
        assert_eq!(ProcessStat::read("42 (a) S 1"), None);
        assert_eq!(ProcessStat::read(""), None);
        assert_eq!(boot_time("cpu 1 2\nbtime 1700000000\nprocesses 7\n"), Some(1_700_000_000));
        assert_eq!(boot_time(""), None);
    }
}
