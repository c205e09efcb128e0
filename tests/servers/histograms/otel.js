// Node.js with OpenTelemetry. The arguments are the ports for requests and for metrics.
const { PrometheusExporter } = require("@opentelemetry/exporter-prometheus");
const { HttpInstrumentation } = require(process.env.INSTRUMENTATION);
const { MeterProvider } = require("@opentelemetry/sdk-metrics");

const host = "127.0.0.1";
const [port, metricsPort] = process.argv.slice(2).map(Number);
const readers = [new PrometheusExporter({ host, port: metricsPort })];
// It has no label for the path, and also times the exporter's own server.
const ignoreIncomingRequestHook = ({ url }) => ["/metrics", "/healthz"].includes(url);
new HttpInstrumentation({ ignoreIncomingRequestHook }).setMeterProvider(new MeterProvider({ readers }));

function answer(request, response) {
  const [, kind, code = 200] = request.url.split("/");
  response.statusCode = kind === "throw" ? 500 : Number(code);
  if (kind === "stream") response.setHeader("Content-Type", "text/event-stream").write("data: begun\n\n");
  setTimeout(() => response.end(), kind === "slow" || kind === "stream" ? 2600 : 0);
}

require("http").createServer(answer).listen(port, host);
