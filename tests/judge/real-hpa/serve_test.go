package realhpa

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apiserver/pkg/util/feature"
)

// TestServe is the program's main function, because only tests can use synctest.
func TestServe(t *testing.T) {
	// One handler limits its rate from the real time. A bubble begins in the year 2000, so it would sleep for decades.
	runtime.ErrorHandlers = nil
	if err := feature.DefaultMutableFeatureGate.Set("HPAScaleToZero=true"); err != nil {
		t.Fatal(err)
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	input.DisallowUnknownFields()
	next := read(t, input)
	for next != nil {
		synctest.Test(t, func(t *testing.T) {
			main, stopMain := startDriver(next.Templates)
			defer stopMain()
			probe, stopProbe := startDriver(next.Templates)
			defer stopProbe()
			for next = read(t, input); next != nil && next.Templates == nil; next = read(t, input) {
				asked := main
				if next.IsProbe {
					// The condition ScaledToZero decides whether metrics are read at zero.
					asked, probe.hpa.Status = probe, main.hpa.Status
				}
				if err := output.Encode(asked.sync(*next)); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// read returns nil at the end of the input. Virtual time stands still while it waits.
func read(t *testing.T, input *json.Decoder) *request {
	var next *request
	if err := input.Decode(&next); err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return next
}
