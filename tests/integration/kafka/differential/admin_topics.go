// These scenarios create, describe, enlarge and delete topics.

package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "admin-topics", Runs: 4, Run: adminScenario(changeTopics)})
	Register(Scenario{Name: "admin-metadata", Runs: 2, Run: adminScenario(readMetadata)})
	Register(Scenario{Name: "admin-names", Run: adminScenario(specialNames)})
}

var invalidTopicNames = []string{"", ".", "..", "a/b", "ä", strings.Repeat("x", 250)}

// Both systems have one broker, with the node id 1.
var replicaLists = [][]int32{{1}, {1}, {1}, {1}, {1}, {1}, {}, {9}, {1, 1}, {1, 9}, {-1}}

func changeTopics(a *adminRun) {
	names := []string{a.deleteAtEnd(a.Name("a")), a.deleteAtEnd(a.Name("b")), a.deleteAtEnd(a.Name("c"))}
	// The ids of deleted topics stay in the map, so that stale ids are sent too.
	ids := map[string]Both[[16]byte]{}
	counts := map[string]int32{}
	drawNames := func() []string { return drawSome(a.Run, append(names, Pick(a.Run, invalidTopicNames...))...) }
	for range 45 {
		switch a.IntN(5) {
		case 0, 1:
			create := &kmsg.CreateTopicsRequest{TimeoutMillis: adminTimeoutMs, ValidateOnly: a.Chance(4)}
			for _, name := range drawNames() {
				create.Topics = append(create.Topics, drawTopic(a.Run, name))
			}
			Send[kmsg.Response](a.c, Same(create), Adjust(keepCreatedSettings("cleanup.policy")))
		case 2, 3:
			enlarge := &kmsg.CreatePartitionsRequest{TimeoutMillis: adminTimeoutMs, ValidateOnly: a.Chance(4)}
			for _, name := range drawNames() {
				added := Pick[int32](a.Run, 1, 1, 2, 0, -1)
				topic := kmsg.CreatePartitionsRequestTopic{Topic: name, Count: counts[name] + added}
				for range Pick(a.Run, 0, added, added, 1) {
					topic.Assignment = append(topic.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: Pick(a.Run, replicaLists...)})
				}
				enlarge.Topics = append(enlarge.Topics, topic)
			}
			Send[kmsg.Response](a.c, Same(enlarge))
		default:
			deleteTopics(a, drawNames(), ids)
		}
		for side, response := range a.describeTopics(names...) {
			for _, topic := range response.Topics {
				if id := ids[*topic.Topic]; topic.ErrorCode == 0 {
					id[side] = topic.TopicID
					ids[*topic.Topic] = id
				}
				counts[*topic.Topic] = int32(len(topic.Partitions))
			}
		}
	}
	// Most of the deletions above need the latest version, so the others might not be drawn.
	for range 5 {
		request := &kmsg.DeleteTopicsRequest{TopicNames: []string{Pick(a.Run, names...)}, TimeoutMillis: adminTimeoutMs}
		Send[kmsg.Response](a.c, Same(request), Versions(1, 5))
	}
}

func drawTopic(r *Run, name string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: Pick[int32](r, 1, 1, 2, -1, -1, 0, -2), ReplicationFactor: Pick[int16](r, 1, 1, -1, -1, -1, 0, -2, 4),
	}
	if r.Chance(2) {
		if !r.Chance(6) {
			topic.NumPartitions, topic.ReplicationFactor = -1, -1
		}
		for _, partition := range Pick(r, []int32{0}, []int32{0}, []int32{0, 1}, []int32{1, 0}, []int32{1}, []int32{0, 2}) {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: Pick(r, replicaLists...)})
		}
	}
	if r.Chance(3) {
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: Pick(r, new("compact"), new("delete"), new("shred"), nil)}}
	}
	return topic
}

