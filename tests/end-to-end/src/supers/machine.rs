//! Faults of a super's machine: its clock, disk, files and address.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::Supers;
use crate::kit::program;

/// Library that changes the time for one process, from the package faketime. Tests do not use the package's program: it
/// fails if a killed process with the same id has left its semaphore behind.
pub const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";
/// File with the offset of a super's clock, which the library reads.
const CLOCK: &str = "clock";
/// Disk image for a super's data folder, if the machine allows mounting it.
const DISK: &str = "disk.ext4";
const DISK_BYTES: u64 = 512 << 20;
const DATA: &str = "data";
const COPY: &str = "data.copy";
const BACKUP: &str = "cluster.backup";

fn run_command(command: &mut Command) -> Result<()> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    let (out, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{command:?}: {out}{stderr}");
    Ok(())
}

/// Mounts a disk image as a super's data folder, so that it can be frozen. Without permission to mount, uses a normal
/// folder.
pub(super) fn mount_disk(folder: &Path) -> Result<()> {
    let (data, disk) = (folder.join(DATA), folder.join(DISK));
    std::fs::create_dir_all(&data)?;
    std::fs::File::create(&disk)?.set_len(DISK_BYTES)?;
    let mounted = run_command(Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(&disk))
        .and_then(|()| run_command(Command::new("mount").args(["-o", "loop"]).arg(&disk).arg(&data)));
    if mounted.is_err() {
        std::fs::remove_file(&disk)?;
    }
    make_private(&data)
}

fn make_private(folder: &Path) -> Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    Ok(std::fs::set_permissions(folder, std::fs::Permissions::from_mode(0o700))?)
}

/// Makes a process use the clock of [`Supers::set_clock`].
pub(super) fn with_clock(command: &mut Command, folder: &Path) {
    if Path::new(FAKETIME).exists() && std::fs::write(folder.join(CLOCK), "+0").is_ok() {
        command.env("LD_PRELOAD", FAKETIME).env("FAKETIME_TIMESTAMP_FILE", folder.join(CLOCK));
        command.env("FAKETIME_NO_CACHE", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("DONT_FAKE_MONOTONIC", "1");
    }
}

/// Unmounts the disk image of a data folder.
pub(super) fn unmount_disk(folder: &Path) {
    if folder.join(DISK).exists() {
        // If this fails, the folder of the mounted disk remains after the run. That is harmless.
        let _ = run_command(Command::new("umount").arg(folder.join(DATA)));
    }
}

/// Deletes the contents of a data folder, but not the folder itself, which may be a mount point.
fn clear_folder(data: &Path) -> Result<()> {
    for entry in std::fs::read_dir(data)? {
        let path = entry?.path();
        if path.is_dir() { std::fs::remove_dir_all(&path)? } else { std::fs::remove_file(&path)? }
    }
    Ok(())
}

impl Supers {
    /// Sets the offset of a super's clock in hours. Returns whether the machine supports it.
    pub fn set_clock(&self, at: usize, hours: i32) -> Result<bool> {
        let sign = if hours < 0 { "" } else { "+" };
        std::fs::write(self.super_at(at)?.folder.join(CLOCK), format!("{sign}{hours}h"))?;
        Ok(Path::new(FAKETIME).exists())
    }

    /// Freezes or unfreezes a super's disk. Returns whether it has its own disk.
    pub fn freeze(&self, at: usize, frozen: bool) -> Result<bool> {
        let folder = &self.super_at(at)?.folder;
        if !folder.join(DISK).exists() {
            return Ok(false);
        }
        run_command(Command::new("fsfreeze").arg(if frozen { "-f" } else { "-u" }).arg(folder.join(DATA)))?;
        Ok(true)
    }

    /// Copies a super's data folder while its process is paused, like a snapshot of its disk.
    pub fn copy_data(&self, at: usize) -> Result<()> {
        let folder = &self.super_at(at)?.folder;
        std::fs::create_dir_all(folder.join(COPY))?;
        clear_folder(&folder.join(COPY))?;
        self.pause(at)?;
        let copied = ["super.redb", "raft.redb"]
            .into_iter()
            .try_for_each(|file| std::fs::copy(folder.join(DATA).join(file), folder.join(COPY).join(file)).map(drop));
        self.resume(at)?;
        Ok(copied?)
    }

    /// Restores the copied data folder of a stopped super.
    pub fn restore_copy(&self, at: usize) -> Result<()> {
        let folder = &self.super_at(at)?.folder;
        for file in ["super.redb", "raft.redb"] {
            std::fs::copy(folder.join(COPY).join(file), folder.join(DATA).join(file))?;
        }
        Ok(())
    }

    /// Empties the data folder of a stopped super. Also adds the other supers to its config, because an empty super
    /// without other supers in its config refuses to start.
    pub fn clear_data(&self, at: usize) -> Result<()> {
        let node = self.super_at(at)?;
        let file = node.folder.join("node.toml");
        let others = self.members().into_iter().filter(|other| *other != at);
        let supers = std::iter::once(at).chain(others).map(|at| {
            let node = self.super_at(at)?;
            Ok(format!("\"{}@{}\"", node.key, node.addresses.advertised))
        });
        let supers = supers.collect::<Result<Vec<_>>>()?.join(", ");
        let line = |line: &str| match line.starts_with("supers = ") {
            true => format!("supers = [{supers}]\n"),
            false => format!("{line}\n"),
        };
        std::fs::write(&file, std::fs::read_to_string(&file)?.lines().map(line).collect::<String>())?;
        clear_folder(&node.folder.join(DATA))
    }

    /// Restarts all members. Those in `moved` get new addresses, which are written to the config files of all members.
    /// Returns whether the network supports new addresses.
    pub async fn change_addresses(&mut self, moved: &[usize]) -> Result<bool> {
        for at in self.members() {
            self.kill(at)?;
        }
        let mut moved_addresses = Vec::new();
        for at in moved {
            let node = self.super_at(*at)?;
            let Some(addresses) = self.net.addresses_after_move(node.addresses, node.moves + 1) else { break };
            moved_addresses.push((node.addresses.grpc.to_string(), addresses.grpc.to_string()));
            let node = self.super_at_mut(*at)?;
            (node.addresses, node.moves) = (addresses, node.moves + 1);
        }
        for at in self.members() {
            let file = self.super_at(at)?.folder.join("node.toml");
            let mut text = std::fs::read_to_string(&file)?;
            for (from, to) in &moved_addresses {
                text = text.replace(from, to);
            }
            std::fs::write(&file, text)?;
        }
        for at in self.members() {
            self.start(at).await?;
        }
        Ok(!moved_addresses.is_empty())
    }

    /// Writes a backup of the cluster with the operator's command.
    pub fn backup(&self, at: usize) -> Result<()> {
        self.operate(at, &["cluster", "backup", BACKUP, "--force", "--no-records"])
    }

    /// Restores the cluster from the backup on a stopped super with an empty data folder, and starts it.
    pub async fn restore(&mut self, at: usize) -> Result<()> {
        self.operate(at, &["cluster", "restore", BACKUP])?;
        for other in self.members().into_iter().filter(|other| *other != at) {
            self.super_at_mut(other)?.is_member = false;
        }
        self.start(at).await
    }

    fn operate(&self, at: usize, arguments: &[&str]) -> Result<()> {
        let mut command = self.net.command(at, &program());
        command.args(arguments).args(["--config", "node.toml"]);
        run_command(command.current_dir(&self.super_at(at)?.folder))
    }
}
