//! Tests of the answers to admission requests.

use neap_fakes::ApiServer;
use neap_kube_access::{KubeReader, Watched};
use neap_units::clock::SystemClock;

use super::*;

fn scaled_object(name: &str, trigger: &str) -> Value {
    json!({
        "kind": "ScaledObject",
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"scaleTargetRef": {"name": "web"}, "minReplicaCount": 1, "triggers": [{"type": trigger, "metadata": {}}]},
    })
}

/// Reviews an object in a namespace where the ScaledObject `first` scales a Deployment without requests.
async fn review(object: &Value, old: Option<&Value>) -> Value {
    review_after(|_| {}, object, old).await
}

async fn review_after(
    prepare: impl FnOnce(&mut Reviewer),
    object: &Value,
    old: Option<&Value>,
) -> Value {
    let (server, client) = ApiServer::new();
    let container = json!({"name": "app", "readinessProbe": {"initialDelaySeconds": 20}});
    let metadata = json!({"annotations": {"neap.dev/metrics-loopback-ports": "9090"}});
    let deployment =
        json!({"spec": {"template": {"metadata": metadata, "spec": {"containers": [container]}}}});
    server.get("/apis/apps/v1/namespaces/shop/deployments/web", deployment);
    server.get(
        "/api/v1/namespaces/shop/limitranges",
        json!({"metadata": {}, "items": []}),
    );
    let resource = |name| json!({"name": name, "singularName": "", "kind": "Deployment", "namespaced": true, "verbs": []});
    let resources = ["deployments", "deployments/scale"].map(resource);
    server.get(
        "/apis/apps/v1",
        json!({"groupVersion": "apps/v1", "resources": resources}),
    );
    let mut reviewer = Reviewer {
        discovery: Discovery::new(client.clone(), Arc::new(SystemClock)),
        api: ApiClient::new(client.clone(), Arc::new(SystemClock), "neap-0", AnyReplica),
        cache: Arc::new(ClusterCache::new()),
        scaled_jobs: watch::channel(ScaledJobs::new()).1,
        budget: ObjectBudget::DEFAULT,
        has_interceptors: true,
        cluster_object_namespace: "neap".into(),
        config: Arc::new(KubeReader::new(client)),
        metrics: Arc::default(),
    };
    reviewer
        .cache
        .apply_scaled_object(serde_json::from_value(scaled_object("first", "cron")).unwrap());
    reviewer
        .cache
        .set_keda_presence(neap_cluster::KedaPresence::Absent);
    prepare(&mut reviewer);
    let mut review = json!({"request": {"uid": "7", "kind": {"kind": object["kind"]}, "object": object, "oldObject": old}});
    for field in ["namespace", "name"] {
        review["request"][field] = object["metadata"][field].as_str().unwrap_or("").into();
    }
    reviewer
        .review(serde_json::from_str(&review.to_string()).unwrap())
        .await["response"]
        .take()
}

#[tokio::test]
async fn a_new_adopted_hpa_gets_a_warning_that_names_its_unknown_field() {
    let rules = json!({"selectPolicy": "Disabled"});
    let hpa = json!({
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"annotations": {"neap.dev/adopt": "scaleUp=Max,scaleDown=Max"}},
        "spec": {"maxReplicas": 9, "new": 1, "behavior": {"scaleUp": rules, "scaleDown": rules}},
    });
    assert_eq!(
        review(&hpa, None).await["warnings"][0],
        "spec.new is not allowed with the annotation neap.dev/adopt: Neap does not know this field; remove one of the two, or upgrade Neap"
    );
}

#[tokio::test]
async fn without_interceptors_any_route_is_admitted_with_the_value_that_starts_them() {
    for kind in ["HTTPScaledObject", "InterceptorRoute"] {
        let route =
            json!({"kind": kind, "metadata": {"namespace": "shop", "name": "web"}, "spec": {}});
        let response =
            review_after(|reviewer| reviewer.has_interceptors = false, &route, None).await;
        assert_eq!(response["allowed"], true);
        let warning = response["warnings"][0].as_str().unwrap();
        assert!(
            warning.contains("set interceptor.enabled=true"),
            "{warning}"
        );
    }
}

