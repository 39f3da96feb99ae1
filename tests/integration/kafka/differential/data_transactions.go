// These scenarios cover idempotent and transactional producers, with duplicates, gaps, stale epochs,
// lost responses and reconnects.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "idempotence", Runs: 3, Run: idempotence})
	Register(Scenario{Name: "transactions", Runs: 2, Run: transactions})
	Accept(Accepted{
		API: "Produce", Field: "Topics.Partitions.LogAppendTime",
		When:    "For a duplicate batch in a topic with `CreateTime`, Kafka reports the batch's timestamp and trilog reports -1.",
		Reason:  "A retry gets the same response as the original. After a lost response, franz-go reports the original offset and its own timestamp.",
		Applies: func(d Difference) bool { return d.Is(PastMs, -1) },
	}, Accepted{
		API: "DescribeProducers", Field: "Topics.Partitions.ActiveProducers.LastTimestamp",
		When:    "trilog reports when the last batch was appended, and Kafka reports the batch's timestamp.",
		Reason:  "Producers expire by the broker's clock, so that old timestamps cannot cause duplicates. Only tools show the value.",
		Applies: func(d Difference) bool { return d.Values[Kafka] == PastMs && d.Values[Trilog].(int64) >= startedMs },
	})
}

type producer = Both[*kmsg.InitProducerIDResponse]

// retried covers the errors after which clients send a transactional request again.
var retried = RetryOn(14, 15, 16, 19, 51)

func initProducer(c *Client, id *string) producer {
	request := &kmsg.InitProducerIDRequest{TransactionalID: id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	return Send[*kmsg.InitProducerIDResponse](c, Same(request), retried)
}

// sequenced builds a Produce request with one record.
func sequenced(topic Topic, p producer, id *string, epoch int16, sequence int32) Build {
	return func(s Side) kmsg.Request {
		batch := NewBatch(Record{Value: []byte("value")})
		batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = p[s].ProducerID, epoch, sequence
		if id != nil {
			batch.Attributes = TransactionalFlag
		}
		request := topic.ProduceRequest(s, 0, batch.Encode())
		request.TransactionID = id
		return request
	}
}

func idempotence(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	for range 6 {
		p, epoch, next := initProducer(c, nil), int16(1), int32(1)
		Lose(c, sequenced(topic, p, nil, epoch, 0))
		for range 12 {
			sequence, sentEpoch := Pick(r, next, next, next, next+1, r.Int32N(next)), Pick(r, epoch, epoch, epoch, epoch-1, epoch+1)
			// trilog reports a gap only to a retry, because an earlier batch may still come.
			sent := Send[*kmsg.ProduceResponse](c, sequenced(topic, p, nil, sentEpoch, sequence), RetryOn(19))
			if len(ErrorCodes(sent[Kafka])) == 0 && (sequence == next || sentEpoch > epoch) {
				epoch, next = sentEpoch, sequence+1
			}
		}
	}
	Send[*kmsg.FetchResponse](c, func(s Side) kmsg.Request { return topic.FetchRequest(s, 0) })
	describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}}
	Send[*kmsg.DescribeProducersResponse](c, Same(describe))
}

func transactions(r *Run) {
	c, id, group := r.NewClient(), r.Name("id"), r.Name("group")
	initProducer(c, &id)
	p := initProducer(c, &id)
	for _, suffix := range []string{"a", "b", "c", "d", "e"} {
		topic := r.CreateTopic(suffix, 1)
		for _, epoch := range []int16{0, 1} {
			Send[kmsg.Response](c, func(s Side) kmsg.Request {
				topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}
				return &kmsg.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: epoch, Topics: topics}
			}, retried)
			Send[kmsg.Response](c, func(s Side) kmsg.Request {
				return &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: epoch, Group: group}
			}, retried)
		}
		// From version 12 on, Kafka adds the partition implicitly, which trilog does not announce.
		Lose(c, sequenced(topic, p, &id, 1, 0), Versions(3, 11), retried)
		Send[kmsg.Response](c, sequenced(topic, p, &id, 1, 0), Versions(3, 11), retried)
		Send[kmsg.Response](c, func(s Side) kmsg.Request {
			topics := []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic.Name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}}}
			return &kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: group, ProducerID: p[s].ProducerID, ProducerEpoch: 1, Generation: -1, Topics: topics}
		}, RetryOn(3, 14, 51))
		Send[kmsg.Response](c, Same(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}), Adjust(withoutInternalTopics))
		Send[kmsg.Response](c, func(s Side) kmsg.Request {
			return &kmsg.ListTransactionsRequest{ProducerIDFilters: []int64{p[s].ProducerID}, DurationFilterMillis: -1}
		})
		commit := r.Chance(2)
		for _, epoch := range []int16{0, 1, 1} {
			Lose(c, func(s Side) kmsg.Request {
				return &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: epoch, Commit: commit}
			}, retried)
		}
	}
}

// withoutInternalTopics removes the topic in which Kafka stores the offsets of groups.
func withoutInternalTopics(_ Side, response *kmsg.DescribeTransactionsResponse) {
	state := &response.TransactionStates[0]
	for index, topic := range state.Topics {
		if topic.Topic == "__consumer_offsets" {
			state.Topics = append(state.Topics[:index], state.Topics[index+1:]...)
			return
		}
	}
}
