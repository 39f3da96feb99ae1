/**
 * This module is `trilog/raft`. {@link startNode} replicates a state machine over TCP and files, and
 * `make` is the bare algorithm, for a service that brings its own transport and storage.
 */

import type { Machine } from "./machine.ts";
import type { NodeOptions, RaftNode, RestoreOptions } from "./types.ts";

export * from "../../consensus/embedded/mod.ts";
export { TrilogError } from "../../base/errors.ts";
export type { CommandContext, CommandOf, Machine, ResultOf, VersionContext } from "./machine.ts";
export type {
  CallOptions,
  LeaderChange,
  MemberStatus,
  NodeOptions,
  NodeStatus,
  ProposeOptions,
  RaftNode,
  ReadOptions,
  RestoreOptions,
  TlsOptions,
} from "./types.ts";

/**
 * Starts one member of a cluster. It resolves when the node listens and has replayed what it knows to
 * be committed. It waits for other members only after a crash, and then for a few seconds at most.
 */
export async function startNode<M extends Machine>(options: NodeOptions<M>): Promise<RaftNode<M>> {
  // A program that uses only `make` loads nothing that needs the system.
  return await (await import("./start_node.ts")).startOnSystem(options);
}

/**
 * Writes the directory of a new cluster with one member, whose state is that of a file from `backup`.
 * Start that member with `startNode`, and add others with `addMember`. It rejects with `corrupt` for a
 * damaged file, and with `invalid_argument` for another kind of file or a directory that is not empty.
 */
export async function restoreBackup(file: string, options: RestoreOptions): Promise<void> {
  await (await import("./system_backups.ts")).restoreOnSystem(file, options);
}
