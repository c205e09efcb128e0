//! Brokers that break the protocol.

use neap_triggers::testing::{HostileServer, Script, damaged, poll, serve_recorded, trigger};
use neap_triggers::{PollError, Reading, TriggerContext};

async fn poll_port(port: u16) -> Result<Reading, PollError> {
    let context = TriggerContext::new(neap_driver_kafka::triggers()).with_local_addresses(true);
    let server = format!("127.0.0.1:{port}");
    let metadata = [
        ("bootstrapServers", &*server),
        ("consumerGroup", "g"),
        ("topic", "t"),
    ];
    poll(&trigger(&context, "kafka", &metadata, &[])).await
}

#[tokio::test]
async fn a_response_of_two_gigabytes_is_not_read() {
    let script = Script {
        greeting: b"",
        replies: &[b"\x7f\xff\xff\xff\0\0\0\0"],
        endless: b"\0",
    };
    let server = HostileServer::start(&script).await;
    let error = poll_port(server.port).await.unwrap_err().to_string();
    assert!(error.contains("at most 1048576 are allowed"), "{error}");
    server.wait_for_close().await;
}

#[tokio::test]
async fn damaged_metadata_is_an_error() {
    let frame = |body: &[u8]| [&(body.len() as u32 + 4).to_be_bytes(), &[0; 4], body].concat();
    let brokers = b"\0\0\0\0\0\0\0\x01\0\0\0\x01\0\x01b\0\0\x23\x84\xff\xff\xff\xff\0\0\0\x01";
    let topics = b"\0\0\0\x01\0\0\0\x01t\0\0\0\0\x01\0\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0";
    let metadata = frame(&[&brokers[..], topics].concat());
    let no_coordinator = frame(b"\0\0\0\0\0\x0f");
    let intact = poll_port(serve_recorded([metadata.clone(), no_coordinator].concat()).await).await;
    assert_eq!(
        intact,
        Err(PollError::refused("kafka", "COORDINATOR_NOT_AVAILABLE"))
    );
    for response in damaged(&metadata) {
        let error = poll_port(serve_recorded(response).await).await.unwrap_err();
        assert!(!matches!(error, PollError::Timeout { .. }), "{error}");
    }
}
