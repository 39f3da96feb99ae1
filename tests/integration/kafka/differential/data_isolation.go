// These scenarios read transactions at both isolation levels, and show what trilog's transactions
// do differently: they write no markers into partitions, and they use tickets.

package main

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	markerNote  = "after a marker"
	abortedNote = "aborted, with read_committed"
	ticketNote  = "first attempt on a new connection"
	epochNote   = "abort by librdkafka"
)

func init() {
	Register(Scenario{Name: "isolation", Runs: 3, Run: isolation})
	Register(Scenario{Name: "markers", Runs: 1, Run: markers})
	Register(Scenario{Name: "tickets", Runs: 1, Run: tickets})
	Register(Scenario{Name: "after-abort", Runs: 1, Run: afterAbort})
	Accept(Accepted{
		API:    "Fetch, ListOffsets, Produce",
		Field:  "Topics.Partitions.HighWatermark, Topics.Partitions.LastStableOffset, Topics.Partitions.RecordBatches, Topics.Partitions.Offset, Topics.Partitions.BaseOffset",
		When:   "The end of a transaction takes no offset, and no control batch is returned for it. Later offsets are lower than Kafka's.",
		Reason: "The outcome is an entry of the Raft log, not a message. Clients skip control batches, and must not rely on gaps in offsets.",
		Applies: func(d Difference) bool {
			batch, isBatch := d.Values[Kafka].(Batch)
			offset, isOffset := d.Values[Trilog].(int64)
			return (d.Note == markerNote || d.Note == abortedNote) &&
				(isBatch && batch.Attributes&ControlFlag != 0 || isOffset && d.Values[Kafka] == offset+1)
		},
	}, Accepted{
		API: "Fetch", Field: "Topics.Partitions.AbortedTransactions, Topics.Partitions.RecordBatches",
		When:   "With `read_committed`, aborted batches are omitted, and their transactions are not listed. An abort marker without a producer may end the response.",
		Reason: "Clients need stored markers to filter aborted messages, so the broker filters them. The marker moves a client past the omitted offsets.",
		Applies: func(d Difference) bool {
			batch, isBatch := d.Values[Trilog].(Batch)
			return d.Note == abortedNote && (d.Values[Trilog] == nil || isBatch && batch.Attributes&ControlFlag != 0)
		},
	}, Accepted{
		API:    "AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, Produce, TxnOffsetCommit",
		Field:  "ErrorCode, Topics.Partitions.ErrorCode",
		When:   "After a reconnect, a transactional request may be refused once with a retriable error (51, 14 or 3). So may a batch (19) in an epoch that has had an abort.",
		Reason: "The retry proves that the request is not a delayed one of an earlier transaction. Clients retry these errors. On a healthy connection, the batches of librdkafka and kafkajs are not refused.",
		Applies: func(d Difference) bool {
			return strings.HasSuffix(d.Note, ticketNote) && (d.Is(0, 51) || d.Is(0, 14) || d.Is(0, 19) || d.Is(0, 3))
		},
	}, Accepted{
		API: "EndTxn", Field: "ErrorCode",
		When:    "A successful abort by librdkafka 2 is answered with error 59.",
		Reason:  "librdkafka then obtains a new epoch and reports success. The epoch fences the delayed requests of the aborted transaction.",
		Applies: func(d Difference) bool { return d.Note == epochNote && d.Is(0, 59) },
	})
}

// transactional is a transactional producer that writes to partition 0 of one topic.
type transactional struct {
	*Client
	topic    Topic
	id       string
	ids      Both[int64]
	epoch    int16
	sequence int32
	isOpen   bool
}

func newTransactional(r *Run, topic Topic, suffix string) *transactional {
	t := &transactional{Client: r.NewClient(), topic: topic, id: r.Name(suffix)}
	p := initProducer(t.Client, &t.id)
	t.ids = Both[int64]{p[Kafka].ProducerID, p[Trilog].ProducerID}
	return t
}

func (t *transactional) addPartition(s Side) kmsg.Request {
	topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: t.topic.Name, Partitions: []int32{0}}}
	return &kmsg.AddPartitionsToTxnRequest{TransactionalID: t.id, ProducerID: t.ids[s], ProducerEpoch: t.epoch, Topics: topics}
}

