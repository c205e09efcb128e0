//! Limits how many requests are sent twice, so that retries do not multiply the load of pods that fail.

/// Number of new requests that earn one retry.
const REQUESTS_PER_RETRY: u32 = 5;
/// Number of retries that can be saved up: enough for the requests of a few pods that die at once.
const MAX_RETRIES: u32 = 1_000;

/// The budget of one route. It starts full.
#[derive(Debug, Default)]
pub(super) struct RetryBudget {
    /// Number of requests until it is full again.
    debt: u32,
}

impl RetryBudget {
    pub(super) fn count_request(&mut self) {
        self.debt = self.debt.saturating_sub(1);
    }

    /// Returns whether a retry is allowed, and counts it.
    pub(super) fn withdraw(&mut self) -> bool {
        let is_allowed = self.debt.div_ceil(REQUESTS_PER_RETRY) < MAX_RETRIES;
        if is_allowed {
            self.debt += REQUESTS_PER_RETRY;
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_budget_allows_one_retry_in_five_requests() {
        let mut budget = RetryBudget::default();
        assert_eq!((0..2_000).filter(|_| budget.withdraw()).count(), 1_000);
        (0..52).for_each(|_| budget.count_request());
        assert_eq!((0..2_000).filter(|_| budget.withdraw()).count(), 10);
    }
}
