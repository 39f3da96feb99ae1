// These scenarios test groups of the consumer protocol (KIP-848). The two systems may move different
// partitions, so each side tracks its own assignment and only the numbers of partitions are compared.

package main

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerPartitions can be divided evenly among up to three members.
const consumerPartitions = 6

func init() {
	Register(Scenario{Name: "group-consumer", Runs: 8, Run: consumerWalk})
	Register(Scenario{Name: "group-consumer-joins", Runs: 2, Run: consumerJoins})
	Register(Scenario{Name: "group-consumer-subscriptions", Runs: 1, Run: consumerSubscriptions})
	Register(Scenario{Name: "group-consumer-timeout", Runs: 1, Run: consumerTimeout})
	Register(Scenario{Name: "group-wide-pattern", Runs: 1, Slow: true, Alone: true, Run: consumerWidePattern})
}

type consumerMember struct {
	groupIdentity
	client *Client
	// assigned is the last assignment, and owned is what the member reports.
	assigned, owned Both[[]int32]
	isRestarted     bool
	edit            func(*kmsg.ConsumerGroupHeartbeatRequest)
}

type consumerGroup struct {
	*Run
	name         string
	tool         *Client
	topic, other Topic
	members      []*consumerMember
	created      int
	lastOffset   int64
}

func newConsumerGroup(r *Run) *consumerGroup {
	topic, other := r.CreateTopic("t", consumerPartitions), r.CreateTopic("u", 1)
	return &consumerGroup{Run: r, name: r.Name("g"), tool: r.NewClient(), topic: topic, other: other}
}

func (g *consumerGroup) newMember(isStatic bool) *consumerMember {
	g.created++
	m := &consumerMember{groupIdentity: groupIdentity{group: g.name}.withID(fmt.Sprint("member-", g.created)), client: g.NewClient()}
	if isStatic {
		m.instance = new(fmt.Sprint(Pick(g.Run, "instance-", "pod/"), g.created))
	}
	return m
}

// fullRequest returns a heartbeat with all fields, as a member sends it to join and after an error.
func (g *consumerGroup) fullRequest(m *consumerMember) Build {
	return func(s Side) kmsg.Request {
		request := m.shortRequest(s).(*kmsg.ConsumerGroupHeartbeatRequest)
		request.RebalanceTimeoutMillis, request.SubscribedTopicNames = 60_000, []string{g.topic.Name}
		if request.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}; len(m.owned[s]) > 0 {
			request.Topics = append(request.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: g.topic.ID[s], Partitions: m.owned[s]})
		}
		if m.edit != nil {
			m.edit(request)
		}
		return request
	}
}

func (m groupIdentity) shortRequest(s Side) kmsg.Request {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.group, MemberID: m.id[s], MemberEpoch: m.generation[s], InstanceID: m.instance, RebalanceTimeoutMillis: -1,
	}
}

func (m groupIdentity) withEpoch(epoch int32) groupIdentity {
	m.generation = Both[int32]{epoch, epoch}
	return m
}

// heartbeat sends full heartbeats until the member is assigned this many partitions, because Kafka
// computes assignments with a delay.
func (g *consumerGroup) heartbeat(m *consumerMember, count int, options ...Option) {
	partitionsOf := func(response *kmsg.ConsumerGroupHeartbeatResponse) []int32 {
		if response.Assignment == nil || len(response.Assignment.Topics) == 0 {
			return nil
		}
		return response.Assignment.Topics[0].Partitions
	}
	Send[kmsg.Response](m.client, g.fullRequest(m), append(options,
		Until(func(_ Side, response *kmsg.ConsumerGroupHeartbeatResponse) bool {
			return response.ErrorCode != 0 || len(partitionsOf(response)) == count
		}),
		Adjust(func(s Side, response *kmsg.ConsumerGroupHeartbeatResponse) {
			if response.ErrorCode == 0 {
				m.id[s], m.generation[s], m.assigned[s] = *response.MemberID, response.MemberEpoch, slices.Clone(partitionsOf(response))
				clear(partitionsOf(response))
			}
		}))...)
}