#[tokio::test]
async fn only_a_new_route_with_an_error_is_refused_as_invalid() {
    let valid = json!({
        "kind": "InterceptorRoute",
        "metadata": {"namespace": "shop", "name": "web"},
        "spec": {"target": {"service": "web", "port": 80}, "scalingMetric": {"concurrency": {"targetValue": 2}}},
    });
    let mut invalid = valid.clone();
    invalid["spec"]["target"]["portName"] = json!("http");
    let second = scaled_object("second", "cron");
    for (object, old, code, reason) in [
        (&invalid, None, 422, "Invalid"),
        (&invalid, Some(&valid), 403, "Forbidden"),
        (&second, None, 403, "Forbidden"),
    ] {
        let response = review(object, old).await;
        assert_eq!(response["status"]["code"], code, "{response}");
        assert_eq!(response["status"]["reason"], reason);
    }
}

#[tokio::test]
async fn refusals_have_the_messages_of_keda() {
    let identity = json!({"podIdentity": {"provider": "azure-workload", "identityId": ""}});
    let job = json!({"jobTargetRef": {"template": {}}, "triggers": []});
    let scheduled = |timezone, min| {
        let periods = json!([{"start": "0 8 * * *", "end": "0 9 * * *", "timezone": timezone, "minReplicaCount": min}]);
        let mut object = scaled_object("first", "cron");
        object["metadata"]["annotations"][neap_api::annotations::REPLICA_SCHEDULE.key] =
            periods.to_string().into();
        object
    };
    let targeting = |field: &str, value| {
        let mut object = scaled_object("first", "cron");
        object["spec"]["scaleTargetRef"][field] = json!(value);
        object
    };
    for (object, expected) in [
        (
            targeting("kind", "Deploymnet"),
            "kind = Deploymnet; allowed: Deployment",
        ),
        (
            targeting("apiVersion", "apps/v1/deployments"),
            "apiVersion = apps/v1/deployments",
        ),
        (
            json!({"kind": "InterceptorRoute", "metadata": {"namespace": "shop", "name": "web"},
                "spec": {"target": {"service": "web", "port": 80800}, "scalingMetric": {"concurrency": {}}}}),
            "spec.target.port: 80800 is not allowed: it must be 1 to 65535",
        ),
        (scheduled("Mars/Olympus", 1), "timezone"),
        (scheduled("UTC", 101), "allowed: 0 to 100"),
        (
            scaled_object("second", "cron"),
            "is already managed by the ScaledObject 'first'",
        ),
        (
            scaled_object("first", "cpu"),
            "the container app doesn't have the cpu request defined",
        ),
        (
            json!({"kind": "ScaledJob", "metadata": {}, "spec": job}),
            "triggers is empty",
        ),
        (
            json!({"kind": "ClusterTriggerAuthentication", "metadata": {}, "spec": identity}),
            "identityId",
        ),
        (
            json!({"kind": "TriggerAuthentication", "metadata": {}, "spec": {"later": "a"}}),
            "does not know the field (spec.later",
        ),
        (
            json!({"kind": "CloudEventSource", "metadata": {}, "spec": {"destination": {},
                "eventSubscription": {"includedEventTypes": [], "excludedEventTypes": []}}}),
            "included types and excluded types at the same time",
        ),
    ] {
        let response = review(&object, None).await;
        assert_eq!(response["allowed"], false, "{object}");
        assert!(
            response["status"]["message"].to_string().contains(expected),
            "{response}"
        );
    }
}

