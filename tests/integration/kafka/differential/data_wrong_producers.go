// This scenario sends transactional requests with wrong ids, epochs and states.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "wrong-producers", Runs: 2, Run: wrongProducers})
	Accept(Accepted{
		API: "AddPartitionsToTxn, AddOffsetsToTxn, EndTxn", Field: "ErrorCode, Topics.Partitions.ErrorCode",
		When:   "If the transactional id belongs to another producer id, trilog reports that the producer is fenced (90 or 47), and Kafka reports error 49.",
		Reason: "Only a producer that has been replaced can be in this state. franz-go reports a fatal error. After error 49, its InitProducerId is fenced on Kafka too.",
		Applies: func(d Difference) bool {
			return d.Note == "wrong producer id" && (d.Is(49, 90) || d.Is(49, 47))
		},
	})
}

func wrongProducers(r *Run) {
	topic := r.CreateTopic("t", 1)
	t := newTransactional(r, topic, "id")
	initProducer(t.Client, &t.id)
	t.epoch = 1
	Send[kmsg.Response](t.Client, t.produce, explicitlyAdded, retried, Note("no transaction"))
	Send[kmsg.Response](t.Client, t.commitOffset, retried, Note("no transaction"))
	Send[kmsg.Response](t.Client, t.endRequest(r.Chance(2)), retried, Note("no transaction"))
	t.write()
	Send[kmsg.Response](t.Client, t.addOffsets, retried)
	for _, test := range []struct {
		note string
		edit func(*transactional)
	}{
		{"wrong producer id", func(w *transactional) { w.ids = Both[int64]{w.ids[Kafka] + 1_000_000, w.ids[Trilog] + 1_000_000} }},
		{"older epoch", func(w *transactional) { w.epoch-- }},
		{"newer epoch", func(w *transactional) { w.epoch++ }},
		{"unknown transactional id", func(w *transactional) {
			w.id, w.ids = r.Name("unknown"), Both[int64]{w.ids[Kafka] + 2_000_000, w.ids[Trilog] + 2_000_000}
		}},
	} {
		wrong := *t
		wrong.sequence = 0
		test.edit(&wrong)
		for range 3 {
			for _, build := range []Build{wrong.addPartition, wrong.addOffsets, wrong.commitOffset, wrong.produce, wrong.endRequest(true)} {
				Send[kmsg.Response](t.Client, build, Versions(0, 11), retried, Note(test.note))
			}
		}
	}
	missing := *t
	missing.topic = Topic{Name: r.Name("missing")}
	Send[kmsg.Response](t.Client, missing.commitOffset, retried, Note("unknown topic"))
	Send[kmsg.Response](t.Client, func(s Side) kmsg.Request {
		request := missing.addPartition(s).(*kmsg.AddPartitionsToTxnRequest)
		request.Topics = append(request.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic.Name, Partitions: []int32{0, 1}})
		return request
	}, retried, Note("unknown topic"))
	t.end(true)
	Send[kmsg.Response](t.Client, t.endRequest(false), retried, Note("abort after commit"))
	wrongInitializations(t)
}

func wrongInitializations(t *transactional) {
	for _, test := range []struct {
		note, id string
		timeout  int32
		idOffset int64
		epoch    int16
	}{
		{"empty id", "", 60_000, 0, 1},
		{"no timeout", t.id, 0, 0, 1},
		{"long timeout", t.id, 900_001, 0, 1},
		{"wrong producer id", t.id, 60_000, 1_000_000, 1},
		{"newer epoch", t.id, 60_000, 0, 5},
		{"id without epoch", t.id, 60_000, 0, -1},
		{"current epoch", t.id, 60_000, 0, 1},
		{"repeated", t.id, 60_000, 0, 1},
		{"older epoch", t.id, 60_000, 0, 0},
	} {
		Send[kmsg.Response](t.Client, func(s Side) kmsg.Request {
			return &kmsg.InitProducerIDRequest{TransactionalID: &test.id, TransactionTimeoutMillis: test.timeout, ProducerID: t.ids[s] + test.idOffset, ProducerEpoch: test.epoch}
		}, Since(3), retried, Note(test.note))
	}
}
