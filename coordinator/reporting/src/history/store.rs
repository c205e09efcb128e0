//! Copies the history to a database on this replica's disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use jiff::Timestamp;
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use redb::{Database, Error, ReadableTable, TableDefinition};
use tokio_util::sync::CancellationToken;

use super::decision::DecisionRow;
use super::gaps::Gaps;
use super::memory::{History, TargetChanges};

/// Changes within this time are written in one transaction.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between writes while nothing changes, which save the time of the last report, and between retries after a
/// failure.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
const FILE_NAME: &str = "history.redb";
/// Memory for database pages. All changes are in memory already, so reads need none.
const CACHE_BYTES: usize = 1 << 20;
/// Extension of the files in which earlier versions kept the history.
const OLD_EXTENSION: &str = "changes1";

/// Namespace, name and time in microseconds to the replicas decided on and the decision as JSON.
const CHANGES: TableDefinition<'_, (&str, &str, i64), (i32, &str)> =
    TableDefinition::new("changes");
/// One row: [`Gaps`] as JSON.
const GAPS: TableDefinition<'_, (), &str> = TableDefinition::new("gaps");

/// The history on disk. While the disk cannot be used, the history is kept in memory only.
#[derive(Debug)]
pub struct HistoryStore {
    /// `None` keeps the history in memory only.
    folder: Option<PathBuf>,
    database: Option<Database>,
    /// Whether the last write failed.
    has_failed: bool,
}

impl HistoryStore {
    /// Loads the history in `folder` into memory.
    pub async fn open(folder: Option<PathBuf>, history: &Arc<History>) -> Self {
        let mut store = Self {
            folder,
            database: None,
            has_failed: false,
        };
        store.write(history).await;
        store
    }

    /// Writes changes to disk until `stop` is cancelled, and once more after that.
    pub async fn run(
        mut self,
        history: Arc<History>,
        clock: Arc<dyn Clock>,
        stop: CancellationToken,
    ) {
        loop {
            tokio::select! {
                () = stop.cancelled() => {}
                () = clock.sleep_until(clock.boottime() + IDLE_INTERVAL) => {}
                () = history.changed.notified(), if !self.has_failed => {
                    let batch_end = clock.sleep_until(clock.boottime() + BATCH_INTERVAL);
                    stop.run_until_cancelled(batch_end).await;
                }
            }
            let is_stopping = stop.is_cancelled();
            self.write(&history).await;
            if is_stopping {
                return;
            }
        }
    }

    /// Writes what is not on disk yet. Opens the database first if necessary.
    async fn write(&mut self, history: &Arc<History>) {
        let Some(folder) = self.folder.clone() else {
            drop(history.take_unwritten());
            return;
        };
        let (database, history) = (self.database.take(), history.clone());
        let path = folder.display().to_string();
        let written = tokio::task::spawn_blocking(move || -> Result<Database, Error> {
            let database = match database {
                Some(database) => database,
                None => open_and_load(&folder, &history)?,
            };
            let (targets, gaps) = history.take_unwritten();
            let result = write(&database, &targets, &gaps);
            if result.is_err() {
                history.restore_unwritten(targets.into_iter().map(|(key, _)| key));
            }
            result.map(|()| database)
        });
        match written.await {
            Ok(Ok(database)) => {
                self.database = Some(database);
                self.has_failed = false;
            }
            Ok(Err(error)) => {
                if !self.has_failed {
                    tracing::warn!(folder = path, %error, "cannot write the history of decisions to disk; keeping it in memory and retrying");
                }
                self.has_failed = true;
            }
            // The runtime is shutting down.
            Err(_) => {}
        }
    }
}

/// Opens the database and loads it into memory. A damaged file is renamed and replaced by an empty one.
fn open_and_load(folder: &Path, history: &History) -> Result<Database, Error> {
    fs::create_dir_all(folder)?;
    remove_old_files(folder)?;
    let path = folder.join(FILE_NAME);
    let loaded = load(&path).or_else(|error| {
        if !is_damaged(&error) {
            return Err(error);
        }
        let renamed = path.with_extension("damaged");
        tracing::warn!(file = %path.display(), renamed = %renamed.display(), %error, "the history of decisions is damaged; starting with an empty one");
        fs::rename(&path, renamed)?;
        load(&path)
    });
    let (database, rows, gaps) = loaded?;
    history.load(rows, gaps);
    Ok(database)
}

fn load(path: &Path) -> Result<(Database, Vec<DecisionRow>, Option<Gaps>), Error> {
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create(path)?;
    // A write transaction creates missing tables.
    let transaction = database.begin_write()?;
    let mut rows = Vec::new();
    for row in transaction.open_table(CHANGES)?.iter()? {
        let (id, change) = row?;
        let (namespace, name, at_micros) = id.value();
        let (desired, decision) = change.value();
        rows.push(DecisionRow {
            key: ObjectKey::new(namespace, name),
            at_micros,
            desired,
            decision: decision.to_owned(),
        });
    }
    let gaps = {
        let table = transaction.open_table(GAPS)?;
        let json = table.get(())?;
        json.and_then(|json| serde_json::from_str(json.value()).ok())
    };
    transaction.commit()?;
    Ok((database, rows, gaps))
}

/// Replaces the changes of some targets, and the gaps.
fn write(
    database: &Database,
    targets: &[(ObjectKey, TargetChanges)],
    gaps: &Gaps,
) -> Result<(), Error> {
    let transaction = database.begin_write()?;
    {
        let mut table = transaction.open_table(CHANGES)?;
        for (key, changes) in targets {
            let id = |at_micros| (&*key.namespace, &*key.name, at_micros);
            // Rows of changes that are still in the history stay. All other rows of the target are deleted.
            let mut missing = changes.clone();
            table.retain_in(id(i64::MIN)..=id(i64::MAX), |(_, _, at_micros), _| {
                let at = Timestamp::from_microsecond(at_micros).unwrap_or_default();
                missing.remove(&at).is_some()
            })?;
            for (at, change) in &missing {
                table.insert(
                    id(at.as_microsecond()),
                    (change.desired, change.json().as_str()),
                )?;
            }
        }
        let gaps = serde_json::to_string(gaps).map_err(io::Error::other)?;
        transaction.open_table(GAPS)?.insert((), gaps.as_str())?;
    }
    transaction.commit()?;
    Ok(())
}

/// Whether an error means that the content of the file is wrong, and not that the disk cannot be used.
fn is_damaged(error: &Error) -> bool {
    match error {
        Error::Corrupted(_) | Error::UpgradeRequired(_) | Error::TableTypeMismatch { .. } => true,
        Error::Io(error) => matches!(
            error.kind(),
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
        ),
        _ => false,
    }
}

fn remove_old_files(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|name| name == OLD_EXTENSION) {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "store_test.rs"]
mod tests;
