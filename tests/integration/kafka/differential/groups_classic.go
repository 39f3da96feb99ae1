// These scenarios take groups of the classic protocol through their states, and send valid and
// invalid requests in each state.

package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "group-classic", Runs: 8, Run: classicWalk})
	Register(Scenario{Name: "group-classic-joins", Runs: 2, Run: classicJoins})
	Register(Scenario{Name: "group-classic-instances", Runs: 2, Run: classicInstances})
	Register(Scenario{Name: "group-classic-timeouts", Runs: 1, Slow: true, Run: classicTimeouts})
}

type classicMember struct {
	groupIdentity
	client       *Client
	protocolType string
	protocols    []string
	userData     string
	rebalanceMs  int32
}

// classicGroup tracks the members of a group. The first member is the leader.
type classicGroup struct {
	*Run
	name         string
	tool         *Client
	topic, other Topic
	members      []*classicMember
	created      int
	// protocolType and protocol are those of the last successful join.
	protocolType, protocol string
}

func newClassicGroup(r *Run) *classicGroup {
	return &classicGroup{Run: r, name: r.Name("g"), tool: r.NewClient(), topic: r.CreateTopic("t", 1), other: r.CreateTopic("u", 1)}
}

func (g *classicGroup) newMember(isStatic bool) *classicMember {
	m := &classicMember{groupOutsider(g.name), g.NewClient(), "consumer", []string{"range", "sticky"}, "", 60_000}
	if g.created++; isStatic {
		m.instance = new(fmt.Sprint("instance-", g.created))
	}
	return m
}

func (g *classicGroup) joinRequest(m *classicMember) Build {
	return func(s Side) kmsg.Request {
		request := &kmsg.JoinGroupRequest{
			Group: m.group, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: m.rebalanceMs,
			MemberID: m.id[s], InstanceID: m.instance, ProtocolType: m.protocolType,
		}
		for _, name := range m.protocols {
			metadata := kmsg.ConsumerMemberMetadata{Topics: []string{g.topic.Name}, UserData: []byte(name + m.userData)}
			request.Protocols = append(request.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: metadata.AppendTo(nil)})
		}
		return request
	}
}

// startJoin sends a join, after obtaining a member id if the version requires one.
func (g *classicGroup) startJoin(m *classicMember, options ...Option) func() {
	lowest := int16(0)
	if m.instance != nil {
		lowest = 5
	} else if m.rebalanceMs != 60_000 {
		lowest = 1
	}
	version := g.DrawVersion(kmsg.JoinGroup, lowest, 99)
	options = append([]Option{Version(version)}, options...)
	if m.id[Kafka] == "" && m.instance == nil && version >= 4 {
		for s, response := range Send[*kmsg.JoinGroupResponse](m.client, g.joinRequest(m), options...) {
			m.id[s] = response.MemberID
		}
	}
	finish := Start[*kmsg.JoinGroupResponse](m.client, g.joinRequest(m), options...)
	return func() {
		for s, response := range finish() {
			if response.ErrorCode == 0 {
				m.id[s], m.generation[s] = response.MemberID, response.Generation
				g.protocolType, g.protocol = m.protocolType, *response.Protocol
			}
		}
	}
}

func (m groupIdentity) heartbeatRequest(s Side) kmsg.Request {
	return &kmsg.HeartbeatRequest{Group: m.group, Generation: m.generation[s], MemberID: m.id[s], InstanceID: m.instance}
}

func (g *classicGroup) syncRequest(m groupIdentity, protocolType, protocol *string) Build {
	return func(s Side) kmsg.Request {
		request := &kmsg.SyncGroupRequest{
			Group: m.group, Generation: m.generation[s], MemberID: m.id[s], InstanceID: m.instance,
			ProtocolType: cmp.Or(protocolType, &g.protocolType), Protocol: cmp.Or(protocol, &g.protocol),
		}
		// The third member is assigned nothing.
		for index, member := range g.members[:min(2, len(g.members))] {
			topics := []kmsg.ConsumerMemberAssignmentTopic{{Topic: g.topic.Name, Partitions: []int32{int32(index)}}}
			assignment := (&kmsg.ConsumerMemberAssignment{Topics: topics}).AppendTo(nil)
			request.GroupAssignment = append(request.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.id[s], MemberAssignment: assignment})
		}
		return request
	}
}

