/** Releases up to 0.9.0 exported `trilog/testing` at this path. */

export * from "../../client/testing/mod.ts";
