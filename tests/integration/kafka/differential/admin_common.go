// This file holds what the scenarios for administration requests share.

package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const adminTimeoutMs = 30_000

// adminRun is a run with a client, and with a way to wait for Kafka's broker, which learns about
// a change some time after the controller has acknowledged it.
type adminRun struct {
	*Run
	c       *Client
	marker  Topic
	changes int
}

// adminScenario adapts a scenario that needs an adminRun.
func adminScenario(scenario func(*adminRun)) func(*Run) {
	return func(r *Run) { scenario(&adminRun{Run: r, c: r.NewClient(), marker: r.CreateTopic("marker", 1)}) }
}

// settle waits until Kafka's broker has applied all earlier changes. It makes one more change and
// waits for that. trilog needs no such wait.
func (a *adminRun) settle() {
	a.changes++
	link, value := &connection{address: a.systems.addresses[Kafka]}, fmt.Sprint(a.changes)
	if a.systems.openKafka != "" {
		link.address = a.systems.openKafka
	}
	defer link.close()
	link.roundTrip(incrementalChange(topicResource, a.marker.Name, settingChange{Name: "segment.jitter.ms", Value: &value}))
	describe := describeSettings(topicResource, a.marker.Name, "segment.jitter.ms")
	describe.Version = 4
	wait := &Exchange{Requests: Both[kmsg.Request]{describe}}
	Until(func(_ Side, response *kmsg.DescribeConfigsResponse) bool {
		return *response.Resources[0].Configs[0].Value == value
	})(wait)
	wait.await(Kafka, link, link.write(describe))
}

// deleteAtEnd deletes a topic at the end of the run, if it exists.
func (a *adminRun) deleteAtEnd(name string) string {
	a.Cleanup(func() { Topic{Name: name}.Delete(a.c) })
	return name
}

// describeTopics compares the metadata of topics, once they have leaders.
func (a *adminRun) describeTopics(names ...string) Both[*kmsg.MetadataResponse] {
	a.settle()
	return Send[*kmsg.MetadataResponse](a.c, Same(metadataOf(names...)), Since(10), RetryOn(5))
}

func metadataOf(names ...string) *kmsg.MetadataRequest {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return request
}

// keepOnly removes the elements of a list that belong to other runs or are irrelevant.
func keepOnly[T any](list *[]T, isKept func(T) bool) {
	*list = slices.DeleteFunc(*list, func(element T) bool { return !isKept(element) })
}

// drawSome draws one to three choices, which may repeat.
func drawSome[T any](r *Run, choices ...T) (drawn []T) {
	for range 1 + r.IntN(3) {
		drawn = append(drawn, Pick(r, choices...))
	}
	return drawn
}

func noted(notes ...string) func(Difference) bool {
	return func(d Difference) bool { return slices.Contains(notes, d.Note) }
}
