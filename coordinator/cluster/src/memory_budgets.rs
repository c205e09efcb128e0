//! How a coordinator divides the memory limit of its container.

const MIB: usize = 1 << 20;

/// The most that each part may use for all namespaces together, in bytes.
///
/// What tenants can fill takes 75 % of the limit. The rest is for nodes and pods, which have no budget. The
/// histories take up to 14 %, but give way when memory runs short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryBudgets {
    /// ScaledObjects, ScaledJobs, TriggerAuthentications and routes.
    pub objects: SharedBudget,
    /// The values that triggers have from Secrets, ConfigMaps, variables and secret stores.
    pub referenced_values: SharedBudget,
    /// The scrapes of `pod-metric` triggers.
    pub scrapes: usize,
    /// VerticalPodAutoscalers.
    pub vpas: usize,
    /// The history of the decisions of ScaledObjects. HPAs get a quarter more.
    pub decision_history: usize,
    /// The history of values.
    pub value_history: usize,
    /// The history of sizes.
    pub size_history: usize,
}

impl MemoryBudgets {
    /// The budgets of a process without a limit.
    pub const LARGEST: Self = Self::within(usize::MAX);

    /// Divides a limit of this many bytes.
    pub const fn within(limit: usize) -> Self {
        // Each factor is the number of mebibytes at a limit of 1 GiB.
        let part = limit / 1_024;
        Self {
            objects: SharedBudget {
                bytes: 256 * part,
                reserve: 32 * part,
            },
            referenced_values: SharedBudget {
                bytes: 192 * part,
                reserve: 64 * part,
            },
            scrapes: 256 * min(part, 2 * MIB),
            vpas: 64 * min(part, MIB),
            decision_history: 32 * min(part, MIB),
            value_history: 50 * min(part, MIB),
            size_history: 48 * min(part, MIB),
        }
    }
}

impl Default for MemoryBudgets {
    fn default() -> Self {
        Self::LARGEST
    }
}

const fn min(a: usize, b: usize) -> usize {
    if a < b { a } else { b }
}

/// A budget that all namespaces draw from. Nothing is evicted when it is full, so large namespaces must stop earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedBudget {
    /// The whole budget.
    pub bytes: usize,
    /// The last part of it, which is kept for namespaces that use little.
    reserve: usize,
}

impl SharedBudget {
    /// Returns whether a namespace may grow to `own` bytes, beside those of all `others`.
    pub fn has_room(self, own: usize, others: usize) -> bool {
        let free = self.bytes.saturating_sub(own.saturating_add(others));
        // A little is always allowed, even if others have overdrawn the budget.
        free >= self.reserve || own <= (free / 4).max(self.bytes / 1_024)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_budgets_together_fit_into_any_limit() {
        for limit in [64, 256, 1_024, 2_048, 65_536].map(|mebibytes| mebibytes * MIB) {
            let MemoryBudgets {
                objects,
                referenced_values,
                scrapes,
                vpas,
                decision_history,
                value_history,
                size_history,
            } = MemoryBudgets::within(limit);
            assert!(objects.bytes + referenced_values.bytes + scrapes + vpas <= limit / 4 * 3);
            assert!(decision_history / 4 * 5 + value_history + size_history <= limit / 100 * 14);
        }
    }

    #[test]
    fn greedy_namespaces_leave_room_for_smaller_ones() {
        let budget = MemoryBudgets::within(1_024 * MIB).referenced_values;
        assert!(budget.has_room(128 * MIB, 0) && !budget.has_room(129 * MIB, 0));
        assert!(budget.has_room(12 * MIB, 128 * MIB) && !budget.has_room(13 * MIB, 128 * MIB));
        assert!(budget.has_room(100_000, 500 * MIB) && !budget.has_room(MIB, 500 * MIB));
    }
}
