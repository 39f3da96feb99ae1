// These scenarios find coordinators, and commit, fetch and delete the offsets of groups that have no
// members.

package main

import (
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "group-coordinators", Runs: 1, Run: groupCoordinators})
	Register(Scenario{Name: "group-offsets", Runs: 6, Run: groupOffsets})
	Register(Scenario{Name: "group-offset-limits", Runs: 2, Run: groupOffsetLimits})
}

func groupCoordinators(r *Run) {
	c := r.NewClient()
	for range 35 {
		keys := []string{r.Name("g"), Pick(r, "", "a/b é", strings.Repeat("x", 300))}
		request := &kmsg.FindCoordinatorRequest{CoordinatorKey: Pick(r, keys...), CoordinatorKeys: keys[:r.IntN(3)]}
		request.CoordinatorType = Pick[int8](r, 0, 0, 1, 2, 3, -1)
		Send[kmsg.Response](c, Same(request))
	}
}

// groupUseOffsets commits an offset, reads it, and deletes the group.
func groupUseOffsets(c *Client, name string, topic Topic, options ...Option) {
	Send[kmsg.Response](c, groupOutsider(name).commitRequest(groupOffsetIn(topic, 0, 1)), options...)
	Send[kmsg.Response](c, groupOutsider(name).fetchRequest(1, topic), options...)
	groupDelete(c, name, options...)
}

// groupEmptyIDLock keeps concurrent runs from deleting each other's offsets, as they share this id.
var groupEmptyIDLock sync.Mutex

func groupUseEmptyID(c *Client, topic Topic) {
	groupEmptyIDLock.Lock()
	defer groupEmptyIDLock.Unlock()
	groupUseOffsets(c, "", topic)
}

func groupOffsets(r *Run) {
	c, topics := r.NewClient(), []Topic{r.CreateTopic("a", 2), r.CreateTopic("b", 1), groupMissingTopic(r)}
	groups := []string{r.Name("g"), r.Name("with spaces/é")}
	for range 80 {
		tool, topic, partition := groupOutsider(Pick(r, groups...)), Pick(r, topics...), Pick[int32](r, 0, 0, 1, 2, -1)
		offset := groupOffsetIn(topic, partition, Pick(r, 0, 1<<40, r.Int64N(100)))
		offset.metadata = Pick(r, nil, new(""), new("é"), new(strings.Repeat("m", 4096)))
		switch r.IntN(12) {
		case 0, 1:
			Send[kmsg.Response](c, tool.commitRequest(offset))
		case 2:
			Lose(c, tool.commitRequest(offset))
			Send[kmsg.Response](c, tool.commitRequest(offset))
		case 3:
			// The other offset creates the group, whatever happens to the one that is too large.
			tooLarge := groupOffsetIn(Pick(r, topics[1:]...), 0, 5)
			tooLarge.metadata = new(strings.Repeat("m", 4097))
			Send[kmsg.Response](c, tool.commitRequest(groupOffsetIn(topics[0], 1, 3), tooLarge))
		case 4:
			stranger := Pick(r, tool.withID("nobody"), tool.withID("nobody").withGeneration(5), tool.withGeneration(1))
			Send[kmsg.Response](c, stranger.commitRequest(offset))
		case 5, 6:
			Send[kmsg.Response](c, tool.fetchRequest(3, topics[r.IntN(3):]...))
		case 7:
			Send[kmsg.Response](c, tool.fetchRequest(0), Since(2))
		case 8:
			groupDeleteOffsets(c, tool.group, topic, partition)
		case 9:
			groupDescribe(r, c, tool.group)
		case 10:
			groupList(r, c)
		case 11:
			groupDelete(c, tool.group)
		}
	}
}

func groupOffsetLimits(r *Run) {
	c, topic, tool := r.NewClient(), r.CreateTopic("t", 1), groupOutsider(r.Name("g"))
	for _, offset := range []int64{-1, -2, -7} {
		Send[kmsg.Response](c, tool.commitRequest(groupOffsetIn(topic, 0, offset)), Versions(2, 5))
		Send[kmsg.Response](c, tool.fetchRequest(1, topic), Note(groupNegativeOffset))
	}
	groupUseOffsets(c, r.Name(strings.Repeat("x", 250)), topic, Note(groupUnusableName))
	groupUseEmptyID(c, topic)
	groupDeleteOffsets(c, "", topic, 0)
	// A topic that is created again has none of the old topic's offsets.
	Send[kmsg.Response](c, tool.commitRequest(groupOffsetIn(topic, 0, 9)))
	topic.Delete(c)
	hasNoOffset := Until(func(_ Side, response *kmsg.OffsetFetchResponse) bool { return len(response.Topics) == 0 })
	Send[kmsg.Response](c, tool.fetchRequest(0), Versions(2, 7), hasNoOffset)
	Send[kmsg.Response](c, tool.commitRequest(groupOffsetIn(topic, 0, 9)))
	Send[kmsg.Response](c, tool.fetchRequest(1, r.CreateTopic("t", 1)))
}
