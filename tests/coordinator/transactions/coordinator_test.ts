/**
 * These tests check transaction coordinators, with fake partitions that record their markers and
 * coordinator partitions that store offsets.
 */

import { assertEquals } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { TransactionCoordinator } from "../../../lib/coordinator/transactions/coordinator.ts";
import { LAST_EPOCH } from "../../../lib/coordinator/transactions/machine.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  type EndedTransaction,
  type PartitionRef,
  type ProducerIdentity,
} from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { CoordinatorLog } from "../consumer_groups/coordinator_log.ts";

const part = (partition: number): PartitionRef => ({
  topic: "t",
  partition,
  raftGroupId: `p/1/${partition}`,
});
const coordinatorRef = (coordinatorPartition: number) => ({
  topic: COORDINATOR_TOPIC,
  partition: coordinatorPartition,
  raftGroupId: `g/${coordinatorPartition}`,
});

class World {
  readonly clock = new VirtualClock();
  readonly coordinatorPartitions = [0, 1].map((number) => new CoordinatorPartition(this, number));
  /** The markers that each partition has received, by Raft group id. */
  readonly markers = new Map<string, EndedTransaction[]>();
  /** The participants whose leaders do not respond. */
  readonly unresponsive = new Set<string>();
  readonly deleted = new Set<string>();
  /** Runs while a coordinator's response that a transaction has ended is in flight. */
  duringOutcomeQuery: () => Promise<unknown> = () => Promise.resolve();

  async close(partitionRef: PartitionRef, ended: readonly EndedTransaction[]): Promise<void> {
    await Promise.resolve();
    const { raftGroupId } = partitionRef;
    if (this.unresponsive.has(raftGroupId)) {
      throw new TrilogError("unavailable", "Cannot close: test");
    }
    if (this.deleted.has(raftGroupId)) throw new TrilogError("no_such_topic", "Cannot close: test");
    this.markers.set(raftGroupId, [...this.markers.get(raftGroupId) ?? [], ...ended]);
    if (partitionRef.topic === COORDINATOR_TOPIC) {
      await this.coordinatorPartitions[partitionRef.partition].coordinator.close(ended);
    }
  }

  outcomes(partition: number): boolean[] {
    return (this.markers.get(part(partition).raftGroupId) ?? []).map(({ commit }) => commit);
  }

  async assertFails(code: ErrorCode, action: Promise<unknown>): Promise<void> {
    await rejectsWith(code, () => this.clock.settle(action));
  }
}

class CoordinatorPartition extends CoordinatorLog {
  readonly random = new Prng(this.number);
  coordinator: TransactionCoordinator;

  constructor(private readonly world: World, number: number) {
    super(world.clock, number);
    this.coordinator = this.elect();
  }

  /** Stops the current coordinator, as if its process had died, and starts the next. */
  elect(): TransactionCoordinator {
    this.coordinator?.stop();
    return this.coordinator = new TransactionCoordinator({
      ...this.nextLeadership(),
      random: this.random,
      ensureImported: (partitionRef) => {
        this.apply({
          kind: "adopt",
          ...partitionRef,
          part: 0,
          isLast: true,
          groups: [],
          consumers: [],
        });
        return Promise.resolve();
      },
      close: (partitionRef, ended) => this.world.close(partitionRef, ended),
      outcomeOf: async (producer) => {
        const { machine: { transactions }, term, index } = this.world
          .coordinatorPartitions[producer.producerId % COORDINATOR_PARTITIONS];
        const { raftGroupId } = coordinatorRef(this.number);
        const ended = transactions.outcomeFor(producer, raftGroupId, { term, index });
        if (ended !== null) await this.world.duringOutcomeQuery();
        return ended;
      },
    });
  }

  /** Initializes a producer for the id `a`. */
  begin(former: ProducerIdentity | null = null): Promise<ProducerIdentity> {
    const request = { id: "a", user: "", timeoutMs: 5_000, former };
    return this.world.clock.settle(this.coordinator.begin(request));
  }

