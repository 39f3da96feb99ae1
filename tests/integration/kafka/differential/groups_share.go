// These scenarios test share groups (KIP-932): membership, sessions, deliveries and administration.

package main

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The acknowledge types.
const (
	shareAccept int8 = iota + 1
	shareRelease
	shareReject
	shareRenew
)

func init() {
	Register(Scenario{Name: "share-deliveries", Runs: 6, Run: shareDeliveries})
	Register(Scenario{Name: "share-redeliveries", Runs: 2, Run: shareRedeliveries})
	Register(Scenario{Name: "share-sessions", Runs: 2, Run: shareSessions})
	Register(Scenario{Name: "share-sizes", Runs: 1, Run: shareSizes})
	Register(Scenario{Name: "share-administration", Runs: 2, Run: shareAdministration})
	Register(Scenario{Name: "share-names", Runs: 1, Run: shareNames})
}

type shareBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// shareMember is the only member of a share group that reads a topic with one partition.
type shareMember struct {
	*Run
	groupIdentity
	client, tool *Client
	topic        Topic
	sessionEpoch int32
	end          int64
}

func newShareMember(r *Run) *shareMember {
	m := &shareMember{Run: r, client: r.NewClient(), tool: r.NewClient(), topic: r.CreateTopic("t", 1)}
	m.groupIdentity = groupIdentity{group: r.Name("g")}.withID("AAAAAAAAAAAAAAAAAAAAAw")
	return m
}

func (m groupIdentity) shareHeartbeat(topics []string) Build {
	return func(s Side) kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id[s], MemberEpoch: m.generation[s], SubscribedTopicNames: topics}
	}
}

// join joins the group and opens a session, which makes the group start at the end of the topic.
func (m *shareMember) join() {
	isAssigned := Until(func(_ Side, response *kmsg.ShareGroupHeartbeatResponse) bool {
		return response.Assignment != nil && len(response.Assignment.TopicPartitions) > 0
	})
	for s, response := range Send[*kmsg.ShareGroupHeartbeatResponse](m.tool, m.withEpoch(0).shareHeartbeat([]string{m.topic.Name}), isAssigned) {
		m.generation[s] = response.MemberEpoch
	}
	m.sessionEpoch = 0
	m.fetch(false, nil)
	// Kafka may still have been initializing the partition.
	time.Sleep(time.Second)
	m.fetch(false, nil)
}

func (m *shareMember) produce(count int, value []byte, headers ...kmsg.Header) {
	records := slices.Repeat([]Record{{Key: fmt.Append(nil, m.end), Value: value, Headers: headers}}, count)
	m.topic.Produce(m.tool, 0, NewBatch(records...), Unchecked())
	m.end += int64(count)
}

func (m *shareMember) fetchRequest(expectsRecords bool, edit func(*kmsg.ShareFetchRequest), batches ...shareBatch) Build {
	epoch := m.sessionEpoch
	return func(s Side) kmsg.Request {
		partition := kmsg.ShareFetchRequestTopicPartition{}
		for _, batch := range batches {
			partition.AcknowledgementBatches = append(partition.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(batch))
		}
		request := &kmsg.ShareFetchRequest{
			GroupID: &m.group, MemberID: &m.id[s], ShareSessionEpoch: epoch, MaxWaitMillis: 100,
			MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topic.ID[s], Partitions: []kmsg.ShareFetchRequestTopicPartition{partition}}},
		}
		if expectsRecords {
			request.MaxWaitMillis = 10_000
		}
		if edit != nil {
			edit(request)
		}
		return request
	}
}

// fetch sends the next fetch of the session.
func (m *shareMember) fetch(expectsRecords bool, edit func(*kmsg.ShareFetchRequest), batches ...shareBatch) {
	m.sendFetch(m.fetchRequest(expectsRecords, edit, batches...))
}

func (m *shareMember) sendFetch(request Build, options ...Option) Both[*kmsg.ShareFetchResponse] {
	responses := Send[*kmsg.ShareFetchResponse](m.client, request, append(options, Adjust(shareAcquiredOnly))...)
	if responses[Kafka].ErrorCode == 0 {
		m.sessionEpoch++
	}
	return responses
}

