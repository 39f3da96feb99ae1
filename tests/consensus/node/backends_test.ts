/**
 * These tests check how the local and remote backends batch requests, apply deadlines and fail
 * over.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import type { Clock } from "../../../lib/base/time/clock.ts";
import type { Caller, CallOptions } from "../../../lib/consensus/net/rpc_client.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import {
  commandsCodec,
  nodeStatusCodec,
  outcomesCodec,
  queriesCodec,
} from "../../../lib/consensus/node/protocol.ts";
import {
  type BackendNode,
  LocalBackend,
  RemoteBackend,
} from "../../../lib/consensus/node/backends.ts";
import { STATUS } from "./node_status.ts";
import { rejectsWith } from "../../support/refusals.ts";

/** A node that echoes its requests and records their deadlines. */
class Echo {
  readonly deadlines: number[] = [];
  /** The number of requests in each call. */
  readonly counts: number[] = [];

  answer(method: string, params: Packable): Packable {
    if (method === "group.status") return nodeStatusCodec.encode(STATUS);
    if (method === "group.commands") {
      const { commands, deadlineMs } = commandsCodec.decode(params, "commands");
      return this.outcomes(commands, deadlineMs);
    }
    const { queries, stale, deadlineMs } = queriesCodec.decode(params, "questions");
    const answers = queries.map((question) => Uint8Array.of(...question, stale ? 1 : 0));
    return this.outcomes(answers, deadlineMs);
  }

  private outcomes(contents: readonly Uint8Array[], deadlineMs: number): Packable {
    this.deadlines.push(deadlineMs);
    this.counts.push(contents.length);
    const refusal = new TrilogError("overloaded", "Cannot run command: so the test says");
    const outcomes = contents.map((content) => content[0] === BAD ? refusal : content);
    return outcomesCodec.encode({ outcomes, requests: 7 });
  }
}

/** The first byte of a command that the node refuses. */
const BAD = 99;

/** A stopped clock, so that deadlines can be compared exactly. */
const clock: Clock = { ...systemClock, monotonicMs: () => 1_000 };

/**
 * A caller that serializes calls to the node at an address, or fails them as the test specifies.
 */
class Wire implements Caller {
  readonly asked: string[] = [];
  readonly deadlines: number[] = [];

  constructor(readonly nodes: Record<string, Echo | ErrorCode | Packable[]>) {}

  call(address: string, method: string, params: Packable, options: CallOptions): Promise<Packable> {
    this.asked.push(address);
    this.deadlines.push(options.deadlineMs);
    const node = this.nodes[address];
    if (typeof node === "string") {
      return Promise.reject(new TrilogError(node, "Cannot reach it: so the test says"));
    }
    if (!(node instanceof Echo)) return Promise.resolve(node);
    return Promise.resolve(unpack(pack(node.answer(method, unpack(pack(params))))));
  }
}

Deno.test("commands, queries and status cross the wire and reserve time for the round trip", async () => {
  const echo = new Echo();
  const wire = new Wire({ a: echo });
  const remote = new RemoteBackend(wire, ["a"], clock);
  assertEquals(await remote.command(Uint8Array.of(1, 2), 4_000), Uint8Array.of(1, 2));
  assertEquals(await remote.query(Uint8Array.of(3), true, 3_000.5), Uint8Array.of(3, 1));
  assertEquals(await remote.query(Uint8Array.of(3), false, 3_000), Uint8Array.of(3, 0));
  assertEquals(await remote.status(2_000), STATUS);
  assertEquals(echo.deadlines, [3_900, 2_900, 2_900]);
  assertEquals(wire.deadlines, [4_000, 3_000, 3_000, 2_000]);
});

Deno.test("a node works on a call for a minute at most, however long its client would wait", () => {
  const deadlineMs = Number.MAX_SAFE_INTEGER;
  const call = { commands: [], queries: [], stale: false, deadlineMs };
  assertEquals(commandsCodec.decode(commandsCodec.encode(call), "commands").deadlineMs, 60_000);
  assertEquals(queriesCodec.decode(queriesCodec.encode(call), "questions").deadlineMs, 60_000);
});

Deno.test("the commands of one event-loop turn make one call, and each has its own outcome", async () => {
  const echo = new Echo();
  const remote = new RemoteBackend(new Wire({ a: echo }), ["a"], clock);
  assertEquals(remote.requests, null);
  const outcomes = await Promise.allSettled(
    [1, BAD, 3].map((content) => remote.command(Uint8Array.of(content), 4_000)),
  );
  assertEquals(echo.counts, [3]);
  assertEquals(remote.requests, 7);
  const results = outcomes.map((outcome) =>
    outcome.status === "fulfilled" ? (outcome.value as Uint8Array)[0] : outcome.reason.code
  );
  assertEquals(results, [1, "overloaded", 3]);
});

Deno.test("queries whose responses do not fit into one frame are sent in parts", async () => {
  const echo = new Echo();
  const wire: Caller = {
    call(address, method, params) {
      assertEquals(address, "a", "the node that has the answers is not left");
      const { queries } = queriesCodec.decode(params, "questions");
      if (queries.length <= 3) return Promise.resolve(echo.answer(method, params));
      const state = "Cannot take frame: so the test says";
      return Promise.reject(new TrilogError("frame_too_large", state, { answered: true }));
    },
  };
  const remote = new RemoteBackend(wire, ["a", "b"], clock);
  const numbers = Array.from({ length: 10 }, (_, number) => number);
  const answers = await Promise.all(
    numbers.map((number) => remote.query(Uint8Array.of(number), false, 4_000)),
  );
  assertEquals(answers.map((answer) => (answer as Uint8Array)[0]), numbers);
  assertEquals(echo.counts, [2, 3, 2, 3]);
});