// settle has every member accept its share of the partitions.
func (g *consumerGroup) settle() {
	for range 3 {
		for _, m := range g.members {
			g.heartbeat(m, consumerPartitions/len(g.members))
			m.owned = m.assigned
			g.heartbeat(m, consumerPartitions/len(g.members))
		}
	}
}

func (g *consumerGroup) add(m *consumerMember, whileRevoking func()) {
	if len(g.members) == 0 {
		g.heartbeat(m, consumerPartitions)
	} else {
		g.heartbeat(m, 0)
		for _, owner := range g.members {
			g.heartbeat(owner, consumerPartitions/(len(g.members)+1))
		}
		whileRevoking()
		for _, owner := range g.members {
			owner.owned = owner.assigned
			g.heartbeat(owner, len(owner.owned[Kafka]))
		}
	}
	g.members = append(g.members, m)
	g.settle()
}

func consumerWalk(r *Run) {
	g := newConsumerGroup(r)
	g.add(g.newMember(r.Chance(2)), nil)
	for range 7 {
		index := r.IntN(len(g.members))
		switch m, step := g.members[index], r.IntN(4); {
		case step <= 1 && len(g.members) < 3:
			g.add(g.newMember(r.Chance(2)), func() { g.commit(); g.commit(); groupList(r, g.tool) })
		case step <= 2 && len(g.members) > 1:
			g.remove(index)
		case m.instance != nil:
			g.restart(index)
		default:
			// A member that has lost its partitions joins again under the same id.
			m.groupIdentity, m.owned = m.withEpoch(0), Both[[]int32]{}
			g.settle()
		}
		for range 10 {
			g.probe()
		}
	}
	for len(g.members) > 0 {
		g.remove(0)
	}
	g.describe(Note(groupEmptyConsumerGroup))
	groupDescribe(r, g.tool, g.name, Note(groupEmptyConsumerGroup))
	groupList(r, g.tool, Versions(0, 4), Note(groupEmptyConsumerGroup))
	groupDelete(g.tool, g.name)
	g.describe()
}

func (g *consumerGroup) remove(index int) {
	m := g.members[index]
	switch {
	case m.instance != nil && g.Chance(2):
		Send[kmsg.Response](g.tool, m.withID("").leaveRequest, Since(3))
	case g.Chance(3):
		Send[kmsg.Response](g.tool, m.leaveRequest)
	default:
		Lose(m.client, m.withEpoch(-1).shortRequest)
	}
	Send[kmsg.Response](m.client, Pick(g.Run, m.withEpoch(-1), m.groupIdentity).shortRequest)
	if g.members = slices.Delete(g.members, index, index+1); len(g.members) > 0 {
		// The response with the new partitions is lost, so the member keeps its epoch.
		lost := *g.members[0]
		g.heartbeat(&lost, consumerPartitions/len(g.members))
		lost.client.Reconnect()
		g.settle()
	}
}

// restart replaces a static member, which must first release its instance id.
func (g *consumerGroup) restart(index int) {
	former, next := g.members[index], g.newMember(false)
	next.instance, next.isRestarted = former.instance, true
	g.heartbeat(next, 0)
	Send[kmsg.Response](former.client, former.withEpoch(-2).shortRequest)
	g.members[index] = next
	g.settle()
	Send[kmsg.Response](former.client, Pick(g.Run, former.groupIdentity, former.withEpoch(-1), former.withEpoch(-2)).shortRequest)
}

