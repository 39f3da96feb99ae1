/** Releases 0.2.0 to 0.9.0 exported the client library at this path. */

export * from "../../client/mod.ts";
