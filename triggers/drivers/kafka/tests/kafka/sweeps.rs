//! Sweeps of topics that are in trouble, with a fake of a broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::{VERSIONS, api_versions, frame};
use neap_triggers::testing::{poll, poll_within, polled, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerContext};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const TOPICS: [&str; 2] = ["orders", "emails"];

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

/// Each topic has the empty partition 0, and partition 1 without a leader. No group has commits. While `hangs` is set,
/// a request for the offsets of `emails` gets no response.
async fn serve(mut client: TcpStream, hangs: Arc<AtomicBool>) -> std::io::Result<()> {
    let port = u32::from(client.local_addr()?.port()).to_be_bytes();
    let broker = [&[0, 0, 0, 1][..], &text("127.0.0.1"), &port].concat();
    let (zero, one, null) = (&[0; 4][..], &[0, 0, 0, 1][..], &[0xff; 2][..]);
    loop {
        let mut request = vec![0; client.read_u32().await? as usize];
        client.read_exact(&mut request).await?;
        let has = |topic: &str| {
            let mut parts = request.windows(topic.len());
            parts.any(|part| part == topic.as_bytes())
        };
        let topics = |before: &[u8], after: &[u8]| {
            let asked = TOPICS.into_iter().filter(|topic| has(topic));
            let asked = Vec::from_iter(asked.map(|topic| [before, &text(topic), after].concat()));
            [(asked.len() as u32).to_be_bytes().to_vec(), asked.concat()].concat()
        };
        let body = match request[1] {
            // ListOffsets
            2 if has("emails") && hangs.load(Ordering::Relaxed) => continue,
            2 => topics(&[], &[one, zero, &[0; 2 + 8 + 8]].concat()),
            // Metadata
            3 => {
                let led = [&[0, 0], zero, one, zero, zero].concat();
                let leaderless = [&[0, 5], one, &[0xff; 4], zero, zero].concat();
                let partitions = [&[0, 0, 0, 0, 2][..], &led, &leaderless].concat();
                let topics = topics(&[0, 0], &partitions);
                [zero, one, &broker, null, null, one, &topics].concat()
            }
            // OffsetFetch
            9 => vec![0; 4 + 4 + 2],
            18 => api_versions(0, &VERSIONS),
            // FindCoordinator
            _ => [zero, &[0, 0], null, &broker].concat(),
        };
        client.write_all(&frame(&body)).await?;
    }
}

/// Returns a trigger for partition 0 of each topic, after a poll.
async fn idle_groups(hangs: Arc<AtomicBool>) -> [BuiltTrigger; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let server = listener.local_addr().expect("address").to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(serve(client, hangs.clone()));
        }
    });
    let context = TriggerContext::new(neap_driver_kafka::triggers()).with_local_addresses(true);
    let groups = TOPICS.map(|topic| {
        let metadata = [
            ("bootstrapServers", &*server),
            ("consumerGroup", "g"),
            ("topic", topic),
            ("partitionLimitation", "0"),
            ("scaleToZeroOnInvalidOffset", "true"),
        ];
        trigger(&context, "kafka", &metadata, &[])
    });
    for group in &groups {
        assert!(!poll(group).await.expect("a value").active);
    }
    groups
}

/// Returns whether a new sweep finds the group unchanged.
async fn is_swept(group: &BuiltTrigger) -> bool {
    let max_age = Duration::from_millis(500);
    // Makes the last poll too old.
    tokio::time::sleep(max_age * 2).await;
    let source = polled(group);
    let check = source.quick_check().expect("it is idle");
    let answer = tokio::time::timeout(Duration::from_secs(60), check.is_unchanged(max_age));
    answer.await.expect("the sweep ends")
}

#[tokio::test]
async fn a_partition_that_does_not_count_needs_no_leader() {
    for group in &idle_groups(Arc::default()).await {
        assert!(is_swept(group).await);
    }
}

#[tokio::test]
async fn a_topic_whose_poll_times_out_leaves_the_sweeps() {
    let hangs = Arc::new(AtomicBool::new(false));
    let [orders, emails] = idle_groups(hangs.clone()).await;
    hangs.store(true, Ordering::Relaxed);
    let result = poll_within(&emails, Duration::from_millis(100)).await;
    assert!(
        matches!(result, Err(PollError::Timeout { .. })),
        "{result:?}"
    );
    assert!(polled(&emails).quick_check().is_none());
    assert!(is_swept(&orders).await);
}
