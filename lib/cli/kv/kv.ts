/** This module declares the flags of `trilog kv`, and implements its client. */

import {
  type KvBackend,
  KvClient,
  KvRemoteBackend,
  kvRepl,
  language,
} from "../../apps/kv/client.ts";
import { formatChange } from "../../apps/kv/commands/watch.ts";
import type { OwnNode } from "../../apps/replicated_app/isolation_commands.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { MIN_CALL_MS } from "../../consensus/node/attempts.ts";
import type { Context } from "../../terminal/command.ts";
import { bootstrapFlags } from "../../terminal/common_flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import type { Repl } from "../../terminal/repl.ts";
import { AppCommand, appFlags, asksForNode, nodeOnlyFlags } from "../apps/app_command.ts";
import { RecordFile } from "../apps/deno_record_file.ts";
import { withOutageAdvice } from "../apps/outage_advice.ts";
import { localNodes } from "../server/node_defaults.ts";
import { RecordedKvClient } from "../apps/recorded_clients.ts";
import { TerminalSession, type TerminalSessionOptions } from "../apps/terminal_session.ts";
import { printError } from "../../terminal/terminal.ts";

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
  http: {
    type: "address",
    help: "serve the store's HTTP API and a web page at this address (default: none)",
  },
  bootstrap: {
    type: "addresses",
    env: bootstrapFlags.bootstrap.env,
    help: "run as a client of the store of the cluster that has these servers or managers",
  },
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
  prompt: {
    type: "boolean",
    help: "let a node read commands from standard input, and stop it at the end of the input",
  },
  base64: { type: "boolean", help: "use base64 for keys and values, in both commands and results" },
  valueFile: {
    type: "string",
    placeholder: "FILE",
    help:
      "take the value of set, or the new value of cas, from this file, or from standard input " +
      "if it is -",
  },
} as const;

/** `value` is the content of `--value-file`. */
export type KvContext = Context<typeof flags> & { readonly value?: Uint8Array };

const NODE_FLAGS = [...Object.keys(nodeOnlyFlags), "reads", "lease", "prompt"];

export function startsNode(given: Pick<Context, "rawFlags">): boolean {
  return asksForNode(given, NODE_FLAGS);
}

/**
 * Returns the managers of the cluster whose store the command uses, or undefined if it uses none.
 * The environment variable applies only if no flag asks for a node or for a client of nodes. So
 * does the default address.
 */
export function clusterOf(context: KvContext): readonly string[] | undefined {
  const { flags: { bootstrap }, rawFlags } = context;
  const otherFlags = ["connect", ...NODE_FLAGS];
  if (rawFlags.bootstrap === undefined) {
    if (otherFlags.some((name) => rawFlags[name] !== undefined)) return undefined;
    return bootstrap ?? bootstrapFlags.bootstrap.default.split(",");
  }
  kv.refuseFlags(context, otherFlags, (flag) => {
    return `--bootstrap runs a client of a cluster's store, so ${flag} does not apply; remove it`;
  });
  return bootstrap;
}

export async function runClient(context: KvContext, connect: readonly string[]): Promise<number> {
  kv.checkTimeout(context, MIN_CALL_MS);
  return await kv.runTerminal(
    context,
    sessionOf(context),
    NODE_FLAGS,
    (caller, history) =>
      replOf(context, new KvRemoteBackend(caller, connect, systemClock), history),
  );
}

/** Runs a terminal for the store of a cluster, and returns the exit status. */
export async function runClusterClient(
  context: KvContext,
  bootstrap: readonly string[],
): Promise<number> {
  const { flags } = context;
  kv.checkTimeout(context, MIN_CALL_MS);
  // The queue's client is loaded only here, so that it does not slow the start of other clients.
  const { openClusterStore } = await import("./cluster_store.ts");
  const store = openClusterStore(flags, bootstrap);
  const history = flags.record === undefined ? null : new RecordFile(flags.record, kv.program);
  try {
    const repl = replOf(context, store, history);
    return await sessionOf(context).serve(
      flags.bootstrap === undefined ? withOutageAdvice(repl, context, connectAdvice()) : repl,
    );
  } finally {
    history?.close();
    store.close();
  }
}

function connectAdvice(): string {
  const addresses = localNodes("kv").map(({ address }) => address).join();
  return "without --connect, this is a client of the store of a queue cluster. For nodes of " +
    `trilog kv, add their addresses, as in: --connect ${addresses}`;
}

export function sessionOf(
  context: KvContext,
  prompt: TerminalSessionOptions["prompt"] = "kv",
  interruptedStatus: number = exitStatus.interrupted,
): TerminalSession {
  return new TerminalSession(context, {
    prompt,
    language: "kv",
    interruptedStatus,
    complete: (line) => language.completionsOf(line),
    lines: { maxBytes: MAX_LINE_BYTES, binaryHint: " (use --base64 for binary data)" },
  });
}

export function replOf(
  context: KvContext,
  backend: KvBackend,
  history: RecordFile | null,
  ownNode?: OwnNode,
): Repl {
  const { flags: { base64 }, json, terminal, signal } = context;
  const options = { ...kv.clientOptionsOf(context, context.flags.lease), backend, ownNode };
  return kvRepl({
    client: history === null ? new KvClient(options) : new RecordedKvClient(options, history),
    base64,
    value: context.value,
    show: (change) => terminal.print(formatChange(change, json, base64)),
    warn: (line) => printError(terminal, `trilog: ${line}`),
    signal,
  });
}