func (t *transactional) addOffsets(s Side) kmsg.Request {
	return &kmsg.AddOffsetsToTxnRequest{TransactionalID: t.id, ProducerID: t.ids[s], ProducerEpoch: t.epoch, Group: t.run.Name("group")}
}

func (t *transactional) commitOffset(s Side) kmsg.Request {
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}
	return &kmsg.TxnOffsetCommitRequest{
		TransactionalID: t.id, Group: t.run.Name("group"), ProducerID: t.ids[s], ProducerEpoch: t.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.topic.Name, Partitions: partitions}},
	}
}

func (t *transactional) produce(s Side) kmsg.Request {
	batch := NewBatch(Record{Value: []byte(t.id)})
	batch.Attributes, batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = TransactionalFlag, t.ids[s], t.epoch, t.sequence
	request := t.topic.ProduceRequest(s, 0, batch.Encode())
	request.TransactionID = &t.id
	return request
}

func (t *transactional) endRequest(commit bool) Build {
	return func(s Side) kmsg.Request {
		return &kmsg.EndTxnRequest{TransactionalID: t.id, ProducerID: t.ids[s], ProducerEpoch: t.epoch, Commit: commit}
	}
}

// explicitlyAdded limits Produce to the versions in which Kafka does not add the partition itself.
var explicitlyAdded = Versions(3, 11)

func (t *transactional) write(options ...Option) {
	if !t.isOpen {
		Send[kmsg.Response](t.Client, t.addPartition, retried)
	}
	Send[kmsg.Response](t.Client, t.produce, append(options, explicitlyAdded, retried)...)
	t.sequence, t.isOpen = t.sequence+1, true
}

// end ends the transaction, and waits until its partitions know the outcome.
func (t *transactional) end(commit bool) {
	Send[kmsg.Response](t.Client, t.endRequest(commit), retried)
	t.isOpen = false
	describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: t.topic.Name, Partitions: []int32{0}}}}
	Send[kmsg.Response](t.Client, Same(describe), Unchecked(), Until(func(s Side, response *kmsg.DescribeProducersResponse) bool {
		return !slices.ContainsFunc(response.Topics[0].Partitions[0].ActiveProducers, func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
			return p.ProducerID == t.ids[s] && p.CurrentTxnStartOffset >= 0
		})
	}))
}

func fetchAt(topic Topic, level int8) Build {
	return func(s Side) kmsg.Request {
		request := topic.FetchRequest(s, 0)
		request.IsolationLevel = level
		return request
	}
}

// reaches waits for Kafka's high watermark, which advances shortly after a marker has been written.
func reaches(end int64) Option {
	return Until(func(s Side, response *kmsg.FetchResponse) bool {
		return s == Trilog || response.Topics[0].Partitions[0].HighWatermark >= end
	})
}

// isolation interleaves transactions, and compares the messages that applications would receive.
func isolation(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	producers := []*transactional{newTransactional(r, topic, "a"), newTransactional(r, topic, "b")}
	var markerOffsets []int64
	// withoutMarkers converts an offset of Kafka to the offset that trilog must report.
	withoutMarkers := func(s Side, offset *int64) {
		if before, _ := slices.BinarySearch(markerOffsets, *offset); s == Kafka {
			*offset -= int64(before)
		}
	}
	for offset := range int64(24) {
		if t := Pick(r, producers...); t.isOpen && r.Chance(2) {
			t.end(r.Chance(2))
			markerOffsets = append(markerOffsets, offset)
		} else {
			t.write(Adjust(func(s Side, response *kmsg.ProduceResponse) {
				withoutMarkers(s, &response.Topics[0].Partitions[0].BaseOffset)
			}))
		}
		level := Pick[int8](r, 0, 1, 1)
		Send[kmsg.Response](c, fetchAt(topic, level), reaches(offset+1), Adjust(func(s Side, response *kmsg.FetchResponse) {
			partition := &response.Topics[0].Partitions[0]
			batches := deliveredBatches(partition)
			partition.RecordBatches, partition.AbortedTransactions = []byte{}, nil
			for _, batch := range batches {
				withoutMarkers(s, &batch.FirstOffset)
				batch.Records[0].Offset = batch.FirstOffset
				partition.RecordBatches = append(partition.RecordBatches, batch.Encode()...)
			}
			withoutMarkers(s, &partition.HighWatermark)
			withoutMarkers(s, &partition.LastStableOffset)
		}))
		list := listOffsetsRequest(topic, -1, -1)
		list.IsolationLevel = level
		Send[kmsg.Response](c, Same(list), Adjust(func(s Side, response *kmsg.ListOffsetsResponse) {
			withoutMarkers(s, &response.Topics[0].Partitions[0].Offset)
		}))
	}
}