  /** Initializes a producer and opens a transaction with these participants. */
  async open(...partitionRefs: PartitionRef[]): Promise<ProducerIdentity> {
    const producer = await this.begin();
    await this.join(producer, ...partitionRefs);
    return producer;
  }

  /** Sends an offset of the group `g` in the first partition as part of the transaction. */
  hold(producer: ProducerIdentity, generation: number, offset: number): Promise<Packable[]> {
    const kept = { born: 1, generation, member: "m", offset, metadata: null, leaderEpoch: null };
    return this.coordinator.holdOffsets({
      group: "g",
      ...producer,
      offsets: [{ partitionRef: part(0), ...kept }],
    });
  }

  /** The committed offset of that group, and whether another offset is pending. */
  get offsetState(): [number | null | undefined, boolean] {
    const { storedOffsets, pendingOffsets } = this.machine;
    const { raftGroupId } = part(0);
    return [
      storedOffsets.get(raftGroupId)?.groups.committed("g", 1),
      pendingOffsets.has(raftGroupId, "g"),
    ];
  }

  join(producer: ProducerIdentity, ...partitionRefs: PartitionRef[]): Promise<void> {
    return this.world.clock.settle(this.coordinator.join("a", producer, partitionRefs));
  }

  end(producer: ProducerIdentity, commit: boolean, renew = false): Promise<ProducerIdentity> {
    return this.world.clock.settle(this.coordinator.end({ id: "a", ...producer, commit }, renew));
  }

  get state(): string {
    return this.machine.transactions.get("a")!.state;
  }
}

async function inWorld(
  run: (world: World, coordinatorPartition: CoordinatorPartition) => Promise<void>,
): Promise<void> {
  const world = new World();
  try {
    await run(world, world.coordinatorPartitions[0]);
    for (const { machine } of world.coordinatorPartitions) {
      const copy = new GroupMachine();
      copy.restore(machine.snapshot());
      assertEquals(copy.snapshot(), machine.snapshot());
      assertEquals(copy.checksum(), machine.checksum());
    }
  } finally {
    for (const { coordinator } of world.coordinatorPartitions) coordinator.stop();
  }
}

Deno.test("all participants receive the outcome of a transaction before the next one begins", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.begin();
    assertEquals(producer.producerId % COORDINATOR_PARTITIONS, coordinatorPartition.number);
    for (const commit of [true, false]) {
      await coordinatorPartition.join(producer, part(0));
      await coordinatorPartition.join(producer, part(1), part(0));
      assertEquals(await coordinatorPartition.end(producer, commit), producer);
      assertEquals(
        await coordinatorPartition.end(producer, commit),
        producer,
        "a repeat gets the same answer",
      );
      await world.assertFails("no_transaction", coordinatorPartition.end(producer, !commit));
    }
    await world.clock.run(2_500);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true, false], [true, false]]);
    assertEquals(coordinatorPartition.state, "idle");
  });
});

Deno.test("an id has one owner, whose epoch rises", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const first = await coordinatorPartition.open(part(0));
    const second = await coordinatorPartition.begin();
    assertEquals(world.outcomes(0), [false], "what the first one had open is aborted");
    await world.assertFails("producer_fenced", coordinatorPartition.join(first, part(0)));
    await world.assertFails("producer_fenced", coordinatorPartition.end(first, true));
    await world.assertFails("producer_fenced", coordinatorPartition.begin(first));
    const third = await coordinatorPartition.begin(second);
    assertEquals(await coordinatorPartition.begin(second), third, "a repeat gets the same answer");
    assertEquals(third.producerEpoch, second.producerEpoch + 1);

    let last = third;
    for (let epoch = third.producerEpoch; epoch <= LAST_EPOCH; epoch += 1) {
      last = coordinatorPartition.machine.transactions.begin({
        kind: "begin_producer",
        ...{ id: "a", user: "", timeoutMs: 5_000, former: null, fresh: 16, closed: null },
      }, 0);
    }
    assertEquals(last, { producerId: 16, producerEpoch: 0 });
    await world.assertFails("producer_fenced", coordinatorPartition.join(third, part(0)));
  });
});