// awaitMembers waits until both coordinators have received the joins of this many members.
func (g *classicGroup) awaitMembers(count int) {
	Send[kmsg.Response](g.tool, g.members[0].heartbeatRequest, Until(func(_ Side, response *kmsg.HeartbeatResponse) bool {
		return response.ErrorCode != 0
	}))
	Send[kmsg.Response](g.tool, Same(&kmsg.DescribeGroupsRequest{Groups: []string{g.name}}), Unchecked(),
		Until(func(_ Side, response *kmsg.DescribeGroupsResponse) bool {
			return len(response.Groups[0].Members) == count
		}))
}

// rejoin has the members join, except those whose joins are waiting, and completes all joins.
func (g *classicGroup) rejoin(waiting map[*classicMember]func()) {
	var finishes []func()
	for _, m := range g.members {
		if waiting[m] == nil {
			finishes = append(finishes, g.startJoin(m))
		} else {
			// A new id must be known before it appears in the leader's response.
			finishes = slices.Insert(finishes, 0, waiting[m])
		}
	}
	for _, finish := range finishes {
		finish()
	}
}

func (g *classicGroup) syncAll() {
	var finishes []func() Both[kmsg.Response]
	for _, m := range slices.Backward(g.members) {
		finishes = append(finishes, Start[kmsg.Response](m.client, g.syncRequest(m.groupIdentity, Pick(g.Run, nil, &m.protocolType), nil)))
	}
	for _, finish := range finishes {
		finish()
	}
}

// add takes the group through a rebalance with a new member, and calls visit in each state.
func (g *classicGroup) add(m *classicMember, visit func(isAssigning bool)) {
	finish := g.startJoin(m)
	if len(g.members) > 0 {
		g.awaitMembers(len(g.members) + 1)
		visit(false)
	}
	g.members = append(g.members, m)
	g.rejoin(map[*classicMember]func(){m: finish})
	visit(true)
	g.syncAll()
}

// probe sends requests that do not change the state of the group.
func (g *classicGroup) probe(isAssigning bool) {
	for range 6 {
		valid := groupOutsider(g.name).withID("nobody").withGeneration(2)
		if len(g.members) > 0 {
			valid = Pick(g.Run, g.members...).groupIdentity
		}
		stranger := Pick(g.Run, valid.withID("nobody"), valid.withID("nobody").withInstance("unknown"))
		wrong := Pick(g.Run, stranger, valid.withGeneration(-1), valid.withGeneration(1), groupOutsider(g.name))
		anyone := Pick(g.Run, valid, valid, wrong, valid.withInstance("unknown"), valid.withInstance("instance-1"))
		offset := groupOffsetIn(Pick(g.Run, g.topic, g.other), 0, g.Int64N(100))
		switch g.IntN(11) {
		case 0, 1:
			Send[kmsg.Response](g.tool, anyone.heartbeatRequest)
		case 2:
			// A valid SyncGroup would wait for the leader's assignment.
			if isAssigning {
				anyone = wrong
			}
			Send[kmsg.Response](g.tool, g.syncRequest(anyone, nil, nil))
		case 3:
			Send[kmsg.Response](g.tool, g.syncRequest(valid, Pick(g.Run, nil, new("other")), new("other")), Since(5))
		case 4:
			Send[kmsg.Response](g.tool, anyone.commitRequest(offset))
		case 5:
			anyone.commitInTransaction(g.Run, g.tool, offset)
		case 6:
			Send[kmsg.Response](g.tool, groupOutsider(g.name).fetchRequest(0), Since(2))
		case 7:
			Send[kmsg.Response](g.tool, stranger.leaveRequest)
		case 8:
			groupDescribe(g.Run, g.tool, g.name)
		case 9:
			groupList(g.Run, g.tool)
		case 10:
			groupDeleteOffsets(g.tool, g.name, offset.topic, 0)
		}
	}
}

