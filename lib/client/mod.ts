/** This module re-exports the client library at the path that it had in the first release. */

export * from "../queue/client/mod.ts";
