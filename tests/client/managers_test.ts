/** These tests check how the client chooses among managers and reports their failures. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { HandshakeTimeoutError } from "../../lib/base/async/failures.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { type ErrorCode, errorCodes, errorFromWire, TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { Client } from "../../lib/client/client.ts";
import { Managers } from "../../lib/client/connection/managers.ts";
import {
  type ClusterMetadata,
  deleteTopicMethod,
  metadataMethod,
  movePartitionMethod,
} from "../../lib/protocol/mod.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { rejectsWith } from "../support/refusals.ts";
import { NO_METADATA } from "./topic_metadata.ts";

type Behaviour = () => Promise<Packable>;

const responses: Behaviour = () => Promise.resolve(metadataMethod.answer.encode(NO_METADATA));
const late = new TrilogError("deadline_exceeded", "Cannot call it: no answer in time");
const hangs: Behaviour = () => new Promise(() => {});
const refuses: Behaviour = () =>
  Promise.reject(new TrilogError("unavailable", "Cannot reach m: connection refused"));
const failsWith = (code: ErrorCode, text: string, subcode?: string): Behaviour => () =>
  Promise.reject(
    errorFromWire([code, `Cannot do it: ${text}`, errorCodes[code].retryable, null], subcode),
  );

/** Managers at the given addresses on virtual time. */
class World {
  readonly clock = new VirtualClock();
  readonly asked: string[] = [];
  readonly managers: Managers;

  constructor(readonly servers: Record<string, Behaviour>) {
    const caller = {
      call: (address: string) => {
        this.asked.push(address);
        return (this.servers[address] ?? refuses)();
      },
    };
    this.managers = new Managers(caller, this.clock, new Prng(1), Object.keys(servers));
  }

  /** Requests metadata, and returns the response and how long it took. */
  async metadata(deadlineMs = 5_000): Promise<{ response: ClusterMetadata; tookMs: number }> {
    const startMs = this.clock.nowMs;
    const request = { topics: null, consistency: "linearizable" } as const;
    const work = this.managers.request(metadataMethod, request, deadlineMs);
    const response = await this.clock.settle(work, 2 * deadlineMs);
    return { response, tookMs: this.clock.nowMs - startMs };
  }
}

Deno.test("a dead first manager is skipped immediately", async () => {
  const { tookMs } = await new World({ "m1:1": refuses, "m2:1": responses }).metadata();
  assert(tookMs < 50, `took ${tookMs} ms`);
});

Deno.test("attack: a manager at its connection limit keeps clients from reaching the others", async () => {
  const full = failsWith("overloaded", "too many clients are connected");
  const { tookMs } = await new World({ "m1:1": full, "m2:1": responses }).metadata();
  assert(tookMs < 50, `took ${tookMs} ms`);
});

Deno.test("addresses that a user gave stay candidates when the managers name others", async () => {
  const world = new World({ "given:1": responses });
  world.managers.update([{ id: "m1", address: "old:1" }, { id: "m2", address: "old:2" }]);
  const { response } = await world.metadata();
  assertEquals([response.clusterId, world.asked], [NO_METADATA.clusterId, ["given:1"]]);
});

Deno.test("a hung first manager is skipped after 300 ms, and not tried first again", async () => {
  const world = new World({ "m1:1": hangs, "m2:1": responses });
  const { tookMs } = await world.metadata();
  assert(tookMs <= 301, `took ${tookMs} ms`);
  world.asked.length = 0;
  await world.metadata();
  assertEquals(world.asked, ["m2:1"]);
});

Deno.test("without a quorum the error names the managers that do not answer", async () => {
  const noQuorum = failsWith("unavailable", "no leader is known");
  const world = new World({ "m1:1": refuses, "m2:1": refuses, "m3:1": noQuorum });
  world.managers.update([1, 2, 3].map((n) => ({ id: `m${n}`, address: `m${n}:1` })));
  const error = await rejectsWith("unavailable", () => world.metadata(1_000));
  assertEquals(
    error.message,
    "Cannot complete request in time: no manager quorum: m1 (m1:1) and m2 (m2:1) do not answer",
  );
});

