/**
 * This module pairs a replica's state machine with its last applied entry, membership and feature
 * level.
 */

import { assert } from "../../base/assert.ts";
import { levelOf } from "../../base/levels.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { decodeMembership } from "../raft/membership.ts";
import { type Entry, EntryKind, type Index, type SnapshotMeta, type Term } from "../raft/types.ts";
import { isFirstReleaseTerm } from "../storage/directory/first_terms.ts";
import type { StateMachine } from "./state_machine.ts";

export class AppliedState {
  /** The index of the last command that this object has applied, or 0. */
  lastCommandIndex = 0;

  /**
   * `meta` describes the current state as a snapshot would. Its index is 0 if the state machine is
   * empty.
   */
  constructor(private readonly machine: StateMachine, public meta: SnapshotMeta) {}

  /** The index of the last applied entry. */
  get index(): Index {
    return this.meta.last.index;
  }

  /** The feature level of the group as of the last applied entry. */
  get level(): number {
    return levelOf(this.meta.membership);
  }

  /**
   * Applies an entry. Returns the state machine's response to a command, or null for other kinds of
   * entries. `currentTerm` is the replica's current term. An `emptied` entry is a superseded
   * command whose data an earlier release removed.
   */
  apply(entry: Entry, currentTerm: Term): Packable {
    const { index, term, timeMs, kind, data } = entry;
    assert(index === this.index + 1, "entries are applied in order, each once", "inOrder");
    let { membership } = this.meta;
    let response: Packable = null;
    const isOfFirstRelease = isFirstReleaseTerm(term, currentTerm);
    const context = { index, term, timeMs, level: levelOf(membership), isOfFirstRelease };
    if (kind === EntryKind.command) response = this.machine.apply(data, context);
    else if (kind === EntryKind.membership) membership = decodeMembership(data);
    else if (kind === EntryKind.emptied) this.machine.applyEmptied?.(context);
    if (levelOf(membership) > context.level) this.machine.migrate?.(context.level);
    if (kind === EntryKind.command) this.lastCommandIndex = index;
    this.meta = { last: { index, term }, timeMs, membership };
    return response;
  }
}
