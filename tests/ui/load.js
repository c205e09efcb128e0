// Measures `neap ui` in a large cluster. Run by tests/load/ui, through tests/load/src/programs/coordinator/ui.rs.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { inBrowser, row, rows, shows, soon, startNeap } = require("./lib");

const { LEADER_PID, NEAP_SERVER, NEAP_TOKEN, QUEUES, TARGETS } = process.env;
const FIRST_VIEWS = 5;
const CHANGES_PER_VIEW = 10;
const CPU_ROUNDS = 31;
// Of 31 values, the 21st smallest is above the true median with a probability of 96 %.
const CPU_BOUND_RANK = 21;
// A round takes over 10 s, so the leader draws the small charts again in each window of the overview.
const CPU_WINDOW_MS = 3500;

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

function figure(name, value, unit, budget = Infinity) {
  console.log(`figure ${name} ${value.toFixed(2)} ${unit}`);
  if (value > budget) console.log(`over budget: ${name} ${value.toFixed(2)}, allowed ${budget}`);
}

function printTimes(name, times) {
  figure(name, median(times), "ms", 1000);
  figure(`${name}_max`, Math.max(...times), "ms", 1000);
}

/** Returns the percentage of a core that the leader uses during one window, in which the page opens `url`. */
async function leaderCpu(page, url) {
  // Unlike stat, schedstat counts nanoseconds.
  const tasks = `/proc/${LEADER_PID}/task`;
  const read = () => new Map(fs.readdirSync(tasks).map((id) => [id, parseInt(fs.readFileSync(`${tasks}/${id}/schedstat`, "utf8"))]));
  const before = read();
  await Promise.all([page.goto(url), sleep(CPU_WINDOW_MS)]);
  const nanos = [...read()].reduce((sum, [id, total]) => sum + total - (before.get(id) ?? 0), 0);
  return (100 * nanos) / (CPU_WINDOW_MS * 1e6);
}

/** Asks for the status, because the overview would prepare the answer for the first view. */
async function awaitTargets() {
  await soon(async () => {
    const status = await fetch(`${NEAP_SERVER}/api/v1/status`, { headers: { "x-neap-token": NEAP_TOKEN } });
    assert.equal((await status.json()).scaledObjects, Number(TARGETS));
  });
}

/** Returns the time from the start of the command to the painted overview. */
async function firstView(page) {
  const started = Date.now();
  const ui = await startNeap(["ui", "--no-browser"]);
  await page.goto(ui.link);
  const painted = await page.waitForFunction(() => {
    const [paint] = performance.getEntriesByName("first-contentful-paint");
    const [navigation] = performance.getEntriesByType("navigation");
    return paint && performance.timeOrigin + Math.max(paint.startTime, navigation.loadEventEnd);
  });
  const time = (await painted.jsonValue()) - started;
  assert.equal((await rows(page)).length, 50);
  await page.goto("about:blank");
  await ui.stop();
  return time;
}

/** Returns the time from the scale write of a target to the frame in which `selector` shows its 4 replicas. */
async function changeVisible(page, target, selector) {
  await shows(page, selector, /^3/);
  // Otherwise each change would come at the same time after a refresh.
  await sleep(Math.random() * 500);
  const timeIfShown = (selector) => document.querySelector(selector)?.textContent.startsWith("4") && Date.now();
  const [shown, written] = await Promise.all([
    page.waitForFunction(timeIfShown, selector),
    fetch(`${QUEUES}/${target}`, { method: "POST" }).then(() => Date.now()),
  ]);
  return (await shown.jsonValue()) - written;
}

async function measureChanges(page, link) {
  const times = [];
  for (let index = 0; index < 2 * CHANGES_PER_VIEW; index += 1) {
    // Every second target has a queue.
    const target = 2 * index + 1;
    const key = `ScaledObject/team-0/web-${target}`;
    const [path, selector] = index % 2 ? [key.toLowerCase(), "#ready"] : ["", `${row(key)} .replicas`];
    await page.goto(link + path);
    times.push(await changeVisible(page, target, selector));
  }
  printTimes("ui_change_visible", times);
}

/** Takes turns between no page and the views, so that a drift of the leader's other work cancels out. */
async function measureCpu(page, link) {
  const urls = { overview: link, none: "about:blank", target: `${link}scaledobject/team-0/web-1` };
  const rounds = [];
  while (rounds.length < CPU_ROUNDS) {
    const round = {};
    for (const [view, url] of Object.entries(urls)) round[view] = await leaderCpu(page, url);
    console.log(Object.entries(round).map(([view, cpu]) => `${view} ${cpu.toFixed(1)} %`).join(", "));
    rounds.push(round);
  }
  // The median leaves out the windows in which all schedules are evaluated, once a minute.
  figure("leader_cpu", median(rounds.map((round) => round.none)), "percent");
  for (const view of ["overview", "target"]) {
    const added = rounds.map((round) => round[view] - round.none).toSorted((a, b) => a - b);
    figure(`ui_leader_cpu_${view}`, median(added), "percent", 2);
    figure(`ui_leader_cpu_${view}_bound`, added[CPU_BOUND_RANK - 1], "percent", 2);
  }
}

inBrowser(async (page) => {
  await awaitTargets();
  const times = [];
  while (times.length < FIRST_VIEWS) times.push(await firstView(page));
  printTimes("ui_first_view", times);
  const { link } = await startNeap(["ui", "--no-browser"]);
  await measureChanges(page, link);
  await measureCpu(page, link);
});
