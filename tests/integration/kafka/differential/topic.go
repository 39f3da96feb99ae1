// This file creates topics for scenarios, and builds the requests that write and read them.

package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topic is a topic that exists in both systems.
type Topic struct {
	Name       string
	ID         Both[[16]byte]
	Partitions int32
}

// CreateTopic creates a topic with settings such as "cleanup.policy=compact", and waits until its
// partitions have leaders. The topic is deleted at the end of the run.
func (r *Run) CreateTopic(suffix string, partitions int32, settings ...string) Topic {
	c := r.NewClient()
	defer c.Reconnect()
	topic := Topic{Name: r.Name(suffix), Partitions: partitions}
	wanted := kmsg.CreateTopicsRequestTopic{Topic: topic.Name, NumPartitions: partitions, ReplicationFactor: -1}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		wanted.Configs = append(wanted.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	create := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{wanted}, TimeoutMillis: 30_000}
	for side, response := range Send[*kmsg.CreateTopicsResponse](c, Same(create), Version(7), Unchecked()) {
		if len(ErrorCodes(response)) > 0 {
			panic(fmt.Sprintf("%s cannot create a topic: %s", Side(side), render(response)))
		}
		topic.ID[side] = response.Topics[0].TopicID
	}
	r.ids.pair("TopicID", Both[any]{topic.ID[Kafka], topic.ID[Trilog]})
	r.Cleanup(func() { topic.Delete(c) })
	ends := kmsg.ListOffsetsRequestTopic{Topic: topic.Name}
	for partition := range partitions {
		ends.Partitions = append(ends.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: partition, Timestamp: -1})
	}
	list := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{ends}}
	Send[kmsg.Response](c, Same(list), Version(3), Unchecked(), RetryOn(3, 5, 6))
	return topic
}

// Delete deletes the topic without comparing the responses.
func (t Topic) Delete(c *Client) {
	request := &kmsg.DeleteTopicsRequest{TopicNames: []string{t.Name}, TimeoutMillis: 30_000}
	Send[kmsg.Response](c, Same(request), Version(5), Unchecked())
}

// ProduceRequest returns a request that writes encoded batches to one partition.
func (t Topic) ProduceRequest(s Side, partition int32, records []byte) *kmsg.ProduceRequest {
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}
	topics := []kmsg.ProduceRequestTopic{{Topic: t.Name, TopicID: t.ID[s], Partitions: partitions}}
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: topics}
}

// Produce writes a batch that has no producer id.
func (t Topic) Produce(c *Client, partition int32, batch Batch, options ...Option) Both[*kmsg.ProduceResponse] {
	records := batch.Encode()
	return Send[*kmsg.ProduceResponse](c, func(s Side) kmsg.Request { return t.ProduceRequest(s, partition, records) }, options...)
}

// FetchRequest returns a request that reads partition i from offsets[i], without waiting.
func (t Topic) FetchRequest(s Side, offsets ...int64) *kmsg.FetchRequest {
	topic := kmsg.FetchRequestTopic{Topic: t.Name, TopicID: t.ID[s]}
	for index, offset := range offsets {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = int32(index), offset, 1<<20
		topic.Partitions = append(topic.Partitions, partition)
	}
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.Topics = 50<<20, []kmsg.FetchRequestTopic{topic}
	return request
}
