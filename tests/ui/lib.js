// What the tests of `neap ui` share. They run the program $NEAP, and need install_browser of tests/servers/install.sh.
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

/** Limit of every wait. Only a failing test reaches it. */
const TIMEOUT_MS = Number(process.env.NEAP_UI_SECONDS ?? 120) * 1000;
const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 375, height: 700 };

const counts = { passed: 0, failed: 0 };
const cleanups = [];

/** Registers a function for the end of the script. The last one runs first. */
const atExit = (cleanup) => cleanups.unshift(cleanup);

/** Runs `tests` with a page of Chromium, and prints the closing line of a suite if they made checks. */
async function inBrowser(tests) {
  const browser = await chromium.launch({
    executablePath: "/usr/bin/chromium",
    args: ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
  });
  try {
    const page = await browser.newPage({ viewport: WIDE, reducedMotion: "reduce" });
    page.setDefaultTimeout(TIMEOUT_MS);
    await tests(page);
  } finally {
    await browser.close();
    for (const cleanup of cleanups) await cleanup();
  }
  if (counts.passed + counts.failed) console.log(`${counts.passed} passed, ${counts.failed} failed, 0 skipped`);
  process.exitCode = counts.failed ? 1 : 0;
}

/** Runs one test. If it fails, prints what the page shows. */
async function check(page, name, test) {
  try {
    await test();
    counts.passed += 1;
    console.log(`ok    ${name}`);
  } catch (error) {
    counts.failed += 1;
    const text = await page.innerText("body");
    console.log(`FAIL  ${name}\n${error.stack}\n${page.url()} shows: ${text.replace(/\s+/g, " ").slice(0, 2000)}`);
  }
}

/** Starts neap, and returns the link that it prints, and a function that stops it. */
async function startNeap(args, env = {}) {
  const child = spawn(process.env.NEAP, args, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const stop = () => {
    child.kill();
    return exited;
  };
  atExit(stop);
  const link = await new Promise((resolve, reject) => {
    createInterface(child.stdout).on("line", (line) => {
      const found = line.match(/http:\/\/127\.0\.0\.1:\d+\/\w{32,}\/\S*/);
      if (found) resolve(found[0]);
    });
    const failed = () => reject(new Error(`neap ${args.join(" ")} printed no link`));
    exited.then(failed, reject);
    setTimeout(failed, TIMEOUT_MS).unref();
  });
  return { link, stop };
}

/** Repeats `assertion` until it does not throw. */
async function soon(assertion) {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await assertion();
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await sleep(100);
    }
  }
}

/** Waits for a visible element, which must have `text` if that is given. */
const shows = (page, selector, text) => page.locator(selector, { hasText: text }).first().waitFor();

/** Returns the selector of the row for KIND/NAMESPACE/NAME. */
const row = (key) => `tr[data-key="${key}"]`;

/** Returns KIND/NAMESPACE/NAME of all rows. */
const rows = (page) => page.$$eval("tr[data-health]", (all) => all.map((one) => one.dataset.key));

/** Waits until the page has exactly these rows. */
const lists = (page, keys) => soon(async () => assert.deepEqual(await rows(page), keys));

/** Runs `steps`, and fails if a document was loaded meanwhile. */
async function withoutReload(page, steps) {
  const loadedAt = () => page.evaluate(() => performance.timeOrigin);
  const before = await loadedAt();
  await steps();
  assert.equal(await loadedAt(), before, "the page was loaded again");
}

/** Fails if axe finds a serious violation, or the page scrolls sideways: once dark and narrow, once light and wide. */
async function audit(page, name) {
  // The page's policy would refuse a script element.
  await page.evaluate(axe.source);
  const faults = [];
  for (const [colorScheme, viewport] of Object.entries({ dark: NARROW, light: WIDE })) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    const folder = process.env.NEAP_SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${name}-${colorScheme}.png`, fullPage: true, caret: "initial" });
    faults.push(...(await page.evaluate(findFaults)).map((fault) => `${colorScheme}: ${fault}`));
  }
  assert.deepEqual(faults, []);
}

/** Runs in the browser. Refreshes wait meanwhile, because axe misjudges elements that are removed while it runs. */
async function findFaults() {
  const { text } = Response.prototype;
  const run = window.axe.run({ resultTypes: ["violations"], preload: false });
  Response.prototype.text = function () {
    return run.then(() => text.call(this));
  };
  const { violations } = await run;
  Response.prototype.text = text;
  const faults = violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .map(({ id, nodes: [node] }) => `${id}: ${node.html} ${node.failureSummary}`);
  const { scrollWidth, clientWidth } = document.documentElement;
  return scrollWidth > clientWidth ? [...faults, `${scrollWidth} px wide on a screen of ${clientWidth}`] : faults;
}

module.exports = { atExit, audit, check, inBrowser, lists, row, rows, shows, soon, startNeap, withoutReload };