func classicWalk(r *Run) {
	g := newClassicGroup(r)
	g.add(g.newMember(r.Chance(2)), g.probe)
	for range 12 {
		index := r.IntN(max(1, len(g.members)))
		switch step := r.IntN(5); {
		case len(g.members) == 0 || step <= 1 && len(g.members) < 3:
			g.add(g.newMember(r.Chance(2)), g.probe)
		case step <= 2 && (index > 0 || len(g.members) < 3):
			// The leader leaves only if its successor is certain.
			g.leave(index)
		case g.members[index].instance != nil:
			g.restart(g.members[index])
		default:
			g.repeatJoin(index)
		}
		g.probe(false)
	}
	groupDelete(g.tool, g.name)
}

func (g *classicGroup) leave(index int) {
	m := g.members[index]
	if m.instance != nil && g.Chance(2) {
		Send[kmsg.Response](g.tool, m.withID("").leaveRequest, Since(3))
	} else {
		Lose(m.client, m.leaveRequest)
	}
	Send[kmsg.Response](m.client, m.leaveRequest)
	if g.members = slices.Delete(g.members, index, index+1); len(g.members) > 0 {
		g.probe(false)
		g.rejoin(nil)
		g.syncAll()
	}
}

// restart replaces a static member with a new process, whose metadata may differ.
func (g *classicGroup) restart(m *classicMember) {
	former := m.groupIdentity
	m.client.Reconnect()
	m.id, m.userData = Both[string]{}, Pick(g.Run, m.userData, m.userData+"!")
	g.startJoin(m)()
	Send[kmsg.Response](m.client, g.syncRequest(m.groupIdentity, nil, nil))
	Send[kmsg.Response](g.tool, former.heartbeatRequest)
}

// repeatJoin joins again. That causes a rebalance if the member is the leader or has changed.
func (g *classicGroup) repeatJoin(index int) {
	m, isChanged := g.members[index], g.Chance(2)
	if isChanged {
		m.protocols = append(m.protocols, fmt.Sprint("extra-", len(m.protocols)))
	}
	finish := g.startJoin(m)
	if index > 0 && !isChanged {
		finish()
		return
	}
	if len(g.members) > 1 {
		Send[kmsg.Response](g.tool, m.heartbeatRequest, Until(func(_ Side, response *kmsg.HeartbeatResponse) bool {
			return response.ErrorCode != 0
		}))
	}
	g.rejoin(map[*classicMember]func(){m: finish})
	// The response is lost, so the member joins once more.
	m.client.Reconnect()
	g.startJoin(m)()
	g.syncAll()
}

