/**
 * These tests check that the offsets of transactions apply in log order, and only for the current
 * members of a group.
 */

import { assert, assertEquals } from "@std/assert";
import { SECOND_LEVEL, THIRD_LEVEL } from "../../../lib/base/stored_levels.ts";
import { type CoordinatorCommand, encodeCommand } from "../../../lib/coordinator/commands.ts";
import { holdOffsetsResponse } from "../../../lib/coordinator/transactions/pending_offsets.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { CLASSIC_GROUP_MEMBER } from "../../../lib/coordinator/consumer_groups/membership_state.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { encodeCommand as encodePosition } from "../../../lib/partition/commands.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { commitOf, NO_MEMBER } from "../../gateways/kafka/groups/fixture.ts";
import { type Connection, GROUP, KafkaCluster, succeed, TOPIC } from "./kafka_cluster.ts";

Deno.test("offsets apply in the order in which they were sent, not in that of the commits", async () => {
  const connection = await (await KafkaCluster.start()).connect();
  const [first, second] = [await connection.init("first"), await connection.init("second")];
  await succeed(() => connection.addOffsets(first), () => connection.sendOffset(first, 10));
  await succeed(() => connection.addOffsets(second), () => connection.sendOffset(second, 20));
  await succeed(() => connection.end(second, "commit"));
  assertEquals(await connection.committedOffset(), 20);
  await succeed(() => connection.end(first, "commit"));
  assertEquals(await connection.committedOffset(), 20);

  await succeed(() => connection.addOffsets(first), () => connection.sendOffset(first, 5));
  await succeed(() => connection.end(first, "commit"));
  assertEquals(await connection.committedOffset(), 5, "a later transaction may rewind");

  await succeed(() => connection.addOffsets(first), () => connection.sendOffset(first, 6));
  const reset = { groupId: GROUP, ...NO_MEMBER, ...commitOf(0, 30, "", TOPIC) };
  await connection.ask("OffsetCommit", 8, reset);
  await succeed(() => connection.end(first, "commit"));
  assertEquals(
    await connection.committedOffset(),
    30,
    "a later commit without a transaction stays",
  );
});

/** A consumer with `group.protocol=consumer`. */
class Member {
  generationId = 0;
  owned: number[] = [];

  constructor(private readonly connection: Connection, readonly memberId: string) {}

  /** Sends heartbeats until it has reported its assignment. */
  async reconcile(): Promise<void> {
    const { topics: [{ topicId }] } = await this.connection.ask("Metadata", 12, {
      topics: [{ name: TOPIC }],
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: false,
    });
    for (let beats = 0; beats < 2; beats += 1) {
      const response = await this.heartbeat(this.generationId, [{
        topicId,
        partitions: this.owned,
      }]);
      assertEquals(response.errorCode, kafkaError.none);
      this.generationId = response.memberEpoch;
      const assigned = response.assignment?.topicPartitions;
      this.owned = assigned?.flatMap(({ partitions }) => partitions) ?? this.owned;
    }
  }

  heartbeat(memberEpoch: number, topicPartitions: { topicId: string; partitions: number[] }[]) {
    return this.connection.ask("ConsumerGroupHeartbeat", 0, {
      groupId: GROUP,
      memberId: this.memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 30_000,
      subscribedTopicNames: [TOPIC],
      serverAssignor: null,
      topicPartitions: memberEpoch === 0 ? [] : topicPartitions,
    });
  }
}

