/**
 * These tests check how the client detects a leader change while a request to the old leader is
 * pending.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { Client } from "../../lib/client/mod.ts";
import { FailureDetector } from "../../lib/consensus/net/failure_detector.ts";
import { LeaderWatch } from "../../lib/client/connection/leader_watch.ts";
import { leadersMethod } from "../../lib/protocol/mod.ts";
import { type Route, Routing } from "../../lib/client/connection/routing.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { brokerOf, topicOf } from "./topic_metadata.ts";

const PARTITIONS = 20;

/** Three brokers, of which b1 leads everything in term 1. */
class World {
  readonly clock = new VirtualClock();
  readonly routing = new Routing(new Prng(1));
  readonly asked: { readonly broker: string; readonly groups: number }[] = [];
  /** The leader that the other replicas follow, and its term. */
  leader = { address: "b1:1", term: 1 };
  queryMs = 1;
  dialMs = 0;
  readonly unconnected = new Set<string>();
  readonly watch: LeaderWatch;

  /** With `isReported` the client is a broker's, which probes. */
  constructor(isReported = undefined) {
    this.routing.update({
      clusterId: "c",
      version: 1,
      topics: [topicOf("t", PARTITIONS, 1, { replicas: ["r1", "r2", "r3"] })],
      brokers: [brokerOf(1), brokerOf(2), brokerOf(3)],
      managers: [],
    });
    const call = async (broker: string, name: string, params: Packable): Promise<Packable> => {
      if (name !== leadersMethod.name) return await never;
      const { groups } = leadersMethod.request.decode(params, "request");
      this.asked.push({ broker, groups: groups.length });
      await sleep(this.clock, this.queryMs + (this.unconnected.delete(broker) ? this.dialMs : 0));
      return leadersMethod.answer.encode({
        leaders: groups.map(({ raftGroupId }) => ({ raftGroupId, ...this.leader })),
      });
    };
    const isConnected = (broker: string) => !this.unconnected.has(broker);
    const detector = isReported ? null : new FailureDetector();
    const caller = { call, isConnected, isReported };
    this.watch = new LeaderWatch(this.clock, caller, this.routing, detector);
  }

  route(partition = 0): Route {
    return this.routing.route("t", partition)!;
  }

  /**
   * Watches a request to the first partition that is answered after `delayMs`, and waits for the
   * response.
   */
  async ask(delayMs: number, heldMs: number, withinMs: number): Promise<void> {
    const response = sleep(this.clock, delayMs).then(() => "answer");
    const watched = this.watch.watch(this.route(), heldMs, response);
    assertEquals(await this.clock.settle(watched, withinMs), "answer");
  }
}

const never = new Promise<never>(() => {});

Deno.test("a request to a hung leader fails within 200 ms of a leader change, and the new leader is tried next", async () => {
  const world = new World();
  const waiting = Array.from(
    { length: PARTITIONS },
    (_, partition) => world.watch.watch(world.route(partition), 0, never),
  );
  const all = Promise.allSettled(waiting);
  await world.clock.run(400);
  assertEquals(world.route().address, "b1:1");
  assert(world.asked.length > 0 && world.asked.every(({ broker }) => broker !== "b1:1"));
  assert(world.asked.every(({ groups }) => groups === PARTITIONS), "one question for all of them");
  world.leader = { address: "b2:1", term: 2 };
  const electedMs = world.clock.nowMs;
  await world.clock.settle(all, 5_000);
  assert(world.clock.nowMs - electedMs <= 200, `${world.clock.nowMs - electedMs} ms`);
  const error = await assertRejects(() => waiting[0], TrilogError);
  assertEquals([error.outcomeUnknown, error.retryable], [true, true]);
  for (let partition = 0; partition < PARTITIONS; partition += 1) {
    assertEquals(world.route(partition).address, "b2:1");
  }
});

Deno.test("abandoned requests cause no queries, and their late responses delay no later failover", async () => {
  const world = Object.assign(new World(), { leader: { address: "b2:1", term: 2 } });
  const { clock, watch, asked } = world;
  const late = sleep(clock, 3_000);
  const requests = Array.from(
    { length: PARTITIONS },
    (_, at) => watch.watch(world.route(at), 0, late),
  );
  await clock.settle(Promise.allSettled(requests), 300);
  await clock.run(4_000);
  assertEquals(asked.length, 1);
  world.leader = { address: "b3:1", term: 3 };
  await clock.settle(assertRejects(() => watch.watch(world.route(), 0, never)), 300);
});

