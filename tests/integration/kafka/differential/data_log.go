// This scenario writes, reads, searches and truncates a partition, with every codec and with right
// and wrong leader epochs.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "log", Runs: 4, Run: logOperations})
}

func drawBatch(r *Run) Batch {
	var records []Record
	for range 1 + r.IntN(4) {
		part := func() []byte { return Pick(r, nil, []byte{}, []byte("text"), make([]byte, 300)) }
		record := Record{Key: part(), Value: part(), Timestamp: PastMs + r.Int64N(1000)}
		if r.Chance(3) {
			record.Headers = []kmsg.Header{{Key: "b", Value: part()}, {Key: "", Value: part()}}
		}
		records = append(records, record)
	}
	batch := NewBatch(records...)
	batch.Attributes = Pick(r, Uncompressed, Gzip, Snappy, LZ4, Zstd)
	return batch
}

func listOffsetsRequest(topic Topic, timestamp int64, epoch int32) *kmsg.ListOffsetsRequest {
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: epoch, Timestamp: timestamp}}
	topics := []kmsg.ListOffsetsRequestTopic{{Topic: topic.Name, Partitions: partitions}}
	return &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 30_000, Topics: topics}
}

func logOperations(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	latest := Send[*kmsg.ListOffsetsResponse](c, Same(listOffsetsRequest(topic, -1, -1)), Since(4))
	epochOf := func(s Side) int32 { return latest[s].Topics[0].Partitions[0].LeaderEpoch }
	var start, end int64
	for step := range 24 {
		batch := drawBatch(r)
		options := []Option{}
		if batch.Attributes == Zstd {
			options = append(options, Since(7))
		}
		topic.Produce(c, 0, batch, options...)
		end += int64(len(batch.Records))
		offset, ahead := Pick(r, start, end, end+1, start-1, start+r.Int64N(end-start+1)), Pick[int32](r, 0, 0, 0, 1+int32(step))
		Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request {
			request := topic.FetchRequest(s, offset)
			request.Topics[0].Partitions[0].CurrentLeaderEpoch = epochOf(s) + ahead
			return request
		})
		timestamp := Pick(r, -1, -2, PastMs+r.Int64N(1100))
		Send[*kmsg.ListOffsetsResponse](c, func(s Side) kmsg.Request {
			return listOffsetsRequest(topic, timestamp, epochOf(s)+ahead)
		})
		Send[*kmsg.OffsetForLeaderEpochResponse](c, func(s Side) kmsg.Request {
			partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epochOf(s) + ahead, LeaderEpoch: epochOf(s)}}
			topics := []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic.Name, Partitions: partitions}}
			return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: topics}
		})
		if step >= 18 {
			before := Pick(r, 0, end+1, start+r.Int64N(end-start))
			partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}}
			topics := []kmsg.DeleteRecordsRequestTopic{{Topic: topic.Name, Partitions: partitions}}
			request := &kmsg.DeleteRecordsRequest{Topics: topics, TimeoutMillis: 30_000}
			start = max(start, Send[*kmsg.DeleteRecordsResponse](c, Same(request))[Kafka].Topics[0].Partitions[0].LowWatermark)
		}
	}
}