// deliveredBatches filters batches as a consumer does. A transaction that is listed as aborted lasts
// from its first offset to its producer's next marker.
func deliveredBatches(partition *kmsg.FetchResponseTopicPartition) (delivered []Batch) {
	isAborted := map[int64]bool{}
	for _, batch := range DecodeBatches(partition.RecordBatches) {
		for _, aborted := range partition.AbortedTransactions {
			if aborted.FirstOffset == batch.FirstOffset {
				isAborted[aborted.ProducerID] = true
			}
		}
		if batch.Attributes&ControlFlag != 0 {
			delete(isAborted, batch.ProducerID)
		} else if !isAborted[batch.ProducerID] && len(batch.Records) > 0 {
			delivered = append(delivered, batch)
		}
	}
	return delivered
}

// markers compares the unadjusted responses after one transaction.
func markers(r *Run) {
	for _, outcome := range []string{"commit", "abort"} {
		c, topic := r.NewClient(), r.CreateTopic(outcome, 1)
		t := newTransactional(r, topic, outcome)
		t.write()
		t.end(outcome == "commit")
		Send[kmsg.Response](c, fetchAt(topic, 0), reaches(2), Note(markerNote))
		Send[kmsg.Response](c, fetchAt(topic, 1), Note(map[string]string{"commit": markerNote, "abort": abortedNote}[outcome]))
		Send[kmsg.Response](c, Same(listOffsetsRequest(topic, -1, -1)), Note(markerNote))
		topic.Produce(c, 0, NewBatch(Record{}), Note(markerNote))
	}
}

// tickets checks that trilog refuses each request at most once.
func tickets(r *Run) {
	t := newTransactional(r, r.CreateTopic("t", 1), "id")
	kafkaRetries := Until(func(s Side, response kmsg.Response) bool { return s == Trilog || len(ErrorCodes(response)) == 0 })
	ignoreOffset := Adjust(func(_ Side, response kmsg.Response) {
		if produced, ok := response.(*kmsg.ProduceResponse); ok {
			produced.Topics[0].Partitions[0].BaseOffset, produced.Topics[0].Partitions[0].LogAppendTime = 0, 0
		}
	})
	for _, commit := range []bool{false, true, false} {
		for _, build := range []Build{t.addPartition, t.produce, t.addOffsets, t.commitOffset, t.endRequest(commit)} {
			t.Reconnect()
			// Only clients that name their software are asked to retry a batch in every version.
			hello := &kmsg.ApiVersionsRequest{ClientSoftwareName: "differential", ClientSoftwareVersion: "1"}
			Send[kmsg.Response](t.Client, Same(hello), Version(3), Unchecked())
			Send[kmsg.Response](t.Client, build, Versions(0, 11), kafkaRetries, ignoreOffset, Note(ticketNote))
			Send[kmsg.Response](t.Client, build, Versions(0, 11), kafkaRetries, ignoreOffset, Note("second attempt"))
		}
		t.sequence++
		t.end(commit)
	}
}

// afterAbort checks that a gap in the sequence numbers outlives an abort, and how librdkafka's abort is answered.
func afterAbort(r *Run) {
	t := newTransactional(r, r.CreateTopic("t", 1), "id")
	t.write()
	t.end(false)
	t.sequence++
	t.write()
	hello := &kmsg.ApiVersionsRequest{ClientSoftwareName: "librdkafka", ClientSoftwareVersion: "2.16.0"}
	Send[kmsg.Response](t.Client, Same(hello), Version(3), Unchecked())
	Send[kmsg.Response](t.Client, t.endRequest(false), retried, Note(epochNote))
}
