/** The last resort for partitions whose majority is gone for good: for `trilog cluster recover`. */

import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { TopicPartition } from "../../queue/client/consumer_options.ts";
import { exitStatus } from "../cli/program.ts";
import { printError, printResult } from "../cli/terminal.ts";
import { groupedNumber } from "../cli/units.ts";
import {
  type ClusterStatus,
  nextEpochOffset,
  type PartitionStatus,
  recoverPartitionMethod,
} from "../../queue/protocol/mod.ts";
import { bestOf, canElect, membersOf } from "../../queue/metadata/survivors.ts";
import { type NamedSurvivor, readStuck, survivorsOf } from "../explain/stuck.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { Invocation } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import {
  type Ask,
  newRequestId,
  presentStatus,
  serverAsker,
  withManagers,
} from "./managers_client.ts";
import { waitUntilDone } from "../cli/progress.ts";
import { nameOf, parsePartition } from "./log_position.ts";

const SURVEY_MS = 3_000;
/** Replicas that can elect a leader have one after this time. */
const ELECTION_MS = 2_000;

type Recovery = Invocation<
  QueueFlags & { readonly dryRun: boolean; readonly acceptLoss: boolean },
  { readonly partition: readonly string[] }
>;

/** Resolves with the exit status when all that go on have a leader. */
export function recoverPartitions(recovery: Recovery): Promise<number> {
  if (recovery.flags.dryRun === recovery.flags.acceptLoss) {
    throw new TrilogError("usage", "Cannot recover: give either --dry-run or --accept-loss");
  }
  return withManagers(recovery.flags, (ask, caller) => recoverEach(recovery, ask, caller));
}

async function recoverEach(recovery: Recovery, ask: Ask, caller: Caller): Promise<number> {
  const { flags: { acceptLoss }, args, terminal, signal } = recovery;
  const named = args.partition.map(parsePartition);
  const places = named.length > 0 ? named : await withoutMajority(ask, caller);
  const recovered: TopicPartition[] = [];
  let refused = 0;
  for (const place of places) {
    try {
      const finding = await survey(ask, caller, place);
      if (acceptLoss) {
        await goOn(ask, finding);
        recovered.push(place);
      }
      const lines = findingLines(nameOf(place), finding, acceptLoss);
      await printResult(recovery, findingObject(finding, acceptLoss), lines);
    } catch (thrown) {
      // The others do not depend on this one.
      if (places.length === 1 || signal.aborted) throw thrown;
      printError(terminal, toTrilogError(thrown).message);
      refused += 1;
    }
  }
  if (recovered.length > 0) {
    await waitUntilDone(recovery, async () => {
      const cluster = await presentStatus(ask);
      const last = recovered.find((place) => partitionOf(cluster, place).leader === null);
      if (last === undefined) return { text: "", done: true };
      return { text: `${nameOf(last)} waits for its leader`, done: false };
    });
  }
  return refused === 0 ? exitStatus.done : exitStatus.failed;
}

/**
 * All partitions of which too few voters are alive, as the managers know or, in the middle of a move,
 * the logs; throws if there is none.
 */
async function withoutMajority(ask: Ask, caller: Caller): Promise<readonly TopicPartition[]> {
  const cluster = await presentStatus(ask);
  const stuck = await readStuck(cluster, serverAsker(caller), Infinity);
  const found = cluster.partitions.filter((status) => {
    const { members, living } = membersOf(cluster, status);
    return living.length * 2 <= members.length || stuck.has(nameOf(status));
  });
  if (found.length > 0) return found;
  const message = "Cannot recover partitions: each has a majority that is alive";
  throw new TrilogError("invalid_argument", message);
}

/** Has the managers continue a partition with the survivor that was found. */
async function goOn(ask: Ask, { status, survivor, survivors, nextOffset }: Finding): Promise<void> {
  const { topic, partition, epoch } = status;
  const what = { requestId: newRequestId(), topic, partition, epoch, endOffset: nextOffset };
  const [{ quorums }] = survivors;
  await ask(recoverPartitionMethod, { ...what, survivor: survivor.replicaId, quorums });
}

interface Finding {
  readonly status: PartitionStatus;
  /** Names of the voters of which too few are alive, and of those that are. */
  readonly members: readonly string[];
  readonly living: readonly string[];
  readonly survivors: readonly NamedSurvivor[];
  /** The one whose log goes on. */
  readonly survivor: NamedSurvivor;
  /** Highest end that is known. */
  readonly endOffset: number;
  /** Where the next epoch begins: beyond all that anyone can have seen. */
  readonly nextOffset: number;
}

