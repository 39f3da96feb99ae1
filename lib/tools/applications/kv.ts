/** Runs a node of the store, or a client of others. */

import { KvClient, KvRemoteBackend, kvRepl, language } from "../../apps/kv/client.ts";
import { formatChange } from "../../apps/kv/commands/watch.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { SHORTEST_CALL_MS } from "../../consensus/node/attempts.ts";
import { exitStatus } from "../cli/program.ts";
import { kv, type KvContext } from "./kv_flags.ts";
import { RecordedKvClient } from "./recorded_clients.ts";
import { TerminalSession } from "./terminal_session.ts";

/** Bytes of one line: a command with the largest key and value in base64, and room for words. */
const LINE_BYTES = 2 * (limits.keyBytes + limits.valueBytes);

export async function runNodeOrClient(context: KvContext): Promise<number> {
  if (context.flags.connect !== undefined) return await runClient(context);
  // A client starts in half the time without the modules of a server.
  const { runNode } = await import("./kv_node.ts");
  return await runNode(context);
}

async function runClient(context: KvContext): Promise<number> {
  const { flags: { connect, base64 }, json, terminal, signal } = context;
  const session = new TerminalSession(context, {
    prompt: "kv",
    language: "kv",
    interruptedStatus: exitStatus.interrupted,
    complete: (line) => language.completionsOf(line),
    lines: { maxBytes: LINE_BYTES, binaryHint: " (--base64 takes any bytes)" },
  });
  kv.checkTimeout(context, SHORTEST_CALL_MS);
  return await kv.runTerminal(context, session, ["reads", "lease"], (caller, history) => {
    const backend = new KvRemoteBackend(caller, connect!, systemClock);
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
