/**
 * Coordinators of transactions, with partitions that remember what they are told, and homes that keep
 * offsets. Each crash window that DESIGN.md lists for this side has a test.
 */

import { assertEquals } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../../lib/base/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";
import { TransactionKeeper } from "../../../lib/queue/groups/transaction_keeper.ts";
import { LAST_EPOCH } from "../../../lib/queue/groups/transactions.ts";
import {
  type EndedTransaction,
  HOMES,
  HOMES_TOPIC,
  type Place,
  type ProducerIdentity,
} from "../../../lib/queue/protocol/mod.ts";
import { rejectsWith } from "../../refusals.ts";
import { VirtualClock } from "../../virtual_time.ts";
import { HomeLog } from "../consumer_groups/home_log.ts";

const part = (partition: number): Place => ({ topic: "t", partition, groupId: `p/1/${partition}` });
const homePlace = (home: number) => ({ topic: HOMES_TOPIC, partition: home, groupId: `g/${home}` });

class World {
  readonly clock = new VirtualClock();
  readonly homes = [0, 1].map((number) => new Home(this, number));
  /** What partitions were told, by their group ids. */
  readonly told = new Map<string, EndedTransaction[]>();
  /** Places whose leaders do not answer. */
  readonly silent = new Set<string>();
  readonly deleted = new Set<string>();
  /** Done while a coordinator's answer that a transaction has ended is on its way. */
  meanwhile: () => Promise<unknown> = () => Promise.resolve();

  async close(place: Place, ended: readonly EndedTransaction[]): Promise<void> {
    await Promise.resolve();
    const { groupId } = place;
    if (this.silent.has(groupId)) throw new TrilogError("unavailable", "Cannot close: test");
    if (this.deleted.has(groupId)) throw new TrilogError("no_such_topic", "Cannot close: test");
    this.told.set(groupId, [...this.told.get(groupId) ?? [], ...ended]);
    if (place.topic === HOMES_TOPIC) await this.homes[place.partition].keeper.close(ended);
  }

  outcomes(partition: number): boolean[] {
    return (this.told.get(part(partition).groupId) ?? []).map(({ commit }) => commit);
  }

  async refuses(code: ErrorCode, act: Promise<unknown>): Promise<void> {
    await rejectsWith(code, () => this.clock.settle(act));
  }
}

class Home extends HomeLog {
  readonly random = new Prng(this.number);
  keeper: TransactionKeeper;

  constructor(private readonly world: World, number: number) {
    super(world.clock, number);
    this.keeper = this.elect();
  }

  /** The next leader takes over; the last one's process is dead. */
  elect(): TransactionKeeper {
    this.keeper?.stop();
    return this.keeper = new TransactionKeeper({
      ...this.nextLeadership(),
      random: this.random,
      know: (place) => {
        this.apply({ kind: "adopt", ...place, part: 0, isLast: true, groups: [], consumers: [] });
        return Promise.resolve();
      },
      close: (place, ended) => this.world.close(place, ended),
      outcomeOf: async (producer) => {
        const { machine: { transactions }, term, index } = this.world
          .homes[producer.producerId % HOMES];
        const { groupId } = homePlace(this.number);
        const ended = transactions.outcomeIn(producer, groupId, { term, index });
        if (ended !== null) await this.world.meanwhile();
        return ended;
      },
    });
  }

  /** Begins to write under the id `a`. */
  begin(former: ProducerIdentity | null = null): Promise<ProducerIdentity> {
    const request = { id: "a", user: "", timeoutMs: 5_000, former };
    return this.world.clock.settle(this.keeper.begin(request));
  }

  /** The same, with a transaction in which these take part. */
  async open(...places: Place[]): Promise<ProducerIdentity> {
    const producer = await this.begin();
    await this.join(producer, ...places);
    return producer;
  }

  /** Holds an offset of the group `g` in the first partition. */
  hold(producer: ProducerIdentity, generation: number, offset: number): Promise<Packable[]> {
    const kept = { born: 1, generation, member: "m", offset, metadata: null, leaderEpoch: null };
    return this.keeper.hold({ group: "g", ...producer, offsets: [{ place: part(0), ...kept }] });
  }

  /** That group's offset, and whether another one is held. */
  get position(): [number | null | undefined, boolean] {
    const { positions, heldOffsets } = this.machine;
    const { groupId } = part(0);
    return [positions.get(groupId)?.groups.committed("g", 1), heldOffsets.has(groupId, "g")];
  }