Deno.test("offsets under the epoch of an earlier assignment are rejected", async () => {
  const connection = await (await KafkaCluster.start()).connect();
  const producer = await connection.init();
  const [first, second] = [new Member(connection, "first"), new Member(connection, "second")];
  await first.reconcile();
  const stale = { memberId: first.memberId, generationId: first.generationId };
  for (const member of [second, first, second]) await member.reconcile();
  const [partition] = second.owned;
  await succeed(() => connection.addOffsets(producer));
  const send = (offset: number, { memberId, generationId }: typeof stale) =>
    connection.sendOffset(producer, offset, { member: { memberId, generationId }, partition });
  assertEquals(await send(10, stale), kafkaError.illegalGeneration, "another member owns it");
  await succeed(() => send(100, second));
  await second.heartbeat(-1, []);
  await first.reconcile();
  assert(first.owned.includes(partition));
  assertEquals(await send(10, stale), kafkaError.illegalGeneration, "the partition came back");
  await succeed(() => connection.end(producer, "commit"));
  assertEquals(await connection.committedOffset(partition), 100);
  await succeed(() => connection.addOffsets(producer), () => send(101, first));
});

const PLACE = { topic: TOPIC, partition: 0, raftGroupId: "p/1/0" };

/** The log of a coordinator partition, which is restored from a snapshot before each entry. */
class Log {
  machine = new GroupMachine();
  private index = 0;

  constructor(public level: number) {
    this.apply({ kind: "adopt", ...PLACE, part: 0, isLast: true, groups: [], consumers: [] });
  }

  apply(command: CoordinatorCommand) {
    const snapshot = this.machine.snapshot();
    this.machine = new GroupMachine();
    this.machine.restore(snapshot);
    const context = { index: ++this.index, term: 1, timeMs: 1, level: this.level };
    return this.machine.apply(encodeCommand(command, 1), context);
  }

  hold(producerId: number, offset: number, memberId: string | null = null) {
    const claimant = { group: GROUP, born: 1, generation: 1, member: CLASSIC_GROUP_MEMBER };
    const claim = encodePosition({ kind: "claim", ...claimant });
    const offsets = [{
      raftGroupId: PLACE.raftGroupId,
      claim,
      offset,
      metadata: null,
      leaderEpoch: null,
    }];
    const held = { producerId, producerEpoch: 0, group: GROUP, offsets };
    return this.apply({ kind: "hold_offsets", ...held, known: null, ticket: null, memberId });
  }

  /** Commits a producer's transaction and returns the group's offset afterwards. */
  commit(producerId: number): number | null {
    const ended = [{ producerId, producerEpoch: 0, decision: { term: 1, index: 1 }, commit: true }];
    this.apply({ kind: "close_transactions", ended });
    return this.machine.storedOffsets.get(PLACE.raftGroupId)!.groups.committed(GROUP, 1);
  }
}

Deno.test("offsets that were held below level 3 apply in the order of their commits", () => {
  for (const [level, expected] of [[SECOND_LEVEL, 10], [THIRD_LEVEL, 20]]) {
    const log = new Log(level);
    log.hold(1, 10);
    log.level = THIRD_LEVEL;
    log.hold(2, 20);
    assertEquals([log.commit(2), log.commit(1)], [20, expected]);
  }
  assertEquals(new Log(SECOND_LEVEL).hold(1, 10, "a"), false, "the field does not exist yet");
});

Deno.test("the entry rejects the offsets of a static member that was replaced meanwhile", async () => {
  const log = new Log(THIRD_LEVEL);
  const { groups, kafkaGroups } = log.machine.members;
  const times = { createdAtMs: 1, changedAtMs: 1 };
  const empty = { topics: [], members: [], partitions: [] };
  groups.set(GROUP, { name: GROUP, strategy: "range", born: 1, generation: 1, ...empty, ...times });
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };
  const joined = { id: "new", instance: "a", client: "", host: "", protocols: [], ...timeouts };
  kafkaGroups.set(GROUP, {
    name: GROUP,
    protocolType: "consumer",
    protocol: "range",
    leader: "new",
    state: "stable",
    members: [{ joined, assignment: new Uint8Array() }],
  });
  await rejectsWith("fenced", async () => holdOffsetsResponse.decode(await log.hold(1, 10, "old")));
  log.hold(2, 20, "new");
  assertEquals([log.commit(1), log.commit(2)], [null, 20]);
});
