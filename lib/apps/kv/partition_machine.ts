/**
 * MACHINE. This module adapts the store's state machine to a partition of a cluster. One entry holds
 * all commands of an event-loop turn. Request ids detect repeats, so no sessions are needed.
 */

import { levelOf, THIRD_LEVEL } from "../../base/levels.ts";
import { type Packable, packFast, unpack } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { KvMachine } from "./machine.ts";

/** The first element of an entry. The entries of all other partitions begin with a number. */
const TAG = "kv";

/** The size limit of a cluster's store, which shares the memory of a broker. */
export const CLUSTER_STORE_BYTES = 256 * 1024 * 1024;

export function encodeStoreEntry(commands: readonly Uint8Array[]): Uint8Array {
  return packFast([TAG, ...commands]);
}

/** Returns the commands of an entry, or null if it is not an entry of the store. */
export function decodeStoreEntry(entry: Uint8Array): Uint8Array[] | null {
  try {
    const [tag, ...commands] = unpack(entry) as Packable[];
    return tag === TAG && commands.every((one) => one instanceof Uint8Array) ? commands : null;
  } catch {
    return null;
  }
}

export class StorePartitionMachine extends KvMachine {
  constructor() {
    super(CLUSTER_STORE_BYTES);
  }

  /**
   * Returns one response for each command. The partition exists only in clusters of feature level 3,
   * but its own Raft group may still be at a lower level.
   */
  override apply(entry: Uint8Array, context: ApplyContext): Packable {
    const raised = { ...context, level: Math.max(levelOf(context), THIRD_LEVEL) };
    return (decodeStoreEntry(entry) ?? []).map((command) => super.apply(command, raised));
  }
}
