// This scenario commits with an outdated generation or epoch in every version of OffsetCommit and
// TxnOffsetCommit. Clients treat an error code that they do not expect as fatal.

package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "group-stale-commits", Runs: 1, Run: groupStaleCommits})
}

func groupStaleCommits(r *Run) {
	consumers := newConsumerGroup(r)
	first, second := consumers.newMember(true), consumers.newMember(false)
	consumers.add(first, nil)
	outdated := first.groupIdentity
	consumers.add(second, func() {})
	moved := Both[int32]{slices.Min(second.owned[Kafka]), slices.Min(second.owned[Trilog])}
	offset := groupOffset{topic: consumers.topic, partition: moved, offset: 2}
	for _, committer := range []groupIdentity{outdated, first.withGeneration(1_000), first.groupIdentity} {
		committer.commitInEveryVersion(r, consumers.tool, offset)
	}
	consumers.restart(0)
	restarted := consumers.members[0]
	offset.partition = Both[int32]{restarted.owned[Kafka][0], restarted.owned[Trilog][0]}
	Send[kmsg.Response](consumers.tool, restarted.withEpoch(0).commitRequest(offset), Since(9), Note(groupRestartedMember),
		Adjust(func(_ Side, response *kmsg.OffsetCommitResponse) { response.Topics[0].Partitions[0].Partition = 0 }))

	classic := &classicGroup{Run: r, name: r.Name("classic"), tool: consumers.tool, topic: consumers.topic}
	leader := classic.newMember(false)
	classic.add(leader, func(bool) {})
	outdated = leader.groupIdentity
	classic.add(classic.newMember(false), func(bool) {})
	for _, committer := range []groupIdentity{outdated, leader.withGeneration(1_000), leader.groupIdentity} {
		committer.commitInEveryVersion(r, classic.tool, groupOffsetIn(classic.topic, 0, 2))
	}
}

// commitInEveryVersion ignores the number of the partition, which may differ between the systems.
func (m groupIdentity) commitInEveryVersion(r *Run, c *Client, offset groupOffset) {
	versions := r.systems.common(kmsg.OffsetCommit.Int16())
	for version := versions.low; version <= versions.high; version++ {
		Send[kmsg.Response](c, m.commitRequest(offset), Version(version), Adjust(func(_ Side, response *kmsg.OffsetCommitResponse) {
			response.Topics[0].Partitions[0].Partition = 0
		}))
	}
	versions = r.systems.common(kmsg.TxnOffsetCommit.Int16())
	for version := versions.low; version <= versions.high; version++ {
		m.commitInTransaction(r, c, offset, Version(version), Adjust(func(_ Side, response *kmsg.TxnOffsetCommitResponse) {
			response.Topics[0].Partitions[0].Partition = 0
		}))
	}
}