#[tokio::test]
async fn a_setting_without_effect_is_admitted_with_a_warning() {
    let mut object = scaled_object("first", "cron");
    object["spec"]["cooldownPeriod"] = json!(5);
    let response = review(&object, None).await;
    assert_eq!(
        (&response["uid"], &response["allowed"]),
        (&json!("7"), &json!(true))
    );
    assert!(
        response["warnings"][0]
            .to_string()
            .contains("cooldownPeriod has no effect"),
        "{response}"
    );
}

#[tokio::test]
async fn the_warnings_of_lint_are_returned_and_refuse_nothing() {
    let mut object = scaled_object("first", "redis");
    object["metadata"]["annotations"] = json!({"neap.dev/max-wait": "10s"});
    object["spec"]["minReplicaCount"] = json!(0);
    object["spec"]["jobTargetRef"] = json!({"template": {}});
    object["spec"]["triggers"][0]["metadata"] = json!({"listname": "jobs"});
    for (kind, of_goal) in [
        ("ScaledObject", "its probes begin after 20s"),
        ("ScaledJob", "no effect on a ScaledJob"),
    ] {
        object["kind"] = json!(kind);
        let response = review(&object, None).await;
        assert_eq!(response["allowed"], true, "{response}");
        let expected = [of_goal, "did you mean listName?", "does not work without"];
        let warnings = response["warnings"].as_array().unwrap();
        assert_eq!(warnings.len(), expected.len(), "{response}");
        for (warning, text) in warnings.iter().zip(expected) {
            assert!(warning.to_string().contains(text), "{response}");
        }
    }
}

#[tokio::test]
async fn an_authentication_is_missing_once_those_of_its_namespace_are_known() {
    use neap_cluster::ObjectKind::TriggerAuthentications;

    let mut object = scaled_object("first", "external");
    object["spec"]["triggers"][0]["authenticationRef"] = json!({"name": "login"});
    for (is_synced, namespace, count) in [(false, "bank", 0), (true, "bank", 1), (true, "shop", 0)]
    {
        let login = json!({"metadata": {"namespace": namespace, "name": "login"}, "spec": {}});
        let prepare = |reviewer: &mut Reviewer| {
            let cache = &reviewer.cache;
            cache.apply_authentication(serde_json::from_value(login).unwrap());
            if is_synced {
                cache.mark_synced(TriggerAuthentications);
            }
        };
        let response = review_after(prepare, &object, None).await;
        assert_eq!(
            response["warnings"].as_array().unwrap().len(),
            count,
            "{response}"
        );
    }
}

#[tokio::test]
async fn a_host_that_shared_credentials_will_not_reach_gets_a_warning() {
    let mut object = scaled_object("first", "redis");
    let trigger = &mut object["spec"]["triggers"][0];
    trigger["metadata"] = json!({"address": "redis.shop:6379", "listName": "jobs"});
    trigger["authenticationRef"] = json!({"kind": "ClusterTriggerAuthentication", "name": "login"});
    let remedy = r#"neap.dev/allowed-hosts: "other:1, redis.shop:6379""#;
    for (hosts, parameter, is_refused) in [
        ("other:1", "password", true),
        ("other:1", "address", false),
        ("redis.shop:6379", "password", false),
        ("*", "password", false),
    ] {
        let login = json!({"metadata": {"name": "login", "annotations": {"neap.dev/allowed-hosts": hosts}},
            "spec": {"secretTargetRef": [{"parameter": parameter, "name": "a", "key": "a"}]}});
        let prepare = |reviewer: &mut Reviewer| {
            let login = serde_json::from_value(login).unwrap();
            reviewer.cache.apply_cluster_authentication(login);
        };
        let response = review_after(prepare, &object, None).await;
        let mut warnings = response["warnings"].as_array().unwrap().iter();
        let has_remedy = warnings.any(|warning| warning.as_str().unwrap().ends_with(remedy));
        assert_eq!(has_remedy, is_refused, "{response}");
    }
}

