/** These tests check that keys and locks keep their time to live when the clocks jump forward. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { kvApp } from "../../lib/apps/kv/application.ts";
import { KvMachine } from "../../lib/apps/kv/machine.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { JUMP_FOLLOWED_AFTER_MS } from "../../lib/consensus/multiraft/time/cluster_time.ts";
import { SessionMachine } from "../../lib/consensus/node/sessions.ts";
import type { Machine } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const HOUR_MS = 3_600_000;

Deno.test("store: keys and locks survive when the log follows a jump of the clock", async () => {
  const cluster = await VirtualCluster.start(1, { heartbeatMs: 250, electionTimeoutMs: 1_000 });
  const { client } = cluster.program;
  const { brokers } = cluster.deployment;
  await cluster.settle(client.kv.set("first", "1"));
  const storeOf = (machine: Machine) =>
    [...machine.broker!.process.host.replicas()].find((one) => "firstRevision" in one.machine)!;
  const leader = brokers.find((machine) => storeOf(machine).isLeader)!;
  const lock = await cluster.settle(client.lock("a", { ttlMs: 6 * HOUR_MS }));
  for (const machine of brokers) machine.jumpClock(8 * HOUR_MS);
  await cluster.run(JUMP_FOLLOWED_AFTER_MS + 5_000);
  // The hour of distrust ends within five seconds.
  for (const machine of brokers) machine.skipTime(HOUR_MS - JUMP_FOLLOWED_AFTER_MS - 10_000);
  await cluster.run(1_000);
  await cluster.settle(client.kv.set("session", "s", { ttlMs: 20_000 }));
  const dateMs = leader.clock.wallMs() + 20_000;
  const assertDate = async () => {
    const errorMs = (await cluster.settle(client.kv.get("session")))!.expiresAtMs! - dateMs;
    assert(Math.abs(errorMs) < 3_000, `${errorMs} ms`);
  };
  await assertDate();
  await cluster.run(7_000);
  const { raft } = storeOf(brokers.find((machine) => storeOf(machine).isLeader)!);
  assert(raft.lastTimeMs > dateMs - 20_000, "the log has followed the jump");
  leader.stop("kill");
  await assertDate();
  await assertRejects(() => cluster.settle(client.lock("a", { waitMs: 0 })), TrilogError);
  assert(!lock.signal.aborted);
  await cluster.run(14_000);
  assertEquals(await cluster.settle(client.kv.get("session")), null);
});

Deno.test("store: its own nodes postpone expiry times only from level 4 on", () => {
  for (const [level, nextExpiryMs] of [[3, 1_500], [4, 61_500]]) {
    const store = new KvMachine();
    const machine = new SessionMachine(store);
    const set = { requestId: "r", key: utf8("a"), value: utf8("1"), ttlMs: 500 };
    const context = { index: 1, term: 1, timeMs: 1_000, level };
    store.apply(kvApp.encodeCommand({ op: "set", ...set }), context);
    machine.apply(machine.timeStepCommand(60_000)!, { ...context, index: 2, timeMs: 61_000 });
    assertEquals([store.nextExpiryMs, store.revision], [nextExpiryMs, 1]);
  }
});
