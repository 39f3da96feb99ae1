/**
 * This module holds the flags and helpers that `trilog atm` and `trilog kv` share. Each command
 * runs either a node of a replicated application or a terminal, which is an interactive client.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import type { AnyApplication } from "../../apps/replicated_app/application.ts";
import type { AppClientOptions } from "../../apps/replicated_app/client.ts";
import { helpLines } from "../../apps/replicated_app/common.ts";
import type { Language } from "../../apps/replicated_app/language.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Context } from "../../terminal/command.ts";
import { loginFlags, memberFlags, nodeFlags } from "../../terminal/common_flags.ts";
import { flagName } from "../../terminal/flags.ts";
import type { Repl } from "../../terminal/repl.ts";
import { formatDuration } from "../../base/text/units.ts";
import { newCaller } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import { RecordFile, recordFlag } from "./deno_record_file.ts";
import { giveUpSignal, type TerminalSession } from "./terminal_session.ts";

/** The flags that apply only to a node, in addition to the flags of every server. */
export const nodeOnlyFlags = {
  id: { type: "name", help: "name of this node" },
  listen: {
    type: "address",
    help: "address to listen on for peers and clients; port 0 picks a free port (default: " +
      "its address in --peers)",
  },
  peers: {
    type: "members",
    help: "all nodes of the cluster, including this one (default: three on this machine, or " +
      "those that it last knew if these cannot apply)",
  },
  data: { type: "path", help: "directory for this node's data (default: trilog-NAME)" },
  http: {
    type: "address",
    help: "serve a live web view of the Raft group at this address (default: none)",
  },
  segmentBytes: {
    type: "size",
    min: limits.minSegmentBytes,
    max: limits.segmentBytes,
    default: "16MiB",
    help: "size of a log segment; a checkpoint is taken at the start of a segment",
  },
} as const;

export const appFlags = {
  ...nodeOnlyFlags,
  connect: { type: "addresses", help: "run as a client of these nodes instead of as a node" },
  record: recordFlag,
  timeout: {
    type: "duration",
    default: "5s",
    help: "how long to wait for a response, including retries; a long --election-timeout " +
      "raises the default",
  },
  ...memberFlags,
  ...nodeFlags,
  ...loginFlags,
} as const;

export type AppContext = Pick<Context<typeof appFlags>, "flags" | "rawFlags" | "signal" | "words">;

/**
 * The startup time that is considered normal. If startup takes longer, the excess is subtracted
 * from the timeout of a command given after `--`.
 */
const NORMAL_STARTUP_MS = 500;

/**
 * Returns how much of `timeoutMs` remains for a command given after `--`. The timeout counts from
 * the start of the process, because startup can be slow on a busy machine.
 */
export function timeoutAfterStartup(timeoutMs: number, sinceStartMs: number): number {
  return timeoutMs - Math.max(0, sinceStartMs - NORMAL_STARTUP_MS);
}

/** An election takes up to two election timeouts, and the new leader may wait for an old lease. */
const FAILOVER_TIMEOUTS = 3;
/** The time for the request itself after a failover. */
const REQUEST_MS = 2_000;

/**
 * Returns whether the command line asks for a node rather than for a client. `nodeOnly` names the
 * command's own flags for nodes.
 */
export function asksForNode(
  { rawFlags }: Pick<Context, "rawFlags">,
  nodeOnly: readonly string[],
): boolean {
  return rawFlags.connect === undefined &&
    [...Object.keys(nodeOnlyFlags), ...nodeOnly].some((name) => rawFlags[name] !== undefined);
}

/** The shared behaviour of the `atm` and `kv` commands. */
export class AppCommand {
  constructor(readonly program: "atm" | "kv") {}

  /** Returns the lines that list the application's commands in `--help`. */
  static helpOf(language: Pick<Language<AnyApplication, unknown>, "help">): readonly string[] {
    return [
      ...helpLines(language.help()).map((line) => `  ${line}`),
      "",
      "Commands from a pipe print their results and their errors on stdout, in order, and the",
      "exit status is 1 if any has failed. The error of a single command goes to stderr,",
      "unless --json is given.",
    ];
  }

  usage(reason: string): TrilogError {
    return new TrilogError("usage", `Cannot run trilog ${this.program}: ${reason}`);
  }

  /** Throws `usage` if any of the flags in `names` was given. */
  refuseFlags(
    { rawFlags }: AppContext,
    names: readonly string[],
    reason: (flag: string) => string,
  ): void {
    const unexpected = names.find((name) => rawFlags[name] !== undefined);
    if (unexpected !== undefined) throw this.usage(reason(`--${flagName(unexpected)}`));
  }

  /**
   * Runs a terminal against the nodes in `--connect`, and returns the exit status. `nodeOnly` lists
   * the flags of this application that apply only to a node. A terminal refuses them, as it refuses
   * `nodeOnlyFlags`.
   */
  async runTerminal(
    context: AppContext,
    session: TerminalSession,
    nodeOnly: readonly string[],
    newRepl: (caller: RpcClient, history: RecordFile | null) => Repl,
  ): Promise<number> {
    this.refuseFlags(context, [...Object.keys(nodeOnlyFlags), ...nodeOnly], (flag) => {
      return `--connect runs a client, not a node, so ${flag} does not apply; remove it`;
    });
    const names = { name: "terminal", program: this.program };
    return await withCaller(context.flags, names, (caller, history) => {
      return session.serve(newRepl(caller, history));
    });
  }

  /** Throws `usage` if `--timeout` is too short for any response to arrive. */
  checkTimeout({ flags: { timeout } }: AppContext, shortestMs: number): void {
    if (timeout >= shortestMs) return;
    throw this.usage(`--timeout must be at least ${formatDuration(shortestMs)}`);
  }

  clientOptionsOf(context: AppContext, leaseMs?: number): Omit<AppClientOptions, "backend"> {
    return {
      clock: systemClock,
      unique: randomIdentity,
      timeoutMs: this.timeoutOf(context, leaseMs),
      signal: giveUpSignal(context),
    };
  }

  /** Returns the timeout for a command that is sent now. Its default outlasts a failover. */
  timeoutOf({ flags, rawFlags, words }: AppContext, leaseMs = 0): number {
    const failoverMs = FAILOVER_TIMEOUTS * Math.max(flags.electionTimeout, leaseMs);
    const timeout = rawFlags.timeout === undefined
      ? Math.max(flags.timeout, failoverMs + REQUEST_MS)
      : flags.timeout;
    return words.length === 0 ? timeout : timeoutAfterStartup(timeout, systemClock.monotonicMs());
  }
}

/**
 * Calls `run` with an RPC client and the file in which `--record` logs operations, and always
 * closes both. `name` identifies the RPC client in the servers' logs.
 */
export async function withCaller<T>(
  flags: SecretFlags & TlsFlags & {
    readonly record: string | undefined;
    readonly connect?: readonly string[] | undefined;
  },
  { name, program }: { readonly name: string; readonly program: string },
  run: (caller: RpcClient, history: RecordFile | null) => Promise<T>,
): Promise<T> {
  const caller = newCaller(flags, name, { bootstrap: flags.connect ?? [] });
  const history = flags.record === undefined ? null : new RecordFile(flags.record, program);
  try {
    return await run(caller, history);
  } finally {
    history?.close();
    caller.close();
  }
}