  join(producer: ProducerIdentity, ...places: Place[]): Promise<void> {
    return this.world.clock.settle(this.keeper.join("a", producer, places));
  }

  end(producer: ProducerIdentity, commit: boolean, renew = false): Promise<ProducerIdentity> {
    return this.world.clock.settle(this.keeper.end({ id: "a", ...producer, commit }, renew));
  }

  get state(): string {
    return this.machine.transactions.get("a")!.state;
  }
}

async function inWorld(run: (world: World, home: Home) => Promise<void>): Promise<void> {
  const world = new World();
  try {
    await run(world, world.homes[0]);
    for (const { machine } of world.homes) {
      const copy = new GroupMachine();
      copy.restore(machine.snapshot());
      assertEquals(copy.snapshot(), machine.snapshot());
      assertEquals(copy.checksum(), machine.checksum());
    }
  } finally {
    for (const { keeper } of world.homes) keeper.stop();
  }
}

Deno.test("those who take part in a transaction are told how it ended, then the next begins", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.begin();
    assertEquals(producer.producerId % HOMES, home.number);
    for (const commit of [true, false]) {
      await home.join(producer, part(0));
      await home.join(producer, part(1), part(0));
      assertEquals(await home.end(producer, commit), producer);
      assertEquals(await home.end(producer, commit), producer, "a repeat gets the same answer");
      await world.refuses("no_transaction", home.end(producer, !commit));
    }
    await world.clock.run(2_500);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true, false], [true, false]]);
    assertEquals(home.state, "idle");
  });
});

Deno.test("an id has one owner, whose epoch rises", async () => {
  await inWorld(async (world, home) => {
    const first = await home.open(part(0));
    const second = await home.begin();
    assertEquals(world.outcomes(0), [false], "what the first one had open is aborted");
    await world.refuses("producer_fenced", home.join(first, part(0)));
    await world.refuses("producer_fenced", home.end(first, true));
    await world.refuses("producer_fenced", home.begin(first));
    const third = await home.begin(second);
    assertEquals(await home.begin(second), third, "a repeat gets the same answer");
    assertEquals(third.producerEpoch, second.producerEpoch + 1);

    let last = third;
    for (let epoch = third.producerEpoch; epoch <= LAST_EPOCH; epoch += 1) {
      last = home.machine.transactions.begin({
        kind: "begin_producer",
        ...{ id: "a", user: "", timeoutMs: 5_000, former: null, fresh: 16, closed: null },
      }, 0);
    }
    assertEquals(last, { producerId: 16, producerEpoch: 0 });
    await world.refuses("producer_fenced", home.join(third, part(0)));
  });
});

Deno.test("with another epoch each time, what comes late of a transaction is void", async () => {
  await inWorld(async (world, home) => {
    const first = await home.open(part(0));
    const second = await home.end(first, true, true);
    assertEquals(await home.end(first, true, true), second, "a repeat gets the same answer");
    await world.refuses("producer_fenced", home.join(first, part(0)));
    await home.join(second, part(0));
    await world.refuses("producer_fenced", home.end(first, true, true));
    assertEquals(home.state, "open");
    const [{ producerEpoch }] = world.told.get(part(0).groupId)!;
    assertEquals(producerEpoch, second.producerEpoch, "it fences the epoch before");
  });
});

Deno.test("crash window: the client dies, and its transaction is aborted in time", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0));
    await world.clock.run(4_000);
    home.elect();
    await world.clock.run(4_000);
    assertEquals(home.state, "open", "a new coordinator counts the time anew");
    await world.clock.run(4_000);
    assertEquals([home.state, world.outcomes(0)], ["idle", [false]]);
    await world.refuses("producer_fenced", home.end(producer, true));
    await home.join(await home.begin(producer), part(0));
  });
});

Deno.test("crash window: the coordinator dies before a transaction has ended", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0));
    home.elect();
    await home.end(producer, true);
    await world.clock.run(10);
    assertEquals(world.outcomes(0), [true], "the client has repeated it");
  });
});

Deno.test("crash window: the coordinator dies after a transaction has ended", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0), part(1));
    world.silent.add(part(1).groupId);
    await home.end(producer, true);
    await world.clock.run(10);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true], []]);
    world.silent.clear();
    home.elect();
    await world.clock.run(10);
    assertEquals([world.outcomes(0), world.outcomes(1)], [[true, true], [true]]);
    assertEquals(new Set(world.told.get(part(0).groupId)).size, 1, "the same decision twice");
  });
});

