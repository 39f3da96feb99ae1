// This file lists the deliberate differences of consumer groups and share groups.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

// The notes with which the scenarios mark the requests that an accepted difference applies to.
const (
	groupUnknownTopic       = "the topic id is unknown"
	groupNegativeOffset     = "a negative offset was committed"
	groupUnusableName       = "the group id is too long"
	groupOtherProtocol      = "the protocols do not match"
	groupEmptyConsumerGroup = "the last member of the consumer protocol has left"
	groupServerAssigned     = "the group uses the consumer protocol"
	groupMissing            = "the group does not exist"
	groupPattern            = "the member subscribes to a pattern"
	groupClosedSession      = "the session was closed while it held the message"
	groupNotHeld            = "the message is finished or was never delivered"
	groupNoProtocol         = "the request names no protocol"
	groupRestartedMember    = "a restarted static member commits with epoch 0"
	groupIsolation          = "share.isolation.level was set to read_uncommitted"
)

func init() {
	Accept(Accepted{
		API: "ShareFetch", Field: "ErrorCode",
		When:    "An unknown topic id in a new session fails its partitions, where Kafka fails the request with -1.",
		Reason:  "The session's other partitions are still served. franz-go keeps reading them if it reconnects after a topic's deletion.",
		Applies: func(d Difference) bool { return d.Note == groupUnknownTopic && d.Is(-1, 0) },
	}, Accepted{
		API: "ConsumerGroupHeartbeat", Field: "HeartbeatIntervalMillis",
		When:    "The interval is 2 s instead of 5 s while a member waits for its first partitions.",
		Reason:  "The member receives them sooner. Clients use the interval that they are sent.",
		Applies: func(d Difference) bool { return d.Is(5000, 2000) },
	}, Accepted{
		API: "ConsumerGroupHeartbeat, ShareGroupHeartbeat", Field: "ErrorCode",
		When:    "A member of a group that does not exist gets error 25 instead of 69.",
		Reason:  "The member joins again, for example after a restore. On Kafka, Java's `poll` throws instead.",
		Applies: func(d Difference) bool { return d.Note == groupMissing && d.Is(69, 25) },
	}, Accepted{
		API: "ConsumerGroupDescribe", Field: "Groups.Members.RackID",
		When:    "The rack of a member is not reported.",
		Reason:  "Assignments do not depend on racks, so racks are not stored. Tools show none.",
		Applies: func(d Difference) bool { return d.Values[Trilog] == nil },
	}, Accepted{
		API: "ConsumerGroupDescribe", Field: "Groups.Members.SubscribedTopics, Groups.Members.SubscribedTopicRegex",
		When:    "A pattern is reported as the topics that it matches.",
		Reason:  "The coordinator stores only the names of topics. franz-go and librdkafka consume by a pattern, and only descriptions of the group lack it.",
		Applies: func(d Difference) bool { return d.Note == groupPattern },
	}, Accepted{
		API: "DescribeGroups", Field: "Groups.ErrorCode, Groups.State, Groups.ProtocolType, Groups.Protocol, Groups.Members",
		When:    "A group of the consumer protocol is described, where Kafka reports it as missing.",
		Reason:  "Older tools, and clients such as kafka-python, can then show its members with their topics and partitions.",
		Applies: func(d Difference) bool { return d.Note == groupServerAssigned },
	}, Accepted{
		API: "ConsumerGroupDescribe, DescribeGroups, ListGroups", Field: "Groups.ErrorCode, Groups.State, Groups.ProtocolType",
		When:    "A group of the consumer protocol counts as an empty classic group once its last member has left.",
		Reason:  "An empty group has only offsets. Java can describe, reset and delete it, but a list of the type `consumer` omits it.",
		Applies: func(d Difference) bool { return d.Note == groupEmptyConsumerGroup },
	}, Accepted{
		API: "DescribeGroups", Field: "Groups.Members.MemberAssignment",
		When:   "While the leader computes an assignment, the previous one is not reported.",
		Reason: "A new generation is stored without assignments. Tools show the members without partitions meanwhile.",
		Applies: func(d Difference) bool {
			return len(d.Values[Trilog].([]byte)) == 0 && d.Responses[Trilog].(*kmsg.DescribeGroupsResponse).Groups[0].State == "CompletingRebalance"
		},
	}, Accepted{
		API: "OffsetCommit", Field: "Topics.Partitions.ErrorCode",
		When:    "A restarted static member that commits with epoch 0 gets error 113, like any other member.",
		Reason:  "A member has epoch 0 only while it joins, and it then owns no partition. Java's commit fails at that time on Kafka too.",
		Applies: func(d Difference) bool { return d.Note == groupRestartedMember && d.Is(0, 113) },
	}, Accepted{
		API: "JoinGroup", Field: "ErrorCode",
		When:    "A member whose protocols do not match is first given an id (79) and then refused.",
		Reason:  "Brokers issue member ids without asking the coordinator. Java reports the same exception, and the group does not rebalance.",
		Applies: func(d Difference) bool { return d.Note == groupOtherProtocol && d.Is(23, 79) },
	}, Accepted{
		API: "SyncGroup", Field: "ErrorCode",
		When:    "A request of version 5 that names no protocol is accepted.",
		Reason:  "Earlier releases accepted it.",
		Applies: func(d Difference) bool { return d.Note == groupNoProtocol && d.Is(23, 0) },
	}, Accepted{
		API: "OffsetFetch", Field: "Topics.Partitions.Offset, Groups.Topics.Partitions.Offset",
		When:    "A committed offset of -2 becomes the first offset, and any other negative one means no offset.",
		Reason:  "trilog's own consumers share these offsets, and kafkajs resets groups in this way.",
		Applies: func(d Difference) bool { return d.Note == groupNegativeOffset },
	}, Accepted{
		API: "OffsetCommit, OffsetFetch, DeleteGroups", Field: "ErrorCode, Groups.ErrorCode, Topics.Partitions.ErrorCode",
		When:    "A group id above 249 plain characters, or above 183 bytes with other characters, gets error 24.",
		Reason:  "Groups share their names with trilog's own groups. The consumer fails, and needs another id.",
		Applies: func(d Difference) bool { return d.Note == groupUnusableName && d.Is(0, 24) },
	}, Accepted{
		API: "ShareFetch, ShareAcknowledge", Field: "Topics.Partitions.CurrentLeader.*",
		When:    "The leader hint is -1 where Kafka leaves it 0.",
		Reason:  "Any broker serves any partition. Clients read the hint only after an error about the leader.",
		Applies: func(d Difference) bool { return d.Is(0, -1) },
	}, Accepted{
		API: "ShareFetch", Field: "Topics.Partitions.AcquiredRecords.DeliveryCount",
		When:    "A message that a closing consumer gives back does not use up a delivery.",
		Reason:  "An orderly shutdown is no failure of the message.",
		Applies: func(d Difference) bool { return d.Note == groupClosedSession && d.Is(2, 1) },
	}, Accepted{
		API: "ShareAcknowledge", Field: "Topics.Partitions.ErrorCode",
		When:    "Acknowledging a message that is finished or was never delivered gets error 121.",
		Reason:  "The acknowledgement has no effect, and the broker cannot tell whether the message is finished or another member holds it. Success would tell a consumer that lost its lock that its outcome was stored. If its lock has expired and another member has finished the message, Java's `commitSync` returns this error where Kafka reports success. The consumer continues.",
		Applies: func(d Difference) bool { return d.Note == groupNotHeld && (d.Is(0, 121) || d.Is(42, 121)) },
	}, Accepted{
		API: "DescribeShareGroupOffsets", Field: "Groups.Topics.Partitions.LeaderEpoch",
		When:    "The leader epoch is -1.",
		Reason:  "Share groups do not store leader epochs.",
		Applies: func(d Difference) bool { return d.Is(0, -1) },
	}, Accepted{
		API: "DescribeShareGroupOffsets", Field: "Groups.Topics.Partitions.StartOffset",
		When:    "The start offset is current, where Kafka's may be an earlier one.",
		Reason:  "The coordinator that delivers the messages also answers this request.",
		Applies: func(d Difference) bool { return d.Values[Kafka].(int64) < d.Values[Trilog].(int64) },
	}, Accepted{
		API: "DescribeConfigs", Field: "Resources.Configs, Resources.Configs.Value",
		When:   "`share.isolation.level` reports its effective value, `read_committed`, whatever was set.",
		Reason: "Share groups are work groups, which never run the jobs of an aborted transaction. Kafka's default is `read_uncommitted`, which delivers them.",
		Applies: func(d Difference) bool {
			return d.Note == groupIsolation && *d.Responses[Trilog].(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value == "read_committed"
		},
	})
}
