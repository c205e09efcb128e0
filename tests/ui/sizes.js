// A fake coordinator with a week of usage, which `neap up` cannot have in a test.
const MIB = 2 ** 20;
const STEP_SECONDS = 4 * 3600;

function resource(request, target, limit) {
  const [saved, missing] = [request - target, target - request].map((amount) => 3 * Math.max(0, amount));
  const recommendation = { lowerBound: target * 0.75, target, upperBound: target * 1.25 };
  return { request, limit, recommendation, balance: { requested: 3 * request, saved, missing } };
}

/** A daily cycle with one gap and one OOM kill. */
function timeline() {
  const points = Array.from({ length: 42 }, (_, step) => {
    const load = [2, 3, 8, 10, 9, 5][step % 6] + (step % 5);
    const oomKills = Number(step === 33);
    const memory = { mean: (330 + 6 * load) * MIB, peak: (oomKills ? 640 : 380 + 9 * load) * MIB };
    const usage = { cpu: { mean: 20 * load, peak: 28 * load }, memory };
    return { at: Date.UTC(2026, 10, 16) + step * STEP_SECONDS * 1000, usage, oomKills };
  });
  points.splice(14, 3);
  return { stepSeconds: STEP_SECONDS, points };
}

/** Returns one answer for all routes. The verdict has `message`. */
function weekOfUsage(message) {
  const cpu = { ...resource(600, 320, 4000), originalRequest: 1000 };
  const memory = resource(384 * MIB, 600 * MIB, 640 * MIB);
  const unknown = { balance: { requested: 0, saved: 0, missing: 0 } };
  const containers = [
    {
      name: "server",
      sidecar: false,
      resources: { cpu, memory },
      data: { coveredSeconds: 39 * STEP_SECONDS, importedSeconds: 2 * 86400, samples: 28000, oomKills: 1 },
      enoughData: true,
      usage: { timeline: timeline(), distribution: { cpu: [], memory: [] } },
    },
    {
      name: "proxy",
      sidecar: true,
      resources: { cpu: unknown, memory: unknown },
      data: { coveredSeconds: 0, importedSeconds: 0, samples: 0, oomKills: 0 },
      enoughData: false,
    },
  ];
  const workload = {
    namespace: "shop",
    kind: "Deployment",
    name: "checkout",
    pods: 3,
    resizedPods: 3,
    containers,
    balance: { cpu: cpu.balance, memory: memory.balance },
    horizontal: [{ resource: "cpu", utilization: 50, byNeap: true }],
    vpa: { name: "checkout", mode: "InPlace", reason: "NotSettled", message, waitSeconds: 200 },
  };
  return {
    installation: { leader: { id: "1.1", name: "fake" } },
    asOf: { leader: "1.1", ageMillis: 0 },
    status: { intervalSeconds: 60, minHistorySeconds: 86400, servesVpas: true, resizes: true, problems: [] },
    matching: 1,
    measured: 1,
    total: workload.balance,
    workloads: [workload],
    workload,
  };
}

module.exports = { weekOfUsage };
