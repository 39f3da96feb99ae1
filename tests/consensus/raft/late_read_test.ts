import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { Raft } from "../../../lib/consensus/raft/raft.ts";
import type { Fetch, Input, Message } from "../../../lib/consensus/raft/types.ts";
import { commandAt, diskOf, ELECTION_MS, initialOf, optionsOf } from "./disks.ts";
import { append, appended, granted } from "./requests.ts";

/** The core "a" of three, whose log has three entries of term 1; its reads end when the test says. */
class Reader {
  readonly raft: Raft;
  readonly applied: [index: number, term: number][] = [];
  readonly sent: Message[] = [];
  nowMs = 0;

  constructor(commit: number) {
    const disk = diskOf([1, 1, 1], { commit }, ["a", "b", "c"]);
    this.raft = new Raft(optionsOf("a"), initialOf(disk), new Prng(1));
  }

  /** Takes what is to be done, and answers for the disk; returns the reads that were asked for. */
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
const heard = (message: Message): Input => ({ kind: "message", message });

Deno.test("a read of the own log that ends after its tail was replaced applies nothing of that tail", () => {
  const node = new Reader(1);
  assertEquals(node.work({ kind: "tick" }).map(({ from }) => from), [1]);
  // Meanwhile a new leader replaces the entries 2 and 3, and they are committed.
  const entries = [commandAt(2, 2), commandAt(3, 2)];
  node.work(heard(append("c", "a", { term: 2, prev: { index: 1, term: 1 }, entries, commit: 3 })));
  assertEquals(node.applied, []);
  node.work({ kind: "fetched", to: "a", entries: OLD });
  node.work({ kind: "fetched", to: "a", entries });
  assertEquals(node.applied, [[1, 1], [2, 2], [3, 2]]);
});

Deno.test("a read for a follower that ends after the tail was replaced sends nothing of that tail", () => {
  const node = new Reader(0);
  const { raft, sent } = node;
  const electedBy = (id: string, term: number): void => {
    for (const preVote of [true, false]) {
      node.nowMs += 2 * ELECTION_MS;
      if (preVote) node.work({ kind: "tick" });
      node.work(heard(granted(id, "a", { term: term - 1, preVote, requestTerm: term })));
    }
    assertEquals([raft.role, raft.term], ["leader", term]);
  };
  const answer = (match: number | null, prevIndex: number): Input => {
    const hint = match === null ? { index: 0, term: 0 } : null;
    return heard(appended("c", "a", { term: raft.term, prevIndex, match, hint }));
  };
  node.work({ kind: "tick" });
  electedBy("b", 2);
  // Nothing of c's log matches, and what it lacks is not in memory.
  node.work(answer(null, 3));
  assertEquals(node.work(answer(0, 0)).map(({ to }) => to), ["c"]);
  // Meanwhile b replaces the whole log, and this replica leads again.
  node.work(heard(append("b", "a", { term: 3, entries: [commandAt(1, 3), commandAt(2, 3)] })));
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
