// Express with its usual exporter, which has no label for the path.
const { appendFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const express = require("express");
const promBundle = require("express-prom-bundle");

const app = express();
app.use(promBundle());
app.get("/items/:number", async ({ query }, response) => {
  const began = performance.now();
  await sleep(Number(query.seconds) * 1000);
  appendFileSync(process.env.RECORD, `${(performance.now() - began) / 1000} ${query.status}\n`);
  response.sendStatus(Number(query.status));
});
app.get("/healthz", (_request, response) => response.send("ok"));
app.listen(process.env.PORT);