// shareAcquiredOnly reduces a response to what a consumer sees. Kafka sends whole stored batches and
// lists the acquired offsets, whereas trilog builds batches of the acquired messages. Each acquired
// message therefore becomes a batch and a range of its own, and partitions without news are removed.
func shareAcquiredOnly(_ Side, response *kmsg.ShareFetchResponse) {
	for index := range response.Topics {
		topic := &response.Topics[index]
		for index := range topic.Partitions {
			partition := &topic.Partitions[index]
			batches, ranges := DecodeBatches(partition.Records), partition.AcquiredRecords
			partition.Records, partition.AcquiredRecords = []byte{}, nil
			for _, batch := range batches {
				for _, record := range batch.Records {
					for _, acquired := range ranges {
						if batch.Defect == "" && acquired.FirstOffset <= record.Offset && record.Offset <= acquired.LastOffset {
							acquired.FirstOffset, acquired.LastOffset = record.Offset, record.Offset
							partition.AcquiredRecords = append(partition.AcquiredRecords, acquired)
							partition.Records = append(partition.Records, NewBatch(record).Encode()...)
						}
					}
				}
			}
		}
		topic.Partitions = slices.DeleteFunc(topic.Partitions, func(p kmsg.ShareFetchResponseTopicPartition) bool {
			return p.ErrorCode == 0 && p.AcknowledgeErrorCode == 0 && len(p.AcquiredRecords) == 0
		})
	}
	response.Topics = slices.DeleteFunc(response.Topics, func(t kmsg.ShareFetchResponseTopic) bool { return len(t.Partitions) == 0 })
}

func (m *shareMember) acknowledgeRequest(epoch int32, renews bool, batches ...shareBatch) Build {
	return func(s Side) kmsg.Request {
		request := &kmsg.ShareAcknowledgeRequest{GroupID: &m.group, MemberID: &m.id[s], ShareSessionEpoch: epoch, IsRenewAck: renews}
		if len(batches) > 0 {
			partitions := []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}}
			request.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topic.ID[s], Partitions: partitions}}
		}
		return request
	}
}

func (m *shareMember) acknowledge(batches []shareBatch, options ...Option) {
	Send[kmsg.Response](m.client, m.acknowledgeRequest(m.sessionEpoch, false, batches...), options...)
	m.sessionEpoch++
}

func (m *shareMember) closeSession() {
	Send[kmsg.Response](m.client, m.acknowledgeRequest(-1, false))
	m.sessionEpoch = 0
}

func shareRange(first, last int64, types ...int8) []shareBatch {
	return []shareBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}}
}

func (m *shareMember) offsetsRequest(topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) kmsg.Request {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: m.group, Topics: topics}}}
}

func shareDeliveries(r *Run) {
	m := newShareMember(r)
	m.join()
	for range 10 {
		first, count := m.end, 1+r.IntN(5)
		m.produce(count, Pick(r, nil, []byte{}, []byte("value")), Pick(r, nil, []kmsg.Header{{Key: "k", Value: []byte("v")}, {Key: "k"}})...)
		m.fetch(true, nil)
		last := m.end - 1
		switch r.IntN(4) {
		case 0:
			m.acknowledge(Pick(r,
				shareRange(last+1, first, shareAccept), shareRange(first, last), shareRange(first, last, 9), shareRange(first, last, -1),
				shareRange(first, last, shareRenew), shareRange(first, last, slices.Repeat([]int8{shareAccept}, count+1)...),
				slices.Concat(shareRange(first, last, shareAccept), shareRange(first-1, first-1, shareAccept)),
			))
		case 1:
			Send[kmsg.Response](m.client, m.acknowledgeRequest(m.sessionEpoch, true, shareRange(first, last, shareRenew)...), Since(2))
			m.sessionEpoch++
		case 2:
			renews := func(f *kmsg.ShareFetchRequest) {
				f.IsRenewAck, f.MaxWaitMillis, f.MinBytes, f.MaxBytes, f.MaxRecords = true, 0, 0, 0, 0
			}
			m.sendFetch(m.fetchRequest(false, renews, shareRange(first, last, shareRenew)...), Since(2))
		}
		var types []int8
		var released []shareBatch
		for offset := first; offset <= last; offset++ {
			if types = append(types, Pick(r, shareAccept, shareAccept, shareRelease, shareReject)); types[offset-first] == shareRelease {
				released = append(released, shareRange(offset, offset, shareAccept)...)
			}
		}
		m.acknowledge(shareRange(first, last, types...))
		if len(released) > 0 {
			// The member no longer holds these messages.
			m.acknowledge(released)
			m.fetch(true, nil)
			m.fetch(false, nil, released...)
		}
	}
}

