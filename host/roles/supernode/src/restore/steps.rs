//! The steps that write a restored cluster into the data folder. [`Restoration::run`] has their order.

use std::path::PathBuf;

use config::Config;
use kernel::model::points::Payout;
use kernel::model::records::SetId;
use kernel::model::restore::Recovery;
use kernel::restore::contents::Contents;
use kernel::restore::plan::SurvivingFiles;
use kernel::{AuthMethod, Command, Entry, FeatureLevel, Genesis, LogIndex, Operate, Operation, Restore, State, Super};
use local::files::STATE_FILE;
use store::Backup;

use super::draft::{Draft, DraftFiles};
use super::previous::{FolderContents, check_payouts_are_kept, own_log, read_previous};
use super::{Previous, RestoreError, RestoreOptions, Restored, old_folders};

/// A restore that has passed its checks.
pub(super) struct Restoration<'a> {
    pub(super) config: &'a Config,
    pub(super) options: RestoreOptions<'a>,
    /// The only super of the new group.
    pub(super) founder: Super,
    /// Whether the data folder contains a cluster, which must move away.
    pub(super) is_occupied: bool,
    pub(super) now_ms: u64,
    /// See [`Restored::warnings`].
    pub(super) warnings: Vec<String>,
}

/// The old cluster as the draft has it, before the first command of the restore.
struct Base {
    state: State,
    /// It can follow the state's last command, because not every entry of a log has a command.
    last_index: LogIndex,
}

