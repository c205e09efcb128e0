package realhpa

import (
	"context"
	"slices"
	"strconv"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	autoscaling "k8s.io/api/autoscaling/v2"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	defaults "k8s.io/kubernetes/pkg/apis/autoscaling/v2"
	"k8s.io/kubernetes/pkg/controller/podautoscaler"
)

// The defaults of kube-controller-manager and metrics-server.
const (
	downscaleStabilization  = 5 * time.Minute
	tolerance               = 0.1
	cpuInitializationPeriod = 5 * time.Minute
	initialReadinessDelay   = 30 * time.Second
	sampleWindow            = 15 * time.Second
)

// A driver holds one controller, and all that the controller sees.
type driver struct {
	controller *podautoscaler.HorizontalController
	// Each sync waits for a message here. So the controller needs no period of its own.
	turn      chan struct{}
	began     time.Time
	templates []core.PodSpec

	hpa     autoscaling.HorizontalPodAutoscaler
	pods    []*core.Pod
	request request
	reply   reply
}

// startDriver must be called in a bubble of synctest. The function that it returns stops the controller.
func startDriver(templates []core.PodSpec) (*driver, func()) {
	d := &driver{
		turn:      make(chan struct{}),
		began:     time.Now(),
		templates: templates,
	}
	d.hpa.Namespace, d.hpa.Name = "shop", "web"
	ctx, cancel := context.WithCancel(logr.NewContext(context.Background(), logr.New(logSink{d})))
	shared := &informer{}
	d.controller = podautoscaler.NewHorizontalController(ctx, events{}, scales{driver: d}, hpaClient{driver: d}, mapper{},
		metricsClient{d}, hpaInformer{shared, d}, podInformer{shared, d},
		0, downscaleStabilization, tolerance, cpuInitializationPeriod, initialReadinessDelay)
	shared.handler.OnAdd(&d.hpa, true)
	go d.controller.Run(ctx, 1)
	synctest.Wait()
	return d, func() {
		cancel()
		synctest.Wait()
		close(d.turn)
	}
}

func (d *driver) sync(r request) reply {
	time.Sleep(time.Until(d.timeOf(r.At)))
	d.request, d.reply = r, reply{Replicas: r.Replicas}
	if r.Spec != nil {
		d.hpa.Spec = *r.Spec
		defaults.SetDefaults_HorizontalPodAutoscaler(&d.hpa)
	}
	if r.Pods != nil {
		d.pods = nil
		for index, p := range r.Pods {
			d.pods = append(d.pods, d.podObject(strconv.Itoa(index), p))
		}
	}
	d.reply.Limited = d.withAmendment(r.History, func() {
		d.turn <- struct{}{}
		synctest.Wait()
	})
	if metrics := d.hpa.Status.CurrentMetrics; len(metrics) > 0 {
		d.reply.Average = average(metrics[0])
		d.reply.Failed = slices.Contains(metrics, autoscaling.MetricStatus{})
	}
	return d.reply
}

func (d *driver) timeOf(second int64) time.Time {
	return d.began.Add(time.Duration(second) * time.Second)
}

func (d *driver) podObject(name string, p pod) *core.Pod {
	ready := core.PodCondition{Type: core.PodReady, Status: core.ConditionFalse, LastTransitionTime: meta.NewTime(d.timeOf(p.Since))}
	if p.Ready {
		ready.Status = core.ConditionTrue
	}
	object := &core.Pod{
		ObjectMeta: meta.ObjectMeta{Namespace: d.hpa.Namespace, Name: name},
		Spec:       d.templates[p.Template],
		Status:     core.PodStatus{Phase: p.Phase},
	}
	if p.Started != nil {
		object.Status.StartTime, object.Status.Conditions = &meta.Time{Time: d.timeOf(*p.Started)}, []core.PodCondition{ready}
	}
	if p.Deleting {
		object.DeletionTimestamp = new(meta.Now())
	}
	return object
}

func average(status autoscaling.MetricStatus) *int64 {
	var current autoscaling.MetricValueStatus
	switch {
	case status.Resource != nil:
		current = status.Resource.Current
	case status.ContainerResource != nil:
		current = status.ContainerResource.Current
	case status.Pods != nil:
		current = status.Pods.Current
	default:
		return nil
	}
	if current.AverageUtilization != nil {
		return new(int64(*current.AverageUtilization))
	}
	return new(current.AverageValue.MilliValue())
}
