package realhpa

// What the controller calls in place of a cluster. The embedded interfaces are nil, so any other call panics.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	scaling "k8s.io/api/autoscaling/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	core "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	autoscalingclient "k8s.io/client-go/kubernetes/typed/autoscaling/v2"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	autoscalinglisters "k8s.io/client-go/listers/autoscaling/v2"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/scale"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller/podautoscaler/metrics"
)

type informer struct {
	cache.SharedIndexInformer
	handler cache.ResourceEventHandler
}

func (i *informer) Informer() cache.SharedIndexInformer { return i }
func (i *informer) HasSynced() bool                     { return true }
func (i *informer) AddEventHandlerWithResyncPeriod(handler cache.ResourceEventHandler, _ time.Duration) (cache.ResourceEventHandlerRegistration, error) {
	i.handler = handler
	return nil, nil
}

type hpaInformer struct {
	*informer
	*driver
}

func (i hpaInformer) Lister() autoscalinglisters.HorizontalPodAutoscalerLister {
	return hpaLister{driver: i.driver}
}

type hpaLister struct {
	autoscalinglisters.HorizontalPodAutoscalerNamespaceLister
	*driver
}

func (l hpaLister) HorizontalPodAutoscalers(string) autoscalinglisters.HorizontalPodAutoscalerNamespaceLister {
	return l
}

// Get is the first call of each sync.
func (l hpaLister) Get(string) (*autoscaling.HorizontalPodAutoscaler, error) {
	if _, isOpen := <-l.turn; !isOpen {
		return nil, errors.New("the world has ended")
	}
	return &l.hpa, nil
}

type podInformer struct {
	*informer
	*driver
}

func (i podInformer) Lister() corelisters.PodLister { return podLister{driver: i.driver} }

type podLister struct {
	corelisters.PodNamespaceLister
	*driver
}

func (l podLister) Pods(string) corelisters.PodNamespaceLister { return l }
func (l podLister) List(labels.Selector) ([]*core.Pod, error)  { return l.pods, nil }

type hpaClient struct {
	autoscalingclient.HorizontalPodAutoscalerInterface
	*driver
}

func (c hpaClient) HorizontalPodAutoscalers(string) autoscalingclient.HorizontalPodAutoscalerInterface {
	return c
}

func (c hpaClient) UpdateStatus(_ context.Context, hpa *autoscaling.HorizontalPodAutoscaler, _ meta.UpdateOptions) (*autoscaling.HorizontalPodAutoscaler, error) {
	c.hpa.Status = hpa.Status
	return hpa, nil
}

type scales struct {
	scale.ScaleInterface
	*driver
}

func (s scales) Scales(string) scale.ScaleInterface { return s }

func (s scales) Get(context.Context, schema.GroupResource, string, meta.GetOptions) (*scaling.Scale, error) {
	return &scaling.Scale{
		Spec:   scaling.ScaleSpec{Replicas: s.request.Replicas},
		Status: scaling.ScaleStatus{Replicas: s.request.StatusReplicas, Selector: "app=web"},
	}, nil
}

func (s scales) Update(_ context.Context, _ schema.GroupResource, written *scaling.Scale, _ meta.UpdateOptions) (*scaling.Scale, error) {
	s.reply.Replicas = written.Spec.Replicas
	if s.request.IsRefused {
		return nil, errors.New("the write is refused")
	}
	return written, nil
}

type mapper struct{ apimeta.RESTMapper }

func (mapper) RESTMappings(schema.GroupKind, ...string) ([]*apimeta.RESTMapping, error) {
	return []*apimeta.RESTMapping{{}}, nil
}

type events struct{ coreclient.EventInterface }

func (e events) Events(string) coreclient.EventInterface                       { return e }
func (events) CreateWithEventNamespace(event *core.Event) (*core.Event, error) { return event, nil }
func (events) PatchWithEventNamespace(event *core.Event, _ []byte) (*core.Event, error) {
	return event, nil
}

// The controller reads each metric once, in the order of the spec.
type metricsClient struct{ *driver }

func (c metricsClient) next() ([]*int64, time.Time, error) {
	next := c.request.Readings[0]
	c.request.Readings = c.request.Readings[1:]
	if next == nil {
		return nil, time.Time{}, errors.New("the source fails")
	}
	return next.Values, c.timeOf(next.At), nil
}

func (c metricsClient) GetRawMetric(string, string, labels.Selector, labels.Selector) (metrics.PodMetricsInfo, time.Time, error) {
	values, at, err := c.next()
	samples := make(metrics.PodMetricsInfo, len(values))
	for index, value := range values {
		if value != nil {
			samples[c.pods[index].Name] = metrics.PodMetric{Timestamp: at, Window: sampleWindow, Value: *value}
		}
	}
	return samples, at, err
}

func (c metricsClient) GetResourceMetric(context.Context, core.ResourceName, string, labels.Selector, string) (metrics.PodMetricsInfo, time.Time, error) {
	return c.GetRawMetric("", "", nil, nil)
}

func (c metricsClient) GetObjectMetric(string, string, *autoscaling.CrossVersionObjectReference, labels.Selector) (int64, time.Time, error) {
	values, at, err := c.next()
	if err != nil {
		return 0, at, err
	}
	return *values[0], at, nil
}

func (c metricsClient) GetExternalMetric(string, string, labels.Selector) ([]int64, time.Time, error) {
	values, at, err := c.next()
	var series []int64
	for _, value := range values {
		series = append(series, *value)
	}
	return series, at, err
}

// Only the controller's log has its recommendation.
type logSink struct{ *driver }

func (s logSink) Info(_ int, message string, pairs ...any) {
	if strings.HasPrefix(message, "Proposing desired replicas") {
		s.reply.Recommendation = new(pairs[slices.Index(pairs, "desiredReplicas")+1].(int32))
	}
}

func (logSink) Init(logr.RuntimeInfo)            {}
func (logSink) Enabled(int) bool                 { return true }
func (logSink) Error(error, string, ...any)      {}
func (s logSink) WithValues(...any) logr.LogSink { return s }
func (s logSink) WithName(string) logr.LogSink   { return s }
