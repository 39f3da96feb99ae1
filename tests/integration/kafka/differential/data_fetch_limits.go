// This scenario reads several partitions with random size limits and offsets.

package main

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "fetch-limits", Runs: 4, Run: fetchLimits})
}

func fetchLimits(r *Run) {
	const partitions, batches = 3, 4
	c, topic := r.NewClient(), r.CreateTopic("t", partitions)
	for index := range int32(partitions * batches) {
		// Kafka counts the truncated batch at the end of a partition against the limit of the response.
		// Equal sizes, and limits for partitions that are multiples of them, prevent such a batch.
		topic.Produce(c, index%partitions, NewBatch(Record{Value: bytes.Repeat([]byte{byte(index)}, 930)}))
	}
	size := int32(len(NewBatch(Record{Value: make([]byte, 930)}).Encode()))
	for range 45 {
		offsets := []int64{r.Int64N(batches + 1), r.Int64N(batches + 1), r.Int64N(batches + 1)}
		maxBytes := Pick(r, 0, 1, size-1, size, size+1, 2*size-1, 2*size, 5*size+7, 50<<20)
		partitionBytes := Pick(r, 0, size, 2*size, 100*size)
		Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request {
			request := topic.FetchRequest(s, offsets...)
			request.MaxBytes = maxBytes
			for index := range request.Topics[0].Partitions {
				request.Topics[0].Partitions[index].PartitionMaxBytes = partitionBytes
			}
			return request
		})
	}
}