// commit commits for a partition of the member, of another member, or of a topic that nobody reads.
func (g *consumerGroup) commit() {
	m, owner := Pick(g.Run, g.members...), Pick(g.Run, g.members...)
	g.lastOffset += 2
	offset := groupOffset{topic: g.topic, partition: Both[int32]{owner.owned[Kafka][0], owner.owned[Trilog][0]}, offset: g.lastOffset}
	if g.Chance(3) {
		offset = groupOffsetIn(g.other, 0, g.lastOffset)
	}
	// Epoch 0 is older than every assignment, except in Kafka those that a static member has taken over.
	outdated := m.withEpoch(0)
	if m.isRestarted {
		outdated = m.withGeneration(1_000)
	}
	wrong := Pick(g.Run, outdated, m.withGeneration(1_000_000), m.withID("nobody"), groupOutsider(g.name))
	committer := Pick(g.Run, m.groupIdentity, m.groupIdentity, wrong)
	if g.Chance(3) {
		committer.commitInTransaction(g.Run, g.tool, offset, Adjust(func(_ Side, response *kmsg.TxnOffsetCommitResponse) {
			response.Topics[0].Partitions[0].Partition = 0
		}))
	} else {
		Send[kmsg.Response](g.tool, committer.commitRequest(offset), Pick(g.Run, Since(9), Since(9), Since(0)),
			Adjust(func(_ Side, response *kmsg.OffsetCommitResponse) { response.Topics[0].Partitions[0].Partition = 0 }))
	}
	// Only the offset of this commit is compared, because older ones may be in different partitions.
	Send[kmsg.Response](g.tool, groupOutsider(g.name).fetchRequest(0), Versions(2, 7), Adjust(func(_ Side, response *kmsg.OffsetFetchResponse) {
		response.Topics = slices.DeleteFunc(response.Topics, func(topic kmsg.OffsetFetchResponseTopic) bool {
			return !slices.ContainsFunc(topic.Partitions, func(p kmsg.OffsetFetchResponseTopicPartition) bool { return p.Offset == offset.offset })
		})
		for index := range response.Topics {
			response.Topics[index].Partitions = nil
		}
	}))
}

func (g *consumerGroup) probe() {
	m := Pick(g.Run, g.members...)
	wrong := Pick(g.Run, m.withGeneration(1_000_000), m.withID("nobody"), m.withInstance("unknown"))
	switch g.IntN(11) {
	case 0:
		Send[kmsg.Response](m.client, m.shortRequest)
	case 1:
		Send[kmsg.Response](g.tool, wrong.shortRequest)
	case 2, 3, 4:
		g.commit()
	case 5:
		asker := Pick(g.Run, m.groupIdentity, m.withEpoch(0), wrong)
		Send[kmsg.Response](g.tool, asker.fetchRequest(1, g.other), Since(8))
	case 6:
		groupDeleteOffsets(g.tool, g.name, Pick(g.Run, g.topic, g.other), 0)
	case 7:
		g.describe()
	case 8:
		groupList(g.Run, g.tool)
		groupDescribe(g.Run, g.tool, g.name, Note(groupServerAssigned))
	case 9:
		Send[kmsg.Response](g.tool, m.withID("nobody").leaveRequest)
	case 10:
		groupDelete(g.tool, g.name)
	}
}

func (g *consumerGroup) describe(options ...Option) {
	request := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}, IncludeAuthorizedOperations: g.Chance(2)}
	Send[kmsg.Response](g.tool, Same(request), append(options, Adjust(func(_ Side, response *kmsg.ConsumerGroupDescribeResponse) {
		for _, member := range response.Groups[0].Members {
			for _, topic := range slices.Concat(member.Assignment.TopicPartitions, member.TargetAssignment.TopicPartitions) {
				clear(topic.Partitions)
			}
		}
	}))...)
}

func consumerJoins(r *Run) {
	g := newConsumerGroup(r)
	type request = kmsg.ConsumerGroupHeartbeatRequest
	for _, edit := range []func(*request){
		func(h *request) { h.Group = "" },
		func(h *request) { h.InstanceID = new("") },
		func(h *request) { h.RackID = new("") },
		func(h *request) { h.RebalanceTimeoutMillis = -1 },
		func(h *request) { h.SubscribedTopicNames = nil },
		func(h *request) { h.Topics = nil },
		func(h *request) { h.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: []int32{0}}} },
		func(h *request) { h.ServerAssignor = new("other") },
		func(h *request) { h.MemberEpoch = -2 },
		func(h *request) { h.MemberEpoch = -3 },
		func(h *request) { h.MemberID, h.MemberEpoch = "", 1 },
	} {
		m := g.newMember(false)
		m.edit = edit
		g.heartbeat(m, 0)
	}
	for _, epoch := range []int32{-1, 1} {
		Send[kmsg.Response](g.tool, g.newMember(false).withEpoch(epoch).shortRequest, Note(groupMissing))
	}
	// Only in version 0 does the broker choose the member id.
	m := g.newMember(false)
	m.groupIdentity = m.withID("")
	m.edit = func(h *request) { h.ServerAssignor, h.RackID = new("range"), new("rack") }
	g.heartbeat(m, 0, Version(1))
	g.heartbeat(m, consumerPartitions, Version(0))
	g.describe()
	g.name = ""
	g.describe()
}

