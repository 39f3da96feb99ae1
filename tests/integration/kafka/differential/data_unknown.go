// These scenarios name topics, partitions and leader epochs that do not exist.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "unknown-topics", Runs: 2, Run: unknownTopics})
	Register(Scenario{Name: "leader-epochs", Runs: 1, Run: leaderEpochs})
	Accept(Accepted{
		API:    "Fetch, ListOffsets, OffsetForLeaderEpoch",
		Field:  "Topics.Partitions.LeaderEpoch, Topics.Partitions.RecordBatches.LeaderEpoch",
		When:   "Leader epochs start at 1 and may skip numbers, also in other responses. A message has the epoch of the leader that serves it.",
		Reason: "An epoch is a Raft term, and a fetched message has that of the leader that serves it. Clients only need epochs that never decrease.",
		Applies: func(d Difference) bool {
			return d.isExact && d.Values[Kafka] == int32(0) && d.Values[Trilog].(int32) >= 1
		},
	})
}

func epochEndRequest(topic Topic, partition, current, epoch int32) kmsg.Request {
	partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: current, LeaderEpoch: epoch}}
	topics := []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic.Name, Partitions: partitions}}
	return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: topics}
}

func unknownTopics(r *Run) {
	c, existing := r.NewClient(), r.CreateTopic("t", 1)
	missing := Topic{Name: r.Name("missing"), ID: Both[[16]byte]{{1, 2, 3}, {1, 2, 3}}}
	for range 4 {
		usePartition(c, missing, 0, Note("unknown topic"))
		usePartition(c, existing, Pick[int32](r, 1, 1000, -1), Note("unknown partition"))
	}
	// Version 13 is the first that identifies topics by their ids.
	missing.Produce(c, 0, NewBatch(Record{}), Since(13), Note("unknown topic id"))
	existing.Produce(c, 1, NewBatch(Record{}), Since(13), Note("unknown partition"))
}

func usePartition(c *Client, topic Topic, partition int32, note Option) {
	topic.Produce(c, partition, NewBatch(Record{}), note)
	Send[kmsg.Response](c, func(s Side) kmsg.Request {
		request := topic.FetchRequest(s, 0)
		request.Topics[0].Partitions[0].Partition = partition
		return request
	}, note)
	list := listOffsetsRequest(topic, -1, -1)
	list.Topics[0].Partitions[0].Partition = partition
	Send[kmsg.Response](c, Same(list), note)
	Send[kmsg.Response](c, Same(epochEndRequest(topic, partition, -1, 0)), note)
	deleted := []kmsg.DeleteRecordsRequestTopic{{Topic: topic.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition}}}}
	Send[kmsg.Response](c, Same(&kmsg.DeleteRecordsRequest{Topics: deleted, TimeoutMillis: 30_000}), note)
	described := []kmsg.DescribeProducersRequestTopic{{Topic: topic.Name, Partitions: []int32{partition}}}
	Send[kmsg.Response](c, Same(&kmsg.DescribeProducersRequest{Topics: described}), note)
}

func leaderEpochs(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	topic.Produce(c, 0, NewBatch(Record{Value: []byte("value")}))
	latest := Send[*kmsg.ListOffsetsResponse](c, Same(listOffsetsRequest(topic, -1, -1)), Since(4), ExactEpochs())
	epochOf := func(s Side) int32 { return latest[s].Topics[0].Partitions[0].LeaderEpoch }
	Send[kmsg.Response](c, func(s Side) kmsg.Request { return topic.FetchRequest(s, 0) }, ExactEpochs())
	Send[kmsg.Response](c, func(s Side) kmsg.Request { return epochEndRequest(topic, 0, -1, epochOf(s)) }, ExactEpochs())
	Send[kmsg.Response](c, func(s Side) kmsg.Request { return epochEndRequest(topic, 0, -1, epochOf(s)+5) }, Note("end of a future epoch"))
	Send[kmsg.Response](c, Same(epochEndRequest(topic, 0, -1, -1)), Note("end of no epoch"))
	// A single Kafka node stays in epoch 0, and -1 means no epoch, so its older epoch is -2.
	// Its Fetch ignores all negative epochs, and can therefore not be compared.
	older, note := Both[int32]{-2, epochOf(Trilog) - 1}, Note("older epoch")
	for range 10 {
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return listOffsetsRequest(topic, -1, older[s]) }, Since(4), note)
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return epochEndRequest(topic, 0, older[s], epochOf(s)) }, Since(2), note)
	}
}