Deno.test("a participant that asks for the outcome of a commit in the last epoch is not told to abort", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const { transactions } = coordinatorPartition.machine;
    const request = { id: "a", user: "", timeoutMs: 5_000, former: null, fresh: 16, closed: null };
    let last = await coordinatorPartition.begin();
    while (last.producerEpoch < LAST_EPOCH) {
      last = transactions.begin({ kind: "begin_producer", ...request }, 0);
    }
    const { raftGroupId } = part(1);
    world.unresponsive.add(raftGroupId);
    await coordinatorPartition.join(last, part(0), part(1));
    assertEquals((await coordinatorPartition.end(last, true, true)).producerEpoch, 0);
    await world.clock.run(1_000);
    const [marker] = world.markers.get(part(0).raftGroupId)!;
    assertEquals(transactions.outcomeFor(last, raftGroupId, { term: 9, index: 99 }), marker);
  });
});

Deno.test("with a new epoch for each transaction, delayed requests of an earlier one are refused", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const first = await coordinatorPartition.open(part(0));
    const second = await coordinatorPartition.end(first, true, true);
    assertEquals(
      await coordinatorPartition.end(first, true, true),
      second,
      "a repeat gets the same answer",
    );
    await world.assertFails("producer_fenced", coordinatorPartition.join(first, part(0)));
    await coordinatorPartition.join(second, part(0));
    await world.assertFails("producer_fenced", coordinatorPartition.end(first, true, true));
    assertEquals(coordinatorPartition.state, "open");
    const [{ producerEpoch }] = world.markers.get(part(0).raftGroupId)!;
    assertEquals(producerEpoch, second.producerEpoch, "it fences the epoch before");
  });
});

Deno.test("crash window: the client dies, and its transaction is aborted in time", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0));
    await world.clock.run(4_000);
    coordinatorPartition.elect();
    await world.clock.run(4_000);
    assertEquals(coordinatorPartition.state, "open", "a new coordinator counts the time anew");
    await world.clock.run(4_000);
    assertEquals([coordinatorPartition.state, world.outcomes(0)], ["idle", [false]]);
    await world.assertFails("producer_fenced", coordinatorPartition.end(producer, true));
    await coordinatorPartition.join(await coordinatorPartition.begin(producer), part(0));
  });
});

Deno.test("crash window: the coordinator dies before a transaction has ended", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0));
    coordinatorPartition.elect();
    await coordinatorPartition.end(producer, true);
    await world.clock.run(10);
    assertEquals(world.outcomes(0), [true], "the client has repeated it");
  });
});

Deno.test("crash window: the coordinator dies after a transaction has ended", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0), part(1));
    world.unresponsive.add(part(1).raftGroupId);
    await coordinatorPartition.end(producer, true);
    await world.clock.run(10);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true], []]);
    world.unresponsive.clear();
    coordinatorPartition.elect();
    await world.clock.run(10);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true, true], [true]]);
    assertEquals(
      new Set(world.markers.get(part(0).raftGroupId)).size,
      1,
      "the same decision twice",
    );
  });
});

Deno.test("crash window: the answer to the entry that ends a transaction is lost", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0));
    coordinatorPartition.resultsToLose = 1;
    await world.assertFails("outcome_unknown", coordinatorPartition.end(producer, true));
    await world.clock.run(1_500);
    assertEquals(world.outcomes(0), [true]);
  });
});

Deno.test("crash window: a partition has no leader when a transaction ends", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0), part(1));
    world.unresponsive.add(part(0).raftGroupId);
    await coordinatorPartition.end(producer, true);
    await world.assertFails("unavailable", coordinatorPartition.join(producer, part(1)));
    await world.assertFails("unavailable", coordinatorPartition.begin());
    const other = { id: "b", user: "", timeoutMs: 5_000, former: null };
    const { producerEpoch } = await world.clock.settle(
      coordinatorPartition.coordinator.begin(other),
    );
    assertEquals(producerEpoch, 0, "other ids do not wait");
    const next = coordinatorPartition.join(producer, part(1));
    world.unresponsive.clear();
    await next;
    assertEquals([world.outcomes(0), coordinatorPartition.state], [[true], "open"]);
  });
});