async function survey(ask: Ask, caller: Caller, place: TopicPartition): Promise<Finding> {
  const look = async () => {
    const cluster = await presentStatus(ask);
    const status = partitionOf(cluster, place);
    const askServer = serverAsker(caller);
    const survivors = await survivorsOf(status, cluster.brokers, askServer, SURVEY_MS);
    return { cluster, status, survivors };
  };
  let { cluster, status, survivors } = await look();
  if (status.leader === null && canElect(survivors)) {
    // They elect one by now, unless what a lost broker had sent has arrived and changed the members.
    await sleep(systemClock, ELECTION_MS);
    ({ cluster, status, survivors } = await look());
  }
  const { members, living } = membersOf(cluster, status, survivors[0]?.quorums);
  const refuse = (state: string) =>
    new TrilogError("invalid_argument", `Cannot recover ${nameOf(place)}: ${state}`);
  if (living.length * 2 > members.length) throw refuse(needless(status, members, living));
  if (canElect(survivors)) {
    const names = survivors.map(({ broker }) => broker).sort().join(", ");
    throw refuse(`${names} can elect a leader of it`);
  }
  if (survivors.length === 0) throw refuse("no living broker has a replica of it");
  const ends = [status.endOffset, ...survivors.map((survivor) => survivor.endOffset)];
  const endOffset = Math.max(...ends);
  const survivor = bestOf(survivors);
  const nextOffset = nextEpochOffset(survivor.endOffset, endOffset);
  return { status, members, living, survivors, survivor, endOffset, nextOffset };
}

/** Why there is nothing to recover. */
export function needless(
  { epoch }: PartitionStatus,
  members: readonly string[],
  living: readonly string[],
): string {
  const recovered = epoch > 1 ? `it was recovered before and goes on in epoch ${epoch}: ` : "";
  if (members.length === 1) return `${recovered}its only voter ${members[0]} is alive and sound`;
  const majority = `a majority of its voters ${members.join(", ")}`;
  return `${recovered}${living.join(", ")} are alive and sound, ${majority}`;
}

function partitionOf({ partitions }: ClusterStatus, place: TopicPartition): PartitionStatus {
  const { topic, partition } = place;
  const own = partitions.filter((one) => one.topic === topic);
  const found = own.find((one) => one.partition === partition);
  if (found !== undefined) return found;
  const act = `Cannot recover ${nameOf(place)}`;
  throw own.length === 0
    ? new TrilogError("no_such_topic", `${act}: there is no topic of that name`)
    : new TrilogError("no_such_partition", `${act}: the topic has ${own.length} partitions`);
}

function findingObject(finding: Finding, recovered: boolean) {
  const { status, members, living, survivors, survivor, endOffset, nextOffset } = finding;
  return {
    topic: status.topic,
    partition: status.partition,
    epoch: status.epoch,
    members,
    living,
    managersEndOffset: status.endOffset,
    survivors,
    survivor: survivor.broker,
    highestOffset: endOffset - 1,
    nextOffset,
    recovered,
  };
}

function findingLines(name: string, finding: Finding, recovered: boolean): string[] {
  const { status, members, living, survivors, survivor, endOffset, nextOffset } = finding;
  const alive = living.length === 0 ? "none is" : `only ${living.join(", ")} is`;
  const have = survivors.map(({ broker, committedOffset, endOffset }) =>
    `${broker} has ${messagesTo(endOffset)}; it has committed ${messagesTo(committedOffset)}`
  );
  const goesOn = `from the log of ${survivor.broker}. New messages begin at offset ` +
    `${groupedNumber(nextOffset)}, above all that were given out`;
  return [
    `${name} has lost its majority: of ${members.join(", ")} ${alive} alive`,
    ...have,
    ...survivors.filter(({ isPartial }) => isPartial)
      .map(({ broker }) =>
        `${broker} lacks older messages: it was catching up with a compacted log`
      ),
    `the managers have a report of ${messagesTo(status.endOffset)}`,
    endOffset === 0
      ? "no message of it is known"
      : `the highest known offset is ${groupedNumber(endOffset - 1)}`,
    recovered
      ? `${name} goes on in epoch ${status.epoch + 1}, ${goesOn}`
      : `with --accept-loss it goes on ${goesOn}`,
    `messages that were acknowledged after those ${recovered ? "are" : "would be"} lost`,
  ];
}

function messagesTo(endOffset: number): string {
  return endOffset === 0 ? "no messages" : `messages up to offset ${groupedNumber(endOffset - 1)}`;
}
