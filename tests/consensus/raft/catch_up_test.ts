/** These tests check how much work a leader sends at once to a follower that lacks old entries. */

import { assert, assertEquals } from "@std/assert";
import { Cluster } from "./harness.ts";

/** Lets follower 3 catch up on entries with these sizes, and returns what was in flight in each turn. */
function catchUp(sizes: readonly number[]) {
  const cluster = Cluster.ledBy("1", { options: { entryCacheBytes: 0 } });
  cluster.crash("3");
  cluster.step("1", { kind: "peer_unreachable", peer: "3" });
  for (const size of sizes) cluster.propose("1", "x".repeat(size));
  cluster.settle();
  cluster.restart("3");
  const turns = [];
  cluster.onReady = ({ status }, { messages }) => {
    const sent = messages.filter(({ to, entries }) => to === "3" && entries?.length > 0);
    if (sent.length === 0) return;
    const { next, match } = status.progress.find(({ id }) => id === "3");
    turns.push({ inFlight: next - 1 - match, entries: sent[0].entries.length });
  };
  cluster.advance(200);
  assertEquals(cluster.status("3").last, cluster.status("1").last);
  return turns;
}

Deno.test("small old entries are limited by their number", () => {
  const turns = catchUp(Array(30_000).fill(100));
  // The size of the first read is a guess.
  for (const { inFlight, entries } of turns.slice(1)) assert(inFlight < 6_000 && entries < 1_500);
  assert(turns.length > 10);
});

Deno.test("the first read and those after a large entry are limited too", () => {
  const small = Array(15_000).fill(100);
  const turns = catchUp([...small, 2_000_000, ...small]);
  for (const { inFlight, entries } of turns) assert(inFlight <= 6_144 && entries <= 2_048);
  assert(turns.length > 10);
});

Deno.test("large old entries fill the messages again after small ones", () => {
  const turns = catchUp([...Array(12_000).fill(100), ...Array(100).fill(100_000)]);
  assertEquals(turns.at(-2).entries, 10);
});
