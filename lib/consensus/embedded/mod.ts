/**
 * This module exports Raft as a library on which to build a replicated service. README.md in this
 * folder explains how to use it.
 */

export type { Clock, Timer } from "../../base/time/clock.ts";
export { Prng, type Random } from "../../base/prng.ts";
export { type Handler, Network, type NetworkOptions } from "./network.ts";
export { MemoryPersister, type Persister } from "./persister.ts";
export { make, RaftServer } from "./server.ts";
export type { ApplyMessage, Peer, ServerOptions, ServerState, StartResult } from "./types.ts";