/// Lets the namespace `shop` have `count` ScaledObjects and as many ScaledJobs, among them `web-1`.
fn fill(reviewer: &mut Reviewer, count: usize) {
    let key = |number| ObjectKey::new("shop", format!("web-{number}"));
    for number in 1..count {
        reviewer.cache.apply_decode_error(&key(number), "a typo");
    }
    let (object, error) = (ScaledJob::default(), None);
    let job = Arc::new(Watched { object, error });
    let jobs = (0..count).map(|number| (key(number), job.clone()));
    reviewer.scaled_jobs = watch::channel(jobs.collect()).1;
}

#[tokio::test]
async fn only_one_more_object_is_refused_beyond_the_default_budgets() {
    let triggers = json!([{"type": "external", "metadata": {}}]);
    let spec = json!({"scaleTargetRef": {"name": "other"}, "jobTargetRef": {"template": {}}, "triggers": triggers});
    for (kind, limit, value) in [
        ("ScaledObject", 5_000, "scaledObjects"),
        ("ScaledJob", 2_000, "scaledJobs"),
    ] {
        let answer = async |count, namespace: &str, name: &str, is_update: bool| {
            let object = json!({"kind": kind, "metadata": {"namespace": namespace, "name": name}, "spec": spec});
            let old = is_update.then_some(&object);
            let answer = review_after(|reviewer| fill(reviewer, count), &object, old).await;
            json!([answer["status"]["message"], answer["warnings"]])
        };
        let budget =
            format!("the namespace's budget of {limit} {kind}s (chart value budgets.{value})");
        let admitted = json!([null, []]);
        let refused = json!([
            format!("another {kind} is not allowed: it exceeds {budget}"),
            []
        ]);
        let warning = format!(
            "the {kind}s exceed {budget}: they keep working, but there is no room for more"
        );
        let warned = json!([null, [warning]]);
        assert_eq!(answer(limit - 1, "shop", "new", false).await, admitted);
        assert_eq!(answer(limit, "shop", "new", false).await, refused);
        assert_eq!(answer(limit, "bank", "new", false).await, admitted);
        assert_eq!(answer(limit, "shop", "web-1", true).await, admitted);
        assert_eq!(answer(limit + 1, "shop", "web-1", true).await, warned);
        assert_eq!(answer(limit + 1, "shop", "web-1", false).await, warned);
    }
}

/// Returns an object with a `prometheus` trigger for each threshold.
fn with_thresholds(name: &str, thresholds: &[&str]) -> Value {
    let triggers = thresholds.iter().map(|threshold| {
        let metadata = json!({"serverAddress": "http://metrics.shop", "query": "sum(up)", "threshold": threshold});
        json!({"type": "prometheus", "metadata": metadata})
    });
    let mut object = scaled_object(name, "prometheus");
    object["spec"]["triggers"] = triggers.collect();
    object
}

#[tokio::test]
async fn an_unusable_or_missing_target_is_refused_unless_it_is_stored() {
    let field = "spec.triggers[0].metadata.threshold";
    for value in ["0", "-5", "0.0001", "many"] {
        let response = review(&with_thresholds("first", &[value]), None).await;
        let expected = format!("{field} = {value}; allowed: a number of at least 0.001");
        let message = response["status"]["message"].to_string();
        assert!(message.contains(&expected), "{response}");
    }
    let missing = with_thresholds("first", &[""]);
    assert_eq!(
        review(&missing, None).await["status"]["message"],
        format!(
            "prometheus cannot scale without a target value ({field} = \"\"; allowed: a number of at least 0.001)"
        )
    );
    let mut updated = missing.clone();
    updated["spec"]["maxReplicaCount"] = json!(7);
    let response = review(&updated, Some(&missing)).await;
    assert_eq!(response["allowed"], true, "{response}");
    let expected = format!(
        "{field}: it is missing, and prometheus does not work without a target value; set threshold to a value above 0"
    );
    assert!(
        response["warnings"].to_string().contains(&expected),
        "{response}"
    );
}

