//! What the readers of pods and containers share during one step of the sampler.

use std::path::Path;

use crate::cgroup::file::Scratch;
use crate::cgroup::hierarchy::Hierarchies;
use crate::series::table::Table;

/// Everything that reading a cgroup needs.
pub(super) struct ReadContext<'a> {
    pub(super) proc_root: &'a Path,
    pub(super) hierarchies: &'a Hierarchies,
    pub(super) scratch: &'a mut Scratch,
    pub(super) table: &'a mut Table,
}