func deleteTopics(a *adminRun, names []string, ids map[string]Both[[16]byte]) {
	// Bit 0 selects the name, and bit 1 the id.
	ways := Pick(a.Run, 1, 1, 1, 2, 2, 2, 3, 0)
	versions := Since(0)
	if ways != 1 {
		versions = Since(6)
	}
	if ways == 0 || ways == 3 {
		names = names[:1]
	}
	Send[kmsg.Response](a.c, func(s Side) kmsg.Request {
		request := &kmsg.DeleteTopicsRequest{TopicNames: names, TimeoutMillis: adminTimeoutMs}
		for _, name := range names {
			var topic kmsg.DeleteTopicsRequestTopic
			if ways&1 != 0 {
				topic.Topic = &name
			}
			if ways&2 != 0 {
				if topic.TopicID = ids[name][s]; topic.TopicID == [16]byte{} {
					topic.TopicID = [16]byte{9, 9, 9}
				}
			}
			request.Topics = append(request.Topics, topic)
		}
		return request
	}, versions)
}

func readMetadata(a *adminRun) {
	first, second := a.CreateTopic("a", 3), a.CreateTopic("b", 2)
	names := []string{first.Name, second.Name, a.Name("missing"), "a/b"}
	ownTopics := Adjust(func(_ Side, response *kmsg.MetadataResponse) {
		keepOnly(&response.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.Topic == nil || a.Owns(*t.Topic) || *t.Topic == "a/b"
		})
	})
	for range 42 {
		version := a.DrawVersion(kmsg.Metadata, 0, 99)
		// Versions before 4 always create missing topics.
		request := metadataOf(drawSome(a.Run, names[:2+2*min(version/4, 1)]...)...)
		request.Topics = Pick(a.Run, request.Topics, request.Topics, request.Topics, nil, request.Topics[:0])
		request.IncludeClusterAuthorizedOperations, request.IncludeTopicAuthorizedOperations = a.Chance(2), a.Chance(2)
		Send[kmsg.Response](a.c, Same(request), Version(version), ownTopics)
	}
	for range 8 {
		topics, name := drawSome(a.Run, first, second, Topic{ID: Both[[16]byte]{{9, 9}, {9, 9}}}), Pick(a.Run, nil, new(""), &second.Name)
		Send[kmsg.Response](a.c, func(s Side) kmsg.Request {
			request := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
			for _, topic := range topics {
				request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{TopicID: topic.ID[s], Topic: name})
			}
			return request
		}, Since(12))
	}
	for range 30 {
		request := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: Pick[int32](a.Run, 2000, 5, 3, 2, 1, 0, -1)}
		for _, name := range drawSome(a.Run, names...) {
			request.Topics = append(request.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		if a.Chance(2) {
			request.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: Pick(a.Run, names...), Partition: Pick[int32](a.Run, 0, 1, 2, 7, -1)}
		}
		Send[kmsg.Response](a.c, Same(request))
	}
	for index := range 3 {
		request := metadataOf(a.deleteAtEnd(a.Name(fmt.Sprint("automatic", index))), "a/b")
		request.AllowAutoTopicCreation = true
		Send[kmsg.Response](a.c, Same(request), Note("automatic creation"))
		Send[kmsg.Response](a.c, Same(request), RetryOn(3, 5))
	}
}

func specialNames(a *adminRun) {
	create := func(name string, replicas int16, note string) {
		topics := []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: replicas}}
		Send[kmsg.Response](a.c, Same(&kmsg.CreateTopicsRequest{Topics: topics, TimeoutMillis: adminTimeoutMs}), Note(note), Adjust(keepCreatedSettings()))
	}
	create("__cluster_metadata", 1, "")
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state"} {
		create(name, 1, "internal topic")
		request := metadataOf(name)
		request.AllowAutoTopicCreation = true
		Send[kmsg.Response](a.c, Same(request), Note("internal topic"))
	}
	create(a.deleteAtEnd(a.Name("a.b")), 1, "")
	create(a.deleteAtEnd(a.Name("a_b")), 1, "colliding name")
	create(a.deleteAtEnd(a.Name("three")), 3, "more replicas than brokers")
}