#[tokio::test]
async fn an_unusable_target_is_a_warning_beside_a_good_trigger_or_in_a_pause() {
    let mut paused = with_thresholds("first", &["many"]);
    paused["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused-replicas": "2"});
    for object in [with_thresholds("first", &["5", "many"]), paused] {
        let response = review(&object, None).await;
        assert_eq!(response["allowed"], true, "{response}");
        let warnings = response["warnings"].to_string();
        assert!(warnings.contains("threshold = many"), "{response}");
    }
}

#[tokio::test]
async fn a_pause_ends_only_with_a_usable_target() {
    let mut paused = with_thresholds("first", &["0"]);
    paused["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": "true"});
    for (threshold, is_allowed) in [("0", false), ("5", true)] {
        let response = review(&with_thresholds("first", &[threshold]), Some(&paused)).await;
        assert_eq!(response["allowed"], is_allowed, "{response}");
    }
}

fn scaled_job(trigger: &Value) -> Value {
    json!({"kind": "ScaledJob", "metadata": {}, "spec": {"jobTargetRef": {"template": {}}, "triggers": [trigger]}})
}

fn query_with_threshold(threshold: &str) -> Value {
    with_thresholds("first", &[threshold])["spec"]["triggers"][0].take()
}

#[tokio::test]
async fn a_trigger_that_cannot_start_jobs_is_refused_unless_stored_paused_or_beside_a_good_one() {
    let mut with_metric_type = query_with_threshold("5");
    with_metric_type["metricType"] = json!("Value");
    let route = json!({"type": "external-push", "metadata": {"httpScaledObject": "web"}});
    for (trigger, field, value) in [
        (query_with_threshold(""), "metadata.threshold", "\"\""),
        (query_with_threshold("0"), "metadata.threshold", "0"),
        (with_metric_type, "metricType", "Value"),
        (route, "type", "external-push"),
    ] {
        let (job, field) = (scaled_job(&trigger), format!("spec.triggers[0].{field}"));
        let [mut edited, mut paused, mut with_good] = std::array::from_fn(|_| job.clone());
        edited["spec"]["maxReplicaCount"] = json!(7);
        paused["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": "true"});
        with_good["spec"]["triggers"] = json!([trigger, query_with_threshold("5")]);
        for old in [None, Some(&paused), Some(&with_good)] {
            let response = review(&job, old).await;
            let message = response["status"]["message"].as_str().unwrap();
            assert!(
                message.contains(&format!("{field} = {value}; allowed: ")),
                "{message}"
            );
        }
        for (object, old) in [(edited, Some(&job)), (paused, None), (with_good, None)] {
            let response = review(&object, old).await;
            assert_eq!(response["allowed"], true, "{response}");
            assert!(
                response["warnings"].to_string().contains(&field),
                "{response}"
            );
        }
    }
}

#[tokio::test]
async fn a_minimum_or_a_negative_deduction_needs_only_a_trigger_that_can_be_built() {
    let custom = json!({"strategy": "custom", "customScalingQueueLengthDeduction": -1, "customScalingRunningJobPercentage": "1"});
    for (field, value) in [("minReplicaCount", json!(1)), ("scalingStrategy", custom)] {
        for (threshold, is_allowed) in [("0", true), ("", false), ("many", false)] {
            let mut job = scaled_job(&query_with_threshold(threshold));
            job["spec"][field] = value.clone();
            assert_eq!(review(&job, None).await["allowed"], is_allowed, "{job}");
        }
    }
}

