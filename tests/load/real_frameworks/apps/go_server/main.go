// A server with Go's client library. That has no default histogram, so this one has the name from its examples.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

var durations = promauto.NewHistogramVec(
	prometheus.HistogramOpts{Name: "http_request_duration_seconds", Help: "Durations of requests."},
	[]string{"handler", "method", "code"},
)

func handle(pattern string, handler http.HandlerFunc) {
	observer := durations.MustCurryWith(prometheus.Labels{"handler": pattern})
	http.Handle(pattern, promhttp.InstrumentHandlerDuration(observer, handler))
}

func main() {
	record, err := os.OpenFile(os.Getenv("RECORD"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	handle("/items/{id}", func(response http.ResponseWriter, request *http.Request) {
		began := time.Now()
		delay, _ := time.ParseDuration(request.FormValue("seconds") + "s")
		status, _ := strconv.Atoi(request.FormValue("status"))
		time.Sleep(delay)
		fmt.Fprintln(record, time.Since(began).Seconds(), status)
		response.WriteHeader(status)
	})
	handle("/healthz", func(http.ResponseWriter, *http.Request) {})
	http.Handle("/metrics", promhttp.Handler())
	log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
}