Deno.test("after a failure the next ATM is tried, and the one that responded is kept", async () => {
  const wire = new Wire({ a: "unavailable", b: "connection_closed", c: new Echo() });
  const remote = new RemoteBackend(wire, ["a", "b", "c"], clock);
  await rejectsWith("unavailable", () => remote.command(Uint8Array.of(1), 4_000));
  await rejectsWith("connection_closed", () => remote.command(Uint8Array.of(1), 4_000));
  await remote.command(Uint8Array.of(1), 4_000);
  await remote.command(Uint8Array.of(1), 900);
  assertEquals(wire.asked, ["a", "b", "c", "c"]);
  assertEquals(wire.deadlines, [1_500, 1_500, 1_500, 900]);
});

Deno.test("calls that fail together move on by one ATM, not by one each", async () => {
  const wire = new Wire({ a: "unavailable", b: new Echo(), c: "unavailable" });
  const remote = new RemoteBackend(wire, ["a", "b", "c"], clock);
  await Promise.allSettled([remote.status(500), remote.status(500)]);
  assertEquals(await remote.status(500), STATUS);
});

Deno.test("an undecodable response leaves the outcome unknown, but a malformed refusal does not", async () => {
  const nonsense = new RemoteBackend(new Wire({ a: ["nonsense"] }), ["a"], clock);
  const error = await assertRejects(() => nonsense.command(Uint8Array.of(1), 900), TrilogError);
  assert(error.outcomeUnknown);
  const refusing = new RemoteBackend(new Wire({ a: "malformed" }), ["a"], clock);
  const refused = await assertRejects(() => refusing.command(Uint8Array.of(1), 900), TrilogError);
  assertEquals([refused.code, refused.outcomeUnknown], ["malformed", false]);
});

Deno.test("the node of this process is asked with the time that is left", async () => {
  const calls: unknown[] = [];
  const note = <T>(answer: T, ...call: unknown[]) => {
    calls.push(call);
    return Promise.resolve(answer);
  };
  const node: BackendNode = {
    requests: 3,
    service: {
      command: (command, deadlineMs) => note(command, "command", deadlineMs),
      query: (question, stale, deadlineMs) => note(question, "query", stale, deadlineMs),
    },
    membership: { change: ({ action, name }, timeoutMs) => note("voter", action, name, timeoutMs) },
    process: { caller: new Wire({ a: ["good"] }) },
    status: () => STATUS,
  };
  const local = new LocalBackend(node);
  assertEquals(await local.command(Uint8Array.of(1), 7), Uint8Array.of(1));
  assertEquals(await local.query(Uint8Array.of(2), true, 8), Uint8Array.of(2));
  assertEquals(await local.status(), STATUS);
  const change = { action: "add", name: "a4", address: "h:4", replaces: null } as const;
  assertEquals(await local.changeMember(change, 9), "voter");
  assertEquals(calls, [["command", 7], ["query", true, 8], ["add", "a4", 9]]);
});

/** A follower that redirects to the leader. */
class Follower implements Caller {
  readonly asked: string[] = [];
  leader = "b";
  up = true;

  call(address: string): Promise<Packable> {
    this.asked.push(address);
    if (address === this.leader && this.up) {
      return Promise.resolve(outcomesCodec.encode({ outcomes: [Uint8Array.of(1)], requests: 0 }));
    }
    const error = address === this.leader
      ? new TrilogError("unavailable", "Cannot reach it: so the test says")
      : new TrilogError("not_leader", "Cannot read here", { leader: this.leader });
    return Promise.reject(error);
  }
}

Deno.test("a node that names the leader sends the client there, until that one fails", async () => {
  const wire = new Follower();
  const remote = new RemoteBackend(wire, ["a"], clock);
  const ask = () => remote.query(Uint8Array.of(1), false, 900).catch(({ code }) => code);
  assertEquals(await ask(), "not_leader");
  assertEquals(await ask(), Uint8Array.of(1));
  wire.up = false;
  assertEquals(await ask(), "unavailable");
  [wire.leader, wire.up] = ["c", true];
  assertEquals(await ask(), "not_leader");
  assertEquals(await ask(), Uint8Array.of(1));
  assertEquals(wire.asked, ["a", "b", "b", "a", "c"]);
});

Deno.test("the error names the nodes that do not respond, and another node's response", async () => {
  const nodes: Record<string, Echo | ErrorCode> = { "a:1": "unavailable", "b:1": "unavailable" };
  const remote = new RemoteBackend(new Wire(nodes), ["a:1", "b:1"], clock);
  const failure = () => assertRejects(() => remote.status(1_000), TrilogError);
  await failure();
  const error = await failure();
  assertEquals(
    error.message,
    "Cannot reach the nodes: no node answers at a:1 and b:1 (so the test says)",
  );
  assertEquals([error.code, error.retryable], ["unavailable", true]);
  nodes["a:1"] = nodes["b:1"] = new Echo();
  await remote.status(1_000);
  nodes["a:1"] = "unavailable";
  const { message } = await failure();
  assertEquals(message, "Cannot reach the nodes: no node answers at a:1 (so the test says)");
});
