//! Certificates as OpenSSL creates them.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use neap_connect::{Step, TlsOptions};
use serde_json::json;

use crate::fakes::rsa_key;
use crate::support::{AUTHORITY, Front, Relay, World, start, unused_address};

/// Before OpenSSL 3.2, `x509 -req` creates certificates of version 1.
#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn the_defaults_of_openssl_work_as_in_go() {
    let world = World::start().await;
    world.write("key", &rsa_key());
    let host = unused_address().ip();
    let ca = world.openssl(&format!(
        "req -x509 -key key -subj /CN=self -addext subjectAltName=IP:{host}"
    ));
    world.write("self-signed", &ca);
    world.openssl("req -new -key key -subj /CN=plain -out request");
    let cert = world.openssl("x509 -req -in request -CA self-signed -CAkey key -set_serial 2");
    world.write("plain", &cert);
    let client = TlsOptions {
        ca,
        cert,
        key: rsa_key(),
        ..TlsOptions::default()
    };
    for (certificate, insecure, expected) in [
        ("self-signed", false, Ok(200)),
        ("plain", true, Ok(200)),
        ("plain", false, Err(Some(Step::Tls))),
    ] {
        let (address, mut command) = (unused_address(), Command::new("openssl"));
        let arguments = format!(
            "s_server -www -accept {address} -cert {certificate} -key key -Verify 1 -CAfile self-signed"
        );
        let _server = start(
            command
                .args(arguments.split(' '))
                .current_dir(&world.directory),
            address,
        )
        .await;
        let http = world
            .network()
            .http(
                "OpenSSL",
                &TlsOptions {
                    insecure,
                    ..client.clone()
                },
            )
            .unwrap();
        let result = http.fetch(&format!("https://{address}")).await;
        assert_eq!(
            result
                .map(|response| response.status().as_u16())
                .map_err(|error| error.step()),
            expected,
            "{certificate}"
        );
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn a_service_principal_logs_in_with_pem_and_pkcs12() {
    let world = World::start().await;
    let read = |name| std::fs::read(world.path(name)).unwrap();
    world.write("key", &rsa_key());
    world.openssl("req -x509 -key key -subj /CN=neap -outform der -out der");
    world.openssl("sha1 -binary -out thumbprint der");
    let pem = AUTHORITY.ca.clone() + &world.openssl("x509 -inform der -in der") + &rsa_key();
    world.write("pem", &pem);
    let trigger = world.example("azure-pipelines").with(json!({
        "@personalAccessToken": "", "@azureServicePrincipalTenantId": "tenant",
        "@azureServicePrincipalClientId": BASE64_URL_SAFE_NO_PAD.encode(read("thumbprint")),
    }));
    let login = |file: &str, password| json!({"@azureServicePrincipalClientCertificate": file, "@azureServicePrincipalClientCertificatePassword": password});
    let pkcs12 = |options, password| {
        world.openssl(&format!(
            "pkcs12 -export -in pem -out pfx -passout pass:{password} {options}"
        ));
        BASE64_STANDARD.encode(read("pfx"))
    };
    trigger.reads(login(&pem, ""), 7.0).await;
    let pkcs1 =
        world.openssl("x509 -inform der -in der") + &world.openssl("rsa -traditional -in key");
    trigger.reads(login(&pkcs1, ""), 7.0).await;
    for (options, password) in [
        // With the attributes that Windows adds.
        ("-legacy -keyex -LMK -CSP provider -name neap", "open"),
        ("-legacy -descert -iter 10000", "open"),
        ("-nomac", "open"),
        // The library could not check these MACs.
        ("-macalg sha3-256", "open"),
        ("", "open\u{1f511}"),
        ("", "open"),
        ("-legacy", "open"),
        ("-legacy", "open\u{1f511}"),
        ("-legacy -descert", ""),
    ] {
        let file = pkcs12(options, password);
        trigger.reads(login(&file, password), 7.0).await;
        trigger
            .fails(login(&file, "wrong"), "clientCertificatePassword")
            .await;
    }
    // Only the MAC has a password, and it is ignored with all its rounds.
    let plain = pkcs12("-keypbe NONE -certpbe NONE -iter 100000", "open");
    trigger.reads(login(&plain, "other"), 7.0).await;
    // No single part exceeds the limit.
    trigger
        .fails(
            login(&pkcs12("-legacy -iter 25000", ""), ""),
            "at most 60000 rounds for all parts",
        )
        .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn an_encrypted_key_logs_in_unless_it_asks_for_too_much_work() {
    let world = World::start().await;
    let relay = Relay::start(Front::MutualTls, world.fakes.address).await;
    world.write("key", &AUTHORITY.client.key);
    let client = |options: &str, password: &str| {
        let tls = TlsOptions {
            cert: AUTHORITY.client.cert.clone(),
            key: world.openssl(&format!(
                "pkcs8 -topk8 -passout pass:open -in key {options}"
            )),
            key_password: password.into(),
            ..TlsOptions::default()
        };
        world.network().http("relay", &tls)
    };
    let refuses = |options, password| {
        let error = client(options, password).err().expect(options).to_string();
        assert!(
            error.contains("keyPassword") && error.contains("at most 10000 rounds"),
            "{error}"
        );
    };
    for options in [
        "-iter 10000",
        // What `openssl req` writes.
        "-v2 des3",
        "-v2 aes128 -v2prf hmacWithSHA1",
        "-v2 aes192 -v2prf hmacWithSHA512",
        "-v1 PBE-SHA1-3DES -iter 10000",
        "-v1 PBE-SHA1-RC2-40 -provider legacy -provider default",
    ] {
        let http = client(options, "open").expect(options);
        let response = http
            .fetch(&format!("https://{}/metrics/open", relay.address))
            .await;
        assert_eq!(response.unwrap().status(), 200, "{options}");
        refuses(options, "wrong");
    }
    for options in ["-iter 10001", "-v1 PBE-SHA1-3DES -iter 10001", "-scrypt"] {
        refuses(options, "open");
    }
}
