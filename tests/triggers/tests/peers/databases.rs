//! The triggers on databases and search engines.

use std::net::SocketAddr;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_triggers::testing::program;
use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{
    AUTHORITY, Front, Relay, Row, World, installed, java, python, run, start, unused_address,
    with_certificate,
};

#[tokio::test]
async fn rows_of_databases_with_http() {
    let world = World::start().await;
    for (name, activation) in [
        ("arangodb", "activationQueryValue"),
        ("couchdb", "activationQueryValue"),
        ("solr", "activationTargetQueryValue"),
    ] {
        Row::new(&world.example(name), &world.proxy, activation, "@password")
            .check()
            .await;
    }
    let of_no_rows = json!({"query": "RETURN {value: MAX([])}"});
    world.example("arangodb").is_empty(of_no_rows).await;
    let id = format!(
        "shop:{}",
        BASE64_STANDARD.encode("example.com:443$search$kibana")
    );
    let cloud = json!({"addresses": "", "@username": "", "@password": "", "@cloudID": id, "@apiKey": SECRET});
    Row::new(
        &world.example("elasticsearch"),
        &world.proxy,
        "activationTargetValue",
        "@password",
    )
    .login("apiKey", cloud)
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_opensearch() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = java("NEAP_OPENSEARCH");
    command.arg("servers/OpenSearch.java").args([
        world.path("home"),
        address.ip().to_string(),
        address.port().to_string(),
    ]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let addresses = format!("http://{},http://{}", unused_address(), relay.address);
    let trigger = world
        .example("opensearch")
        .with(json!({"addresses": addresses}));
    trigger.comes_to(7.0).await;
    trigger.reads(json!({"query": "", "searchTemplateName": "by-state", "parameters": "state: done", "index": "orders;other*"}), 2.0).await;
    for field in ["index", "valueLocation"] {
        trigger
            .is_empty(json!({field: "missing", "ignoreNullValues": true}))
            .await;
    }
    trigger
        .fails(json!({"valueLocation": "missing"}), "empty")
        .await;
    let url = format!("https://{}", tls.address);
    let secure = json!({"addresses": url, "enableTLS": true, "@clientCert": AUTHORITY.client.cert, "@clientKey": AUTHORITY.client.key});
    let logins = json!({"certificate": secure, "password (fake)": {"addresses": "https://search.example.com"}});
    Row {
        peer: "real OpenSearch",
        logins,
        wrong_login: json!({"addresses": url}),
        tls: secure,
        ..Row::new(&trigger, &relay, "activationTargetValue", "")
    }
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_etcd() {
    let (world, address) = (World::start().await, unused_address());
    let url = format!("http://{address}");
    let mut command = Command::new(installed("NEAP_ETCD"));
    command
        .current_dir(&world.directory)
        .args([
            "--listen-client-urls",
            &url,
            "--advertise-client-urls",
            &url,
        ])
        .arg(format!("--listen-peer-urls=http://{}", unused_address()));
    let _server = start(&mut command, address).await;
    let etcdctl = |line: &str| {
        run(Command::new(installed("NEAP_ETCD") + "ctl")
            .args([
                "--command-timeout=3m",
                "--dial-timeout=3m",
                "--endpoints",
                &url,
            ])
            .args(line.split(' ')))
    };
    for line in [
        "put orders 7",
        "user add root:s3cret",
        "user grant-role root root",
        "auth enable",
    ] {
        etcdctl(line);
    }
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let endpoints = format!("{},{}", unused_address(), relay.address);
    let trigger = world
        .example("etcd")
        .with(json!({"endpoints": endpoints, "@username": "root"}));
    trigger
        .fails(json!({"watchKey": "missing"}), "no such key")
        .await;
    trigger
        .fails(json!({"@allowedHosts": "etcd.shop"}), "allowed-hosts")
        .await;
    let secure = with_certificate(json!({"endpoints": tls.address, "@tls": "enable"}));
    Row {
        peer: "real etcd",
        tls: secure,
        ..Row::new(&trigger, &relay, "activationValue", "@password")
    }
    .check()
    .await;

    // This revokes the token of the open connection.
    etcdctl("--user=root:s3cret auth disable");
    etcdctl("auth enable");
    assert_eq!(trigger.value().await, 7.0);

    let put = async |value| drop(etcdctl(&format!("--user=root:s3cret put orders {value}")));
    trigger.follow(json!({})).await.reacts("etcd", put).await;
}

/// Copies a file in `servers` with the address filled in, and returns the path of the copy.
fn configure(world: &World, name: &str, address: SocketAddr) -> String {
    let template = std::fs::read_to_string(format!("servers/{name}")).unwrap();
    world.write(
        name,
        &template
            .replace("HOST", &address.ip().to_string())
            .replace("PORT", &address.port().to_string()),
    )
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mongodb() {
    let (world, address) = (World::start().await, unused_address());
    let socket = world.path("mongo.sock");
    let mut command = Command::new(installed("NEAP_MONGOD"));
    command
        .args(["--auth", "--nounixsocket", "--dbpath", &world.path("")])
        .args([
            format!("--bind_ip={},{socket}", address.ip()),
            format!("--port={}", address.port()),
        ]);
    let _server = start(&mut command, address).await;
    run(python("fill_mongodb.py").arg(socket));
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let trigger = world
        .example("mongodb")
        .with(json!({"host": address.ip(), "port": relay.address.port()}));
    for query in [
        r#"{"size": {"w": 1, "h": 2.5}}"#,
        r#"{"_id": {"$in": [null, true, {"$oid": "aaaaaaaaaaaaaaaaaaaaaaaa"}]}}"#,
        r#"{"version": {"$timestamp": {"t": 5, "i": 2}}}"#,
        r#"{"key": {"$uuid": "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"}}"#,
        r#"{"at": {"$date": "2026-01-01T00:00:00Z"}}"#,
        r#"{"state": {"$regularExpression": {"pattern": "^D", "options": "i"}}}"#,
    ] {
        trigger.reads(json!({"query": query}), 1.0).await;
    }
    let deep = "{\"a\":".repeat(5_000) + "1" + &"}".repeat(5_000);
    trigger.fails(json!({"query": deep}), "Extended JSON").await;
    trigger
        .fails(
            json!({"@connectionString": "mongodb://h/?tlsCAFile=/ca"}),
            "sharedDirectories",
        )
        .await;
    let pair = world.write(
        "pair",
        &(AUTHORITY.client.key.clone() + &AUTHORITY.client.cert),
    );
    let with_files = format!(
        "mongodb://neap:s3cret@{}/shop?tlsCAFile={}&tlsCertificateKeyFile={pair}",
        tls.address,
        world.path("ca")
    );
    trigger
        .reads(json!({"@connectionString": with_files}), 7.0)
        .await;
    let url = format!(
        "mongodb://old:s3cr%65t@{},{address}/?authSource=shop",
        unused_address()
    );
    Row {
        peer: "real MongoDB",
        logins: json!({"SCRAM-SHA-256": {}, "SCRAM-SHA-1": {"@connectionString": url}}),
        tls: with_certificate(json!({"port": tls.address.port(), "@tls": "enable"})),
        ..Row::new(&trigger, &relay, "activationQueryValue", "@password")
    }
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn external_logins_of_mongodb() {
    let fake = async |sts: &str| {
        let address = unused_address();
        let arguments = [&address.ip().to_string(), &address.port().to_string(), sts];
        (
            start(python("fake_mongodb.py").args(arguments), address).await,
            address,
        )
    };
    let (_regional, regional) = fake("sts.eu-west-1.amazonaws.com").await;
    let (_global, global) = fake("sts.amazonaws.com").await;
    let (_hostile, hostile) = fake("sts.eu-west-1.example.com").await;
    let url = |login, server, mechanism: &str| json!({"@connectionString": format!("mongodb://{login}{server}/shop?authMechanism={mechanism}")});
    let [azure, gcp] = ["azure", "gcp"].map(|cloud| {
        format!(
            "MONGODB-OIDC&authMechanismProperties=ENVIRONMENT:{cloud},TOKEN_RESOURCE:api://atlas"
        )
    });
    let aws = "MONGODB-AWS&authMechanismProperties=AWS_SESSION_TOKEN:session";
    let world = World::start().await.trusting(&regional.to_string());
    let trigger = world.example("mongodb");
    for fields in [
        url("neap:s3cret@", global, "plain"),
        url("neap:s@", global, aws),
        url("", regional, "MONGODB-AWS"),
        url("neap@", regional, &azure),
        url("", regional, &gcp),
    ] {
        trigger.reads(fields, 7.0).await;
    }
    let balanced = url("neap:s3cret@", global, "PLAIN&loadBalanced=true");
    trigger.reads(balanced, 8.0).await;
    for (fields, error) in [
        (url("neap:mistaken@", global, "PLAIN"), "login: "),
        (url("neap:mistaken@", global, aws), "login: "),
        (url("neap:s@", hostile, aws), "no host of AWS STS"),
        (url("", global, &azure), "own identity"),
        (url("", global, &gcp), "own identity"),
        (url("", regional, "MONGODB-OIDC"), "TOKEN_RESOURCE"),
        (url("", global, "MONGODB-AWS"), "own identity"),
    ] {
        trigger.fails(fields, error).await;
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mssql() {
    let address = unused_address();
    let (world, host) = (World::start().await, address.ip().to_string());
    let certificate = world.write(
        "server.pem",
        &(AUTHORITY.server.cert.clone() + &AUTHORITY.server.key),
    );
    let _server = start(
        python("fake_mssql.py")
            .env("NTLM_USER_FILE", world.write("users", "Office:ann:s3cret"))
            .args([&host, &address.port().to_string(), &certificate]),
        address,
    )
    .await;
    let relay = Relay::start(Front::Plain, address).await;
    let pairs = format!(
        "Server=tcp:{host},{};Initial Catalog=shop;User ID=neap;Password=\"s3cret\";Encrypt=True",
        address.port()
    );
    let unverified = format!("{pairs};TrustServerCertificate=True");
    let identity = json!({"@connectionString": unverified, "@provider": "azure-workload"});
    world
        .example("mssql")
        .fails(identity.clone(), "own identity")
        .await;

    let world = world.trusting(&host);
    let trigger = world
        .example("mssql")
        .with(json!({"host": host, "port": relay.address.port()}));
    for constant in ["300", "2.5", "5e-1"] {
        // Longer than a packet.
        let query = format!("SELECT{}{constant}", " ".repeat(3_000));
        trigger
            .reads(json!({"query": query}), constant.parse().unwrap())
            .await;
    }
    trigger.reads(json!({"query": "SELECT $1.5"}), 1.5).await;
    trigger.is_empty(json!({"query": "SELECT NULL"})).await;
    trigger
        .fails(json!({"query": "SELECT x"}), "error 208")
        .await;
    trigger
        .fails(json!({"@connectionString": pairs}), "TLS: ")
        .await;
    let redirected = format!("sqlserver://neap:s3cret@{address}?database=moved&encrypt=disable");
    let login = "Database=shop;User ID=neap;Password=s3cret";
    for connection in [
        redirected,
        format!("{pairs};certificate={}", world.path("ca")),
        format!(r"Server={host}\SHOP;Failover Partner=;{login}"),
        format!(
            "Server={host},1;Failover Partner=tcp:{host},{};{login}",
            address.port()
        ),
        format!(
            "Server={host},1;Failover Partner={host};failoverport={};{login}",
            address.port()
        ),
    ] {
        trigger
            .reads(json!({"@connectionString": connection}), 7.0)
            .await;
    }
    let windows = json!({"@username": r"Office\ann"});
    trigger
        .with(windows.clone())
        .fails(json!({"@password": "wrong"}), "error 18452")
        .await;
    Row {
        tls: json!({"@connectionString": unverified}),
        ..Row::new(&trigger, &relay, "activationTargetValue", "@password")
    }
    .login("NTLM", windows)
    .login("azure-workload", identity)
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_cassandra() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = java("NEAP_CASSANDRA");
    command
        .arg(format!(
            "-javaagent:{}/jamm-0.4.0.jar",
            installed("NEAP_CASSANDRA")
        ))
        .arg(format!(
            "-Dcassandra.config=file://{}",
            configure(&world, "cassandra.yaml", address)
        ))
        .arg(format!("-Dcassandra.storagedir={}", world.path("data")))
        .arg("@servers/cassandra.options");
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let select = |what| json!({"query": format!("SELECT {what} FROM system.local")});
    let trigger = world.example("cassandra").with(select("(int) 7"));
    let trigger = trigger.with(json!({"clusterIPAddress": relay.address, "username": "cassandra", "@password": "cassandra"}));
    trigger.comes_to(7.0).await;
    // Negative values count as 0.
    for (what, value) in [
        ("COUNT(*)", 1.0),
        ("(double) 2.5", 2.5),
        ("(varint) -300", 0.0),
    ] {
        trigger.reads(select(what), value).await;
    }
    trigger.reads(json!({"protocolVersion": 3}), 7.0).await;
    trigger.fails(select("key"), "with a number").await;
    trigger
        .is_empty(json!({"query": "SELECT peer_port FROM system.peers_v2"}))
        .await;
    Row {
        peer: "real Cassandra",
        tls: with_certificate(json!({"clusterIPAddress": tls.address, "@tls": "enable"})),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_clickhouse() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = Command::new(program(&["clickhouse-server"]).unwrap());
    command.current_dir(&world.directory).arg(format!(
        "--config-file={}",
        configure(&world, "clickhouse.xml", address)
    ));
    let http = unused_address();
    command.args(["--", &format!("--http_port={}", http.port())]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let select = |what| json!({"query": format!("SELECT {what}")});
    let trigger = world
        .example("clickhouse")
        .with(select("count() FROM numbers(7)"))
        .with(json!({"host": address.ip(), "port": relay.address.port()}));
    let over_http =
        |password| json!({"@connectionString": format!("http://neap:{password}@{http}/default")});
    trigger.fails(over_http("wrong"), "login: ").await;
    for trigger in [&trigger, &trigger.with(over_http("s3cret"))] {
        for (what, value) in [
            ("toNullable(2.5)", 2.5),
            ("toDecimal64(2.25, 2)", 2.25),
            ("300 - number FROM numbers(500)", 300.0),
        ] {
            trigger.reads(select(what), value).await;
        }
        for what in ["nullIf(1, 1)", "1 WHERE 0"] {
            trigger.is_empty(select(what)).await;
        }
        trigger.fails(select("'a'"), "with a number").await;
    }
    let url = format!(
        "clickhouse://neap:s3cret@{}/default?secure=true",
        tls.address
    );
    Row {
        peer: "real ClickHouse",
        tls: with_certificate(json!({"@connectionString": url})),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
}
