// This scenario writes random batches and reads them back. It is the model for other scenarios.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "round-trip", Runs: 2, Run: roundTrip})
}

func roundTrip(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	for step := range 20 {
		batch := NewBatch(Record{Key: []byte("key"), Value: fmt.Append(nil, step)})
		batch.Attributes = Pick(r, Uncompressed, Gzip, Snappy, LZ4)
		produced := topic.Produce(c, 0, batch)
		if r.Chance(5) {
			c.Reconnect()
		}
		Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request {
			return topic.FetchRequest(s, produced[s].Topics[0].Partitions[0].BaseOffset)
		})
	}
}
