// Feeds the usage of one container name to the VPA's own recommender, which has its default settings.
//
// Each line of input is "EVENT POD UNIX_MILLISECONDS AMOUNT". The events are cpu, memory, oom and recommend.
// The last prints a line with the lower bound, target and upper bound of CPU, and then those of memory.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"k8s.io/autoscaler/vertical-pod-autoscaler/pkg/recommender/logic"
	"k8s.io/autoscaler/vertical-pod-autoscaler/pkg/recommender/model"
)

func newRecommender(nudge float64) logic.PodResourceRecommender {
	return logic.CreatePodResourceRecommender(logic.RecommendationConfig{
		SafetyMarginFraction:       0.15,
		PodMinCPUMillicores:        25,
		PodMinMemoryMb:             250,
		LowerBoundCPUPercentile:    0.5 + nudge,
		TargetCPUPercentile:        0.9 + nudge,
		UpperBoundCPUPercentile:    0.95 + nudge,
		ConfidenceIntervalCPU:      24 * time.Hour,
		LowerBoundMemoryPercentile: 0.5 + nudge,
		TargetMemoryPercentile:     0.9 + nudge,
		UpperBoundMemoryPercentile: 0.95 + nudge,
		ConfidenceIntervalMemory:   24 * time.Hour,
	})
}

func main() {
	nudge := flag.Float64("nudge", 0, "added to each percentile, to find ties")
	flag.Parse()
	recommender := newRecommender(*nudge)
	aggregate := model.NewAggregateContainerState()
	pods := map[uint64]*model.ContainerState{}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var (
			event  string
			pod    uint64
			millis int64
			amount model.ResourceAmount
		)
		if _, err := fmt.Sscan(lines.Text(), &event, &pod, &millis, &amount); err != nil {
			log.Fatalf("%q: %v", lines.Text(), err)
		}
		if pods[pod] == nil {
			pods[pod] = model.NewContainerState(nil, aggregate)
		}
		switch at := time.UnixMilli(millis); event {
		case "recommend":
			recommend(recommender, aggregate)
		case "oom":
			if err := pods[pod].RecordOOM(at, amount); err != nil {
				log.Fatalf("%q: %v", lines.Text(), err)
			}
		default:
			sample := model.ContainerUsageSample{MeasureStart: at, Usage: amount, Resource: model.ResourceName(event)}
			if !pods[pod].AddSample(&sample) {
				log.Fatalf("%q: the sample was discarded", lines.Text())
			}
		}
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

func recommend(recommender logic.PodResourceRecommender, aggregate *model.AggregateContainerState) {
	result := recommender.GetRecommendedPodResources(model.ContainerNameToAggregateStateMap{"app": aggregate})["app"]
	for _, resource := range []model.ResourceName{model.ResourceCPU, model.ResourceMemory} {
		fmt.Printf("%d %d %d ", result.LowerBound[resource], result.Target[resource], result.UpperBound[resource])
	}
	fmt.Println()
}
