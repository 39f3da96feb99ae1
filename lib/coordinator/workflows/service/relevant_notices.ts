/**
 * This module decides which checks and cancellations of children a coordinator must apply. That
 * depends on the ends of partitions, which its state machine does not know.
 */

import { type Client, REQUEST_TIMEOUT_MS } from "../../../client/client.ts";
import { highWatermarkMethod, type Notice } from "../../../protocol/mod.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import { isAlive } from "../children.ts";
import { ownerOf } from "../step_context.ts";
import { followTopic, type TopicFollower } from "../../jobs/service/added_partitions.ts";

/**
 * Leaves out the checks of children that are running, waiting or yet to be scanned, and the
 * cancellations of children whose topic was deleted. No scan might ever remove the records of those.
 */
export async function relevantNotices(
  follower: TopicFollower,
  notices: readonly Notice[],
  level: number,
): Promise<Notice[]> {
  const { client, machine } = follower;
  const endOffsets = new Map<string, Promise<number>>();
  const endOffsetOf = (topic: string, partition: number) =>
    endOffsets.getOrInsertComputed(
      `${topic}/${partition}`,
      () => readEndOffset(client, topic, partition),
    );
  const isYetToBeScanned = async (child: Notice["child"]) =>
    machine.sharePartitionsOf(child.group).some(({ topic }) => topic === child.topic) &&
    child.offset < await endOffsetOf(child.topic, child.partition);
  const isRelevant = async ({ kind, link, child }: Notice) => {
    const owner = ownerOf(machine, child);
    const isScanned = child.offset < (owner?.table.next ?? 0);
    if (kind === "check") {
      return !(isScanned ? isAlive(machine, link, child, level) : await isYetToBeScanned(child));
    }
    if (isScanned) return true;
    if (!await isYetToBeScanned(child)) return false;
    // The child may be in a partition that its topic has just gained.
    if (owner === undefined) await followTopic(follower, child.group, child.topic);
    return true;
  };
  const relevant = [];
  for (const notice of notices) {
    if (notice.kind === "ended" || await isRelevant(notice)) relevant.push(notice);
  }
  return relevant;
}

/** Returns 0 for a partition that does not exist, and infinity for one that is unavailable. */
async function readEndOffset(client: Client, topic: string, partition: number): Promise<number> {
  const bounds = { deadlineMs: REQUEST_TIMEOUT_MS / 2 };
  const read = () => client.partitionRequest(topic, partition, highWatermarkMethod, {}, bounds);
  try {
    const { offset } = await read().catch(async (thrown) => {
      if (!isTopicDeletedError(thrown)) throw thrown;
      // The refusal may stem from cached metadata that is older than the partition.
      await client.latestMetadata();
      return await read();
    });
    return offset;
  } catch (thrown) {
    return isTopicDeletedError(thrown) ? 0 : Infinity;
  }
}
