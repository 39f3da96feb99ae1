/** This module re-exports the embedded Raft module at the path that it had in the first release. */

export * from "../consensus/embedded/mod.ts";
