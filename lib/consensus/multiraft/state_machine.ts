/**
 * This module defines the interface that an application implements to be replicated. `apply` must
 * be a pure function of the state and its arguments, and must not use clocks, randomness or I/O.
 * The same commands in the same order then give the same state and the same responses on every
 * replica. The only exception is reading back its own state from history files.
 */

import type { HasFeatureLevel } from "../../base/levels.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { Index, Term } from "../raft/types.ts";
import type { HistoryFile, HistorySource } from "../../base/encoding/history_references.ts";

/**
 * Describes the entry being applied. `level` is the group's feature level at that entry. Behaviour
 * that a later level introduced must not be used.
 */
export interface ApplyContext extends HasFeatureLevel {
  readonly index: Index;
  readonly term: Term;
  /**
   * The timestamp that the leader gave the entry, in milliseconds since 1970. It never decreases.
   */
  readonly timeMs: LogMs;
  /**
   * Whether the first release wrote the entry. If so, the entry must have the same outcome as in
   * that release.
   */
  readonly isOfFirstRelease?: boolean;
}

/** The entries that a leader wrote between a forward jump of the clocks and the step that follows it. */
export interface BackdatedEntries {
  /** No earlier timestamp is backdated. */
  readonly fromMs: LogMs;
  /** No earlier entry is backdated. */
  readonly firstIndex: Index;
}

/** The move of some old items of a state from memory into a file. */
export interface HistoryMove {
  readonly file: HistoryFile;
  readonly content: Uint8Array;
  /** Whether there were more items than one file holds. */
  readonly isPartial: boolean;
  /** Releases the memory. The file must be durable. */
  finish(): void;
}

/** The moves that become possible when a certain checkpoint is stored. */
export interface HistoryMoves {
  isPending(): boolean;
  /** Returns null if none is pending, or if the feature level has no history files. */
  next(level: number): HistoryMove | null;
}

/** The part of a state that may be kept in files. No response or checksum may depend on whether it is. */
export interface StateHistory {
  attach(files: HistorySource): void;
  /** The current state must be that of the checkpoint at `index`. */
  movesAt(index: Index): HistoryMoves;
  /** The lowest index of a file that the current state uses, or `Infinity`. */
  readonly lowestFileIndex: Index;
  /** The files that the current state uses. */
  readonly references: readonly HistoryFile[];
  /**
   * Reads a whole file, unless the state has ceased to use it, and rebuilds it if it is damaged.
   * Throws `corrupt` if that is impossible.
   */
  verify(file: HistoryFile): void;
}

export interface StateMachine {
  /** If it is present, the result of `freeze` may refer to files (see `history_keeper.ts`). */
  readonly history?: StateHistory | undefined;
  /**
   * Applies one committed command and returns its response. The response is serialized later, so it
   * must not be mutated. A business refusal, such as insufficient funds, and a malformed command
   * must be reported in the response. Throwing is a bug and stops the node.
   */
  apply(command: Uint8Array, context: ApplyContext): Packable;
  /**
   * Applies a command whose data was removed from the log ("emptied"). Earlier releases emptied a
   * command once a later command had superseded it. This method and `isExact` exist only to read
   * the logs of those releases.
   */
  applyEmptied?(context: ApplyContext): void;
  /**
   * Whether the state equals that of all other replicas at this log index. It may differ between an
   * emptied command and the command that supersedes it.
   */
  isExact?(): boolean;
  /** Answers a query about the current state. It must not change the state. */
  query(query: Uint8Array): Packable;
  /**
   * Serializes the whole state, so that `restore` gives an equal state machine. `level` is the
   * group's feature level at this log index, and the format must be readable by builds that support
   * only that level. Without `level`, any format is allowed.
   */
  snapshot(level?: number): Uint8Array;
  /** Replaces the whole state with a snapshot. */
  restore(snapshot: Uint8Array): void;
  /**
   * Throws `unsupported_version` if this build cannot read the snapshot's format. It reads only as
   * many parts as it needs and changes nothing.
   */
  requireKnown?(snapshot: Iterable<Uint8Array>): void;
  /**
   * Returns the bytes of `snapshot` in parts of about 64 KiB. State machines with a large state
   * implement this together with `restoreParts`. The call must be as fast as a command. The parts
   * are produced lazily, but show the state at the time of the call even if commands are applied
   * meanwhile.
   */
  freeze?(level?: number): Iterable<Uint8Array>;
  /**
   * Replaces the whole state with a snapshot given in parts of any size. After a failure the state
   * machine may be empty and must be restored again before use.
   */
  restoreParts?(parts: Iterable<Uint8Array>): void;
  /**
   * Builds the state of a snapshot beside the current state, in steps of about 64 KiB.
   * The result is a function that replaces the current state with it. A state machine implements
   * this if `restoreParts` would block other groups for too long and two states fit into memory.
   */
  preload?(parts: Iterable<Uint8Array>): Iterator<void, () => void>;
  /**
   * Returns a 32-bit checksum of the state, with which replicas detect divergence (see
   * `divergence.ts`). Without this method they do not check. Equal states must give equal
   * checksums, whether they were built entry by entry or by `restore`. It is called after every
   * 256th entry and must be as fast as a command. It must exclude anything that may legitimately
   * differ between replicas. The group's feature `level` determines what it covers.
   */
  checksum?(level?: number): number;
  /**
   * Returns a command that tells the state machine that the timestamps have stepped forward by
   * `stepMs` although that time has not passed, or null if it needs none. The leader
   * appends it before any later entry. `backdated` is absent if the log has had no
   * entry since the jump.
   */
  timeStepCommand?(stepMs: number, backdated?: BackdatedEntries): Uint8Array | null;
  /** Is called at the entry that raises the feature level from `from`, to migrate the state. */
  migrate?(from: number): void;
  /** Decodes a response that a session table of version 2 or earlier stored in serialized form. */
  decodeLegacyResponse?(packed: Uint8Array): Packable;
}

/** Returns a state machine that behaves like `machine` but passes each command to `apply`. */
export function withApply(machine: StateMachine, apply: StateMachine["apply"]): StateMachine {
  return {
    apply,
    history: machine.history,
    query: machine.query.bind(machine),
    snapshot: machine.snapshot.bind(machine),
    restore: machine.restore.bind(machine),
    applyEmptied: machine.applyEmptied?.bind(machine),
    isExact: machine.isExact?.bind(machine),
    freeze: machine.freeze?.bind(machine),
    restoreParts: machine.restoreParts?.bind(machine),
    preload: machine.preload?.bind(machine),
    checksum: machine.checksum?.bind(machine),
    timeStepCommand: machine.timeStepCommand?.bind(machine),
    migrate: machine.migrate?.bind(machine),
    decodeLegacyResponse: machine.decodeLegacyResponse?.bind(machine),
  } as StateMachine;
}
