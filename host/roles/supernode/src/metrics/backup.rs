//! The series about the cluster's last backup.

use api::status::BackupStatus;
use prometheus_client::metrics::gauge::ConstGauge;
use rest::metrics::Series;

pub fn add_backup(series: &mut Series, backup: BackupStatus) {
    let help = "1 if a backup was stored since the cluster was created or restored";
    series.add_gauge("has_backup", help, Some(u32::from(backup.age_ms.is_some())));
    if let Some(age_ms) = backup.age_ms {
        let age = ConstGauge::new(age_ms as f64 / 1_000.0);
        series.add_seconds("backup_age", "Time since the last backup was stored, from any super", age);
    }
}
