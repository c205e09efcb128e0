//! Amounts of CPU in millicores, and of memory in bytes.

use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

/// What can be resized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// In millicores.
    Cpu,
    /// In bytes.
    Memory,
}

impl Resource {
    /// Both resources.
    pub const ALL: [Self; 2] = [Self::Cpu, Self::Memory];

    /// Returns the key in a container's `resources`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Memory => "memory",
        }
    }

    /// Returns `amount` as an exact Kubernetes quantity.
    pub fn quantity(self, amount: u64) -> String {
        let (units, base): (&[(u64, &str)], _) = match self {
            Self::Cpu => (&[(1000, "")], "m"),
            Self::Memory => (&[(1 << 30, "Gi"), (1 << 20, "Mi"), (1 << 10, "Ki")], ""),
        };
        match units.iter().find(|(unit, _)| amount.is_multiple_of(*unit)) {
            _ if amount == 0 => "0".to_owned(),
            Some((unit, suffix)) => format!("{}{suffix}", amount / unit),
            None => format!("{amount}{base}"),
        }
    }

    /// Rounds memory up to whole MiB, which people can read.
    pub fn round_up(self, amount: u64) -> u64 {
        match self {
            Self::Cpu => amount,
            Self::Memory => amount.checked_next_multiple_of(1 << 20).unwrap_or(amount),
        }
    }
}

/// One value for each [`Resource`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct PerResource<T> {
    /// That of CPU.
    pub cpu: T,
    /// That of memory.
    pub memory: T,
}

impl<T> PerResource<T> {
    /// Calls `value` for each resource.
    pub fn from_fn(mut value: impl FnMut(Resource) -> T) -> Self {
        Self {
            cpu: value(Resource::Cpu),
            memory: value(Resource::Memory),
        }
    }
}

impl<T> Index<Resource> for PerResource<T> {
    type Output = T;

    fn index(&self, resource: Resource) -> &T {
        match resource {
            Resource::Cpu => &self.cpu,
            Resource::Memory => &self.memory,
        }
    }
}

impl<T> IndexMut<Resource> for PerResource<T> {
    fn index_mut(&mut self, resource: Resource) -> &mut T {
        match resource {
            Resource::Cpu => &mut self.cpu,
            Resource::Memory => &mut self.memory,
        }
    }
}

/// A container's request and limit for one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Requirements {
    /// `None` if not set.
    pub request: Option<u64>,
    /// `None` if not set.
    pub limit: Option<u64>,
}

/// What a container should request of one resource, as the VPA defines it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recommendation {
    /// A smaller request is very likely too small.
    pub lower_bound: u64,
    /// The recommended request.
    pub target: u64,
    /// A larger request is very likely wasted.
    pub upper_bound: u64,
}
