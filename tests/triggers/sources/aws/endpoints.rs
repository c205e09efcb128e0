//! Which hosts get the requests for AWS, and how often. The proxy leads all of them to the fakes.

use serde_json::json;

use super::secrets;
use crate::common::stores::fails;
use crate::support::{Answer, Trigger, World};

const FIPS: (&str, &str) = ("AWS_USE_FIPS_ENDPOINT", "true");
const DUAL_STACK: (&str, &str) = ("AWS_USE_DUALSTACK_ENDPOINT", "TRUE");
const ALL: (&str, &str) = ("AWS_ENDPOINT_URL", "https://sts-and-all.example.com");

/// Each host with `sqs` in its name has a queue with 7 messages.
async fn world_with(variables: &[(&'static str, &str)]) -> World {
    let mut world = World::start().await;
    world.variables.extend(
        variables
            .iter()
            .map(|(name, value)| (*name, (*value).into())),
    );
    let queue = r#"{"Attributes": {"ApproximateNumberOfMessages": "7"}}"#;
    world.fakes.replace("sqs", Answer::ok(queue));
    world
}

fn queue(world: &World, region: &str) -> Trigger {
    let fields =
        json!({"queueURL": "q", "scaleOnInFlight": false, "awsRegion": region, "@provider": "aws"});
    world.trigger("aws-sqs-queue", fields)
}

#[tokio::test]
async fn the_partition_and_the_variables_choose_the_hosts() {
    let ignore = ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
    for (variables, suffix) in [
        (&[FIPS][..], "-fips.eu-west-1.amazonaws.com"),
        (&[DUAL_STACK], ".eu-west-1.api.aws"),
        (&[FIPS, DUAL_STACK], "-fips.eu-west-1.api.aws"),
        (&[FIPS], ".us-gov-west-1.amazonaws.com"),
        (&[ALL, ignore], ".eu-west-1.amazonaws.com"),
        (&[], ".us-iso-east-1.c2s.ic.gov"),
        (&[], ".us-isob-east-1.sc2s.sgov.gov"),
        (&[], ".us-isof-south-1.csp.hci.ic.gov"),
        (&[], ".eu-isoe-west-1.cloud.adc-e.uk"),
    ] {
        let world = world_with(variables).await;
        let region = suffix.split('.').nth(1).unwrap();
        assert_eq!(queue(&world, region).value().await, 7.0);
        let counts =
            ["sts", "sqs"].map(|service| world.fakes.count(&format!(" {service}{suffix}/")));
        assert_eq!(counts, [1, 1], "{suffix}");
    }
    let world = world_with(&[(FIPS.0, "yes")]).await;
    queue(&world, "eu-west-1")
        .fails(json!({}), "it must be true or false")
        .await;
}

#[tokio::test]
async fn the_url_of_a_service_precedes_that_of_all() {
    for (trigger, variable) in [
        ("aws-cloudwatch", "AWS_ENDPOINT_URL_CLOUDWATCH"),
        ("aws-dynamodb", "AWS_ENDPOINT_URL_DYNAMODB"),
        ("aws-kinesis-stream", "AWS_ENDPOINT_URL_KINESIS"),
        ("aws-sqs-queue", "AWS_ENDPOINT_URL_SQS"),
    ] {
        let world = world_with(&[ALL, (variable, "https://own.example.com")]).await;
        let trigger = world
            .example(trigger)
            .with(json!({"@provider": "aws", "@awsAccessKeyID": ""}));
        trigger.fails(json!({}), "status 404").await;
        assert_eq!(
            ["sts-and-all.", "own."].map(|host| world.fakes.count(host)),
            [1, 1],
            "{variable}"
        );
        trigger
            .fails(
                json!({"awsEndpoint": "https://other.example.com"}),
                "podIdentity.allowedHosts",
            )
            .await;
    }
}

#[tokio::test]
async fn secrets_manager_has_its_own_hosts_and_a_default_region() {
    let mut spec = secrets("none", "id", "secret");
    spec["awsSecretManager"]["region"] = "".into();
    for (variable, host) in [
        (FIPS, "secretsmanager-fips.us-gov-west-1.amazonaws.com"),
        (DUAL_STACK, "secretsmanager.us-gov-west-1.amazonaws.com"),
        (
            (
                "AWS_ENDPOINT_URL_SECRETS_MANAGER",
                "https://own.example.com",
            ),
            "own.example.com",
        ),
    ] {
        let world = world_with(&[variable, ("AWS_DEFAULT_REGION", "us-gov-west-1")]).await;
        fails(&world, &spec, "status 404").await;
        assert_eq!(world.fakes.count(host), 1, "{host}");
    }
}

#[tokio::test]
async fn the_ca_bundle_counts_only_for_aws() {
    let mut world = world_with(&[]).await;
    let ca = world.variables.remove("SSL_CERT_FILE").unwrap();
    world.variables.insert("AWS_CA_BUNDLE", ca);
    assert_eq!(queue(&world, "eu-west-1").value().await, 7.0);
    world
        .example("azure-pipelines")
        .fails(json!({}), "TLS: ")
        .await;
    world
        .variables
        .insert("AWS_CA_BUNDLE", world.path("missing"));
    queue(&world, "eu-west-1")
        .fails(json!({}), "AWS_CA_BUNDLE")
        .await;
}

#[tokio::test]
async fn an_unverified_token_and_throttling_are_tried_again() {
    for (host, body, error, attempts) in [
        (
            "sts.",
            "<Code>InvalidIdentityToken</Code>",
            "InvalidIdentityToken",
            3,
        ),
        ("sts.", "<Code>AccessDenied</Code>", "AccessDenied", 1),
        ("sqs.", r#"{"__type": "RequestThrottled"}"#, "rate limit", 3),
    ] {
        let world = World::start().await;
        world.fakes.replace(host, Answer { status: 400, body });
        queue(&world, "eu-west-1").fails(json!({}), error).await;
        assert_eq!(world.fakes.count(host), attempts, "{body}");
    }
}

#[tokio::test]
async fn what_cannot_be_signed_is_an_error() {
    let world = World::start().await;
    let trigger = world.example("aws-sqs-queue");
    for field in ["@awsAccessKeyID", "@awsSessionToken"] {
        trigger.fails(json!({field: "a\nb"}), &field[1..]).await;
    }
}