#[test]
fn only_the_target_that_a_trigger_uses_is_checked() {
    let group = |lag: &str, pending: &str| json!({"consumerGroup": "mail", "lagCount": lag, "pendingEntriesCount": pending});
    let solace = json!({"messageCountTarget": "0", "messageSpoolUsageTarget": "20"});
    for (trigger, metadata, count) in [
        ("rabbitmq", json!({"queueLength": "0"}), 0),
        ("rabbitmq", json!({"mode": "Unknown", "value": "0"}), 0),
        ("redis-streams", group("0", ""), 0),
        ("redis-streams", group("5", "0"), 0),
        ("redis-streams", group("0", "0"), 1),
        ("solace-event-queue", solace, 0),
        ("memory", json!({"value": "0.5Gi"}), 0),
        ("memory", json!({"value": "0Gi"}), 1),
    ] {
        let mut object = scaled_object("first", trigger);
        object["spec"]["triggers"][0]["metadata"] = metadata;
        let refusals = engine_refusals(&serde_json::from_value(object.clone()).unwrap());
        assert_eq!(refusals.len(), count, "{object}");
    }
}

#[tokio::test]
async fn an_invalid_object_can_be_paused_and_relabelled() {
    let mut with_goal = with_thresholds("first", &["5"; 17]);
    with_goal["metadata"]["annotations"] = json!({"neap.dev/max-wait": "10s"});
    let job = json!({"jobTargetRef": {"template": {}}, "triggers": []});
    for (old, fault) in [
        (with_goal, "at most 16 triggers"),
        (scaled_object("second", "cron"), "is already managed"),
        (
            json!({"kind": "ScaledJob", "metadata": {}, "spec": job}),
            "triggers is empty",
        ),
    ] {
        let mut object = old.clone();
        object["metadata"]["annotations"]["autoscaling.keda.sh/paused"] = json!("true");
        object["metadata"]["labels"] = json!({"team": "shop"});
        assert_eq!(review(&object, None).await["allowed"], false, "{fault}");
        let response = review(&object, Some(&old)).await;
        assert_eq!(response["allowed"], true, "{response}");
        assert!(
            response["warnings"].to_string().contains(fault),
            "{response}"
        );
    }
}

#[tokio::test]
async fn an_update_is_refused_only_for_the_faults_that_it_adds() {
    // The object `second` also violates a rule of KEDA, which must not hide a new fault.
    for name in ["first", "second"] {
        let old = with_thresholds(name, &["-5", "0"]);
        for (thresholds, is_allowed) in [
            (["7", "0"], true),
            (["0", "-5"], true),
            (["0", "0"], false),
            (["-5", "-1"], false),
        ] {
            let response = review(&with_thresholds(name, &thresholds), Some(&old)).await;
            assert_eq!(
                response["allowed"], is_allowed,
                "{thresholds:?}: {response}"
            );
        }
    }
}

#[tokio::test]
async fn an_update_that_keeps_a_fault_reads_its_workload_once() {
    let path = "/apis/apps/v1/namespaces/shop/deployments/web";
    let (server, client) = ApiServer::new();
    let pod = json!({"containers": [{"name": "app"}]});
    server.get(path, json!({"spec": {"template": {"spec": pod}}}));
    let api = ApiClient::new(client, Arc::new(SystemClock), "neap-0", AnyReplica);
    let object = scaled_object("first", "cpu");
    let answer = review_after(|reviewer| reviewer.api = api, &object, Some(&object));
    let response = Box::pin(answer).await;
    assert_eq!(response["allowed"], true, "{response}");
    let warnings = response["warnings"].to_string();
    assert!(warnings.contains("container app"), "{warnings}");
    assert_eq!(server.count(path), 1);
}

#[tokio::test]
async fn an_object_that_was_too_large_can_be_relabelled() {
    let small = scaled_object("first", "cron");
    let mut large = small.clone();
    large["spec"]["triggers"][0]["metadata"]["start"] = json!("0".repeat(1 << 20));
    let mut object = large.clone();
    object["metadata"]["labels"] = json!({"team": "shop"});
    assert_eq!(review(&object, Some(&large)).await["allowed"], true);
    assert_eq!(review(&object, Some(&small)).await["allowed"], false);
}

