/** This module re-exports `trilog/raft` at the path that it had in the first release. */

export * from "../apps/library/mod.ts";
