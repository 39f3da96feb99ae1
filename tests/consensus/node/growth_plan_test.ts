import { assertEquals } from "@std/assert";
import { type Growth, planVoters, votersAmong } from "../../../lib/consensus/node/growth_plan.ts";
import { NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";
import type { ReplicaId } from "../../../lib/consensus/raft/types.ts";

const growth: Growth = { replaceAfterMs: 1_000, mayFound: true };

/** Voters and learners after the next change by the leader `a`; null: there is none. */
function next(
  voters: string,
  learners: string,
  ready: string = learners,
  silent: Readonly<Record<ReplicaId, number>> = {},
): string | null {
  const nodes = Object.fromEntries(
    [...voters, ...learners].map((id) => [id, { name: id, address: `${id}:1` }]),
  );
  const membership = { ...NO_MEMBERS, voters: [...voters], learners: [...learners], nodes };
  const target = planVoters({ id: "a", membership }, [...ready], (id) => silent[id] ?? 0, growth);
  return target === null ? null : `${target.voters.join("")} ${target.learners.join("")}`;
}

Deno.test("one voter becomes three at once, and never two", () => {
  assertEquals(next("a", ""), null);
  assertEquals(next("a", "b"), null, "the second has a copy");
  assertEquals(next("a", "bc", "c"), null, "the second has vanished");
  assertEquals(next("a", "bc"), "abc ");
  assertEquals(next("a", "bcd", "cd"), "acd b");
  assertEquals([1, 2, 3, 5].map(votersAmong), [1, 1, 3, 3]);
});

Deno.test("of two that are left one votes, unless there is a third", () => {
  assertEquals(next("ab", ""), "a b");
  assertEquals(next("ab", "c"), "abc ");
});

Deno.test("a copy takes the place of a voter that is gone for good, never that of the leader", () => {
  assertEquals(next("abc", "d"), null);
  assertEquals(next("abc", "d", "d", { b: 999 }), null);
  assertEquals(next("abc", "d", "d", { b: 1_000 }), "acd b");
  assertEquals(next("abc", "d", "", { b: 1_000 }), null, "the copy is behind");
  assertEquals(next("abc", "d", "d", { a: 5_000 }), null);
});