#[tokio::test]
async fn an_invalid_object_can_lose_its_finalizer() {
    let object = scaled_object("second", "cron");
    let mut old = object.clone();
    old["metadata"]["finalizers"] = json!(["finalizer.keda.sh"]);
    assert_eq!(review(&object, Some(&old)).await["allowed"], true);
}

/// Returns the warnings about permissions for an object that has to be admitted. `missing` has chart values.
async fn needs_of(object: &Value, missing: &[&str]) -> Vec<String> {
    let missing: Vec<permissions::Permission> =
        missing.iter().map(|name| name.parse().unwrap()).collect();
    let cache = Arc::new(ClusterCache::new().with_missing_permissions(&missing));
    needs_in(&review_after(|reviewer| reviewer.cache = cache, object, None).await)
}

fn needs_in(response: &Value) -> Vec<String> {
    assert_eq!(response["allowed"], true, "{response}");
    let warnings = response["warnings"].as_array().unwrap().iter();
    warnings
        .filter_map(|warning| warning.as_str()?.strip_suffix(" in Neap's chart"))
        .map(str::to_owned)
        .collect()
}

#[tokio::test]
async fn an_object_that_needs_a_permission_is_admitted_with_the_value_that_grants_it() {
    let mut scale_in = scaled_object("web", "redis");
    scale_in["metadata"]["annotations"] = json!({"neap.dev/scale-in": "idle-only"});
    let route = json!({
        "kind": "InterceptorRoute",
        "metadata": {"namespace": "shop", "name": "web", "annotations": {"neap.dev/bypass-when-warm": "true"}},
        "spec": {"target": {"service": "web", "port": 80}, "scalingMetric": {"concurrency": {"targetValue": 2}}},
    });
    let with_trigger = |kind, metadata| {
        let mut object = scaled_object("web", kind);
        object["spec"]["triggers"][0]["metadata"] = metadata;
        object
    };
    let missing = ["agent.profile", "interceptor.bypass", "rbac.takeOver"];
    for (object, expected) in [
        (
            with_trigger(
                "node-accept-queue",
                json!({"port": "80", "metric": "saturation", "value": "0.5"}),
            ),
            "node-accept-queue with the metric saturation needs agent.profile=full",
        ),
        (
            with_trigger(
                "pod-metric",
                json!({"port": "9100", "query": "sum(busy)", "threshold": "8"}),
            ),
            "neap.dev/metrics-loopback-ports needs agent.profile=full",
        ),
        (
            scale_in,
            "neap.dev/scale-in without a pod-metric trigger needs agent.profile=full",
        ),
        (
            route,
            "neap.dev/bypass-when-warm needs interceptor.bypass=true,agent.profile=full",
        ),
    ] {
        assert_eq!(needs_of(&object, &missing).await, [expected]);
        assert_eq!(needs_of(&object, &[]).await, [""; 0]);
    }
    let backlog = with_trigger("node-accept-queue", json!({"port": "80", "value": "5"}));
    for object in [scaled_object("web", "redis"), backlog] {
        assert_eq!(needs_of(&object, &missing).await, [""; 0]);
    }
}

#[tokio::test]
async fn a_scaled_job_is_admitted_with_the_value_that_turns_jobs_on() {
    let pod = json!({"containers": [{"name": "app", "image": "app"}]});
    let job = json!({"kind": "ScaledJob", "metadata": {"namespace": "shop", "name": "mail"},
        "spec": {"jobTargetRef": {"template": {"spec": pod}}, "triggers": [{"type": "redis", "metadata": {}}]}});
    assert_eq!(
        needs_of(&job, &["scaledJobs.enabled"]).await,
        ["a ScaledJob needs scaledJobs.enabled=true"]
    );
    assert_eq!(needs_of(&job, &["agent.profile"]).await, [""; 0]);
}

