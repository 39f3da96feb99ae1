/** These tests check the order of writes and held messages when the disk is full. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type {
  Entry,
  HardState,
  Message,
  Ready,
  SnapshotMeta,
} from "../../../lib/consensus/raft/types.ts";
import { WriteQueue } from "../../../lib/consensus/multiraft/write_queue.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { appendResponse, granted } from "../raft/requests.ts";
import { command, initialMembership } from "../storage/fixtures.ts";

/**
 * Returns a store whose full disk accepts only hard states, or nothing at all if `nothing` is true.
 */
function storeWithFullDisk(nothing = false) {
  const written: (string | number)[] = [];
  const state = { full: true, nothing };
  const adopted: number[] = [];
  const adoptSnapshot = ({ last }: SnapshotMeta, { term, commit }: HardState) => {
    if (state.full) throw new TrilogError("disk_full", "Cannot adopt: full");
    written.push(`snapshot ${last.index}, term ${term}, commit ${commit}`);
  };
  const termAt = () => null;
  const append = (hardState: HardState | null, entries: readonly Entry[]) => {
    if (state.nothing || (state.full && entries.length > 0)) {
      throw new TrilogError("disk_full", "Cannot write: full");
    }
    if (hardState !== null) {
      const { term, commit } = hardState;
      written.push(commit === 0 ? `term ${term}` : `term ${term}, commit ${commit}`);
    }
    written.push(...entries.map(({ index }) => index));
  };
  const store = { append, adoptSnapshot, termAt } as unknown as LogStore;
  const onAdopted = ({ last }: SnapshotMeta) => adopted.push(last.index);
  const queue = new WriteQueue(store, { term: 0, vote: null, commit: 0 }, onAdopted);
  /** Returns what the next sync makes durable. */
  const synced = () => {
    const batch = queue.startSync();
    queue.finishSync();
    return batch;
  };
  /** Frees disk space, writes the backlog, and returns what the next sync makes durable. */
  const afterFreeingSpace = () => {
    state.full = state.nothing = false;
    assertEquals(queue.retry(), true);
    return synced();
  };
  return { queue, written, state, adopted, synced, withRoom: afterFreeingSpace };
}

function snapshotAt(index: number, term: number): SnapshotMeta {
  return { last: { index, term }, timeMs: 0, membership: initialMembership };
}

const acknowledgement: Message = appendResponse("b", "a", { term: 1, prevIndex: 1, match: 1 });

const vote: Message = granted("b", "c", { term: 2, preVote: false, requestTerm: 2 });

function ready(sequence: number, parts: Partial<Ready>): Ready {
  const written = { hardState: null, snapshot: null, entries: [], mustSync: true };
  const rest = { messages: [], committed: [], fetches: [], snapshotsToSend: [], outcomes: [] };
  return { sequence, messagesAfterSync: [], ...written, ...rest, ...parts };
}

Deno.test("a repeated acknowledgement is held while its entries wait for disk space", () => {
  const { queue, synced, withRoom: afterFreeingSpace } = storeWithFullDisk();
  const entries = [command(1, 1)];
  queue.enqueue(ready(1, { entries, messagesAfterSync: [acknowledgement] }));
  assertEquals(
    queue.enqueue(ready(2, { mustSync: false, messagesAfterSync: [acknowledgement] })),
    "awaiting_sync",
  );
  assertEquals(synced(), { sequence: 0, messages: [] });
  const messages = [acknowledgement, acknowledgement];
  assertEquals(afterFreeingSpace(), { sequence: 2, messages });
});

Deno.test("a vote overtakes entries that wait for disk space, and is not overwritten by them", () => {
  const { queue, written, synced, withRoom: afterFreeingSpace } = storeWithFullDisk();
  const old = { term: 1, vote: null, commit: 0 };
  queue.enqueue(ready(1, { hardState: old, entries: [command(1, 1)] }));
  const hardState = { term: 2, vote: "c", commit: 0 };
  const messagesAfterSync = [vote, acknowledgement];
  queue.enqueue(ready(2, { hardState, messagesAfterSync }));
  assertEquals(synced(), { sequence: 0, messages: [vote] });
  assertEquals(afterFreeingSpace(), { sequence: 2, messages: [acknowledgement] });
  assertEquals(written, ["term 1", "term 2", 1]);
});

