// These scenarios describe the cluster, and move its partitions and leaders.

package main

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "admin-cluster", Runs: 2, Run: adminScenario(describeCluster)})
	Register(Scenario{Name: "admin-partitions", Runs: 2, Run: adminScenario(operatePartitions)})
	Register(Scenario{Name: "admin-quotas", Runs: 2, Run: clientQuotas})
}

func describeCluster(a *adminRun) {
	for range 12 {
		Send[kmsg.Response](a.c, Same(&kmsg.ApiVersionsRequest{ClientSoftwareName: "differential", ClientSoftwareVersion: "1.0", NodeID: -1}))
		Send[kmsg.Response](a.c, Same(&kmsg.DescribeClusterRequest{
			IncludeClusterAuthorizedOperations: a.Chance(2), EndpointType: Pick[int8](a.Run, 1, 1, 1, 2, 0, 3), IncludeFencedBrokers: a.Chance(2),
		}))
	}
	cluster := Send[*kmsg.DescribeClusterResponse](a.c, Same(&kmsg.DescribeClusterRequest{EndpointType: 1}))
	for _, node := range []int32{-1, 1, 77} {
		for _, id := range []string{"none", "own", "other"} {
			Send[kmsg.Response](a.NewClient(), func(s Side) kmsg.Request {
				ids := map[string]*string{"own": &cluster[s].ClusterID, "other": &id}
				return &kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1", ClusterID: ids[id], NodeID: node}
			}, Since(5))
		}
	}
	Send[kmsg.Response](a.NewClient(), Same(&kmsg.ApiVersionsRequest{ClientSoftwareName: "a b", NodeID: -1}), Since(3), Note("invalid software name"))
	Send[kmsg.Response](a.NewClient(), Same(&kmsg.ApiVersionsRequest{}), Version(99))
	for _, name := range []string{"__cluster_metadata", a.marker.Name} {
		for index := range int32(6) {
			partitions := []kmsg.DescribeQuorumRequestTopicPartition{{Partition: index / 3}}
			Send[kmsg.Response](a.c, Same(&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: name, Partitions: partitions}}}), Adjust(withoutQuorumIDs))
		}
	}
}

// withoutQuorumIDs replaces what depends on the installation: the controller's node id, address and
// log position.
func withoutQuorumIDs(_ Side, response *kmsg.DescribeQuorumResponse) {
	for _, topic := range response.Topics {
		for index, partition := range topic.Partitions {
			if partition.ErrorCode != 0 || len(partition.CurrentVoters) != 1 {
				continue
			}
			voter := &partition.CurrentVoters[0]
			if voter.ReplicaID == partition.LeaderID && voter.LogEndOffset >= partition.HighWatermark && partition.HighWatermark > 0 {
				voter.ReplicaID, voter.LogEndOffset, topic.Partitions[index].LeaderID, topic.Partitions[index].HighWatermark = 1, 1, 1, 1
			}
		}
	}
	for index, node := range response.Nodes {
		response.Nodes[index].NodeID, node.Listeners[0].Port = 1, 0
	}
}

func operatePartitions(a *adminRun) {
	topic := a.CreateTopic("t", 2)
	for range 24 {
		name, partitions := Pick(a.Run, topic.Name, topic.Name, a.Name("missing")), Pick(a.Run, []int32{0}, []int32{0, 1}, []int32{1, 2}, []int32{-1}, nil)
		isAll := a.Chance(4)
		logDirs := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: name, Partitions: partitions}}}
		elect := &kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{{Topic: name, Partitions: partitions}}, TimeoutMillis: adminTimeoutMs}
		list := &kmsg.ListPartitionReassignmentsRequest{Topics: []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: name, Partitions: partitions}}, TimeoutMillis: adminTimeoutMs}
		if isAll {
			logDirs.Topics, elect.Topics, list.Topics = nil, nil, nil
		}
		Send[kmsg.Response](a.c, Same(logDirs), Adjust(func(_ Side, response *kmsg.DescribeLogDirsResponse) {
			for index := range response.Dirs {
				dir := &response.Dirs[index]
				keepOnly(&dir.Topics, func(t kmsg.DescribeLogDirsResponseDirTopic) bool { return a.Owns(t.Topic) })
				dir.Dir, dir.TotalBytes, dir.UsableBytes = "", min(dir.TotalBytes, 1), min(dir.UsableBytes, 1)
			}
		}))
		version := a.DrawVersion(kmsg.ElectLeaders, 0, 99)
		elect.ElectionType = int8(min(version, Pick[int16](a.Run, 0, 1)))
		Send[kmsg.Response](a.c, Same(elect), Version(version), Adjust(func(_ Side, response *kmsg.ElectLeadersResponse) {
			keepOnly(&response.Topics, func(t kmsg.ElectLeadersResponseTopic) bool { return a.Owns(t.Topic) })
		}))
		Send[kmsg.Response](a.c, Same(list))
		moved := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name}
		for _, partition := range partitions {
			replicas := Pick(a.Run, []int32{1}, []int32{1}, nil, []int32{}, []int32{9}, []int32{1, 1}, []int32{1, 9}, []int32{-1})
			moved.Partitions = append(moved.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: partition, Replicas: replicas})
		}
		Send[kmsg.Response](a.c, Same(&kmsg.AlterPartitionAssignmentsRequest{
			TimeoutMillis: adminTimeoutMs, AllowReplicationFactorChange: a.Chance(2), Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{moved},
		}))
	}
}

func clientQuotas(r *Run) {
	c, name := r.NewClient(), r.Name("client")
	types := []string{"user", "user", "client-id", "client-id", "ip", "rack", ""}
	for range 30 {
		describe := &kmsg.DescribeClientQuotasRequest{Strict: r.Chance(2)}
		for _, entityType := range drawSome(r, types...) {
			match := Pick(r, kmsg.DescribeClientQuotasRequestComponent{Match: &name}, kmsg.DescribeClientQuotasRequestComponent{MatchType: 1})
			if match.EntityType = entityType; r.Chance(4) {
				match.MatchType = Pick[kmsg.QuotasMatchType](r, 0, 1, 2, 3)
			}
			describe.Components = append(describe.Components, match)
		}
		Send[kmsg.Response](c, Same(describe), Adjust(func(_ Side, response *kmsg.DescribeClientQuotasResponse) {
			keepOnly(&response.Entries, func(e kmsg.DescribeClientQuotasResponseEntry) bool {
				return e.Entity[0].Name != nil && r.Owns(*e.Entity[0].Name)
			})
		}))
		entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6, Remove: r.Chance(2)}}}
		for _, entityType := range slices.Compact(slices.Sorted(slices.Values(drawSome(r, "user", "client-id", "user", "client-id", "rack")))) {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityType, Name: &name})
		}
		Send[kmsg.Response](c, Same(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}, ValidateOnly: !entry.Ops[0].Remove}),
			Adjust(func(_ Side, response *kmsg.AlterClientQuotasResponse) {
				slices.SortFunc(response.Entries[0].Entity, func(x, y kmsg.AlterClientQuotasResponseEntryEntity) int { return cmp.Compare(x.Type, y.Type) })
			}))
	}
}
