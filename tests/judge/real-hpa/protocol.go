// Package realhpa runs the unmodified HPA controller of Kubernetes in virtual time, one sync per line of JSON.
package realhpa

import (
	autoscaling "k8s.io/api/autoscaling/v2"
	core "k8s.io/api/core/v1"
)

// A request begins a world, or asks for a sync in it. Times are seconds since it began, and values are in thousandths.
type request struct {
	// Begins a world with these pod templates, and has no reply.
	Templates []core.PodSpec
	// The sync runs in a second controller, and leaves no trace in the first.
	IsProbe bool
	// A write of the replicas fails, but the reply has them.
	IsRefused bool
	History   amendment

	At             int64
	Replicas       int32
	StatusReplicas int32
	// These two are null if they are the same as at this controller's last sync. Parsing them costs as much as a sync.
	Spec *autoscaling.HorizontalPodAutoscalerSpec
	Pods []pod
	// One for each metric of the spec. That of a failing source is null.
	Readings []*reading
}

type pod struct {
	Template int
	Phase    core.PodPhase
	Deleting bool
	// Null while it has no node. It then has no conditions either.
	Started *int64
	Ready   bool
	// The last transition of the condition Ready.
	Since int64
}

type reading struct {
	At int64
	// One for each series, or for each pod. That of a pod without a sample is null.
	Values []*int64
}

// An amendment changes the recommendations that the controller remembers, before the sync.
type amendment struct {
	Forget     bool
	PostponeBy int64
	// For this sync, those from before this time are at most the current replicas.
	LimitBefore int64
}

type reply struct {
	Replicas int32 `json:"replicas"`
	// Before windows and limits. Null if the metrics failed or were not read.
	Recommendation *int32 `json:"recommendation"`
	// The utilization or average in the status, if the first metric is read per pod.
	Average *int64 `json:"average"`
	// Whether at least one metric has failed.
	Failed bool `json:"failed"`
	// Whether the amendment has lowered a recommendation.
	Limited bool `json:"limited"`
}
