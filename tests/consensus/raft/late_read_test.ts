/** These tests check log reads that complete after the entries have been replaced. */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { Raft } from "../../../lib/consensus/raft/raft.ts";
import type { Fetch, Input, Message } from "../../../lib/consensus/raft/types.ts";
import { commandAt, diskOf, ELECTION_MS, initialOf, optionsOf } from "./disks.ts";
import { append, appendResponse, granted } from "./requests.ts";

/**
 * Node "a" of three, whose log has three entries of term 1. The test decides when its log reads
 * complete.
 */
class Reader {
  readonly raft: Raft;
  readonly applied: [index: number, term: number][] = [];
  readonly sent: Message[] = [];
  nowMs = 0;

  constructor(commit: number) {
    const disk = diskOf([1, 1, 1], { commit }, ["a", "b", "c"]);
    this.raft = new Raft(optionsOf("a"), initialOf(disk), new Prng(1));
  }

  /** Steps the inputs, processes and syncs the Readys, and returns the requested fetches. */
  work(...inputs: Input[]): Fetch[] {
    const { raft, nowMs } = this;
    for (const input of inputs) raft.step(input, nowMs);
    const reads: Fetch[] = [];
    for (let ready = raft.takeReady(); ready !== null; ready = raft.takeReady()) {
      for (const { index, term } of ready.committed) this.applied.push([index, term]);
      this.sent.push(...ready.messages, ...ready.messagesAfterSync);
      reads.push(...ready.fetches);
      if (ready.mustSync) raft.step({ kind: "synced", sequence: ready.sequence }, nowMs);
      const last = ready.committed.at(-1);
      if (last !== undefined) raft.step({ kind: "applied", index: last.index }, nowMs);
    }
    return reads;
  }
}

const OLD = [1, 2, 3].map((index) => commandAt(index, 1));
const received = (message: Message): Input => ({ kind: "message", message });

Deno.test("a local log read that completes after its tail was replaced applies nothing from that tail", () => {
  const node = new Reader(1);
  assertEquals(node.work({ kind: "tick" }).map(({ from }) => from), [1]);
  // Meanwhile a new leader replaces the entries 2 and 3, and they are committed.
  const entries = [commandAt(2, 2), commandAt(3, 2)];
  node.work(
    received(append("c", "a", { term: 2, prev: { index: 1, term: 1 }, entries, commit: 3 })),
  );
  assertEquals(node.applied, []);
  node.work({ kind: "fetched", to: "a", entries: OLD });
  node.work({ kind: "fetched", to: "a", entries });
  assertEquals(node.applied, [[1, 1], [2, 2], [3, 2]]);
});

Deno.test("a log read for a follower that completes after the tail was replaced sends nothing from that tail", () => {
  const node = new Reader(0);
  const { raft, sent } = node;
  const electedBy = (id: string, term: number): void => {
    for (const preVote of [true, false]) {
      node.nowMs += 2 * ELECTION_MS;
      if (preVote) node.work({ kind: "tick" });
      node.work(received(granted(id, "a", { term: term - 1, preVote, requestTerm: term })));
    }
    assertEquals([raft.role, raft.term], ["leader", term]);
  };
  const answer = (match: number | null, prevIndex: number): Input => {
    const hint = match === null ? { index: 0, term: 0 } : null;
    return received(appendResponse("c", "a", { term: raft.term, prevIndex, match, hint }));
  };
  node.work({ kind: "tick" });
  electedBy("b", 2);
  // None of c's log matches, and the entries that it lacks are not cached.
  node.work(answer(null, 3));
  assertEquals(node.work(answer(0, 0)).map(({ to }) => to), ["c"]);
  // Meanwhile b replaces the whole log, and this replica leads again.
  node.work(received(append("b", "a", { term: 3, entries: [commandAt(1, 3), commandAt(2, 3)] })));
  electedBy("c", 4);
  sent.length = 0;
  node.work(answer(null, 2));
  node.work(answer(0, 0), { kind: "fetched", to: "c", entries: OLD });
  const entries = sent.flatMap((one) =>
    one.kind === "append_request" && one.to === "c" ? one.entries : []
  );
  const terms = new Map(entries.map(({ index, term }) => [index, term]));
  assertEquals([...terms], [[1, 3], [2, 3], [3, 4]]);
});
