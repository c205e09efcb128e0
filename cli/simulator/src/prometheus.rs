//! Loads from range queries of Prometheus or a compatible server.

use std::time::Duration;

use jiff::Timestamp as Wall;
use neap_prometheus::{
    Address, Client, Error, HeaderMap, InCluster, Matrix, Query, ServiceAddress, Steps,
    connect_to_url,
};
use neap_units::{MilliValue, Timestamp};

use crate::args::ScenarioArgs;
use crate::load::{MAX_POINTS, Point, Series, SeriesError};

/// Returns the times from `from` to `to`.
pub(crate) fn steps(from: Wall, to: Wall, step: Duration) -> Result<Steps, String> {
    let (first, step) = (
        from.as_millisecond(),
        i64::try_from(step.as_millis()).unwrap_or(i64::MAX),
    );
    if step == 0 {
        return Err("--step: \"0\" is not allowed: it must be at least 1ms".to_owned());
    }
    if to < from {
        return Err(format!(
            "--to: \"{to}\" is not allowed: it must not be before --from"
        ));
    }
    let count = usize::try_from((to.as_millisecond() - first) / step + 1)
        .ok()
        .filter(|count| *count <= MAX_POINTS);
    Ok(Steps {
        first,
        step,
        count: count.ok_or_else(|| SeriesError::TooMany.to_string())?,
    })
}

/// Returns the Service through which `address` can be reached. A URL only may mean one, so that gets no login.
pub(crate) fn service_at(address: &Address, headers: &HeaderMap) -> Option<ServiceAddress> {
    match address {
        Address::Service(service) => Some(service.clone()),
        Address::Url(url) => ServiceAddress::of_url(url).filter(|_| headers.is_empty()),
    }
}

/// Fetches a series, whose points have no value where there is no result. Without an address, it searches the cluster.
pub(crate) async fn fetch(
    args: &ScenarioArgs,
    address: Option<&Address>,
    headers: &HeaderMap,
    query: Query<'_>,
) -> Result<Series, String> {
    let read = async |client: Client| client.read(query, usize::MAX).await;
    let explain = |error: Error| format!("the query {:?} failed: {error}", query.promql);
    let in_cluster = async |service: Option<&ServiceAddress>| {
        let connect = args
            .connect_in_cluster
            .ok_or("Prometheus needs a URL here")?;
        let (kubeconfig, context) = (args.kubeconfig.as_deref(), args.context.as_deref());
        let client = connect(InCluster {
            kubeconfig,
            context,
            service,
            headers,
            steps: query.steps,
        })
        .await?;
        read(client).await.map_err(explain)
    };
    let service = address.and_then(|address| service_at(address, headers));
    let matrix = match address {
        Some(Address::Service(service)) => in_cluster(Some(service)).await?,
        // From this machine, the same name may lead to another cluster's server.
        Some(_) if service.is_some() && args.names_a_cluster() => {
            in_cluster(service.as_ref()).await?
        }
        Some(Address::Url(url)) => {
            let direct = read(connect_to_url(url, headers)?).await;
            match (direct, service) {
                // The address of a trigger mostly works only inside the cluster.
                (Err(error @ Error::Unreachable(_)), Some(service)) => {
                    let found = in_cluster(Some(&service)).await;
                    found.map_err(|cause| format!("{}; in the cluster: {cause}", explain(error)))?
                }
                (result, _) => result.map_err(|error| {
                    format!("{}: {}", url.origin().ascii_serialization(), explain(error))
                })?,
            }
        }
        None => {
            let advice = |cause| {
                format!("{cause}; an address can be given as in --prometheus http://localhost:9090")
            };
            in_cluster(None).await.map_err(advice)?
        }
    };
    only_series(matrix, query)
}

fn only_series(matrix: Matrix, Query { promql, steps, .. }: Query<'_>) -> Result<Series, String> {
    if matrix.len() > 1 {
        return Err(format!(
            "the answer to {promql:?} has {} series; the query must give one, for example with sum()",
            matrix.len()
        ));
    }
    // Another server or a misspelt label would pass for a week without load.
    let values = matrix.into_values().next().ok_or_else(|| format!(
        "the answer to {promql:?} has no series for this time; check the server and the query. If there was no load, give the query in --query, followed by \"or vector(0)\""
    ))?;
    let points = values.into_iter().enumerate().map(|(index, value)| Point {
        at: Timestamp::from_millis(steps.time(index)),
        value: value.map(MilliValue::from_metric_f64),
    });
    Series::new(points.collect()).map_err(|error| format!("the answer to {promql:?}: {error}"))
}

#[cfg(test)]
mod tests {
    use neap_prometheus::Labels;

    use super::*;

    #[test]
    fn an_answer_must_have_one_series() {
        let query = Query::new(
            "up",
            Steps {
                first: 0,
                step: 1000,
                count: 2,
            },
        );
        let series = |pod: &str| {
            (
                Labels::from([("pod".to_owned(), pod.to_owned())]),
                vec![Some(1.0), None],
            )
        };
        let values = |matrix| {
            only_series(matrix, query).map(|series| {
                Vec::from_iter(series.points().iter().map(|point| point.value.is_some()))
            })
        };
        assert!(values(Matrix::new()).unwrap_err().contains("has no series"));
        assert_eq!(values(Matrix::from([series("a")])), Ok(vec![true, false]));
        assert!(
            values(Matrix::from(["a", "b"].map(series)))
                .unwrap_err()
                .contains("has 2 series")
        );
    }
}
