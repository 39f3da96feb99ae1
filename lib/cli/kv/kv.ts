/** This module declares the flags of `trilog kv`, and implements its client. */

import { KvClient, KvRemoteBackend, kvRepl, language } from "../../apps/kv/client.ts";
import { formatChange } from "../../apps/kv/commands/watch.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { MIN_CALL_MS } from "../../consensus/node/attempts.ts";
import type { Context } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { AppCommand, appFlags } from "../apps/app_command.ts";
import { RecordedKvClient } from "../apps/recorded_clients.ts";
import { TerminalSession } from "../apps/terminal_session.ts";

/**
 * The maximum length of an input line. It is long enough for a command with the largest key and
 * value in base64.
 */
const MAX_LINE_BYTES = 2 * (limits.keyBytes + limits.valueBytes);

export const kv = new AppCommand("kv");

/**
 * The assumed maximum difference between the rates of two monotonic clocks. A leader's lease,
 * during which the leader serves reads without contacting its followers, is shortened by this
 * ratio.
 */
export const CLOCK_ERROR_RATIO = 0.01;

export const flags = {
  ...appFlags,
  reads: {
    type: "choice",
    choices: ["index", "lease", "stale"],
    default: "index",
    help: `how reads are served: "index" lets any node answer after confirming with the ` +
      `leader; "lease" lets the leader answer alone, and may return a stale value after ` +
      `its machine was suspended; "stale" lets any node answer from its local state`,
  },
  lease: {
    type: "duration",
    help: "with --reads lease, the lease duration; must be the same on all nodes (default: the " +
      "election timeout)",
  },
  base64: { type: "boolean", help: "use base64 for keys and values, in both commands and results" },
} as const;

export type KvContext = Context<typeof flags>;

export async function runClient(context: KvContext, connect: readonly string[]): Promise<number> {
  const { flags: { base64 }, json, terminal, signal } = context;
  const session = new TerminalSession(context, {
    prompt: "kv",
    language: "kv",
    interruptedStatus: exitStatus.interrupted,
    complete: (line) => language.completionsOf(line),
    lines: { maxBytes: MAX_LINE_BYTES, binaryHint: " (use --base64 for binary data)" },
  });
  kv.checkTimeout(context, MIN_CALL_MS);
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