impl Restoration<'_> {
    pub(super) fn run(mut self, backup: &Backup) -> Result<Restored, RestoreError> {
        let config = self.config;

        // 1. The old cluster goes into a draft, which deletes itself if a later step fails.
        let FolderContents { contents: logged, mut open_sets } = self.read_own_log()?;
        let draft = Draft::create(config)?;
        let base = self.copy_backup(&draft, backup, &logged)?;

        // 2. Only surviving files show what followed the backup, such as the removal of a validator.
        let surviving = read_previous(&base.state, self.options.previous, &config.data_dir, &mut self.warnings)?;
        open_sets.extend(surviving.iter().flat_map(|folder| &folder.open_sets));
        let surviving = surviving.map(|folder| folder.contents);
        let dropped_validators =
            if surviving.is_none() { base.state.records.validators.set.clone() } else { Vec::new() };

        // 3. Commands start the new incarnation and recover the later changes, so an audit derives the same state.
        let (cluster, other_supers) = self.write_incarnation(&draft, &base, surviving, open_sets)?;

        // 4. The old folders change only once the draft is complete, and has their payouts.
        check_payouts_are_kept(&cluster, self.options.previous, &config.data_dir)?;
        let replaced = self.replace_data(draft.close())?;

        // 5. The cluster is restored, so any further problem is only a warning.
        server::write_identity(&config.data_dir, &cluster.group.cluster, self.founder.node);
        let archived = self.tidy_old_folders();

        Ok(Restored {
            cluster: cluster.group.cluster.clone(),
            from: backup.cluster().clone(),
            backup: Contents::of(&base.state),
            records: base.state.records_to_back_up(),
            snapshot_bytes: backup.len(),
            contents: Contents::of(&cluster),
            dropped_validators,
            round: cluster.rounds.settled,
            node: self.founder.node,
            report: views::restore_status(&cluster).unconfirmed,
            warnings: self.warnings,
            archived,
            replaced,
            other_supers,
            silent_supers: Vec::new(),
        })
    }

    /// The commands that follow this super's own state, if no other step reads them as a part of the previous folder.
    fn read_own_log(&mut self) -> Result<FolderContents<Vec<Entry>>, RestoreError> {
        match (self.options.backup, self.options.previous) {
            (None, Previous::Folder(_)) => own_log(&self.config.data_dir, &mut self.warnings),
            _ => Ok(FolderContents { contents: Vec::new(), open_sets: Vec::new() }),
        }
    }

    /// Stores the backup in the draft, and then the `logged` commands.
    fn copy_backup(&mut self, draft: &Draft, backup: &Backup, logged: &[Entry]) -> Result<Base, RestoreError> {
        let failed = |source| draft.write_error(source);
        let last_applied = draft.store.restore_backup(backup, self.options.progress.unwrap_or(&())).map_err(failed)?;
        if let Some(needed) = draft.store.needed_history_limit().map_err(failed)? {
            self.warnings.push(format!(
                "the restored history exceeds history.max_bytes; set at least {needed} in {} before the start, which deletes the surplus",
                self.config.file.display()
            ));
        }

        let mut state = draft.store.load().map_err(failed)?;
        draft.replay(&mut state, logged)?;

        let stored_index = last_applied.applied.map_or(0, |applied| applied.index);
        let last_index = LogIndex(stored_index.max(state.group.applied.0));
        Ok(Base { state, last_index })
    }

    /// Returns the new cluster, and the other supers of the old one.
    fn write_incarnation(
        &self,
        draft: &Draft,
        base: &Base,
        surviving: Option<SurvivingFiles>,
        open_sets: Vec<SetId>,
    ) -> Result<(State, Vec<Super>), RestoreError> {
        let mut cluster = base.state.clone();
        let mut writer = draft.writer(self.config, base.last_index);
        writer.apply(&mut cluster, self.restore_command()?)?;

        let newest = surviving.as_ref().map_or(&base.state, |files| &files.state);
        let other_supers = cluster.other_supers_of(newest);

        let rows_of = |payout: &Payout| {
            let rows = draft.store.all_payout_rows(payout.number);
            rows.map_err(|source| RestoreError::Read { file: self.backup_file(), source })
        };
        cluster.recover_from(&base.state, surviving, self.options.keeps_supers, rows_of, |cluster, operation| {
            writer.apply(cluster, self.recovery_command(operation))
        })?;
        if !open_sets.is_empty() {
            let operation = Operation::Recover(Box::new(Recovery::OpenSets(open_sets)));
            writer.apply(&mut cluster, self.recovery_command(operation))?;
        }

        writer.commit()?;
        Ok((cluster, other_supers))
    }

    fn recovery_command(&self, operation: Operation) -> Command {
        let reason = "applied again after a restore".into();
        Command::Operate(Operate { by: AuthMethod::Socket, reason, now_ms: self.now_ms, operation, author: None })
    }

    fn restore_command(&self) -> Result<Command, RestoreError> {
        let mut genesis = Genesis([0; 16]);
        getrandom::fill(&mut genesis.0).map_err(RestoreError::Random)?;

        let founder = self.founder.clone();
        Ok(Command::Restore(Box::new(Restore { genesis, founder, now_ms: self.now_ms, level: FeatureLevel::NEWEST })))
    }

    /// The file that an error about the backup names.
    fn backup_file(&self) -> PathBuf {
        match self.options.backup {
            Some(file) => file.into(),
            None => self.config.data_dir.join(STATE_FILE),
        }
    }

    /// Makes the draft the state of the data folder. Returns the new path of the folder that it has replaced.
    fn replace_data(&self, mut draft: DraftFiles) -> Result<Option<PathBuf>, RestoreError> {
        let data_dir = &self.config.data_dir;
        if matches!(self.options.previous, Previous::None) {
            for folder in old_folders::candidates(data_dir) {
                old_folders::mark_rejected(&folder)
                    .map_err(|source| RestoreError::Move { folder: data_dir.clone(), source })?;
            }
        }

        let replaced = if self.is_occupied { Some(draft.move_folder_away(data_dir)?) } else { None };
        draft.install(data_dir)?;
        Ok(replaced)
    }

    /// Returns the new path of the old data folder that an earlier restore had left.
    fn tidy_old_folders(&mut self) -> Option<PathBuf> {
        let data_dir = &self.config.data_dir;
        let archived = old_folders::rotate(data_dir).unwrap_or_else(|error| {
            let old = data_dir.with_added_extension("old");
            self.warnings.push(format!("cannot move {}: {error}; move it away before the next restore", old.display()));
            None
        });

        self.warnings.extend(old_folders::take_back_own_files(data_dir).err());
        archived
    }
}
