//! `kafka` and `apache-kafka` against two real brokers, and the login to MSK against a fake.

mod kerberos;
mod versions;

use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use neap_connect::traffic;
use neap_triggers::testing::{Process, host, polled};
use neap_units::QueueCounters;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use self::kerberos::Kdc;
use self::versions::Proxies;
use crate::fakes::SECRET;
use crate::support::{
    AUTHORITY, Front, Relay, Row, Trigger, World, java, run, start, unused_address,
};

struct Broker {
    _process: Process,
    open: SocketAddr,
    /// Leads to the listener with SASL.
    relay: Relay,
    mutual_tls: SocketAddr,
    /// Offers fewer versions.
    proxy: SocketAddr,
}

/// Broker 1 is the controller too.
async fn start_broker(world: &World, id: u32, controller: SocketAddr, proxies: &Proxies) -> Broker {
    let [open, sasl, behind_tls, behind_proxy] = [(); 4].map(|()| unused_address());
    let proxy = proxies.start(behind_proxy).await;
    let relay = Relay::start(Front::Plain, sasl).await;
    let mutual_tls = Relay::start(Front::MutualTls, behind_tls).await.address;
    let (roles, listener) = match id {
        1 => ("broker,controller", format!(",CONTROLLER://{controller}")),
        _ => ("broker", String::new()),
    };
    let (relayed, data) = (relay.address, world.path(&format!("data{id}")));
    let (keytab, host) = (world.path("keytab"), host());
    let module = "sasl.jaas.config=org.apache.kafka.common.security";
    let config = format!(
        r#"node.id={id}
        process.roles={roles}
        log.dirs={data}
        log.cleaner.dedupe.buffer.size=2097152
        offsets.topic.replication.factor=1
        offsets.topic.num.partitions=1
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        transaction.state.log.num.partitions=1
        controller.quorum.voters=1@{controller}
        controller.listener.names=CONTROLLER
        broker.session.timeout.ms=600000
        inter.broker.listener.name=OPEN
        listeners=OPEN://{open},SASL://{sasl},TLS://{behind_tls},PROXY://{behind_proxy}{listener}
        advertised.listeners=OPEN://{open},SASL://{relayed},TLS://{mutual_tls},PROXY://{proxy}
        listener.security.protocol.map=OPEN:PLAINTEXT,SASL:SASL_PLAINTEXT,TLS:PLAINTEXT,PROXY:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER,GSSAPI
        sasl.kerberos.service.name=kafka
        sasl.kerberos.principal.to.local.rules=RULE:[1:$1],DEFAULT
        listener.name.sasl.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required \
            isInitiator=false useKeyTab=true storeKey=true keyTab="{keytab}" principal="kafka/{host}@SHOP";
        listener.name.proxy.sasl.enabled.mechanisms=PLAIN
        listener.name.proxy.plain.{module}.plain.PlainLoginModule required user_neap="{SECRET}";
        listener.name.sasl.plain.{module}.plain.PlainLoginModule required user_neap="{SECRET}";
        listener.name.sasl.scram-sha-256.{module}.scram.ScramLoginModule required;
        listener.name.sasl.scram-sha-512.{module}.scram.ScramLoginModule required;
        listener.name.sasl.oauthbearer.{module}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="b";"#
    );
    let config = world.write(&format!("config{id}"), &config);
    let users = [256, 512]
        .map(|bits| format!("--add-scram=SCRAM-SHA-{bits}=[name=neap,password={SECRET}]"));
    run(java("NEAP_KAFKA")
        .args([
            "kafka.tools.StorageTool",
            "format",
            "-t",
            "bmVhcC10ZXN0LWNsdXN0ZQ",
            "-c",
            &config,
        ])
        .args(users));
    let kerberos = format!("-Djava.security.krb5.conf={}", world.path("krb5.conf"));
    let process = start(
        java("NEAP_KAFKA").args([&kerberos, "kafka.Kafka", &config]),
        open,
    )
    .await;
    Broker {
        _process: process,
        open,
        relay,
        mutual_tls,
        proxy,
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn rows_of_kafka() {
    let (mut world, controller) = (World::start().await, unused_address());
    let kdc = Kdc::start(&mut world).await;
    let proxies = Proxies::default();
    let broker = start_broker(&world, 1, controller, &proxies).await;
    let _second = start_broker(&world, 2, controller, &proxies).await;
    run(java("NEAP_KAFKA").args(["sources/kafka/FillKafka.java", &broker.open.to_string()]));
    world.write("key", &AUTHORITY.client.key);
    let encrypted = world.openssl("pkcs8 -topk8 -passout pass:open -in key");
    let fields = json!({
        "bootstrapServers": broker.relay.address, "consumerGroup": "shop", "topic": "orders",
        "sasl": "plaintext", "@username": "neap", "@password": SECRET,
        "@oauthTokenEndpointUri": "https://login.example.com",
    });
    let tls = json!({
        "bootstrapServers": broker.mutual_tls, "sasl": "none", "tls": "enable",
        "@ca": AUTHORITY.ca, "@cert": AUTHORITY.client.cert, "@key": encrypted, "@keyPassword": "open",
    });
    for name in ["kafka", "apache-kafka"] {
        let trigger = world.trigger(name, fields.clone());
        check_lag_options(&trigger).await;
        check_counters(&trigger).await;
        trigger
            .fails(
                json!({"sasl": "scram_sha512", "@password": "wrong"}),
                "SASL_AUTHENTICATION_FAILED",
            )
            .await;
        trigger
            .with(tls.clone())
            .fails(json!({"@keyPassword": "wrong"}), "key")
            .await;
        let mut logins = json!({
            "none": {"sasl": "none", "bootstrapServers": format!("{},{}", unused_address(), broker.open)},
            "PLAIN": {},
            "SCRAM-SHA-256": {"sasl": "scram_sha256"},
            "SCRAM-SHA-512": {"sasl": "scram_sha512"},
            "certificate": tls,
        });
        if name == "kafka" {
            kdc.check_logins(&trigger).await;
            logins["GSSAPI"] = kdc.login();
            logins["OAUTHBEARER"] =
                json!({"sasl": "oauthbearer", "@oauthExtensions": "pool=a,cluster=b"});
            trigger
                .fails(
                    json!({"sasl": "oauthbearer", "@scopes": "other"}),
                    "login: kafka",
                )
                .await;
        } else {
            trigger
                .reads(json!({"topic": "orders,missing,mails"}), 11.0)
                .await;
        }
        Row {
            peer: "real Kafka",
            trigger: &trigger,
            relay: &broker.relay,
            value: 7.0,
            inactive: json!({"activationLagThreshold": 7}),
            logins,
            wrong_login: json!({"@password": "wrong"}),
            tls: tls.clone(),
        }
        .check()
        .await;
    }
    let trigger = world.trigger("kafka", fields);
    let proxied = trigger.with(json!({"bootstrapServers": broker.proxy}));
    proxies.check_every_version(&proxied).await;
    check_sweeps(&trigger, broker.open).await;
    check_open_transactions(&trigger, broker.open).await;
}

/// Adds to the ten mails, of which the group "shop" has read none.
async fn check_open_transactions(trigger: &Trigger, server: SocketAddr) {
    let open_transaction = || {
        run(java("NEAP_KAFKA").args(["sources/kafka/OpenTransaction.java", &server.to_string()]))
    };
    let [shop, eager] = ["shop", "eager"].map(|group| {
        trigger.with(json!({"@wantsCounters": true, "topic": "mails", "consumerGroup": group}))
    });
    let value_and_end = async |group: &Trigger| {
        let reading = group.poll().await.unwrap();
        match reading.counters.as_deref() {
            Some(QueueCounters::Partitioned(all)) => (reading.values[0].as_f64(), all[0].end),
            other => panic!("{other:?}"),
        }
    };
    open_transaction();
    assert_eq!(value_and_end(&shop).await, (13.0, 10));
    assert_eq!(value_and_end(&eager).await, (1.0, 13));
    // The marker that ends the first one takes an offset too.
    open_transaction();
    assert_eq!(value_and_end(&shop).await, (17.0, 14));
    assert_eq!(value_and_end(&eager).await, (5.0, 17));
}

async fn check_counters(trigger: &Trigger) {
    let counting = trigger.with(json!({"@wantsCounters": true}));
    let partitions = async |fields: Value| {
        let reading = counting.with(fields).poll().await.unwrap();
        match reading.counters.as_deref() {
            Some(QueueCounters::Partitioned(partitions)) => partitions.clone(),
            other => panic!("{other:?}"),
        }
    };
    let new = |policy| json!({"consumerGroup": "new", "offsetResetPolicy": policy});
    for (fields, committed) in [
        (json!({}), &[5, 8, 10][..]),
        (json!({"partitionLimitation": "1-2"}), &[8, 10]),
        (new("latest"), &[10, 10, 10]),
        (new("earliest"), &[4, 0, 0]),
    ] {
        let partitions = partitions(fields.clone()).await;
        let found: Vec<_> = partitions.iter().map(|one| one.committed).collect();
        assert_eq!(found, committed, "{fields}");
        assert!(partitions.iter().all(|one| one.end == 10), "{fields}");
    }
    let (orders, all) = (
        partitions(json!({})).await,
        partitions(json!({"topic": ""})).await,
    );
    assert!(
        all.len() == 4 && all.is_sorted_by(|a, b| a.id < b.id),
        "{all:?}"
    );
    assert!(
        orders.iter().all(|one| all.contains(one)),
        "the ids are stable"
    );
    counting.reads(json!({}), 7.0).await;
    assert_eq!(trigger.poll().await.unwrap().counters, None);
    let stuck = counting.with(json!({"excludePersistentLag": true}));
    assert_eq!([stuck.value().await, stuck.value().await], [7.0, 7.0]);
}

/// Lets a second pass, and checks the groups as the poller would. Returns those that need a poll, and the number of
/// commands.
async fn check_all(groups: &[Trigger]) -> (Vec<usize>, u32) {
    let second = Duration::from_secs(1);
    tokio::time::pause();
    tokio::time::advance(second).await;
    tokio::time::resume();
    let checks = async {
        let mut changed = Vec::new();
        for (number, group) in groups.iter().enumerate() {
            let source = polled(&group.built.lock());
            match source.quick_check() {
                Some(check) if check.is_unchanged(second).await => {}
                _ => changed.push(number),
            }
        }
        changed
    };
    let (changed, traffic) = traffic::record(checks).await;
    (changed, traffic.cheap_commands.counts.values().sum())
}

/// Changes the topics.
async fn check_sweeps(trigger: &Trigger, server: SocketAddr) {
    let change = |what| {
        run(java("NEAP_KAFKA").args(["sources/kafka/ChangeKafka.java", &server.to_string(), what]))
    };
    let inactive = trigger.with(json!({"activationLagThreshold": 50}));
    let groups = [
        json!({"topic": "orders"}),
        json!({"topic": "mails"}),
        json!({"topic": ""}),
        json!({"partitionLimitation": "1-2"}),
    ]
    .map(|fields| inactive.with(fields));
    let poll_and_watch = async || {
        for group in &groups {
            assert!(!group.poll().await.unwrap().active);
        }
        check_all(&groups).await;
    };
    // In 30 s, each group has one review.
    let watch = async || {
        let (mut changed, mut commands) = (Vec::new(), 0);
        for _ in 0..30 {
            let (groups, count) = check_all(&groups).await;
            changed.extend(groups);
            commands += count;
        }
        changed.sort_unstable();
        changed.dedup();
        (changed, commands)
    };
    poll_and_watch().await;
    let (changed, commands) = watch().await;
    assert!(changed.is_empty(), "{changed:?}");
    // The metadata and the two leaders in each second, and a few reviews.
    assert!((94..=110).contains(&commands), "{commands}");
    change("send");
    assert_eq!(check_all(&groups).await.0, [0, 2]);
    poll_and_watch().await;
    change("rewind");
    assert_eq!(watch().await.0, [1, 2]);
}

async fn check_lag_options(trigger: &Trigger) {
    for (fields, lag) in [
        (json!({"topic": ""}), 11.0),
        (json!({"partitionLimitation": "1-2"}), 2.0),
        (json!({"lagThreshold": 1}), 3.0),
        (json!({"lagThreshold": 1, "allowIdleConsumers": true}), 7.0),
        (
            json!({"lagThreshold": 1, "limitToPartitionsWithLag": true}),
            2.0,
        ),
        (
            json!({"lagThreshold": 4, "ensureEvenDistributionOfPartitions": true}),
            12.0,
        ),
        (json!({"consumerGroup": "new"}), 3.0),
        (json!({"consumerGroup": "new", "topic": ""}), 1.0),
        (
            json!({"consumerGroup": "new", "offsetResetPolicy": "earliest"}),
            26.0,
        ),
        (
            json!({"consumerGroup": "new", "scaleToZeroOnInvalidOffset": true}),
            0.0,
        ),
    ] {
        trigger.reads(fields, lag).await;
    }
    let stuck = trigger.with(json!({"excludePersistentLag": true}));
    assert_eq!([stuck.value().await, stuck.value().await], [7.0, 0.0]);
    trigger
        .fails(json!({"topic": "missing"}), "UNKNOWN_TOPIC")
        .await;
}

/// A fake of a broker that accepts any mechanism. Returns the first message of the login.
async fn receive_login(listener: &TcpListener) -> std::io::Result<String> {
    let (mut client, _) = listener.accept().await?;
    let mut request = Vec::new();
    // Versions 0 to 1 of the two requests for SASL.
    let versions = b"\0\0\0\x16\0\0\0\0\0\0\0\0\0\x02\0\x11\0\0\0\x01\0\x24\0\0\0\x01";
    for response in [&versions[..], b"\0\0\0\x06\0\0\0\0\0\0", b""] {
        request = vec![0; client.read_u32().await? as usize];
        client.read_exact(&mut request).await?;
        client.write_all(response).await?;
    }
    Ok(String::from_utf8_lossy(&request).into_owned())
}

#[tokio::test]
async fn only_a_trusted_broker_gets_a_signed_url_for_msk() {
    let world = World::start().await;
    let fake_broker = async || {
        let listener = TcpListener::bind(unused_address()).await.unwrap();
        let relay = Relay::start(Front::Tls, listener.local_addr().unwrap()).await;
        let fields = json!({
            "bootstrapServers": relay.address, "consumerGroup": "g", "tls": "enable", "@ca": AUTHORITY.ca,
            "sasl": "aws_msk_iam", "awsRegion": "eu-west-1", "@provider": "aws",
        });
        (listener, fields)
    };
    let (listener, fields) = fake_broker().await;
    let untrusted = world.trigger("apache-kafka", fields);
    tokio::select! {
        Ok(login) = receive_login(&listener) => panic!("{login}"),
        () = untrusted.fails(json!({}), "podIdentity.allowedHosts") => {}
    }

    let world = world.trusting(&host().to_string());
    let (listener, fields) = fake_broker().await;
    let trigger = world.trigger("apache-kafka", fields);
    let login = tokio::select! {
        login = receive_login(&listener) => login.unwrap(),
        result = trigger.poll() => panic!("{result:?}"),
    };
    let token = login
        .split_once("auth=Bearer ")
        .unwrap()
        .1
        .trim_end_matches('\x01');
    let url = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).unwrap()).unwrap();
    assert!(
        url.starts_with("https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&"),
        "{url}"
    );
    assert!(
        url.contains("%2Feu-west-1%2Fkafka-cluster%2Faws4_request"),
        "{url}"
    );
}
