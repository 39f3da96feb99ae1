/** The state machine of a replica, and up to which entry, membership and level it has come. */

import { assert } from "../../base/assert.ts";
import { levelOf } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import { decodeMembership } from "../raft/membership.ts";
import { type Entry, EntryKind, type Index, type SnapshotMeta, type Term } from "../raft/types.ts";
import { isFirstTerm } from "../storage/first_terms.ts";
import type { StateMachine } from "./state_machine.ts";

export class AppliedState {
  /** `meta`: as in a snapshot of the present state; its index is 0 where the machine is blank. */
  constructor(private readonly machine: StateMachine, public meta: SnapshotMeta) {}

  /** Highest index that the machine contains. */
  get index(): Index {
    return this.meta.last.index;
  }

  /** What the replicas agree on after the last entry that was applied. */
  get level(): number {
    return levelOf(this.meta.membership);
  }

  /** The machine's answer to a command; null for other entries. `present`: the replica's term. */
  take(entry: Entry, present: Term): Packable {
    const { index, term, timeMs, kind, data } = entry;
    assert(index === this.index + 1, "entries are applied in order, each once");
    let { membership } = this.meta;
    let answer: Packable = null;
    const isOfFirstRelease = isFirstTerm(term, present);
    const context = { index, term, timeMs, level: levelOf(membership), isOfFirstRelease };
    if (kind === EntryKind.command) answer = this.machine.apply(data, context);
    else if (kind === EntryKind.membership) membership = decodeMembership(data);
    else if (kind === EntryKind.emptied) this.machine.passOver?.(context);
    this.meta = { last: { index, term }, timeMs, membership };
    return answer;
  }
}