func classicJoins(r *Run) {
	g := newClassicGroup(r)
	refused := func(edit func(*kmsg.JoinGroupRequest), options ...Option) {
		Send[kmsg.Response](g.tool, func(s Side) kmsg.Request {
			request := g.joinRequest(&classicMember{groupOutsider(g.name), nil, "consumer", []string{"range"}, "", 60_000})(s)
			edit(request.(*kmsg.JoinGroupRequest))
			return request
		}, options...)
	}
	for range 2 {
		refused(func(j *kmsg.JoinGroupRequest) { j.MemberID = "nobody" })
		refused(func(j *kmsg.JoinGroupRequest) { j.Group = "" })
		refused(func(j *kmsg.JoinGroupRequest) { j.SessionTimeoutMillis = 5_999 })
		refused(func(j *kmsg.JoinGroupRequest) { j.SessionTimeoutMillis = 1_800_001 })
		refused(func(j *kmsg.JoinGroupRequest) { j.Protocols = nil })
		refused(func(j *kmsg.JoinGroupRequest) { j.ProtocolType = "" })
		if len(g.members) == 0 {
			g.add(g.newMember(false), func(bool) {})
		}
	}
	for _, versions := range []Option{Versions(0, 3), Since(4)} {
		refused(func(j *kmsg.JoinGroupRequest) { j.ProtocolType = "connect" }, versions, Note(groupOtherProtocol))
		refused(func(j *kmsg.JoinGroupRequest) { j.Protocols[0].Name = "other" }, versions, Note(groupOtherProtocol))
	}
	nameless := groupOutsider("").withID("m")
	for _, request := range []Build{nameless.heartbeatRequest, nameless.leaveRequest, g.syncRequest(nameless, nil, nil)} {
		Send[kmsg.Response](g.tool, request)
	}
	Send[kmsg.Response](g.tool, func(s Side) kmsg.Request {
		request := g.syncRequest(g.members[0].groupIdentity, nil, nil)(s).(*kmsg.SyncGroupRequest)
		request.Protocol = nil
		return request
	}, Version(5), Note(groupNoProtocol))
	// A client that has been given an id leaves before it uses the id.
	unused := g.newMember(false)
	for s, response := range Send[*kmsg.JoinGroupResponse](g.tool, g.joinRequest(unused), Since(4)) {
		unused.id[s] = response.MemberID
	}
	Send[kmsg.Response](g.tool, unused.leaveRequest)
	Send[kmsg.Response](g.tool, g.joinRequest(unused))
	// Two new members outvote the leader.
	waiting := map[*classicMember]func(){}
	for range 2 {
		m := g.newMember(false)
		m.protocols = []string{"sticky", "range"}
		waiting[m], g.members = g.startJoin(m), append(g.members, m)
		g.awaitMembers(len(g.members))
	}
	g.rejoin(waiting)
	g.syncAll()
	// The members of other kinds of groups have no subscriptions that could be checked.
	g.name, g.members = r.Name("workers"), nil
	worker := g.newMember(false)
	worker.protocolType = "connect"
	g.add(worker, func(bool) {})
	groupDeleteOffsets(g.tool, g.name, g.other, 0)
	groupList(r, g.tool)
}

// classicInstances replaces and removes static members while they wait for a rebalance.
func classicInstances(r *Run) {
	g := newClassicGroup(r)
	g.add(g.newMember(false), func(bool) {})
	first := g.newMember(true)
	g.add(first, func(bool) {})
	first.userData = "changed"
	finishFirst := g.startJoin(first)
	g.awaitMembers(2)
	second := g.newMember(false)
	second.instance = first.instance
	finishSecond := g.startJoin(second)
	finishFirst()
	Send[kmsg.Response](g.tool, first.heartbeatRequest, Since(3))
	Send[kmsg.Response](g.tool, first.leaveRequest, Since(3))
	Send[kmsg.Response](g.tool, g.joinRequest(first), Since(5))
	Send[kmsg.Response](g.tool, first.withID("").leaveRequest, Since(3))
	finishSecond()
	g.members = g.members[:1]
	g.rejoin(nil)
	g.syncAll()
	groupDescribe(r, g.tool, g.name)
}

// classicTimeouts lets members miss the rebalance timeout, for their join and for their SyncGroup.
func classicTimeouts(r *Run) {
	g := newClassicGroup(r)
	for _, isStatic := range []bool{false, false, true} {
		m := g.newMember(isStatic)
		m.rebalanceMs = 4_000
		g.add(m, func(bool) {})
	}
	leader, dynamic, static := g.members[0], g.members[1], g.members[2]
	g.startJoin(leader)()
	Send[kmsg.Response](g.tool, dynamic.heartbeatRequest)
	Send[kmsg.Response](g.tool, static.heartbeatRequest)
	time.Sleep(3 * time.Second)
	Send[kmsg.Response](g.tool, leader.heartbeatRequest, Until(func(_ Side, response *kmsg.HeartbeatResponse) bool {
		return response.ErrorCode != 0
	}))
	groupDescribe(r, g.tool, g.name)
}
