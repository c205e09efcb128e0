//! Replacing a file as a whole.

use std::io;
use std::path::Path;

/// Replaces the content of `file`. If this process is killed meanwhile, the file has either the old or the new content.
pub(crate) fn write_atomically(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = file.with_extension("new");
    std::fs::write(&temporary, bytes)?;
    std::fs::rename(&temporary, file)
}
