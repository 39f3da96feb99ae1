/** What `trilog atm` and `trilog kv` have in common: a node of a replicated application, or a terminal. */

import { unlessAborted } from "../../base/abort.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { AnyApplication } from "../../apps/replicated_app/application.ts";
import { helpLines } from "../../apps/replicated_app/common.ts";
import type { Language } from "../../apps/replicated_app/language.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Context } from "../cli/command.ts";
import { loginFlags, memberFlags, nodeFlags } from "../cli/common_flags.ts";
import { flagName } from "../cli/flags.ts";
import { exitStatus } from "../cli/program.ts";
import type { Repl } from "../cli/repl.ts";
import { formatDuration } from "../cli/units.ts";
import { newCaller } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import { RecordFile, recordFlag } from "./deno_record_file.ts";
import type { TerminalSession } from "./terminal_session.ts";

/** Flags of a node alone, beside those of every server. */
const ownFlags = {
  id: { type: "name", help: "name of this node, such as n1" },
  listen: { type: "address", help: "address for peers and clients alike; port 0 picks one" },
  peers: { type: "members", help: "every node, this one included" },
  data: { type: "path", help: "directory of this node's own data" },
  http: {
    type: "address",
    help: "address of a page that shows the Raft group live (default: none)",
  },
  segmentBytes: {
    type: "size",
    min: limits.leastSegmentBytes,
    max: limits.segmentBytes,
    default: "16MiB",
    help: "size of a log segment; checkpoints are taken where one begins",
  },
} as const;

export const appFlags = {
  ...ownFlags,
  connect: { type: "addresses", help: "be a terminal of these nodes, without a replica" },
  record: recordFlag,
  timeout: { type: "duration", default: "5s", help: "time for an answer, all repeats included" },
  ...memberFlags,
  ...nodeFlags,
  ...loginFlags,
} as const;

export type AppContext = Pick<Context<typeof appFlags>, "flags" | "given" | "signal" | "words">;

/** A start that takes no longer than this leaves a command in words its whole time. */
const USUAL_START_MS = 500;

/**
 * What is left of `timeoutMs` for a command in words: its time began with the process, which a busy
 * machine may have started late.
 */
export function timeAfterStart(timeoutMs: number, sinceStartMs: number): number {
  return timeoutMs - Math.max(0, sinceStartMs - USUAL_START_MS);
}

/** One of the two programs, such as `atm`. */
export class AppCommand {
  constructor(readonly program: string) {}

  /** The commands of the language, for `--help`. */
  static helpOf(language: Pick<Language<AnyApplication, unknown>, "help">): readonly string[] {
    return helpLines(language.help()).map((line) => `  ${line}`);
  }

  usage(state: string): TrilogError {
    return new TrilogError("usage", `Cannot run trilog ${this.program}: ${state}`);
  }

  /** Throws `usage` for the first of the flags `names` that is given. */
  refuse({ given }: AppContext, names: readonly string[], state: (flag: string) => string): void {
    const stray = names.find((name) => given[name] !== undefined);
    if (stray !== undefined) throw this.usage(state(`--${flagName(stray)}`));
  }

  /**
   * Serves a terminal by the nodes of `--connect`; resolves with the exit status. `nodeOnly`: flags
   * that only this application's nodes take.
   */
  async runTerminal(
    context: AppContext,
    session: TerminalSession,
    nodeOnly: readonly string[],
    newRepl: (caller: RpcClient, history: RecordFile | null) => Repl,
  ): Promise<number> {
    this.refuse(context, [...Object.keys(ownFlags), ...nodeOnly], (flag) => {
      return `--connect makes a terminal without a replica: leave out ${flag}`;
    });
    const names = { name: "terminal", program: this.program };
    return await withCaller(context.flags, names, async (caller, history) => {
      const served = session.serve(newRepl(caller, history));
      return await unlessAborted(served, context.signal) ?? exitStatus.interrupted;
    });
  }

  /** Throws `usage` where an answer could not come in time. */
  checkTimeout({ flags: { timeout } }: AppContext, shortestMs: number): void {
    if (timeout >= shortestMs) return;
    throw this.usage(`--timeout must be at least ${formatDuration(shortestMs)}`);
  }

  /** Time for the answer to a command that is asked for now. */
  timeoutOf({ flags: { timeout }, words }: AppContext): number {
    return words.length === 0 ? timeout : timeAfterStart(timeout, systemClock.monotonicMs());
  }
}

/** Runs with a caller of this `name` and the file of `--record`, and closes both whatever happens. */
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
