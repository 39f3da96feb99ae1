/** This module runs three minimal replicators, whose figures are the floor for those of trilog. */

import { join } from "@std/path";
import { freePort } from "../../harness/harness.ts";
import type { Peer } from "./peer.ts";

const PROGRAM = join(import.meta.dirname!, "floor_replicator.ts");
/** The young generation is as large as that of trilog. */
const DENO_FLAGS = ["-A", "--no-check", "--v8-flags=--min-semi-space-size=8"];

export const floor: Peer = {
  name: "floor",
  confirms: "synced",
  version: () => Deno.version.deno,

  async start(harness) {
    const directory = harness.temporaryDirectory();
    const ports = [0, 1, 2].map(() => String(freePort()));
    const replicators = ports.map((port, at) => {
      const words = [join(directory, port), port, ports[(at + 1) % 3], ports[(at + 2) % 3]];
      return harness.startCommand(Deno.execPath(), "run", ...DENO_FLAGS, PROGRAM, ...words);
    });
    for (const replicator of replicators) await replicator.line("stdout", /^ready$/);
    return {
      pids: () => replicators.map(({ pid }) => pid),
      replicators: ports.map((port) => `127.0.0.1:${port}`).join(","),
    };
  },
};
