// This file builds the requests that the scenarios of all kinds of groups share: those for offsets,
// and those that describe, list and delete groups.

package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupIdentity is what a request says about the member that sends it.
type groupIdentity struct {
	group      string
	id         Both[string]
	generation Both[int32]
	instance   *string
}

// groupOutsider is the identity of a tool, or of a consumer that assigns partitions to itself.
func groupOutsider(group string) groupIdentity {
	return groupIdentity{group: group, generation: Both[int32]{-1, -1}}
}

func (m groupIdentity) withID(id string) groupIdentity {
	m.id = Both[string]{id, id}
	return m
}

func (m groupIdentity) withInstance(instance string) groupIdentity {
	m.instance = &instance
	return m
}

func (m groupIdentity) withGeneration(change int32) groupIdentity {
	m.generation = Both[int32]{m.generation[Kafka] + change, m.generation[Trilog] + change}
	return m
}

// groupOffset is an offset to commit.
type groupOffset struct {
	topic     Topic
	partition Both[int32]
	offset    int64
	metadata  *string
}

func groupOffsetIn(topic Topic, partition int32, offset int64) groupOffset {
	return groupOffset{topic: topic, partition: Both[int32]{partition, partition}, offset: offset}
}

// groupMissingTopic returns a topic that neither system has.
func groupMissingTopic(r *Run) Topic {
	id := [16]byte{1, 2, 3}
	return Topic{Name: r.Name("missing"), ID: Both[[16]byte]{id, id}}
}

func (m groupIdentity) commitRequest(offsets ...groupOffset) Build {
	return func(s Side) kmsg.Request {
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group, request.MemberID, request.Generation, request.InstanceID = m.group, m.id[s], m.generation[s], m.instance
		for _, o := range offsets {
			partition := kmsg.OffsetCommitRequestTopicPartition{
				Partition: o.partition[s], Offset: o.offset, LeaderEpoch: int32(o.offset&1) - 1, Metadata: o.metadata,
			}
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{
				Topic: o.topic.Name, TopicID: o.topic.ID[s], Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition},
			})
		}
		return request
	}
}

// fetchRequest asks for the first partitions of the topics, or for all offsets if there is no topic.
func (m groupIdentity) fetchRequest(partitions int32, topics ...Topic) Build {
	return func(s Side) kmsg.Request {
		request := &kmsg.OffsetFetchRequest{Group: m.group}
		group := kmsg.OffsetFetchRequestGroup{Group: m.group, MemberEpoch: m.generation[s]}
		if m.id[s] != "" {
			group.MemberID = &m.id[s]
		}
		for _, topic := range topics {
			numbers := groupNumbers(partitions)
			request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic.Name, Partitions: numbers})
			group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic.Name, TopicID: topic.ID[s], Partitions: numbers})
		}
		request.Groups = []kmsg.OffsetFetchRequestGroup{group}
		return request
	}
}

func groupNumbers(count int32) []int32 {
	numbers := []int32{}
	for number := range count {
		numbers = append(numbers, number)
	}
	return numbers
}

// commitInTransaction commits offsets in a transaction of a new producer.
func (m groupIdentity) commitInTransaction(r *Run, c *Client, offset groupOffset, options ...Option) {
	id := r.Name("producer")
	busy := RetryOn(14, 15, 16, 51)
	begin := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	p := Send[*kmsg.InitProducerIDResponse](c, Same(begin), Version(4), Unchecked(), busy)
	Send[kmsg.Response](c, func(s Side) kmsg.Request {
		return &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: p[s].ProducerEpoch, Group: m.group}
	}, Version(3), Unchecked(), busy)
	Send[kmsg.Response](c, func(s Side) kmsg.Request {
		partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: offset.partition[s], Offset: offset.offset, LeaderEpoch: -1}}
		return &kmsg.TxnOffsetCommitRequest{
			TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: p[s].ProducerEpoch,
			Group: m.group, Generation: m.generation[s], MemberID: m.id[s], InstanceID: m.instance,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: offset.topic.Name, Partitions: partitions}},
		}
	}, append([]Option{Since(3), busy}, options...)...)
	Send[kmsg.Response](c, func(s Side) kmsg.Request {
		return &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p[s].ProducerID, ProducerEpoch: p[s].ProducerEpoch, Commit: true}
	}, Version(3), Unchecked(), busy)
	// Kafka applies the offsets after it has answered.
	stable := &kmsg.OffsetFetchRequest{Group: m.group, RequireStable: true}
	stable.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: offset.topic.Name, Partitions: groupNumbers(offset.topic.Partitions)}}
	Send[kmsg.Response](c, Same(stable), Version(7), Unchecked(), RetryOn(88))
}

func (m groupIdentity) leaveRequest(s Side) kmsg.Request {
	members := []kmsg.LeaveGroupRequestMember{{MemberID: m.id[s], InstanceID: m.instance}}
	return &kmsg.LeaveGroupRequest{Group: m.group, MemberID: m.id[s], Members: members}
}

func groupDeleteOffsets(c *Client, group string, topic Topic, partition int32, options ...Option) {
	partitions := []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}
	topics := []kmsg.OffsetDeleteRequestTopic{{Topic: topic.Name, Partitions: partitions}}
	Send[kmsg.Response](c, Same(&kmsg.OffsetDeleteRequest{Group: group, Topics: topics}), options...)
}

func groupDescribe(r *Run, c *Client, group string, options ...Option) {
	request := &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: r.Chance(2)}
	Send[kmsg.Response](c, Same(request), options...)
}

func groupDelete(c *Client, group string, options ...Option) {
	Send[kmsg.Response](c, Same(&kmsg.DeleteGroupsRequest{Groups: []string{group}}), options...)
}

// groupList lists the groups of this run with random filters.
func groupList(r *Run, c *Client, options ...Option) {
	request := &kmsg.ListGroupsRequest{
		StatesFilter: Pick(r, nil, nil, []string{"stable"}, []string{"Empty", "PreparingRebalance", "Reconciling"}, []string{"other"}),
		TypesFilter:  Pick(r, nil, nil, []string{"Classic"}, []string{"consumer", "share"}, []string{"other"}),
	}
	onlyOwn := Adjust(func(_ Side, response *kmsg.ListGroupsResponse) {
		response.Groups = slices.DeleteFunc(response.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !r.Owns(g.Group) })
	})
	Send[kmsg.Response](c, Same(request), append(options, onlyOwn)...)
}
