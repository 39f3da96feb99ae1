/** Releases up to 0.9.0 documented the examples of the client library at this path. */

export * from "../../client/examples.ts";
