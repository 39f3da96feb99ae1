/**
 * What an application implements to be replicated. `apply` must be a pure function of the state
 * and its arguments: no clock, no randomness, no I/O. The same commands in the same order give
 * the same state and the same answers on every replica.
 */

import type { Levelled } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Index, Term } from "../raft/types.ts";

/** `level`: that of the group where the entry lies; what came with a later one must not happen. */
export interface ApplyContext extends Levelled {
  readonly index: Index;
  readonly term: Term;
  /** The leader's stamp of the entry, milliseconds since 1970; never goes back. */
  readonly timeMs: number;
  /** The first release wrote the entry: it has the outcome that it had there. */
  readonly isOfFirstRelease?: boolean;
}

export interface StateMachine {
  /**
   * Takes one committed command. The answer is a value that is packed where it leaves the process;
   * it must not change later. A refusal of the business (insufficient funds) is an answer, not
   * an error, and so is a malformed command; throwing is a bug and stops the node.
   */
  apply(command: Uint8Array, context: ApplyContext): Packable;
  /**
   * This and the next one only read what earlier releases wrote, which emptied the commands that a
   * later one makes up for: takes note of an emptied command.
   */
  passOver?(context: ApplyContext): void;
  /**
   * Whether the state is what all replicas have at this place of the log. It need not be from an
   * emptied command up to the one that makes up for it.
   */
  isExact?(): boolean;
  /** Answers a question about the present state; must not change it. */
  query(question: Uint8Array): Packable;
  /**
   * The whole state, such that `restore` of it gives an equal machine. `level`: that of the group at
   * this place of the log, whose forms older builds must be able to read; by default any.
   */
  snapshot(level?: number): Uint8Array;
  /** Replaces the whole state; nothing of the old one remains. */
  restore(snapshot: Uint8Array): void;
  /**
   * Throws `unsupported_version` where `restore` would. Takes no more of the parts than it needs, and
   * changes nothing.
   */
  requireKnown?(snapshot: Iterable<Uint8Array>): void;
  /**
   * For machines whose state may be large, together with `restoreParts`: the bytes of `snapshot`
   * in parts of about 64 KiB. The call takes no longer than a command; the parts are made while
   * they are taken, and show the state of the call whatever is applied in between.
   */
  freeze?(level?: number): Iterable<Uint8Array>;
  /**
   * Replaces the whole state by one in parts of any size. After a failure the machine may be blank:
   * it must be restored again before it is used.
   */
  restoreParts?(parts: Iterable<Uint8Array>): void;
  /**
   * A 32-bit checksum of the state, by which replicas notice that they have diverged; without it
   * they do not look (`divergence.ts`). Equal states give equal sums, however they came about: entry
   * by entry or by `restore`. It is asked for after every 256th entry and takes no longer than a
   * command. What may legally differ between replicas is left out. What is summed up is a matter of
   * the group's `level`.
   */
  checksum?(level?: number): number;
  /** For machines whose answers were packed up to sessions of version 2: the value that was packed. */
  olderAnswer?(packed: Uint8Array): Packable;
}

/** `machine` with each command passed to `apply`; the rest as it is. */
export function withApply(machine: StateMachine, apply: StateMachine["apply"]): StateMachine {
  return {
    apply,
    query: machine.query.bind(machine),
    snapshot: machine.snapshot.bind(machine),
    restore: machine.restore.bind(machine),
    passOver: machine.passOver?.bind(machine),
    isExact: machine.isExact?.bind(machine),
    freeze: machine.freeze?.bind(machine),
    restoreParts: machine.restoreParts?.bind(machine),
    checksum: machine.checksum?.bind(machine),
    olderAnswer: machine.olderAnswer?.bind(machine),
  } as StateMachine;
}
