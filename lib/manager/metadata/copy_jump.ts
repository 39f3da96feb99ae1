/**
 * MACHINE. After a lone server has started on a copy, one command moves every version, counter, epoch
 * and range of offsets beyond the values that the original may have used. The brokers then make their
 * replicas follow (`broker/recovery/copy_jump.ts`).
 */

import * as t from "../../base/encoding/codec.ts";
import { JUMPED_STREAMS_LEVEL, levelOf } from "../../base/levels.ts";
import { COPY_JUMP_LEVEL } from "../../base/stored_levels.ts";
import { laterRange, movedToRange, rangeOf } from "../../protocol/topics/epoch_offsets.ts";
import { change } from "./command.ts";
import { skipVersions } from "./recovery_skip.ts";
import { skipRegistrations } from "./registrations.ts";
import { counterNames, kindOf, type MetadataState, type Partition, type Topic } from "./state.ts";
import { isValuePartition } from "../../protocol/jobs/value_partitions.ts";

/** The random number of the command is below this bound. */
export const JUMP_DRAWS = 2 ** 32;
/** Two starts on one copy draw the same range with a chance of one in this number. */
const RANGE_CHOICES = 100;

export const jumpAfterCopy = change({
  name: "cluster.jump",
  since: COPY_JUMP_LEVEL,
  fields: t.record({ draw: t.whole }),
  apply(state, { draw }, context) {
    // With a fixed step, a client that has seen an earlier start on this copy would ignore the metadata.
    state.version += Math.floor(context.timeMs);
    skipVersions.apply(state, { purposes: [...counterNames] }, context);
    // That client also addresses partitions by their topic's number, which must not name another topic.
    state.counters.set("topic", state.counters.get("topic")! + Math.floor(context.timeMs));
    const fraction = draw % JUMP_DRAWS / JUMP_DRAWS;
    state.offsetRange = laterRange(highestRangeOf(state), RANGE_CHOICES, fraction);
    if (levelOf(context) >= JUMPED_STREAMS_LEVEL) state.hasReplacedCluster = true;
    skipRegistrations(state, context);
    for (const topic of state.sortedTopics()) jumpTopic(state, topic);
  },
});

function highestRangeOf({ topics, offsetRange }: MetadataState): number {
  return topics.values().flatMap(({ partitions }) => partitions)
    .reduce((highest, { endOffset }) => Math.max(highest, rangeOf(endOffset)), offsetRange);
}

function jumpTopic(state: MetadataState, topic: Topic): void {
  // An unfinished restore writes at the offsets of its backup, and chooses a range when it ends.
  const isRestoring = state.restoredTopics.get(topic.name)?.isOpen === false;
  const partitions = topic.partitions.map((before, partition): Partition => {
    const { raftGroupId } = before;
    const holdsMessages = kindOf(topic) === "messages" ||
      isValuePartition({ topic: topic.name, partition });
    const endOffset = holdsMessages && !isRestoring ? movedToRange(0, state.offsetRange) : 0;
    const epoch = before.epoch + Number(!holdsMessages);
    const survivor = survivorOf(before);
    state.recoveries.set(raftGroupId, { raftGroupId, epoch, survivor, endOffset });
    // The stored reports may describe log entries and replicas that the copy lacks.
    return {
      ...before,
      epoch,
      endOffset: Math.max(endOffset, before.endOffset),
      replicas: [survivor],
      placed: [survivor],
      placedVersion: state.placementVersion,
      initialMembers: [],
      leader: null,
      membershipIndex: 0,
      voters: [],
      durableReplicas: [],
      quarantined: [],
    };
  });
  state.setTopic({ ...topic, partitions });
}

/** A partition of a lone server has several replicas only while it moves between cores. */
function survivorOf({ leader, voters, placed, replicas }: Partition): string {
  return [leader ?? "", ...voters].find((id) => placed.includes(id)) ?? replicas[0];
}
