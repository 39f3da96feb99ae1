/** The flags of `trilog kv`, and its client. */

import { KvClient, KvRemoteBackend, kvRepl, language } from "../../apps/kv/client.ts";
import { formatChange } from "../../apps/kv/commands/watch.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { SHORTEST_CALL_MS } from "../../consensus/node/attempts.ts";
import type { Context } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { AppCommand, appFlags } from "./app_command.ts";
import { RecordedKvClient } from "./recorded_clients.ts";
import { TerminalSession } from "./terminal_session.ts";

/** Bytes of one line: a command with the largest key and value in base64, and room for words. */
const LINE_BYTES = 2 * (limits.keyBytes + limits.valueBytes);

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

export async function runClient(context: KvContext, connect: readonly string[]): Promise<number> {
  const { flags: { base64 }, json, terminal, signal } = context;
  const session = new TerminalSession(context, {
    prompt: "kv",
    language: "kv",
    interruptedStatus: exitStatus.interrupted,
    complete: (line) => language.completionsOf(line),
    lines: { maxBytes: LINE_BYTES, binaryHint: " (--base64 takes any bytes)" },
  });
  kv.checkTimeout(context, SHORTEST_CALL_MS);
  return await kv.runTerminal(context, session, ["reads", "lease"], (caller, history) => {
    const backend = new KvRemoteBackend(caller, connect, systemClock);
    const timeoutMs = kv.timeoutOf(context);
    const options = { backend, clock: systemClock, unique: randomIdentity, timeoutMs };
    return kvRepl({
      client: history === null ? new KvClient(options) : new RecordedKvClient(options, history),
      base64,
      show: (change) => terminal.print(formatChange(change, json, base64)),
      signal,
    });
  });
}
