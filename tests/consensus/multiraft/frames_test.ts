/** These tests check when a host reuses the body of an outgoing message. */

import { assertEquals, assertStrictEquals } from "@std/assert";
import { MessageBodies } from "../../../lib/consensus/multiraft/frames.ts";
import { messageToWire } from "../../../lib/consensus/raft/message.ts";
import type { AppendRequest } from "../../../lib/consensus/raft/types.ts";
import { commands } from "../storage/fixtures.ts";

const entries = commands(4, 6, 2);

const request: AppendRequest = {
  kind: "append_request",
  from: "r1",
  to: "r2",
  term: 2,
  prev: { index: 3, term: 1 },
  entries,
  commit: 3,
  round: 7,
  leaseMs: 0,
};

Deno.test("followers that are caught up share one body, which is encoded once", () => {
  const bodies = new MessageBodies();
  const body = bodies.bodyOf("g", request);
  assertEquals(body, messageToWire(request));
  assertStrictEquals(bodies.bodyOf("g", { ...request, to: "r3", entries: [...entries] }), body);
});

const others: readonly [string, Partial<AppendRequest>][] = [
  ["a follower that has one entry more", {
    prev: { index: 4, term: 2 },
    entries: entries.slice(1),
  }],
  ["a follower that gets fewer entries", { entries: entries.slice(0, 2) }],
  ["another log with entries at the same places", { entries: entries.map((one) => ({ ...one })) }],
  ["another entry before them", { prev: { index: 3, term: 2 } }],
  ["a later term", { term: 3 }],
  ["a later commit index", { commit: 4 }],
  ["a later round", { round: 8 }],
  ["another lease", { leaseMs: 100 }],
];
for (const [what, change] of others) {
  Deno.test(`${what} gets a body of its own`, () => {
    const bodies = new MessageBodies();
    const body = bodies.bodyOf("g", request);
    const other = { ...request, ...change };
    assertEquals(bodies.bodyOf("g", other) === body, false);
    assertEquals(bodies.bodyOf("g", other), messageToWire(other));
  });
}

Deno.test("the same message of another group gets a body of its own", () => {
  const bodies = new MessageBodies();
  assertEquals(bodies.bodyOf("g", request) === bodies.bodyOf("h", request), false);
});