// shareRedeliveries ends the deliveries of one message in every way, until it reaches its limit.
func shareRedeliveries(r *Run) {
	m := newShareMember(r)
	m.join()
	for _, end := range r.Perm(3) {
		m.produce(1, []byte("value"))
		m.fetch(true, nil)
		offset := m.end - 1
		switch end {
		case 0:
			for delivery := 2; delivery <= 6; delivery++ {
				m.acknowledge(shareRange(offset, offset, shareRelease))
				m.fetch(delivery <= 5, nil)
			}
			continue
		case 1:
			m.closeSession()
			m.sendFetch(m.fetchRequest(true, nil), Note(groupClosedSession))
		case 2:
			m.client.Reconnect()
			// Kafka removes the session when it notices the closed connection.
			time.Sleep(time.Second)
			m.fetch(false, nil)
			m.sessionEpoch = 0
			m.fetch(true, nil)
		}
		m.acknowledge(shareRange(offset, offset, shareAccept))
	}
	// An acknowledgement that is partly wrong changes nothing.
	m.produce(2, []byte("value"))
	m.fetch(true, nil)
	m.acknowledge(shareRange(m.end-1, m.end-1, shareAccept))
	m.acknowledge(shareRange(m.end-2, m.end-1, shareAccept))
	m.acknowledge(shareRange(m.end-2, m.end-1+5, shareAccept), Note(groupNotHeld))
	m.acknowledge(shareRange(m.end-2, m.end-2, shareAccept))
	m.acknowledge(shareRange(0, 0, shareAccept), Note(groupNotHeld))
}

func shareSessions(r *Run) {
	m := newShareMember(r)
	topics := []string{m.topic.Name}
	for _, epoch := range []int32{-1, 1} {
		Send[kmsg.Response](m.tool, m.withEpoch(epoch).shareHeartbeat(nil), Note(groupMissing))
		Send[kmsg.Response](m.client, m.acknowledgeRequest(epoch, false))
		m.fetch(false, func(f *kmsg.ShareFetchRequest) { f.ShareSessionEpoch = epoch })
	}
	m.fetch(false, nil, shareRange(0, 0, shareAccept)...)
	m.join()
	nameless := groupIdentity{id: m.id}
	for _, request := range []Build{
		m.shareHeartbeat(nil), m.shareHeartbeat(topics), m.withGeneration(1_000).shareHeartbeat(nil),
		m.withID("nobody").shareHeartbeat(nil), m.withID("nobody").withEpoch(-1).shareHeartbeat(nil),
		m.withID("").shareHeartbeat(topics), m.withEpoch(-2).shareHeartbeat(nil), nameless.shareHeartbeat(topics),
		m.withEpoch(0).shareHeartbeat(nil), m.withEpoch(0).shareHeartbeat([]string{}),
	} {
		Send[kmsg.Response](m.tool, request)
	}
	type fetch = kmsg.ShareFetchRequest
	for _, edit := range []func(*fetch){
		func(f *fetch) { f.ShareSessionEpoch += 5 },
		func(f *fetch) { f.GroupID = nil },
		func(f *fetch) { f.MemberID = new("") },
		func(f *fetch) { f.MemberID = new(string(bytes.Repeat([]byte("m"), 37))) },
		func(f *fetch) { f.Topics[0].Partitions[0].Partition = 7 },
	} {
		m.fetch(false, edit)
	}
	m.sendFetch(m.fetchRequest(false, func(f *fetch) { f.IsRenewAck = true }), Since(2))
	for _, epoch := range []int32{0, m.sessionEpoch + 5} {
		Send[kmsg.Response](m.client, m.acknowledgeRequest(epoch, false))
	}
	m.sessionEpoch = 0
	m.sendFetch(m.fetchRequest(false, func(f *fetch) { f.Topics[0].TopicID = groupMissingTopic(r).ID[Kafka] }), Note(groupUnknownTopic))
	m.sessionEpoch = 0
	m.fetch(false, nil)
	m.produce(1, []byte("value"))
	m.fetch(false, func(f *fetch) {
		f.Topics, f.ForgottenTopicsData = nil, []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: f.Topics[0].TopicID, Partitions: []int32{0}}}
	})
	m.fetch(true, nil)
	m.fetch(false, func(f *fetch) { f.ShareSessionEpoch = -1 }, shareRange(0, 0, shareAccept)...)
	m.closeSession()
}

// shareSizes checks that keys, values and headers all count towards the size of a response.
func shareSizes(r *Run) {
	m := newShareMember(r)
	m.join()
	large := bytes.Repeat([]byte("x"), 30_000)
	for _, isInHeader := range []bool{false, true} {
		for range 3 {
			if isInHeader {
				m.produce(1, nil, kmsg.Header{Key: "trace", Value: large})
			} else {
				m.produce(1, large)
			}
		}
		// trilog's coordinator reads the messages in the background.
		time.Sleep(500 * time.Millisecond)
		m.fetch(false, func(f *kmsg.ShareFetchRequest) { f.MaxBytes = 0 })
		for _, maxBytes := range []int32{50_000, 1, 50_000} {
			m.fetch(true, func(f *kmsg.ShareFetchRequest) { f.MaxBytes = maxBytes })
		}
	}
}

