/** These tests check RPC over TCP: responses, errors, deadlines, cancellation and logins. */

import { assertEquals, assertLess, assertRejects, assertStringIncludes } from "@std/assert";
import { sentenceOf, TrilogError } from "../../../lib/base/errors.ts";
import { phrase, sentence } from "../../../lib/base/text/sentence.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL, serverTooOldError } from "../../../lib/base/levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import {
  type Credential,
  tokenCredential,
  userCredential,
} from "../../../lib/consensus/net/handshake/keys.ts";
import { PasswordKeys, verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { eventually } from "../../../tools/harness/waiting.ts";
import { rejectsWith, throwsWith } from "../../support/refusals.ts";
import {
  LOOPBACK,
  newClient,
  rawListener,
  RawSocket,
  ShiftedClock,
  TestNode,
  until,
} from "./helpers.ts";
import type { CallOptions, RpcClient } from "../../../lib/consensus/net/rpc_client.ts";

const SOON = { deadlineMs: 5_000 };

interface Connected {
  readonly node: TestNode;
  readonly client: RpcClient;
  /** Calls the node with the client. */
  call(method: string, params?: Packable, options?: CallOptions): Promise<Packable>;
}

/** Declares a test with a node and a client. */
function test(name: string, run: (connected: Connected) => Promise<void>): void {
  Deno.test(name, async () => {
    await using node = new TestNode();
    using client = newClient();
    const call: Connected["call"] = (method, params = null, options = SOON) =>
      client.call(node.address, method, params, options);
    await run({ node, client, call });
  });
}

async function codeOf(call: Promise<Packable>): Promise<string> {
  const error = await assertRejects(() => call, TrilogError);
  return `${error.code}${error.outcomeUnknown ? " (unknown)" : ""}`;
}

/** Calls `echo` with a new client that has this credential. */
async function echoAs(credential: Credential, node: TestNode): Promise<Packable> {
  using client = newClient({ credential });
  return await client.call(node.address, "echo", 1, SOON);
}

/** Registers a method that never responds. Returns a getter for the signal of its last call. */
function watched(node: TestNode): () => AbortSignal | undefined {
  let signal: AbortSignal | undefined;
  node.rpc.handle("hang", (_, call) => new Promise(() => signal = call.signal));
  return () => signal;
}

test("a call is answered by its method with the values it was given", async ({ call }) => {
  const params = [1, "x", new Uint8Array([1, 2]), { a: null }, true, -5, 2 ** 40];
  assertEquals(await call("echo", params), params);
});

Deno.test("a request is not sent to a server whose feature level does not support it", async () => {
  for (
    const [level, outcome] of [[SERVED_LEVEL, "unsupported_version"], [
      HIGHEST_LEVEL,
      "answered",
    ]] as const
  ) {
    await using node = new TestNode({ level });
    using client = newClient();
    let asked = 0;
    node.rpc.handle("count", () => ++asked);
    const checkLevel = (level: number) => {
      if (level < HIGHEST_LEVEL) throw serverTooOldError("count", HIGHEST_LEVEL, level);
    };
    // The first call waits for the connection, and the second finds it open.
    for (const _ of [1, 2]) {
      const call = client.call(node.address, "count", null, { ...SOON, checkLevel });
      assertEquals(await call.then(() => "answered", ({ code }) => code), outcome);
    }
    assertEquals(asked, level === SERVED_LEVEL ? 0 : 2);
  }
});

test("ten thousand calls share one connection and few writes", async ({ node, call }) => {
  const calls = Array.from({ length: 10_000 }, (_, i) => call("echo", i, { deadlineMs: 60_000 }));
  assertEquals(await Promise.all(calls), Array.from({ length: 10_000 }, (_, i) => i));
  assertEquals(node.counters.connections, 1);
  assertLess(node.counters.writes, 500);
});

test("responses arrive in the order in which handlers finish, not in the order of the calls", async ({ node, call }) => {
  const first = Promise.withResolvers<Packable>();
  node.rpc.handle("first", () => first.promise);
  const order: string[] = [];
  const slow = call("first").then(() => order.push("slow"));
  await call("echo", 1).then(() => order.push("quick"));
  first.resolve(null);
  await slow;
  assertEquals(order, ["quick", "slow"]);
});

test("an error of a handler arrives with its code, retryable bit and leader", async ({ node, call }) => {
  node.rpc.handle("refuse", () => {
    throw new TrilogError("not_leader", "Cannot write: not the leader", { leader: "h:1" });
  });
  const error = await assertRejects(() => call("refuse"), TrilogError);
  assertEquals([error.code, error.retryable, error.leader], ["not_leader", true, "h:1"]);
});

test("an unexpected exception or rejection in a handler is reported as internal", async ({ node, call }) => {
  node.rpc.handle("throws", () => {
    throw new RangeError("oops");
  });
  node.rpc.handle("rejects", () => Promise.reject(new RangeError("oops")));
  assertEquals(await codeOf(call("throws")), "internal (unknown)");
  assertEquals(await codeOf(call("rejects")), "internal (unknown)");
  assertEquals(await call("echo", 1), 1);
});

test("a method that does not exist is refused by name", async ({ call }) => {
  const error = await rejectsWith("unknown_method", () => call("nothing"));
  assertStringIncludes(error.message, '"nothing"');
});

test("a call without a response fails at its deadline, and its handler is aborted", async ({ node, call }) => {
  const signal = watched(node);
  await call("echo", "connected");
  const code = await codeOf(call("hang", null, { deadlineMs: 200 }));
  assertEquals(code, "deadline_exceeded (unknown)");
  await until(() => signal()?.aborted === true, "the handler was notified");
  await until(() => node.rpc.running === 0, "the call no longer counts");
});

test("a call that its caller cancels stops on both sides", async ({ node, call }) => {
  const signal = watched(node);
  const controller = new AbortController();
  const running = call("hang", null, { ...SOON, signal: controller.signal });
  await until(() => node.rpc.running === 1, "the call runs");
  controller.abort();
  assertEquals(await codeOf(running), "cancelled (unknown)");
  await until(() => signal()?.aborted === true, "the handler was notified");
  assertEquals(signal()?.reason.code, "cancelled");
  assertEquals(node.rpc.running, 0);
});

test("a handler that reads its signal late sees that the caller has already gone", async ({ node, call }) => {
  const first = Promise.withResolvers<void>();
  const seen = Promise.withResolvers<boolean>();
  node.rpc.handle("late", async (_, call) => {
    await first.promise;
    seen.resolve(call.signal.aborted);
    return null;
  });
  const controller = new AbortController();
  const running = call("late", null, { ...SOON, signal: controller.signal });
  await until(() => node.rpc.running === 1, "the call runs");
  controller.abort();
  assertEquals(await codeOf(running), "cancelled (unknown)");
  await until(() => node.rpc.running === 0, "the server has heard it");
  first.resolve();
  assertEquals(await seen.promise, true);
});

test("a handler reads the time that is left and the caller's principal", async ({ node, call }) => {
  node.rpc.handle("who", (_, call) => {
    const inTime = call.deadlineMs > 0 && call.deadlineMs <= 5_000;
    return [inTime, call.caller.name, call.caller.role, call.method];
  });
  assertEquals(await call("who"), [true, "tester", "client", "who"]);
});

test("a call to an absent server fails as unavailable, so it certainly had no effect", async ({ node, call }) => {
  await node.close();
  assertEquals(await codeOf(call("echo", 1)), "unavailable");
  assertEquals(await codeOf(call("echo", 1)), "unavailable");
});

test("a call in flight when its server dies has an unknown outcome", async ({ node, call }) => {
  const running = call("hang");
  await until(() => node.rpc.running === 1, "the call runs");
  await Promise.all([
    codeOf(running).then((code) => assertEquals(code, "connection_closed (unknown)")),
    node.close(),
  ]);
});

test("calls reach a server that returned on the same address", async ({ node, call }) => {
  assertEquals(await call("echo", 1), 1);
  await node.close();
  await using _second = new TestNode({ listen: node.address });
  assertEquals(await eventually("an answer", () => call("echo", 2), SOON.deadlineMs), 2);
});

Deno.test("the caller gets an error for a wrong token or cluster", async () => {
  await using node = new TestNode({ token: "secret" });
  assertEquals(await codeOf(echoAs(tokenCredential("guess"), node)), "unauthorized");
  assertEquals(await echoAs(tokenCredential("secret"), node), 1);
});

Deno.test("attack: an open connection outlives the user and the password", async () => {
  const newSalt = () => crypto.getRandomValues(new Uint8Array(16));
  const known = new Map([["ann", verifiersOf("old", newSalt)]]);
  const users = {
    ready: true,
    get required() {
      return known.size > 0;
    },
    find: (name: string) => known.get(name) ?? null,
  };
  await using node = new TestNode({ users });
  using client = newClient({ credential: userCredential("ann", "old") });
  const call = () => client.call(node.address, "echo", 1, SOON);
  assertEquals(await call(), 1);
  known.set("ann", { ...known.get("ann")! });
  assertEquals(await call(), 1, "another copy of the same");
  known.set("ann", verifiersOf("new", newSalt));
  await assertRejects(call, TrilogError);
  assertEquals(await codeOf(call()), "unauthorized");
  client.close();

  known.clear();
  using stranger = newClient();
  assertEquals(await stranger.call(node.address, "echo", 1, SOON), 1);
  known.set("ann", verifiersOf("new", newSalt));
  await assertRejects(() => stranger.call(node.address, "echo", 1, SOON), TrilogError);
  assertEquals(await codeOf(stranger.call(node.address, "echo", 1, SOON)), "unauthorized");
});

Deno.test("a user logs in with the file by which an older release set the password", async () => {
  const salt = new Uint8Array(16);
  const verifierOf = (password: string) =>
    new PasswordKeys("sha-256", password, salt, 4_096).verifier;
  const stored = new Map(
    ["geheimwort ", "geheimwort"].map((password) => {
      const verifier = verifierOf(password);
      return [`set as "${password}"`, { "sha-256": verifier, "sha-512": verifier }];
    }),
  );
  const users = { ready: true, required: true, find: (name: string) => stored.get(name) ?? null };
  await using node = new TestNode({ users });
  for (const name of stored.keys()) {
    assertEquals(await echoAs(userCredential(name, "geheimwort "), node), 1, name);
  }
  const wrong = userCredential(stored.keys().next().value!, "geheim ");
  assertEquals(await codeOf(echoAs(wrong, node)), "unauthorized");
});

Deno.test("attack: a secret of 5,000 bytes is an uncaught exception", async () => {
  await using node = new TestNode({ token: "secret" });
  const long = "x".repeat(5_000);
  assertEquals(await codeOf(echoAs(userCredential(long, "password"), node)), "frame_too_large");
  assertEquals(await codeOf(echoAs(tokenCredential(long), node)), "unauthorized");
});

test("a request above the client's frame limit is refused before it leaves", async ({ call }) => {
  const large = new Uint8Array(limits.clientFrameBytes);
  assertEquals(await codeOf(call("echo", large)), "frame_too_large");
  const fits = new Uint8Array(limits.clientFrameBytes - 64);
  const answer = await call("echo", fits);
  assertEquals((answer as Uint8Array).length, fits.length);
});

test("a response above the limit becomes an error, and the connection stays open", async ({ node, call }) => {
  node.rpc.handle("huge", () => new Uint8Array(limits.peerFrameBytes));
  assertEquals(await codeOf(call("huge", 1)), "frame_too_large");
  assertEquals(await call("echo", 1), 1);
  assertEquals(node.counters.connections, 1);
});

test("a closing server lets running calls finish within its grace period", async ({ node, call }) => {
  const gate = Promise.withResolvers<Packable>();
  node.rpc.handle("gate", () => gate.promise);
  const running = call("gate");
  await until(() => node.rpc.running === 1, "the call runs");
  const closed = node.close(5_000);
  gate.resolve("done");
  assertEquals(await running, "done");
  await closed;
});

Deno.test("two listeners cannot have the same address", async () => {
  await using node = new TestNode();
  const error = throwsWith("address_in_use", () => new TestNode({ listen: node.address }));
  assertEquals(error.message, `Cannot listen on ${node.address}: the address is in use`);
  assertEquals(node.address === LOOPBACK, false);
});

for (const when of ["when a call times out", "before a later call"]) {
  Deno.test(`an unresponsive connection is closed ${when}`, async () => {
    // Only the test advances the time, because a stall would make the first call close the connection.
    let nowMs = 0;
    using listener = rawListener();
    using client = newClient({ clock: { ...systemClock, monotonicMs: () => nowMs } });
    const callAndAdvance = (elapsedMs: number) => {
      const code = codeOf(client.call(listener.address, "echo", 1, { deadlineMs: 50 }));
      nowMs += elapsedMs;
      return code;
    };
    const opening = new AbortController();
    const options = { deadlineMs: 60_000, signal: opening.signal };
    const opened = codeOf(client.call(listener.address, "echo", 0, options));
    using silent = await RawSocket.accept(listener);
    await silent.payload();
    opening.abort();
    await opened;
    assertEquals(await callAndAdvance(50), "deadline_exceeded (unknown)");
    if (when === "before a later call") nowMs += 2_000;
    else assertEquals(await callAndAdvance(2_000), "deadline_exceeded (unknown)");
    assertEquals(client.isConnected(listener.address), when === "before a later call");
    const third = callAndAdvance(0);
    assertEquals(client.isConnected(listener.address), false);
    using _fresh = await listener.accept();
    nowMs += 50;
    assertEquals(await third, "unavailable");
  });
}

test("calls beyond what may be queued for a connection are refused", async ({ call }) => {
  const large = new Uint8Array(1024 * 1024);
  const ask = () =>
    call("echo", large, { deadlineMs: 60_000 }).then(() => "done", ({ code }) => code);
  const outcomes = await Promise.all(Array.from({ length: 40 }, ask));
  assertEquals([...new Set(outcomes)].sort(), ["done", "overloaded"]);
  assertEquals(outcomes.filter((outcome) => outcome === "done").length, 31);
});

test("a call that is still queued when its client closes reports that it may still take effect", async ({ node, client, call }) => {
  await call("echo", 1);
  const running = codeOf(call("echo", 2));
  client.close();
  assertEquals(await running, "connection_closed (unknown)");
  await until(
    () => node.counters.framesIn === 6,
    "the server got hello, proof, the request for receipts, two calls and farewell",
  );
});

test("a call on a closed client is not retryable", async ({ client, call }) => {
  await call("echo", 1);
  client.close();
  const error = await assertRejects(() => call("echo", 2), TrilogError);
  assertEquals([error.code, error.retryable], ["unavailable", false]);
});

Deno.test("a client that was stalled past a deadline reads a waiting response before it times out", async () => {
  await using node = new TestNode();
  const clock = new ShiftedClock();
  const { promise, resolve } = Promise.withResolvers<Packable>();
  // The process is stalled at the deadline, and the server responds meanwhile.
  const sleepy = {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: clock.wallMs,
    nextTurn: clock.nextTurn,
    after: (delayMs: number, run: () => void) =>
      // On a busy machine the response needs longer than the normal grace period.
      clock.after(clock.shiftMs > 0 ? SOON.deadlineMs : delayMs, () => {
        if (delayMs > 200 && delayMs <= 300) {
          clock.shiftMs = 2_000;
          resolve("answer");
        }
        run();
      }),
  };
  using client = newClient({ clock: sleepy });
  node.rpc.handle("slow", () => promise);
  assertEquals(await client.call(node.address, "slow", null, { deadlineMs: 300 }), "answer");
});

test("a subcode reaches the caller, unless it is of a later release", async ({ node, call }) => {
  node.rpc.handle("refuse", ([message, subcode]) => {
    throw new TrilogError("invalid_membership", message, { subcode: subcode ?? undefined });
  });
  const received = async (...sent) => (await assertRejects(() => call("refuse", sent))).subcode;
  assertEquals(await received("Cannot remove n1: it is gone", "member_absent"), "member_absent");
  assertEquals(await received("Cannot remove n1: it is gone", "of_a_later_release"), undefined);
});

test("each error arrives with its own phrases, whether or not it has a subcode", async ({ node, call }) => {
  // No pattern in `migrations/stored_wording.ts` knows these words.
  const messageOf = (name) =>
    name === null ? "Cannot go" : sentence`Cannot join ${phrase("group", "the crew", { name })}`;
  node.rpc.handle("refuse", ([name, subcode]) => {
    throw new TrilogError("usage", messageOf(name), { subcode: subcode ?? undefined });
  });
  const sent = [["a", "isolated"], [null, "isolated"], ["b", null], ["c", "isolated"], ["d", null]];
  const errors = await Promise.all(sent.map((one) => assertRejects(() => call("refuse", one))));
  const received = errors.map((error) => [
    sentenceOf(error).placedPhrases()[0]?.phrase.fields.name ?? null,
    error.subcode ?? null,
  ]);
  assertEquals(received, sent);
});

Deno.test("a refusal corrects the send times of a connection whose clocks have drifted", async () => {
  const [serverClock, clock] = [new ShiftedClock(), new ShiftedClock()];
  await using node = new TestNode({ clock: serverClock });
  using client = newClient({ clock });
  node.rpc.handle("change", (_, { received }) => {
    received.requireRecent();
    return [received.id, received.isRetry];
  });
  const change = (ageMs = 0) =>
    client.call(node.address, "change", null, {
      ...SOON,
      attempt: { id: "a", isRetry: true, ageMs },
    });
  assertEquals(await change(), ["a", true]);
  for (const drifting of [serverClock, clock]) {
    // After an idle minute, the client would replace the connection instead.
    drifting.shiftMs += 50_000;
    assertEquals(await codeOf(change()), "request_expired");
    assertEquals(await change(), ["a", true]);
  }
  // The correction does not renew an attempt that a gateway forwards.
  for (const _ of [1, 2]) assertEquals(await codeOf(change(60_000)), "request_expired");
});