Deno.test("the core is notified of durable entries while later ones still wait for disk space", () => {
  const { queue, state, synced, withRoom: afterFreeingSpace } = storeWithFullDisk();
  state.full = false;
  queue.enqueue(ready(1, { entries: [command(1, 1)] }));
  state.full = true;
  queue.enqueue(ready(2, { entries: [command(2, 1)] }));
  queue.enqueue(ready(3, { entries: [command(3, 1)] }));
  assertEquals(synced(), { sequence: 1, messages: [] });
  assertEquals(afterFreeingSpace(), { sequence: 3, messages: [] });
});

Deno.test("term and vote overtake a snapshot that waits for disk space, with the old commit index", () => {
  const { queue, written, adopted, synced, withRoom: afterFreeingSpace } = storeWithFullDisk();
  const first = { term: 3, vote: null, commit: 50 };
  const snapshot = snapshotAt(50, 3);
  const messagesAfterSync = [acknowledgement];
  queue.enqueue(ready(1, { snapshot, hardState: first, messagesAfterSync }));
  assertEquals([queue.blocked, queue.adopting, adopted], [true, true, []]);
  const voted = { term: 4, vote: "c", commit: 50 };
  queue.enqueue(ready(2, { hardState: voted, messagesAfterSync: [vote] }));
  assertEquals(written, ["term 3", "term 4"]);
  assertEquals(synced(), { sequence: 0, messages: [vote] });
  assertEquals(afterFreeingSpace(), { sequence: 2, messages: [acknowledgement] });
  // The new segment begins with the newest term and vote, not with those of the snapshot's time.
  assertEquals(written.slice(2), ["snapshot 50, term 4, commit 50"]);
  assertEquals([queue.adopting, adopted], [false, [50]]);
});

Deno.test("a hard state that waited is not written with the commit index of a snapshot that still waits", () => {
  const { queue, written, state, withRoom: afterFreeingSpace } = storeWithFullDisk(true);
  queue.enqueue(ready(1, { hardState: { term: 2, vote: null, commit: 0 } }));
  state.nothing = false;
  const hardState = { term: 3, vote: null, commit: 50 };
  queue.enqueue(ready(2, { snapshot: snapshotAt(50, 3), hardState }));
  assertEquals([written, queue.adopting], [["term 3", "term 3"], true]);
  afterFreeingSpace();
  assertEquals(written.slice(2), ["snapshot 50, term 3, commit 50"]);
});

Deno.test("waiting entries that a snapshot covers are dropped, and later ones are kept", () => {
  for (const [term, rest] of [[1, [4]], [2, []]] as const) {
    const { queue, written, synced, withRoom: afterFreeingSpace } = storeWithFullDisk();
    const entries = [command(2, 1), command(3, 1), command(4, 1)];
    queue.enqueue(ready(1, { entries, messagesAfterSync: [acknowledgement] }));
    const hardState = { term: 2, vote: null, commit: 3 };
    queue.enqueue(ready(2, { snapshot: snapshotAt(3, term), hardState }));
    assertEquals(synced().sequence, 0);
    assertEquals(afterFreeingSpace(), { sequence: 2, messages: [] });
    assertEquals(written, ["term 2", "snapshot 3, term 2, commit 3", ...rest]);
  }
});

Deno.test("a vote is held if there is no space for its hard state", () => {
  const { queue, written, synced, withRoom: afterFreeingSpace } = storeWithFullDisk(true);
  const hardState = { term: 2, vote: "c", commit: 0 };
  queue.enqueue(ready(1, { hardState, messagesAfterSync: [vote] }));
  const batch = synced();
  assertEquals([batch.messages, batch.sequence, written], [[], 0, []]);
  assertEquals([afterFreeingSpace().messages, written], [[vote], ["term 2"]]);
});

Deno.test("responses held by a full disk do not accumulate, and the newest of each kind is sent", () => {
  for (const nothing of [false, true]) {
    const { queue, withRoom: afterFreeingSpace } = storeWithFullDisk(nothing);
    queue.enqueue(ready(1, { entries: [command(1, 1)] }));
    for (let round = 2; round <= 5_000; round += 1) {
      const hardState = { term: round, vote: null, commit: 0 };
      const messagesAfterSync = [{ ...acknowledgement, round }, { ...vote, term: round }];
      queue.enqueue(ready(round, { hardState, messagesAfterSync }));
    }
    const { messages, sequence } = afterFreeingSpace();
    assertEquals([sequence, messages.length <= 200], [5_000, true]);
    for (const kind of [acknowledgement.kind, vote.kind]) {
      const last = messages.findLast((message) => message.kind === kind) as typeof acknowledgement;
      assertEquals(kind === vote.kind ? last.term : last.round, 5_000);
    }
  }
});
