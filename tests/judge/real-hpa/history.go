package realhpa

// The recommendations that the controller remembers are a private field. This file writes to it, because no input moves
// the windows without also moving the periods of the policies. It panics if another version has other fields.

import (
	"reflect"
	"time"
)

// A recommendation points into the controller's history, until the next sync.
type recommendation struct {
	at       *time.Time
	replicas *int32
}

// withAmendment runs a sync. It returns whether a recommendation was lowered for it.
func (d *driver) withAmendment(a amendment, sync func()) bool {
	if a.Forget {
		d.histories().Clear()
	}
	isOld := func(entry recommendation) bool { return entry.at.Before(d.timeOf(a.LimitBefore)) }
	originals := map[int]int32{}
	for slot, entry := range d.history() {
		*entry.at = entry.at.Add(time.Duration(a.PostponeBy) * time.Second)
		if isOld(entry) && *entry.replicas > d.request.Replicas {
			originals[slot], *entry.replicas = *entry.replicas, d.request.Replicas
		}
	}
	sync()
	for slot, replicas := range originals {
		// The sync may have reused the slot.
		if entry := d.history()[slot]; isOld(entry) {
			*entry.replicas = replicas
		}
	}
	return len(originals) > 0
}

func (d *driver) histories() reflect.Value {
	return privateField(reflect.ValueOf(d.controller).Elem(), "recommendations").Elem()
}

func (d *driver) history() (entries []recommendation) {
	for _, history := range d.histories().Seq2() {
		for _, entry := range history.Seq2() {
			entries = append(entries, recommendation{
				at:       privateField(entry, "timestamp").Interface().(*time.Time),
				replicas: privateField(entry, "recommendation").Interface().(*int32),
			})
		}
	}
	return entries
}

// privateField returns a pointer through which the field can be set.
func privateField(owner reflect.Value, name string) reflect.Value {
	field := owner.FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer())
}