#[tokio::test]
async fn a_transfer_of_ownership_needs_a_permission_only_while_the_hpa_exists() {
    let mut object = scaled_object("web", "redis");
    object["metadata"]["annotations"] =
        json!({"scaledobject.keda.sh/transfer-hpa-ownership": "true"});
    object["spec"]["advanced"] = json!({"horizontalPodAutoscalerConfig": {"name": "old"}});
    assert_eq!(needs_of(&object, &["rbac.takeOver"]).await, [""; 0]);

    let cache = ClusterCache::new().with_missing_permissions(&[permissions::Permission::TakeOver]);
    cache.apply_hpa(neap_cluster::HpaInfo {
        namespace: "shop".into(),
        name: "old".into(),
        uid: "1".into(),
        resource_version: "1".into(),
        target: (&TargetRef::new("shop", "apps/v1", "Deployment", "web")).into(),
        scaled_object: None,
        companion: None,
        ownership_ignored: false,
        handed_back: false,
        external_metrics_active: false,
        deleting: false,
        plain: None,
        scaling: neap_cluster::HorizontalScaling::default(),
    });
    let cache = Arc::new(cache);
    let response = review_after(|reviewer| reviewer.cache = cache, &object, None).await;
    assert_eq!(
        needs_in(&response),
        ["taking the workload over from its HPA needs rbac.takeOver=true"]
    );
}

/// Like [`needs_of`], with a fake API server that denies one resource, and answers with this status code.
async fn needs_without(
    resource: &'static str,
    code: u16,
    object: &Value,
    old: Option<&Value>,
) -> Vec<String> {
    let (server, client) = ApiServer::new();
    server.handle(
        axum::http::Method::POST,
        access::ACCESS_REVIEWS,
        move |sent| {
            let allowed = sent.body["spec"]["resourceAttributes"]["resource"] != resource;
            (code, vec![], json!({"status": {"allowed": allowed}}))
        },
    );
    let api = ApiClient::new(client, Arc::new(SystemClock), "neap-0", AnyReplica);
    needs_in(&Box::pin(review_after(|reviewer| reviewer.api = api, object, old)).await)
}

#[tokio::test(start_paused = true)]
async fn access_that_the_api_server_denies_names_the_chart_value() {
    let authentication = |spec: Value| json!({"kind": "TriggerAuthentication", "metadata": {"namespace": "shop", "name": "db"}, "spec": spec});
    let secrets: Vec<_> = (0..20)
        .map(|n| json!({"parameter": format!("p{n}"), "name": format!("db{n}"), "key": "k"}))
        .collect();
    let secrets = json!({"secretTargetRef": secrets});
    let key = json!({"valueFrom": {"secretKeyRef": {"name": "gcp", "key": "k"}}});
    let store = json!({"gcpSecretManager": {"secrets": [], "credentials": {"clientSecret": key}}});
    let token = json!({"boundServiceAccountToken": [{"parameter": "token", "serviceAccountName": "reader"}]});
    let of_cluster =
        json!({"kind": "ClusterTriggerAuthentication", "metadata": {"name": "db"}, "spec": store});
    let scaled = scaled_object("first", "cron");
    assert_eq!(
        needs_without("deployments", 201, &scaled, Some(&scaled)).await,
        [""; 0]
    );
    for (object, resource, value, count) in [
        (scaled, "deployments", "rbac.scaleKinds", 1),
        (authentication(secrets), "secrets", "rbac.secrets", 3),
        (authentication(store), "secrets", "rbac.secrets", 1),
        (of_cluster, "secrets", "rbac.secrets", 1),
        (
            authentication(token),
            "serviceaccounts",
            "authentication.boundTokens",
            1,
        ),
    ] {
        let needs = needs_without(resource, 201, &object, None).await;
        assert_eq!(needs.len(), count, "{object}");
        assert!(needs[0].contains(value), "{needs:?}");
        assert_eq!(needs_without("pods", 201, &object, None).await, [""; 0]);
        assert_eq!(needs_without(resource, 500, &object, None).await, [""; 0]);
    }
}