func consumerSubscriptions(r *Run) {
	g := newConsumerGroup(r)
	m := g.newMember(false)
	subscribe := func(names []string, pattern string, count int) {
		m.edit = func(h *kmsg.ConsumerGroupHeartbeatRequest) {
			h.SubscribedTopicNames, h.SubscribedTopicRegex = names, &pattern
		}
		g.heartbeat(m, count, Version(1))
		m.owned = m.assigned
		g.heartbeat(m, count, Version(1))
	}
	subscribe([]string{}, "(", 0)
	subscribe([]string{g.topic.Name, "not a topic"}, "", consumerPartitions)
	subscribe([]string{}, "", 0)
	many := []string{g.topic.Name}
	for index := range 1_500 {
		many = append(many, r.Name(fmt.Sprint("later-", index)))
	}
	subscribe(many, "", consumerPartitions)
	subscribe([]string{}, "", 0)
	subscribe([]string{}, regexp.QuoteMeta(r.Name(""))+"[s-t]", consumerPartitions)
	g.describe(Note(groupPattern))
}

// consumerWidePattern subscribes to a pattern that matches more than 1,024 topics.
func consumerWidePattern(r *Run) {
	const count, perRequest = 1_050, 50
	g := &consumerGroup{Run: r, name: r.Name("g"), tool: r.NewClient()}
	for first := 0; first < count; first += perRequest {
		create, remove := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000}, &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000}
		for index := range perRequest {
			name := r.Name(fmt.Sprint("t", first+index))
			create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: -1})
			remove.TopicNames = append(remove.TopicNames, name)
		}
		Send[kmsg.Response](g.tool, Same(create), Version(4), Unchecked())
		// The next topics are created when these have leaders, so that both systems stay responsive.
		ends := &kmsg.ListOffsetsRequest{ReplicaID: -1}
		for _, name := range remove.TopicNames {
			ends.Topics = append(ends.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}})
		}
		Send[kmsg.Response](g.tool, Same(ends), Version(3), Unchecked(), RetryOn(3, 5, 6))
		r.Cleanup(func() { Send[kmsg.Response](g.tool, Same(remove), Version(5), Unchecked()) })
	}
	m := g.newMember(false)
	m.edit = func(h *kmsg.ConsumerGroupHeartbeatRequest) {
		h.SubscribedTopicNames, h.SubscribedTopicRegex = []string{}, new(regexp.QuoteMeta(r.Name("t"))+"[0-9]+")
	}
	Send[kmsg.Response](m.client, g.fullRequest(m), Version(1), Until(func(_ Side, response *kmsg.ConsumerGroupHeartbeatResponse) bool {
		isRefused := response.ErrorCode != 0 && response.ErrorCode != 14
		return isRefused || response.Assignment != nil && len(response.Assignment.Topics) == count
	}), Adjust(func(s Side, response *kmsg.ConsumerGroupHeartbeatResponse) {
		if response.ErrorCode == 0 && len(response.Assignment.Topics) != count {
			r.Failf("%s assigned %d of %d topics", s, len(response.Assignment.Topics), count)
		}
		response.Assignment = nil
	}))
}

// consumerTimeout has a member send heartbeats without ever releasing its revoked partitions.
func consumerTimeout(r *Run) {
	g := newConsumerGroup(r)
	stuck, next := g.newMember(r.Chance(2)), g.newMember(false)
	stuck.edit = func(h *kmsg.ConsumerGroupHeartbeatRequest) { h.RebalanceTimeoutMillis = 1_500 }
	g.add(stuck, nil)
	g.heartbeat(next, 0)
	g.heartbeat(stuck, consumerPartitions/2)
	Send[kmsg.Response](stuck.client, stuck.shortRequest, Until(func(_ Side, response *kmsg.ConsumerGroupHeartbeatResponse) bool {
		return response.ErrorCode != 0
	}))
	g.heartbeat(next, consumerPartitions)
}
