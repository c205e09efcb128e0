// Prints the metrics that ../exposition/clients.rs expects: as text, and after a form feed as OpenMetrics.
package main

import (
	"fmt"
	"log"
	"math"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/common/expfmt"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func record() {
	const help = "With \"quotes\", a \\ and\na second line."
	trace := prometheus.Labels{"trace_id": "a} 1"}

	requests := promauto.NewCounterVec(prometheus.CounterOpts{Name: "requests_total", Help: help}, []string{"path", "pod", "empty"})
	requests.WithLabelValues("/a/{id},\"b\" \\n\n# é😀", "other", "").(prometheus.ExemplarAdder).AddWithExemplar(3, trace)

	waiting := promauto.NewGaugeVec(prometheus.GaugeOpts{Name: "llm:waiting", Help: help}, []string{"kind"})
	for kind, value := range map[string]float64{
		"large": 1.5e300, "small": -2.5e-7, "nan": math.NaN(), "up": math.Inf(1), "down": math.Inf(-1),
	} {
		waiting.WithLabelValues(kind).Set(value)
	}

	latency := promauto.NewHistogram(prometheus.HistogramOpts{Name: "latency_seconds", Help: help, Buckets: []float64{1e-5, 1, 2.5, 1e7}})
	size := promauto.NewSummary(prometheus.SummaryOpts{Name: "size_bytes", Help: help, Objectives: map[float64]float64{0.5: 0.01}})
	for _, seconds := range []float64{0.5, 2, 4} {
		latency.(prometheus.ExemplarObserver).ObserveWithExemplar(seconds, trace)
		size.Observe(7)
	}

	promauto.NewGaugeVec(prometheus.GaugeOpts{Name: "queue.depth", Help: help}, []string{"queue.name"}).WithLabelValues("a").Set(9)
}

func main() {
	record()
	families, err := prometheus.DefaultGatherer.Gather()
	must(err)
	for _, family := range families {
		_, err = expfmt.MetricFamilyToText(os.Stdout, family)
		must(err)
	}
	fmt.Print("\f")
	for _, family := range families {
		_, err = expfmt.MetricFamilyToOpenMetrics(os.Stdout, family, expfmt.WithCreatedLines())
		must(err)
	}
	_, err = expfmt.FinalizeOpenMetrics(os.Stdout)
	must(err)
}