Deno.test("crash window: the answer to the entry that ends a transaction is lost", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0));
    home.lost = 1;
    await world.refuses("outcome_unknown", home.end(producer, true));
    await world.clock.run(1_500);
    assertEquals(world.outcomes(0), [true]);
  });
});

Deno.test("crash window: a partition has no leader when a transaction ends", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0), part(1));
    world.silent.add(part(0).groupId);
    await home.end(producer, true);
    await world.refuses("unavailable", home.join(producer, part(1)));
    await world.refuses("unavailable", home.begin());
    const other = { id: "b", user: "", timeoutMs: 5_000, former: null };
    const { producerEpoch } = await world.clock.settle(home.keeper.begin(other));
    assertEquals(producerEpoch, 0, "other ids do not wait");
    const next = home.join(producer, part(1));
    world.silent.clear();
    await next;
    assertEquals([world.outcomes(0), home.state], [[true], "open"]);
  });
});

Deno.test("a home that was recovered with loss gives its ids new producers", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0));
    home.apply({ kind: "leap", epoch: 2 });
    await world.refuses("producer_fenced", home.join(producer, part(0)));
    const next = await home.begin();
    assertEquals(next.producerId === producer.producerId, false);
    assertEquals(world.outcomes(0), [false], "what was open is aborted");
    await home.join(next, part(0));
  });
});

Deno.test("a deleted topic counts as closed", async () => {
  await inWorld(async (world, home) => {
    const producer = await home.open(part(0));
    world.deleted.add(part(0).groupId);
    await home.end(producer, true);
    await home.join(producer, part(1));
  });
});

Deno.test("offsets of a transaction count when it is committed, whoever has the group then", async () => {
  await inWorld(async (world, home) => {
    const [, ofGroup] = world.homes;
    const hold = (...args: Parameters<Home["hold"]>) => world.clock.settle(ofGroup.hold(...args));
    const producer = await home.begin();
    await world.refuses("no_transaction", hold(producer, 2, 5));
    for (const [commit, wanted] of [[false, null], [true, 7]] as const) {
      await home.join(producer, homePlace(1));
      assertEquals(await hold(producer, 2, 7), [null]);
      assertEquals(ofGroup.position, [null, true]);
      await world.clock.settle(ofGroup.keeper.close(world.told.get("g/1") ?? []));
      assertEquals(ofGroup.position[1], true, "what was told before is told again");
      const [refusal] = await hold(producer, 1, 9);
      assertEquals((refusal as string[])[0], "fenced", "an earlier member is refused");
      ofGroup.elect();
      await home.end(producer, commit);
      await world.clock.run(10);
      assertEquals(ofGroup.position, [wanted, false]);
      await world.refuses("no_transaction", hold(producer, 2, 8));
    }
  });
});

/** Has the second home hold offset 7 of a group, and never hear of the commit. */
async function loseEnd(world: World): Promise<ProducerIdentity> {
  const [home, ofGroup] = world.homes;
  const producer = await home.open(homePlace(1));
  await world.clock.settle(ofGroup.hold(producer, 1, 7));
  world.deleted.add(homePlace(1).groupId);
  await home.end(producer, true);
  await world.clock.run(2_500);
  world.deleted.clear();
  return producer;
}

Deno.test("offsets whose end a recovery has taken count as the coordinator says, or not at all", async () => {
  for (const isForgotten of [false, true]) {
    await inWorld(async (world, home) => {
      await loseEnd(world);
      if (isForgotten) home.machine = new GroupMachine();
      home.elect();
      await world.clock.run(14 * 60_000);
      assertEquals(world.homes[1].position, [null, true]);
      await world.clock.run(4 * 60_000);
      assertEquals(world.homes[1].position, [isForgotten ? null : 7, false]);
    });
  }
});

Deno.test("an answer about old offsets does not end those of the next transaction", async () => {
  await inWorld(async (world, home) => {
    const producer = await loseEnd(world);
    world.meanwhile = async () => {
      await home.keeper.join("a", producer, [homePlace(1)]);
      await world.homes[1].hold(producer, 1, 9);
    };
    await world.clock.run(18 * 60_000);
    assertEquals(
      world.homes[1].position,
      [null, false],
      "the next one was aborted for its silence",
    );
  });
});

Deno.test("a home of a build without transactions is restored", () => {
  const [version, state] = unpack(new GroupMachine().snapshot()) as [number, Packable[]];
  const machine = new GroupMachine();
  machine.restore(pack([version, state.slice(0, -1)]));
  assertEquals(machine.snapshot(), new GroupMachine().snapshot());
});
