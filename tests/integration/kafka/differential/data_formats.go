// These scenarios cover the parts of Produce and Fetch that depend on the client's age or settings:
// old message formats, fetch sessions and acknowledgements.

package main

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const messageSetNote = "message set"

func init() {
	Register(Scenario{Name: "old-formats", Runs: 2, Run: oldFormats})
	Register(Scenario{Name: "fetch-sessions", Runs: 1, Run: fetchSessions})
	Register(Scenario{Name: "incremental-fetches", Runs: 3, Run: incrementalFetches})
	Register(Scenario{Name: "acks", Runs: 2, Run: acknowledgements})
	Accept(Accepted{
		API: "Produce", Field: "(outcome), Topics.Partitions.ErrorCode",
		When:   "trilog accepts message formats 0 and 1, and versions 0 to 2 of the request. Kafka refuses the formats, and disconnects after these versions.",
		Reason: "Kafka 4.0 removed them. trilog converts the messages, so that old producers keep working, such as sarama when it is set to Kafka 0.10.",
		Applies: func(d Difference) bool {
			return d.Note == messageSetNote && (d.Version < 3 && d.Is(Disconnected, Answered) || d.Is(87, 0))
		},
	})
}

// encodeMessage encodes one message of format 0 or 1.
func encodeMessage(magic int8, codec int16, record Record) []byte {
	var message []byte
	if magic == 0 {
		message = (&kmsg.MessageV0{Attributes: int8(codec), Key: record.Key, Value: record.Value}).AppendTo(nil)
	} else {
		message = (&kmsg.MessageV1{Magic: 1, Attributes: int8(codec), Timestamp: record.Timestamp, Key: record.Key, Value: record.Value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(message[lengthEnd-4:], uint32(len(message)-lengthEnd))
	binary.BigEndian.PutUint32(message[lengthEnd:], crc32.ChecksumIEEE(message[magicAt:]))
	return message
}

func encodeMessageSet(magic int8, batch Batch) []byte {
	var set []byte
	for _, record := range batch.Records {
		set = append(set, encodeMessage(magic, Uncompressed, record)...)
	}
	if batch.Attributes == Uncompressed {
		return set
	}
	return encodeMessage(magic, batch.Attributes, Record{Timestamp: batch.MaxTimestamp, Value: compress(batch.Attributes, set)})
}

func oldFormats(r *Run) {
	c, refused, converted := r.NewClient(), r.CreateTopic("refused", 1), r.CreateTopic("converted", 1)
	draw := func() Batch {
		batch := NewBatch(
			Record{Key: Pick(r, nil, []byte("key")), Value: make([]byte, 500), Timestamp: PastMs + r.Int64N(1000)},
			Record{Value: Pick(r, nil, []byte{}, []byte("value")), Timestamp: PastMs + r.Int64N(1000)},
		)
		batch.Attributes = Pick(r, Uncompressed, Gzip, Snappy, LZ4)
		return batch
	}
	for version := range int16(5) {
		set := encodeMessageSet(int8(min(version/2, 1)), draw())
		sent := Send[kmsg.Response](c, func(s Side) kmsg.Request { return refused.ProduceRequest(s, 0, set) }, Version(version), Note(messageSetNote))
		if codes := ErrorCodes(sent[Trilog]); len(codes) > 0 {
			r.Failf("trilog refuses a message set with error %d", codes[0])
		}
	}
	// Consumers must see no difference between a converted message set and the equivalent batch.
	for range 8 {
		batch := draw()
		records := Both[[]byte]{batch.Encode(), encodeMessageSet(1, batch)}
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return converted.ProduceRequest(s, 0, records[s]) })
	}
	Send[kmsg.Response](c, func(s Side) kmsg.Request { return converted.FetchRequest(s, 0) })
}

func fetchSessions(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 2)
	topic.Produce(c, 0, NewBatch(Record{Value: []byte("value")}))
	fetch := func(note string, ids Both[int32], epoch int32) Both[*kmsg.FetchResponse] {
		return Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request {
			request := topic.FetchRequest(s, 0, 0)
			request.SessionID, request.SessionEpoch = ids[s], epoch
			return request
		}, Since(7), Note(note))
	}
	for range 4 {
		opened := fetch("opening", Both[int32]{}, 0)
		ids := Both[int32]{opened[Kafka].SessionID, opened[Trilog].SessionID}
		fetch("closing", ids, -1)
		fetch("closed session", ids, 1)
		fetch("unknown session", Both[int32]{7, 7}, Pick[int32](r, 1, 100, -2))
		fetch("closing an unknown session", Both[int32]{7, 7}, -1)
	}
}

// incrementalFetches changes the partitions and offsets of a session while messages arrive.
func incrementalFetches(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 3)
	version := Pick[int16](r, 7, 12, 13, 17)
	var ids Both[int32]
	ends := make([]int64, 3)
	fetch := func(epoch int32, offsets []int64, forgotten ...int32) Both[*kmsg.FetchResponse] {
		return Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request {
			request := topic.FetchRequest(s, offsets...)
			request.SessionID, request.SessionEpoch = ids[s], epoch
			request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: topic.Name, TopicID: topic.ID[s], Partitions: forgotten}}
			return request
		}, Version(version))
	}
	opened := fetch(0, ends)
	ids = Both[int32]{opened[Kafka].SessionID, opened[Trilog].SessionID}
	for epoch := int32(1); epoch <= 12; epoch++ {
		if partition := r.IntN(6); partition < len(ends) {
			topic.Produce(c, int32(partition), NewBatch(Record{Value: []byte("value")}))
			ends[partition]++
		}
		fetch(epoch+1, nil)
		fetch(epoch, ends[:r.IntN(4)], Pick(r, nil, nil, []int32{2}, []int32{0, 1})...)
	}
	version = map[bool]int16{true: 13, false: 12}[version < 13]
	fetch(13, nil)
}

// acknowledgements checks that a failed request with acks=0 closes the connection, which is the only
// way to tell the producer to refresh its metadata.
func acknowledgements(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1, "max.message.bytes=1000")
	var end int64
	for range 16 {
		acks, partition, size := Pick[int16](r, 0, 0, 0, 1, 2), Pick[int32](r, 0, 0, 0, 1), Pick(r, 10, 10, 2000)
		records := NewBatch(Record{Value: make([]byte, size)}).Encode()
		Send[kmsg.Response](c, func(s Side) kmsg.Request {
			request := topic.ProduceRequest(s, partition, records)
			request.Acks = acks
			return request
		})
		if acks <= 1 && partition == 0 && size < 1000 {
			end++
		}
		// Kafka can answer before its high watermark has advanced.
		Send[kmsg.Response](c, Same(listOffsetsRequest(topic, -1, -1)), Until(func(_ Side, list *kmsg.ListOffsetsResponse) bool {
			return list.Topics[0].Partitions[0].Offset >= end
		}))
	}
}