Deno.test("a broker's poll leaves a server at once that the broker knows to be silent", async () => {
  for (const pollMs of [1_000, 40_000]) {
    const world = new World((address) => address === "b1:1");
    world.leader = { address: "b2:1", term: 2 };
    await world.clock.settle(
      assertRejects(() => world.watch.watch(world.route(), pollMs, never)),
      100,
    );
  }
});

Deno.test("the latencies of one client do not count for another that borrows the same connections", async () => {
  const clock = new VirtualClock();
  const caller = { call: () => never, detector: new FailureDetector() };
  const [slow, other] = [1, 2].map(() =>
    Client.unconnected({ bootstrap: ["m1:1"], caller, clock }).link.leaders
  );
  await clock.settle(slow.watch(new World().route(), 0, sleep(clock, 100)));
  const patience = [slow, other].map(({ detector }) => detector.expect("b1:1", 0, false, 0));
  assertEquals(patience.map(({ overdueAtMs }) => overdueAtMs), [190, 150]);
});

Deno.test("a leader that is only slow is waited for", async () => {
  await new World().ask(2_000, 0, 5_000);
});

Deno.test("the answer of an old leader's follower is ignored", async () => {
  const world = new World();
  world.routing.recordLeader("p/1/0", "b2:1", 3);
  world.leader = { address: "b3:1", term: 2 };
  await world.ask(1_000, 0, 5_000);
  assertEquals(world.route().address, "b2:1");
});

Deno.test("fast responses and long polls cause no leader queries", async () => {
  const world = new World();
  for (let count = 0; count < 20; count += 1) await world.ask(5, 0, 1_000);
  await world.ask(500, 500, 1_000);
  assertEquals(world.asked, []);
});

Deno.test("leader queries become less frequent while a leader stays slow", async () => {
  const world = new World();
  await world.ask(60_000, 0, 61_000);
  const { length } = world.asked;
  // The longest delay between two queries is 2 s.
  assert(length >= 30 && length < 60, `${length} queries in a minute`);
});

Deno.test("if every response is slow, the expected latency adapts and no leader queries are sent", async () => {
  const world = new World();
  for (let count = 0; count < 60; count += 1) await world.ask(600, 500, 2_000);
  world.asked.length = 0;
  await world.ask(900, 500, 2_000);
  assertEquals(world.asked, []);
});

Deno.test("a busy broker gets no further leader query for a while", async () => {
  const world = Object.assign(new World(), { queryMs: 300 });
  await world.ask(2_500, 0, 3_000);
  assertEquals(world.asked.map(({ broker }) => broker), ["b2:1", "b3:1"]);
});

Deno.test("a client that must first connect to distant brokers finds the new leader as soon", async () => {
  const world = Object.assign(new World(), { queryMs: 50, dialMs: 200 });
  world.unconnected.add("b2:1").add("b3:1");
  const failure = assertRejects(() => world.watch.watch(world.route(), 0, never));
  await world.clock.run(600);
  world.leader = { address: "b2:1", term: 2 };
  await world.clock.settle(failure, 5_000);
  assert(world.clock.nowMs <= 800, `${world.clock.nowMs} ms`);
});

Deno.test("a long poll causes no checks before it is overdue", async () => {
  const { clock, watch, routing } = new World();
  const after = clock.after.bind(clock);
  let timers = 0;
  clock.after = (...args) => (timers += 1, after(...args));
  void watch.watch(routing.route("t", 0), 10_000, never);
  await clock.run(10_000);
  assertEquals(timers, 2, "one timer chooses the witnesses, and one waits for the end");
});

Deno.test("a long poll that begins after the close leaves no timer", async () => {
  const { clock, watch, routing } = new World();
  watch.close();
  await assertRejects(() =>
    watch.watch(routing.route("t", 0), 20_000, Promise.reject(new Error()))
  );
  assertEquals(clock.pendingTimers, 0);
});
