/**
 * This module is `trilog/raft`. {@link startNode} replicates a state machine over TCP and files, and
 * `make` is the bare algorithm, for a service that brings its own transport and storage.
 */

import type { Machine } from "./machine.ts";
import type { NodeOptions, RaftNode } from "./types.ts";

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
