/** This module defines the options, results and observers of a replica. */

import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Raft } from "../raft/raft.ts";
import type { Index, Input, LogId, RaftOptions, Ready } from "../raft/types.ts";
import type { LogStore } from "../storage/store.ts";
import type { Compaction } from "./snapshots/checkpoints.ts";
import type { EarlyCheckpointPolicy } from "./snapshots/early_checkpoints.ts";
import type { StateMachine } from "./state_machine.ts";

/** A command that is committed and applied on this replica. */
export interface Applied {
  readonly id: LogId;
  /** The entry's timestamp, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The state machine's response. */
  readonly response: Packable;
}

/** Observes every input and output of a replica's Raft core, in order. */
export interface ReplicaObserver {
  /**
   * Whether the observer logs that the replica became leader, so that the replica need not log it.
   */
  readonly logsLeadership?: boolean;
  /** Called after the core has processed `input`. */
  stepped(input: Input, raft: Raft, nowMs: number): void;
  /** Called before the replica processes `ready`. */
  ready(ready: Ready, raft: Raft): void;
}

export interface ReplicaOptions {
  readonly group: string;
  readonly machine: StateMachine;
  readonly store: LogStore;
  readonly raft: Omit<RaftOptions, "id">;
  readonly compaction: Compaction;
  /** Makes a log with `previous` compaction take checkpoints before its segments are full. */
  readonly earlyCheckpoints?: EarlyCheckpointPolicy | undefined;
  /**
   * Whether one follower of a busy leader may receive its entries in batches (see
   * `follower_batching.ts`). Groups whose followers serve clients leave this off, because their
   * watches and stale reads would lag by a batch.
   */
  readonly batchesFollower?: boolean | undefined;
  /**
   * Whether the group stays quiescent during occasional writes (see
   * `quiescent_writes.ts`). Its followers then apply an entry up to a second later, so they must not
   * serve clients. By default, every write wakes the group.
   */
  readonly hasQuiescentWrites?: boolean | undefined;
  /**
   * Whether the log's time follows a forward jump of the clocks after a minute instead of an hour.
   * A log that stores due times needs this, or its jobs would be late after a machine has slept.
   */
  readonly storesDueTimes?: boolean | undefined;
  /** The number of checkpoint bytes that are written at a time. Tests set this. */
  readonly sliceBytes?: number | undefined;
  /**
   * Set if this replica was re-created under an identity that may have been a member before. The
   * value is a committed log position at or after the removal of that member. See
   * `rejoin_fence.ts`.
   */
  readonly rejoinFence?: LogId | undefined;
  /** An observer of the Raft core's input and output. */
  readonly observer?: ReplicaObserver | undefined;
}

/** Called after this replica has applied entries. `applied` is the index of the last one. */
export type AppliedListener = (applied: Index) => void;
