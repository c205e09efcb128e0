//! Tests the whole agent with real cgroups and network namespaces of this machine.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::support::kernel::Kubepods;
use crate::support::{Agent, AgentProcess, AgentStream, Coordinator, Pki};
use neap_proto::node::{AcceptQueue, Directives, PodDirective, SeriesKind};

const PATIENCE: Duration = Duration::from_secs(30);

fn uid(number: usize) -> String {
    format!("{number:08x}-1234-4abc-8def-0123456789ab")
}

/// Listens on port 8080 with a backlog of 50, never accepts, and connects to itself three times.
const SERVER: &str = "ip link set lo up; ip address add 10.1.2.3/32 dev lo
ip route add default dev lo src 10.1.2.3; exec python3 -c '
import socket, time
server = socket.socket(); server.bind((\"0.0.0.0\", 8080)); server.listen(50)
clients = [socket.create_connection((\"127.0.0.1\", 8080)) for _ in range(3)]
while True: time.sleep(60)'";

#[tokio::test]
#[ignore = "needs cgroups: tests/run unit"]
async fn a_busy_pod_is_measured_through_its_cgroups() {
    let kubepods = Kubepods::new("busy");
    let pki = Pki::new();
    let mut leader = Coordinator::start(&pki).await;
    let agent = Agent::on_this_node(&pki, &kubepods.root(), &leader.address);
    let mut stream = leader.accept(PATIENCE).await;
    let capabilities = stream.hello.capabilities.clone().unwrap();
    assert!(
        capabilities.sockets && capabilities.memory,
        "{capabilities:?}"
    );
    stream.lead(1, &[]);
    stream.direct(Directives {
        generation: 1,
        pods: vec![PodDirective {
            pod_uid: uid(1),
            interval_ms: 500,
            memory_interval_ms: 1_000,
            ..Default::default()
        }],
        ..Default::default()
    });
    let _pod = kubepods.start(&uid(1), "exec sh -c 'while :; do :; done'");
    // The pod runs a shell, so it uses CPU time and some memory.
    stream
        .value(SeriesKind::CpuUsage, PATIENCE, |micros| micros > 200_000)
        .await;
    stream
        .value(SeriesKind::MemoryWorkingSet, PATIENCE, |bytes| {
            bytes > 4_096
        })
        .await;
    if capabilities.pod_pressure {
        // Any total will do: the pod may never have waited for a CPU.
        stream
            .value(SeriesKind::PressureCpuSome, PATIENCE, |_| true)
            .await;
    }
    stream
        .value(SeriesKind::NodeCpuUsage, PATIENCE, |micros| micros > 0)
        .await;
    agent.stop().await;
}

/// Executes each line of its input. Sizes are in MiB. cgroup v1 does not count faults of huge pages.
///
/// `pinned_cache` leaves its pages in pipes, so that the machine cannot reclaim them. The agent could
/// not tell whether that happened before a peak or after it, and would report the lower estimate.
const ALLOCATOR: &str = "exec python3 -c '
import fcntl, mmap, os, sys, tempfile
def memory(size):
    pages = mmap.mmap(-1, size << 20, mmap.MAP_PRIVATE)
    pages.madvise(mmap.MADV_NOHUGEPAGE)
    for at in range(0, size << 20, 4096): pages[at] = 1
    return pages
def file(size, folder):
    written, block = tempfile.TemporaryFile(dir=folder), bytes(1 << 20)
    for _ in range(size): written.write(block)
    return written
def pinned_cache(size, folder):
    sparse, pipes = tempfile.TemporaryFile(dir=folder), [os.pipe() for _ in range(size)]
    sparse.truncate(size << 20)
    os.posix_fadvise(sparse.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
    for _, pipe in pipes:
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, 1 << 20)
        assert os.splice(sparse.fileno(), pipe, 1 << 20) == 1 << 20
    return sparse
for line in sys.stdin: exec(line)'";

/// Waits for a working set of `held` MiB and an interpreter. Returns its recent peak in MiB.
async fn peak_at(stream: &mut AgentStream, series: u32, held: u64) -> u64 {
    let found = tokio::time::timeout(PATIENCE, async {
        loop {
            for point in stream.samples(PATIENCE).await.gauges {
                if point.series == series && (held..held + 30).contains(&(point.last >> 20)) {
                    return point.recent_peak.max(point.last) >> 20;
                }
            }
        }
    });
    found.await.expect("no such working set was reported")
}

#[tokio::test]
#[ignore = "needs cgroups, python3: tests/run unit"]
async fn a_short_peak_counts_without_page_cache_until_the_container_is_replaced() {
    let kubepods = Kubepods::new("peak");
    let pki = Pki::new();
    let mut leader = Coordinator::start(&pki).await;
    let agent = Agent::on_this_node(&pki, &kubepods.root(), &leader.address);
    let mut stream = leader.accept(PATIENCE).await;
    stream.lead(1, &[]);
    stream.direct(Directives {
        generation: 1,
        pods: vec![PodDirective {
            pod_uid: uid(1),
            memory_interval_ms: 2_000,
            ..Default::default()
        }],
        ..Default::default()
    });
    let mut pod = kubepods.start(&uid(1), ALLOCATOR);
    let first = stream.defined(SeriesKind::MemoryWorkingSet, PATIENCE).await;

    // Each step ends by holding more memory, which shows that it is over. /tmp may be a tmpfs.
    let folder = env!("CARGO_TARGET_TMPDIR");
    pod.tell(&format!(
        "file(200, {folder:?}).close(); kept = pinned_cache(100, {folder:?}); a = memory(40)"
    ));
    let peak = peak_at(&mut stream, first.id, 40).await;
    assert!(peak < 80, "page cache counted: {peak} MiB");

    pod.tell("memory(200).close(); b = memory(40)");
    // A reading may fall into the allocation.
    let seen = async { while peak_at(&mut stream, first.id, 80).await < 230 {} };
    assert!(tokio::time::timeout(PATIENCE, seen).await.is_ok());

    // The allocation must be over, because the new limit has no room for it.
    pod.tell("c = memory(40)");
    peak_at(&mut stream, first.id, 120).await;

    // Less than the kernel's high-water mark.
    pod.resize(300 << 20);
    pod.tell("d = memory(40)");
    let peak = peak_at(&mut stream, first.id, 160).await;
    assert!((230..280).contains(&peak), "{peak} MiB");

    pod.replace_container();
    pod.tell("pass");
    // If the agent found the pod before it got the directives, it defined the first series again, with their interval.
    let second = loop {
        let defined = stream.defined(SeriesKind::MemoryWorkingSet, PATIENCE).await;
        if defined.container_id != first.container_id {
            break defined;
        }
    };
    pod.tell("e = memory(40)");
    let peak = peak_at(&mut stream, second.id, 40).await;
    assert!(peak < 80, "the former container counted: {peak} MiB");
    agent.stop().await;
}

#[tokio::test]
#[ignore = "needs cgroups, ip, python3: tests/run unit"]
async fn accept_queues_in_a_pods_own_namespace_are_read() {
    let kubepods = Kubepods::new("queue");
    let pki = Pki::new();
    let mut leader = Coordinator::start(&pki).await;
    let agent = Agent::on_this_node(&pki, &kubepods.root(), &leader.address);
    let mut stream = leader.accept(PATIENCE).await;
    stream.lead(1, &[]);
    stream.direct(Directives {
        generation: 1,
        pods: vec![PodDirective {
            pod_uid: uid(1),
            accept_queues: vec![AcceptQueue {
                port: 8080,
                interval_ms: 0,
            }],
            watch_listen: vec![8080],
            passive_opens: true,
            ..Default::default()
        }],
        ..Default::default()
    });
    // The directive arrives before the pod exists.
    let pod = kubepods.start(&uid(1), SERVER);
    let listening = stream.listening(PATIENCE).await;
    assert_eq!((listening.pod_uid, listening.port), (uid(1), 8080));
    assert_eq!(listening.pod_ip, "10.1.2.3");
    stream
        .value(SeriesKind::AcceptBacklog, PATIENCE, |backlog| backlog == 3)
        .await;
    stream
        .value(SeriesKind::AcceptLimit, PATIENCE, |limit| limit == 50)
        .await;
    stream
        .value(SeriesKind::PassiveOpens, PATIENCE, |opens| opens == 3)
        .await;
    agent
        .metric("neap_agent_network_namespaces", PATIENCE, |namespaces| {
            namespaces == 1.0
        })
        .await;
    // A later client connects from inside the namespace.
    let client =
        "import socket,sys; c=socket.create_connection((\"127.0.0.1\",8080)); sys.stdin.read()";
    let mut client = std::process::Command::new("nsenter")
        .arg(format!("--net=/proc/{}/ns/net", pod.pid()))
        .args(["python3", "-c", client])
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    stream
        .value(SeriesKind::AcceptBacklog, PATIENCE, |backlog| backlog == 4)
        .await;
    client.kill().unwrap();
    client.wait().unwrap();
    drop(pod);
    agent
        .metric("neap_agent_network_namespaces", PATIENCE, |namespaces| {
            namespaces == 0.0
        })
        .await;
    agent.stop().await;
}

#[tokio::test]
#[ignore = "needs cgroups: tests/run unit"]
async fn a_pod_is_not_looked_up_while_its_processes_are_in_the_nodes_namespace() {
    let kubepods = Kubepods::new("starting");
    let pki = Pki::new();
    let mut leader = Coordinator::start(&pki).await;
    let agent = Agent::on_this_node(&pki, &kubepods.root(), &leader.address);
    // The listener is in the node's namespace.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut stream = leader.accept(PATIENCE).await;
    stream.lead(1, &[]);
    let directive = |number: usize, host_network| PodDirective {
        pod_uid: uid(number),
        accept_queues: vec![AcceptQueue {
            port: port.into(),
            interval_ms: 0,
        }],
        host_network,
        ..Default::default()
    };
    stream.direct(Directives {
        generation: 1,
        pods: vec![directive(1, false), directive(2, true)],
        ..Default::default()
    });
    let _starting = kubepods.start_in_the_nodes_namespace(&uid(1), "exec sleep 1000");
    let _host = kubepods.start_in_the_nodes_namespace(&uid(2), "exec sleep 1000");
    // The listener is found only for the pod with `host_network`.
    let definition = stream.defined(SeriesKind::AcceptBacklog, PATIENCE).await;
    assert_eq!(definition.pod_uid, uid(2));
    agent
        .metric("neap_agent_network_namespaces", PATIENCE, |namespaces| {
            namespaces == 1.0
        })
        .await;
    agent
        .metric("neap_agent_pods", PATIENCE, |pods| pods == 2.0)
        .await;
    agent.stop().await;
}

// Starting and removing pods blocks the test's thread, and the coordinator must answer the agent meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs cgroups: tests/run unit"]
async fn short_lived_pods_leak_no_descriptors_and_no_namespaces() {
    const PODS: usize = 60;
    const PODS_AT_ONCE: usize = 20;
    const START_INTERVAL: Duration = Duration::from_millis(100);
    let kubepods = Kubepods::new("churn");
    let pki = Pki::new();
    let mut leader = Coordinator::start(&pki).await;
    let program = env!("CARGO_BIN_EXE_neap-agent");
    let flags = [format!("--kubelet-cgroup-root={}", kubepods.root())];
    let agent = AgentProcess::start(program, &pki, &flags, &leader.address);
    let mut stream = leader.accept(PATIENCE).await;
    stream.lead(1, &[]);
    let directive = |number| PodDirective {
        pod_uid: uid(number),
        interval_ms: 500,
        accept_queues: vec![AcceptQueue {
            port: 8080,
            interval_ms: 0,
        }],
        passive_opens: true,
        ..Default::default()
    };
    stream.direct(Directives {
        generation: 1,
        pods: (0..PODS).map(directive).collect(),
        ..Default::default()
    });
    stream.samples(PATIENCE).await;
    let before = agent.descriptors();

    // Each pod lives for two seconds, or until the agent has found it on a busy machine.
    let mut alive = VecDeque::new();
    let mut entered = HashSet::new();
    let mut max = 0;
    let mut tick = tokio::time::interval(START_INTERVAL);
    for number in 0..PODS {
        tick.tick().await;
        alive.push_back(kubepods.start(&uid(number), "exec sleep 1000"));
        if let Some(oldest) = number.checked_sub(PODS_AT_ONCE) {
            // Passive opens can only be read in the pod's namespace.
            while !entered.contains(&uid(oldest)) {
                let series = stream.defined(SeriesKind::PassiveOpens, PATIENCE).await;
                entered.insert(series.pod_uid);
            }
            drop(alive.pop_front());
        }
        max = max.max(agent.descriptors());
    }
    drop(alive);
    let http = agent.http;
    http.metric("neap_agent_pods", PATIENCE, |pods| pods == 0.0)
        .await;
    assert!(max > before && entered.len() > PODS / 2, "{entered:?}");
    agent
        .wait_for_descriptors(PATIENCE, |descriptors| descriptors <= before)
        .await;
    assert_eq!(
        agent.namespaces(),
        2,
        "only the agent's own namespace remains, for the sampler and the scraper"
    );
}
