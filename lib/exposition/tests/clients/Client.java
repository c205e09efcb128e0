import io.prometheus.metrics.config.EscapingScheme;
import io.prometheus.metrics.core.metrics.Counter;
import io.prometheus.metrics.core.metrics.Gauge;
import io.prometheus.metrics.core.metrics.Histogram;
import io.prometheus.metrics.core.metrics.Summary;
import io.prometheus.metrics.expositionformats.OpenMetricsTextFormatWriter;
import io.prometheus.metrics.expositionformats.PrometheusTextFormatWriter;
import io.prometheus.metrics.model.registry.PrometheusRegistry;
import io.prometheus.metrics.model.snapshots.Labels;
import java.io.IOException;
import java.util.Map;

/** Prints the metrics that ../exposition/clients.rs expects: as text, and after a form feed as OpenMetrics. */
public class Client {
  public static void main(String[] arguments) throws IOException {
    var help = "With \"quotes\", a \\ and\na second line.";
    var trace = Labels.of("trace_id", "a} 1");

    var requests = Counter.builder().name("requests_total").help(help).labelNames("path", "pod", "empty").register();
    requests.labelValues("/a/{id},\"b\" \\n\n# \u00e9\ud83d\ude00", "other", "").incWithExemplar(3, trace);

    var waiting = Gauge.builder().name("llm:waiting").help(help).labelNames("kind").register();
    Map.of("large", 1.5e300, "small", -2.5e-7, "nan", Double.NaN, "up", Double.POSITIVE_INFINITY, "down", Double.NEGATIVE_INFINITY)
        .forEach((kind, value) -> waiting.labelValues(kind).set(value));

    var latency = Histogram.builder().name("latency_seconds").help(help).classicUpperBounds(1e-5, 1, 2.5, 1e7).register();
    var size = Summary.builder().name("size_bytes").help(help).quantile(0.5, 0.01).register();
    for (var seconds : new double[] {0.5, 2, 4}) {
      latency.observeWithExemplar(seconds, trace);
      size.observe(7);
    }

    Gauge.builder().name("queue.depth").help(help).labelNames("queue.name").register().labelValues("a").set(9);

    var snapshots = PrometheusRegistry.defaultRegistry.scrape();
    PrometheusTextFormatWriter.create().write(System.out, snapshots, EscapingScheme.ALLOW_UTF8);
    System.out.print('\f');
    OpenMetricsTextFormatWriter.builder().setCreatedTimestampsEnabled(true).build().write(System.out, snapshots, EscapingScheme.ALLOW_UTF8);
    System.out.flush();
  }
}
