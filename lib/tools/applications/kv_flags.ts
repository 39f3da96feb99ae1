/** The flags of `trilog kv`, for its nodes and its clients. */

import type { Context } from "../cli/command.ts";
import { AppCommand, appFlags } from "./app_command.ts";

export const kv = new AppCommand("kv");

/** Assumed largest difference between the rates of two monotonic clocks: leases are so much shorter. */
export const CLOCK_ERROR_RATIO = 0.01;

export const flags = {
  ...appFlags,
  reads: {
    type: "choice",
    choices: ["index", "lease", "stale"],
    default: "index",
    help:
      "index: any node answers after asking the leader; lease: the leader answers by its clock, " +
      "and may answer an old value once where its machine slept; stale: any node, from what it has",
  },
  lease: {
    type: "duration",
    help: "with --reads lease, alike on all nodes (default: the election timeout)",
  },
  base64: { type: "boolean", help: "keys and values are base64, in commands and in results" },
} as const;

export type KvContext = Context<typeof flags>;