func shareAdministration(r *Run) {
	m := newShareMember(r)
	missing, unread := groupMissingTopic(r).Name, r.CreateTopic("u", 1).Name
	describe := func(options ...Option) {
		Send[kmsg.Response](m.tool, Same(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{m.group}, IncludeAuthorizedOperations: r.Chance(2)}), options...)
		groupList(r, m.tool, options...)
		Send[kmsg.Response](m.tool, Same(m.offsetsRequest(nil)))
		topics := []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: m.topic.Name, Partitions: []int32{0}}, {Topic: missing, Partitions: []int32{0}}}
		Send[kmsg.Response](m.tool, Same(m.offsetsRequest(topics)))
	}
	alter := func() {
		partitions := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0, StartOffset: 1}, {Partition: 7}}
		topics := []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: m.topic.Name, Partitions: partitions}, {Topic: missing, Partitions: partitions}}
		Send[kmsg.Response](m.tool, Same(&kmsg.AlterShareGroupOffsetsRequest{GroupID: m.group, Topics: topics}))
	}
	deleteOffsets := func() {
		topics := []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: m.topic.Name}, {Topic: missing}, {Topic: unread}}
		Send[kmsg.Response](m.tool, Same(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: m.group, Topics: topics}))
	}
	describe()
	deleteOffsets()
	m.join()
	m.produce(3, []byte("value"))
	m.fetch(true, nil)
	m.acknowledge(shareRange(0, 2, shareAccept))
	m.produce(2, []byte("value"))
	describe()
	alter()
	deleteOffsets()
	groupDelete(m.tool, m.group)
	m.closeSession()
	Send[kmsg.Response](m.tool, m.withEpoch(-1).shareHeartbeat(nil))
	describe()
	alter()
	describe()
	deleteOffsets()
	describe()
	groupDelete(m.tool, m.group)
	describe()
	// The offsets of a new group can be set before it has a member.
	m.group = r.Name("new")
	alter()
	describe()
}

// shareNames uses the name of each kind of group in the requests of the other kinds.
func shareNames(r *Run) {
	share := newShareMember(r)
	share.join()
	c, topics := share.tool, []string{share.topic.Name}
	classic := &classicGroup{Run: r, name: share.group, tool: c, topic: share.topic}
	consumers := &consumerGroup{Run: r, name: share.group, tool: c, topic: share.topic}
	tool, offset := groupOutsider(share.group), groupOffsetIn(share.topic, 0, 1)
	Send[kmsg.Response](c, classic.joinRequest(classic.newMember(false)), Versions(0, 3))
	consumers.heartbeat(consumers.newMember(false), 0)
	consumers.describe()
	Send[kmsg.Response](c, tool.commitRequest(offset))
	Send[kmsg.Response](c, tool.withID("m").withEpoch(1).commitRequest(offset))
	Send[kmsg.Response](c, tool.fetchRequest(1, share.topic))
	groupDeleteOffsets(c, share.group, share.topic, 0)
	groupDescribe(r, c, share.group)

	classic.name, consumers.name = r.Name("classic"), r.Name("consumers")
	classic.add(classic.newMember(false), func(bool) {})
	consumers.heartbeat(consumers.newMember(false), 1)
	Send[kmsg.Response](c, groupOutsider(r.Name("empty")).commitRequest(offset))
	for _, name := range []string{classic.name, consumers.name, r.Name("empty")} {
		Send[kmsg.Response](c, groupIdentity{group: name, id: share.id}.shareHeartbeat(topics))
		Send[kmsg.Response](c, Same(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}}))
		altered := []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topics[0], Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}
		Send[kmsg.Response](c, Same(&kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: altered}))
	}
	consumers.name = classic.name
	consumers.heartbeat(consumers.newMember(false), 0)

	isolation := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.isolation.level", Value: new("read_uncommitted")}}
	changed := []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 32, ResourceName: share.group, Configs: isolation}}
	Send[kmsg.Response](c, Same(&kmsg.IncrementalAlterConfigsRequest{Resources: changed}))
	described := []kmsg.DescribeConfigsRequestResource{{ResourceType: 32, ResourceName: share.group, ConfigNames: []string{isolation[0].Name}}}
	Send[kmsg.Response](c, Same(&kmsg.DescribeConfigsRequest{Resources: described}), Note(groupIsolation),
		Until(func(s Side, response *kmsg.DescribeConfigsResponse) bool {
			return s == Trilog || response.Resources[0].Configs[0].Source != kmsg.ConfigSourceDefaultConfig
		}))
}