Deno.test("a last attempt that is cut short does not hide the manager's earlier error", async () => {
  let asked = 0;
  const state = "m2 (m2:1) and m3 (m3:1) not heard for 8 s";
  const world: World = new World({
    "m1:1": () => {
      asked += 1;
      if (asked === 1) return failsWith("unavailable", state, "missing_quorum")();
      return new Promise((_, reject) => world.clock.after(1_000, () => reject(late)));
    },
  });
  const error = await assertRejects(() => world.metadata(1_000), TrilogError);
  assertEquals(asked, 2);
  assertEquals(error.message, `Cannot complete request in time: no manager quorum: ${state}`);
});

Deno.test("without an answer the outcome of a change is unknown, and a read is unavailable", async () => {
  const world = new World({ "m1:1": () => Promise.reject(late) });
  const change = { requestId: "r", name: "t" };
  const work = world.managers.request(deleteTopicMethod, change, 1_000);
  const changed = assertRejects(() => work, TrilogError);
  const read = await assertRejects(() => world.metadata(1_000), TrilogError);
  await world.clock.runTo(2_000);
  assertEquals([read.code, (await changed).code], ["unavailable", "outcome_unknown"]);
});

Deno.test("a change has an unknown outcome if a slow manager fails while a second one is asked", async () => {
  for (const [afterMs, code] of [[200, "unavailable"], [400, "outcome_unknown"]] as const) {
    const draining = new TrilogError("unavailable", "Cannot do it: a broker is being drained", {
      answered: true,
      retryable: false,
    });
    const slow = () =>
      new Promise((_, reject) => world.clock.after(afterMs, () => reject(draining)));
    const world = new World({ "m1:1": slow, "m2:1": hangs });
    const work = world.managers.request(deleteTopicMethod, { requestId: "r", name: "t" }, 5_000);
    await rejectsWith(code, () => world.clock.settle(work, 10_000));
  }
});

Deno.test("a refused move has an unknown outcome if an earlier attempt may still arrive", async () => {
  const missing = failsWith("no_such_broker", "there is no broker b4");
  for (const [first, code] of [[hangs, "outcome_unknown"], [missing, "no_such_broker"]] as const) {
    const world = new World({ "m1:1": first, "m2:1": missing });
    const move = { requestId: "r", topic: "t", partition: 0, brokers: ["b4"] };
    const work = world.managers.request(movePartitionMethod, move, 1_000);
    await rejectsWith(code, () => world.clock.settle(work, 2_000), "there is no broker b4");
  }
});

Deno.test("a refusal after a lost attempt is final only if the method declares it conclusive", async () => {
  const codeOf = async (first: Behaviour, refusal: ErrorCode) => {
    const world = new World({ "m1:1": first, "m2:1": failsWith(refusal, "no") });
    const work = world.managers.request(deleteTopicMethod, { requestId: "r", name: "t" }, 3_000);
    const failed = assertRejects(() => work, TrilogError);
    await world.clock.runTo(4_000);
    return (await failed).code;
  };
  assertEquals(await codeOf(hangs, "not_authorized"), "outcome_unknown");
  assertEquals(await codeOf(refuses, "not_authorized"), "not_authorized");
  assertEquals(await codeOf(hangs, "no_such_topic"), "no_such_topic");
});

Deno.test("a slow manager's response decides the outcome of a command that another has refused", async () => {
  const denied = failsWith("not_authorized", "no");
  const accepted = () => Promise.resolve(deleteTopicMethod.answer.encode({ version: 7 }));
  for (const [first, expected] of [[denied, "not_authorized"], [accepted, 7]] as const) {
    const slow = () => sleep(world.clock, 800).then(first);
    const world: World = new World({ "m1:1": slow, "m2:1": denied });
    const work = world.managers.request(deleteTopicMethod, { requestId: "r", name: "t" }, 3_000);
    const outcome = work.then(({ version }) => version, ({ code }) => code);
    assertEquals(await world.clock.settle(outcome, 4_000), expected);
  }
});

