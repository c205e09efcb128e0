//! The label `scaler` of KEDA's metrics.

/// Returns the name that KEDA gives to a trigger without `name`: `kubernetes-workload` becomes
/// `kubernetesWorkloadScaler`.
pub(crate) fn scaler_name(kind: &str) -> String {
    let mut name = String::with_capacity(kind.len() + 6);
    let mut upper = false;
    for c in kind.chars() {
        match (c, upper) {
            ('-', _) => upper = true,
            (c, true) => {
                name.extend(c.to_uppercase());
                upper = false;
            }
            (c, false) => name.push(c),
        }
    }
    name + "Scaler"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnamed_triggers_have_the_scaler_name_that_keda_uses() {
        assert_eq!(scaler_name("cron"), "cronScaler");
        assert_eq!(
            scaler_name("kubernetes-workload"),
            "kubernetesWorkloadScaler"
        );
    }
}
