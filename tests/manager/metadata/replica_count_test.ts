/** These tests check how the managers change the number of replicas, and how they leave room on disks. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { SIXTH_LEVEL } from "../../../lib/base/stored_levels.ts";
import { PendingCopies } from "../../../lib/manager/metadata/copy_room.ts";
import { drain, removeBroker } from "../../../lib/manager/metadata/drains.ts";
import { type MovePlanOptions, planMoves } from "../../../lib/manager/metadata/move_planner.ts";
import { applyPlannedMoves } from "../../../lib/manager/metadata/moves.ts";
import { setReplicaCount } from "../../../lib/manager/metadata/replica_count.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { Cluster, leaderReport, led } from "./fixture.ts";

const MIB = 2 ** 20;
const namesOf = (ids: readonly string[]) => ids.map((id) => id.slice("r-b".length)).join("");

/** A cluster whose disks hold 100 MiB each, and whose partitions have 10. */
class Planned extends Cluster {
  /** The used MiB by broker number. A broker that is absent uses none, and null is no heartbeat. */
  used: Record<string, number | null> = {};
  sizeMib: number | null = 10;
  heartbeats = 1;
  private readonly copies = new PendingCopies({
    disk: (id) => {
      const used = this.used[namesOf([id])];
      if (used === null) return undefined;
      return {
        usedBytes: (used ?? 0) * MIB,
        freeBytes: (100 - (used ?? 0)) * MIB,
        number: this.heartbeats,
      };
    },
    led: () => this.sizeMib === null ? undefined : led({ sizeBytes: this.sizeMib * MIB }),
  });

  /** `racks` has one character for each broker. The first three brokers hold the topic `t`. */
  constructor(racks: string, partitions = 1, topics = ["t"]) {
    super();
    this.initialise();
    [...racks].forEach((rack, at) => {
      this.register(`b${at + 1}`, `r-b${at + 1}`, rack.replace("-", ""));
      if (at === 2) { for (const topic of topics) this.createTopic(topic, partitions); }
    });
    this.finishMoves();
  }

  get partitions() {
    return this.machine.state.sortedTopics().flatMap(({ partitions }) => partitions);
  }

  setCount(count: number): void {
    this.run(setReplicaCount, { count });
  }

  /** Makes the leaders report these voters, which by default are the assigned replicas. */
  finishMoves(given?: string): void {
    this.report({
      partitions: this.partitions.map(({ raftGroupId, replicas, membershipIndex }) => {
        const voters = given === undefined ? replicas : [...given].map((number) => `r-b${number}`);
        return leaderReport({ raftGroupId, voters, membershipIndex: membershipIndex + 1 });
      }),
    });
  }

  /** Applies one plan, and returns the sorted broker numbers of each partition. */
  plan(more: Partial<MovePlanOptions> = {}): string[] {
    const { state } = this.machine;
    this.copies.update(state);
    const moves = planMoves(state, {
      isDeadTooLong: () => false,
      rebalancing: "off",
      maxConcurrentMoves: 4,
      room: this.copies.room(state),
      level: this.level,
      ...more,
    });
    this.run(applyPlannedMoves, { term: 1, moves });
    this.copies.update(this.machine.state);
    return this.partitions.map(({ replicas }) => namesOf(replicas.toSorted()));
  }

  raise(): void {
    this.setCount(5);
    this.plan();
    this.finishMoves();
  }
}

const replacing = { isDeadTooLong: () => true };

Deno.test("five replicas need five running servers, and the number survives a snapshot", () => {
  const cluster = new Planned("-----");
  assertThrows(() => cluster.setCount(4), TrilogError, "must be 3 or 5");
  cluster.declareDead("r-b5");
  assertThrows(() => cluster.setCount(5), TrilogError, "but the cluster has 4");
  cluster.register("b5");
  cluster.setCount(5);
  cluster.declareDead("r-b5");
  cluster.setCount(5);
  assertEquals(cluster.restored().state.chosenReplicas, 5);
  cluster.level = SIXTH_LEVEL;
  assertThrows(() => cluster.setCount(3), TrilogError, "no such command");
});

Deno.test("with five replicas, no drain or removal leaves fewer than five servers", () => {
  const cluster = new Planned("-----");
  cluster.setCount(5);
  assertThrows(
    () => cluster.run(drain, { broker: "b1", draining: true }),
    TrilogError,
    "Start or add a server, or run `trilog cluster replicas 3`",
  );
  assertThrows(() => cluster.run(removeBroker, { broker: "b5" }), TrilogError, "4 would remain");
});

Deno.test("with five replicas, one of two dead servers is replaced without waiting for the other", () => {
  const cluster = new Planned("-----");
  cluster.setCount(5);
  cluster.plan();
  cluster.finishMoves();
  cluster.declareDead("r-b4", "r-b5");
  const drainOf = (broker: string) => () => cluster.run(drain, { broker, draining: true });
  assertThrows(drainOf("b5"), TrilogError, "the cluster has 3");
  cluster.register("b6", "r-b6", "");
  assertThrows(drainOf("b1"), TrilogError, "the cluster has 3");
  drainOf("b5")();
  assertEquals(cluster.plan(), ["12346"]);
  assertThrows(drainOf("b4"), TrilogError, "the cluster has 4");
});