Deno.test("if no manager answers, the error lists the addresses and the reason", async () => {
  const world = new World({ "m1:1": refuses, "m2:1": refuses });
  const error = await assertRejects(() => world.metadata(1_000), TrilogError);
  assertEquals(
    error.message,
    "Cannot complete request in time: no manager answers at m1:1 and m2:1 (connection refused)",
  );
});

Deno.test("a broker among the addresses is skipped, and named if it is the only one", async () => {
  const broker = failsWith("unknown_method", "it is a broker");
  await new World({ "b1:1": broker, "m1:1": responses }).metadata();
  const error = await assertRejects(() => new World({ "b1:1": broker }).metadata(), TrilogError);
  assertEquals(error.message, "Cannot use b1:1: it is a broker, a manager is needed");
  assertEquals(error.retryable, false);
});

Deno.test("another cluster at a manager's former address is skipped, and named if it has all addresses", async () => {
  const foreign = failsWith("wrong_cluster", "they belong to different clusters");
  await new World({ "m1:1": foreign, "m2:1": responses }).metadata();
  const error = await assertRejects(() => new World({ "m1:1": foreign }).metadata(), TrilogError);
  assertEquals(error.message, "Cannot use m1:1: it belongs to another cluster");
  assertEquals([error.code, error.retryable], ["wrong_cluster", false]);
});

for (const timeoutMs of [undefined, 5_000]) {
  Deno.test(`a first add without a server names the address, with timeoutMs ${timeoutMs}`, async () => {
    const [clock, caller, random] = [new VirtualClock(), { call: refuses }, new Prng(1)];
    const client = Client.unconnected({ bootstrap: ["m1:1"], caller, clock, random, timeoutMs });
    const add = () => clock.settle(client.queue("mail").add(1), 60_000);
    await assertRejects(add, TrilogError, "no manager answers at m1:1 (connection refused)");
    client.close();
  });
}

Deno.test("a deadline that ends during a handshake does not hide why earlier ones failed", async () => {
  for (const answered of [true, false]) {
    const failsSlowly = async () => {
      const leftMs = endMs - world.clock.monotonicMs();
      await sleep(world.clock, Math.min(600, leftMs));
      if (leftMs <= 600) throw new HandshakeTimeoutError("m1:1");
      throw new TrilogError("unavailable", "Cannot reach m1:1: the real cause", { answered });
    };
    const world = new World({ "m1:1": failsSlowly });
    const endMs = world.clock.monotonicMs() + 1_000;
    await rejectsWith("unavailable", () => world.metadata(1_000), "the real cause");
  }
});

Deno.test("a manager that is down does not hide that the others' certificates are rejected", async () => {
  const untrusted = () =>
    Promise.reject(new TrilogError("unavailable", "Cannot connect: invalid peer certificate"));
  for (let deadlineMs = 1_000; deadlineMs < 3_000; deadlineMs += 100) {
    const world = new World({ "m1:1": untrusted, "m2:1": untrusted, "m3:1": refuses });
    await rejectsWith("unavailable", () => world.metadata(deadlineMs), "invalid peer certificate");
  }
});

Deno.test("one silent manager of three does not hide why the others refuse", async () => {
  const noUsers = failsWith("unavailable", "it has no users yet");
  const world = new World({ "m1:1": noUsers, "m2:1": noUsers, "m3:1": refuses });
  const error = await rejectsWith("unavailable", () => world.metadata(1_000));
  assertEquals(
    error.message,
    "Cannot complete request in time: it has no users yet; m3:1 does not answer",
  );
});

Deno.test("a read does not wait for a silent manager once the others have elected a leader", async () => {
  const electing = failsWith("unavailable", "no leader is known");
  const world = new World({
    "m1:1": hangs,
    "m2:1": () => world.clock.nowMs < 700 ? electing() : responses(),
  });
  const { tookMs } = await world.metadata();
  assert(tookMs <= 1_000, `took ${tookMs} ms`);
});
