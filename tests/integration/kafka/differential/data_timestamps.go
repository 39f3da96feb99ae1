// These scenarios cover a topic's timestamp type and its limits for timestamps.

package main

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const farFutureNote = "two hours ahead, without a limit"

func init() {
	Register(Scenario{Name: "append-time", Runs: 2, Run: appendTime})
	Register(Scenario{Name: "timestamp-limits", Runs: 1, Run: timestampLimits})
	Accept(Accepted{
		API: "Fetch", Field: "Topics.Partitions.RecordBatches.Attributes",
		When:   "In a topic with `LogAppendTime`, messages have the broker's time, but their timestamp type is `CreateTime`.",
		Reason: "The time is written into each record, because trilog's released clients refuse a batch with Kafka's flag. Java gets the same timestamps and offsets for times, and only `timestampType()` differs.",
		Applies: func(d Difference) bool {
			return d.Values[Kafka] == d.Values[Trilog].(int16)|LogAppendTimeFlag
		},
	}, Accepted{
		API: "Produce", Field: "Topics.Partitions.ErrorCode",
		When:    "By default, trilog accepts a timestamp that is more than an hour ahead. Kafka refuses it (error 32).",
		Reason:  "Earlier releases accepted it, as Kafka did before 4.0. `message.timestamp.after.max.ms` sets a limit. Such a message does not delay retention.",
		Applies: func(d Difference) bool { return d.Note == farFutureNote && d.Is(32, 0) },
	})
}

func appendTime(r *Run) {
	c := r.NewClient()
	topic := r.CreateTopic("t", 1, "message.timestamp.type=LogAppendTime", "max.message.bytes=3000000")
	p, sequence := initProducer(c, nil), int32(0)
	// The records lie hours apart, so that shifted times cannot pass for the broker's time.
	early, late := Record{Value: make([]byte, 400), Timestamp: PastMs - 7_200_000}, Record{Key: []byte("key"), Timestamp: PastMs}
	late.Headers = []kmsg.Header{{Key: "name", Value: []byte("value")}}
	for _, codec := range []int16{Uncompressed, Gzip, Snappy, LZ4, Zstd} {
		batch := Pick(r, NewBatch(early, late), NewBatch(late, early, late), NewBatch(early))
		batch.Attributes, batch.ProducerEpoch, batch.FirstSequence = codec, 0, sequence
		sequence += int32(len(batch.Records))
		build := func(s Side) kmsg.Request {
			batch.ProducerID = p[s].ProducerID
			return topic.ProduceRequest(s, 0, batch.Encode())
		}
		first := Send[*kmsg.ProduceResponse](c, build, Since(7))[Trilog].Topics[0].Partitions[0]
		time.Sleep(2 * time.Millisecond)
		retry := Send[*kmsg.ProduceResponse](c, build, Since(7))[Trilog].Topics[0].Partitions[0]
		fetched := Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request { return topic.FetchRequest(s, first.BaseOffset) }, Since(10))
		for _, record := range DecodeBatches(fetched[Trilog].Topics[0].Partitions[0].RecordBatches)[0].Records {
			if record.Timestamp != first.LogAppendTime || record.Timestamp != retry.LogAppendTime {
				r.Failf("a message has the time %d, but Produce reported %d and %d", record.Timestamp, first.LogAppendTime, retry.LogAppendTime)
			}
		}
		Send[kmsg.Response](c, Same(listOffsetsRequest(topic, startedMs, -1)))
	}
	early.Value = make([]byte, 2<<20)
	for _, codec := range []int16{Uncompressed, Gzip, Snappy, LZ4, Zstd} {
		batch := NewBatch(early, late)
		batch.Attributes = codec
		topic.Produce(c, 0, batch, Since(7))
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return topic.FetchRequest(s, int64(sequence)) }, Since(10))
		sequence += 2
	}
}

func timestampLimits(r *Run) {
	c := r.NewClient()
	limited := r.CreateTopic("limited", 1, "message.timestamp.before.max.ms=7200000", "message.timestamp.after.max.ms=7200000")
	times := map[string]int64{"valid": PastMs, "old": PastMs - 86_400_000, "future": PastMs + 86_400_000, "none": -1}
	for _, names := range []string{"valid", "old", "future", "none", "valid old", "future valid old", "none valid"} {
		var records []Record
		for name := range strings.FieldsSeq(names) {
			records = append(records, Record{Value: make([]byte, 100), Timestamp: times[name]})
		}
		for _, codec := range []int16{Uncompressed, Gzip} {
			batch := NewBatch(records...)
			batch.Attributes = codec
			limited.Produce(c, 0, batch, Note(names))
		}
	}
	valid, old := Record{Value: make([]byte, 600_000), Timestamp: times["valid"]}, Record{Timestamp: times["old"]}
	large := NewBatch(valid, old, valid)
	large.Attributes = Gzip
	limited.Produce(c, 0, large, Note("large batch"))
	r.CreateTopic("default", 1).Produce(c, 0, NewBatch(Record{Timestamp: startedMs + 7_200_000}), Note(farFutureNote))
}