Deno.test("a new topic gets five replicas while two servers are down, but not while three are", () => {
  const cluster = new Planned("-----");
  cluster.setCount(5);
  cluster.declareDead("r-b1", "r-b2");
  assertEquals(cluster.withTopic("u").partition("u").initialMembers.length, 5);
  cluster.declareDead("r-b3");
  assertThrows(() => cluster.createTopic("v"), TrilogError, "it needs 5, of which 3");
});

Deno.test("a partition gains both replicas or neither, and stays pinned", () => {
  const cluster = new Planned("-----");
  cluster.move("t", "b1", "b2", "b3");
  cluster.setCount(5);
  cluster.used = { 5: 80 };
  assertEquals(cluster.plan(), ["123"]);
  cluster.used = {};
  assertEquals(cluster.plan(), ["12345"]);
  assertEquals(cluster.machine.state.pinned.size, 1);
});

Deno.test("lowering keeps three racks, and chooses again if a kept replica dies", () => {
  const cluster = new Planned("aaabc");
  cluster.raise();
  cluster.setCount(3);
  assertEquals(cluster.plan(), ["145"]);
  cluster.declareDead("r-b4", "r-b5");
  assertEquals(cluster.plan(), ["123"]);
});

Deno.test("lowering during a rise keeps the voters", () => {
  const cluster = new Planned("aaabc");
  cluster.setCount(5);
  cluster.plan();
  cluster.setCount(3);
  assertEquals(cluster.plan(), ["123"]);
});

Deno.test("lost replicas are rebuilt only below 85 %, counting the copies that heartbeats do not show yet", () => {
  const cluster = new Planned("----", 3);
  cluster.declareDead("r-b3");
  cluster.used = { 4: 55 };
  assertEquals(cluster.plan(replacing), ["124", "124", "123"]);
  assertEquals(cluster.plan(replacing), ["124", "124", "123"], "the copies are running");
  cluster.finishMoves();
  assertEquals(cluster.plan(replacing), ["124", "124", "123"], "the heartbeat is older");
  cluster.heartbeats += 2;
  cluster.used = { 4: 70 };
  assertEquals(cluster.plan(replacing), ["124", "124", "124"]);
});

Deno.test("a copy waits for the first heartbeat of its broker, and for the size of its partition", () => {
  const cluster = new Planned("----");
  cluster.declareDead("r-b3");
  cluster.used = { 4: null };
  assertEquals(cluster.plan(replacing), ["123"]);
  Object.assign(cluster, { used: {}, sizeMib: null });
  assertEquals(cluster.plan(replacing), ["123"]);
  cluster.sizeMib = 10;
  assertEquals(cluster.plan(replacing), ["124"]);
});

Deno.test("coordinator partitions get the room first", () => {
  const cluster = new Planned("----", 1, ["a", COORDINATOR_TOPIC]);
  cluster.declareDead("r-b3");
  cluster.used = { 4: 70 };
  cluster.plan(replacing);
  assert(cluster.partition(COORDINATOR_TOPIC).replicas.includes("r-b4"));
  assert(cluster.partition("a").replicas.includes("r-b3"));
});

Deno.test("neither balancing nor racks move a replica to a disk without room", () => {
  for (const racks of ["----", "aabc"]) {
    const cluster = new Planned(racks, 4);
    cluster.used = { 4: 80 };
    assertEquals(cluster.plan({ rebalancing: "auto" }), Array(4).fill("123"), racks);
  }
});

Deno.test("at 95 %, an unfinished move or rise returns to its voters", () => {
  const cluster = new Planned("-----");
  cluster.move("t", "b1", "b2", "b4");
  cluster.used = { 4: 94 };
  assertEquals(cluster.plan(), ["124"]);
  cluster.used = { 4: 95 };
  assertEquals(cluster.plan(), ["123"]);
  const raised = new Planned("-----");
  raised.setCount(5);
  raised.plan();
  raised.used = { 5: 95 };
  assertEquals(raised.plan(), ["123"]);
});

Deno.test("a replica that is being rebuilt stays assigned on a full disk, so that two voters remain", () => {
  const cluster = new Planned("---");
  cluster.finishMoves("12");
  cluster.used = { 3: 99 };
  assertEquals(cluster.plan(), ["123"]);
});

Deno.test("a copy that was promoted before its move was cancelled replaces the lost replica", () => {
  const cluster = new Planned("----");
  cluster.declareDead("r-b3");
  cluster.finishMoves("124");
  cluster.used = { 4: 96 };
  assertEquals(cluster.plan(replacing), ["124"]);
});
