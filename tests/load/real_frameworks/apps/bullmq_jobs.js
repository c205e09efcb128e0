// A worker for BullMQ. With the argument "send", this enqueues a job for each line "NUMBER SECONDS" of its input.
const { appendFileSync } = require("node:fs");
const { createServer } = require("node:net");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const connection = { url: process.env.REDIS_URL };

/** @param {{data: string[], timestamp: number}} job */
async function work({ data: [number, seconds], timestamp }) {
  appendFileSync(process.env.RECORD, `${number} ${timestamp / 1000} ${Date.now() / 1000}\n`);
  await sleep(Number(seconds) * 1000);
}

if (process.argv[2] === "send") {
  const queue = new Queue("jobs", { connection });
  createInterface(process.stdin).on("line", (line) => queue.add("work", line.split(" ")));
} else {
  const worker = new Worker("jobs", work, { connection });
  worker.once("ready", () => createServer((probe) => probe.destroy()).listen(process.env.PORT).unref());
  process.on("SIGTERM", () => worker.close());
}