Deno.test("a coordinator partition gives its ids new producers after an unclean recovery", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0));
    coordinatorPartition.apply({ kind: "leap", epoch: 2 });
    await world.assertFails("producer_fenced", coordinatorPartition.join(producer, part(0)));
    const next = await coordinatorPartition.begin();
    assertEquals(next.producerId === producer.producerId, false);
    assertEquals(world.outcomes(0), [false], "what was open is aborted");
    await coordinatorPartition.join(next, part(0));
  });
});

Deno.test("a deleted topic counts as closed", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await coordinatorPartition.open(part(0));
    world.deleted.add(part(0).raftGroupId);
    await coordinatorPartition.end(producer, true);
    await coordinatorPartition.join(producer, part(1));
  });
});

Deno.test("offsets of a transaction take effect when it commits, whichever member owns the partition then", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const [, ofGroup] = world.coordinatorPartitions;
    const hold = (...args: Parameters<CoordinatorPartition["hold"]>) =>
      world.clock.settle(ofGroup.hold(...args));
    const producer = await coordinatorPartition.begin();
    await world.assertFails("no_transaction", hold(producer, 2, 5));
    for (const [commit, wanted] of [[false, null], [true, 7]] as const) {
      await coordinatorPartition.join(producer, coordinatorRef(1));
      assertEquals(await hold(producer, 2, 7), [null]);
      assertEquals(ofGroup.offsetState, [null, true]);
      await world.clock.settle(ofGroup.coordinator.close(world.markers.get("g/1") ?? []));
      assertEquals(ofGroup.offsetState[1], true, "what was told before is told again");
      const [refusal] = await hold(producer, 1, 9);
      assertEquals((refusal as string[])[0], "fenced", "an earlier member is refused");
      ofGroup.elect();
      await coordinatorPartition.end(producer, commit);
      await world.clock.run(10);
      assertEquals(ofGroup.offsetState, [wanted, false]);
      await world.assertFails("no_transaction", hold(producer, 2, 8));
    }
  });
});

/** Makes the second coordinator partition hold a pending offset 7 and never receive the commit. */
async function loseOutcome(world: World): Promise<ProducerIdentity> {
  const [coordinatorPartition, ofGroup] = world.coordinatorPartitions;
  const producer = await coordinatorPartition.open(coordinatorRef(1));
  await world.clock.settle(ofGroup.hold(producer, 1, 7));
  world.deleted.add(coordinatorRef(1).raftGroupId);
  await coordinatorPartition.end(producer, true);
  await world.clock.run(2_500);
  world.deleted.clear();
  return producer;
}

Deno.test("pending offsets whose outcome a recovery has lost follow the coordinator's outcome, or are aborted", async () => {
  for (const isForgotten of [false, true]) {
    await inWorld(async (world, coordinatorPartition) => {
      await loseOutcome(world);
      if (isForgotten) coordinatorPartition.machine = new GroupMachine();
      coordinatorPartition.elect();
      await world.clock.run(15_000);
      assertEquals(world.coordinatorPartitions[1].offsetState, [null, true]);
      await world.clock.run(10_000);
      assertEquals(world.coordinatorPartitions[1].offsetState, [isForgotten ? null : 7, false]);
    });
  }
});

Deno.test("a response about old offsets does not end those of the next transaction", async () => {
  await inWorld(async (world, coordinatorPartition) => {
    const producer = await loseOutcome(world);
    world.duringOutcomeQuery = async () => {
      await coordinatorPartition.coordinator.join("a", producer, [coordinatorRef(1)]);
      await world.coordinatorPartitions[1].hold(producer, 1, 9);
    };
    await world.clock.run(18 * 60_000);
    assertEquals(
      world.coordinatorPartitions[1].offsetState,
      [null, false],
      "the next one was aborted for its silence",
    );
  });
});

Deno.test("a snapshot from a build without transactions is restored", () => {
  const [version, state] = unpack(new GroupMachine().snapshot()) as [number, Packable[]];
  const machine = new GroupMachine();
  machine.restore(pack([version, state.slice(0, -1)]));
  assertEquals(machine.snapshot(), new GroupMachine().snapshot());
});
