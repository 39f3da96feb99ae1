/** These tests check which Raft events are recorded and returned. */

import { assertEquals } from "@std/assert";
import type { Raft } from "../../../lib/consensus/raft/raft.ts";
import type { Input, Ready } from "../../../lib/consensus/raft/types.ts";
import { RaftEvents } from "../../../lib/consensus/multiraft/health/raft_events.ts";

function newEvents() {
  const time = { nowMs: 0 };
  const events = new RaftEvents({ monotonicMs: () => time.nowMs, wallMs: () => time.nowMs });
  return { time, events };
}

Deno.test("a group's events are returned in order after a sequence number, and the oldest are evicted", () => {
  const { events } = newEvents();
  for (let at = 1; at <= 2_500; at += 1) {
    events.record(at % 2 ? "odd" : "even", "role", null, `${at}`);
  }
  const all = events.poll("odd", 0);
  assertEquals([all.length, all[0].text, all.at(-1)!.text], [1_000, "501", "2499"]);
  assertEquals(events.poll("even", 2_495).map(({ text }) => text), ["2496", "2498", "2500"]);
});

Deno.test("only the polled group is watched, for three seconds after each poll", () => {
  const { time, events } = newEvents();
  assertEquals(events.isWatched("a"), false);
  events.poll("a", 0);
  time.nowMs = 2_999;
  assertEquals([events.isWatched("a"), events.isWatched("b")], [true, false]);
  time.nowMs = 3_000;
  assertEquals(events.isWatched("a"), false);
});

Deno.test("new leaders, memberships and snapshots are recorded even if no page shows them", () => {
  const { events } = newEvents();
  const observer = events.observer("a", undefined);
  const membership = (...voters: string[]) => ({ voters, outgoing: [], learners: [], nodes: {} });
  const founded = membership("r1");
  const grown = membership("r1", "r2");
  const step = (raft: object) => observer.stepped({} as Input, raft as Raft, 0);
  step({ role: "follower", term: 0, membership: founded });
  step({ role: "leader", term: 3, membership: founded });
  step({ role: "leader", term: 3, membership: grown });
  const nothing = { entries: [], committed: [], messages: [], messagesAfterSync: [] };
  const snapshot = { last: { index: 9, term: 2 } };
  observer.ready({ ...nothing, snapshot } as unknown as Ready, {} as Raft);
  assertEquals(events.poll("a", 0).map(({ kind, text }) => [kind, text]), [
    ["role", "leader in term 3"],
    ["members", "voters r1, r2"],
    ["snapshot", "up to entry 9 of term 2"],
  ]);
});
