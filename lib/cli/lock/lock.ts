/** This module implements `trilog lock`, which runs a command while it holds a lock. */

import { unlessAborted } from "../../base/async/abort.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import { type Client, REQUEST_TIMEOUT_MS } from "../../client/client.ts";
import type { Lock } from "../../client/store/lock_types.ts";
import { MIN_LOCK_TTL_MS } from "../../client/store/lock_options.ts";
import { StoreClient } from "../../client/store/store_client.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { reportError } from "../../terminal/program.ts";
import { printError } from "../../terminal/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";
import { reportOutages, withClient } from "../shared/queue_client.ts";
import { DenoProcessHost } from "./deno_process_host.ts";
import {
  isTermination,
  type ProcessGroup,
  type ProcessHost,
  TERMINATION_STATUSES,
} from "./process_host.ts";

/** 75 is `EX_TEMPFAIL` of sysexits.h. Shells use 126 and 127 for the same failures. */
const STATUSES = { taken: 75, lost: 76, notExecutable: 126, missing: 127 } as const;
/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 3_000;
/** SIGKILL is sent at least this long before a lost lock can expire. */
const KILL_MARGIN_MS = 250;
const GROUP_POLL_MS = 20;

export const lockFlags = {
  wait: {
    type: "duration",
    help: "exit with status 75 if the lock is still taken after this time (default: wait forever)",
  },
  hold: {
    type: "duration",
    help: "keep the lock for at least this long, even if the command ends earlier",
  },
  ttl: {
    type: "duration",
    default: "30s",
    help: "time after which the lock expires if its holder stops renewing it",
  },
  value: {
    type: "string",
    help: "text that tells others who holds the lock (default: the host name and process id)",
  },
  connect: {
    type: "addresses",
    help: "use the store of these `trilog kv` nodes instead of the cluster's store",
  },
  ...queueFlags,
} as const;

export type LockFlags = FlagValues<typeof lockFlags>;
type LockInvocation = Pick<
  Invocation<LockFlags, RequiredArgs<"name">>,
  "flags" | "args" | "words" | "json" | "terminal"
>;

/** Runs `trilog lock` with real processes. */
export async function runUnderLock(invocation: LockInvocation): Promise<number> {
  const { flags, words, terminal } = invocation;
  if (words.length === 0) {
    throw new TrilogError("usage", "Cannot take a lock: the command is missing; put it after --");
  }
  if (flags.ttl < MIN_LOCK_TTL_MS) {
    const reason = `it must be at least ${formatDuration(MIN_LOCK_TTL_MS)}`;
    throw new TrilogError("usage", `Cannot use --ttl ${formatDuration(flags.ttl)}: ${reason}`);
  }
  const host = new DenoProcessHost((text) => printError(terminal, `warning: ${text}`));
  try {
    return await new LockedCommand(invocation, host).run();
  } finally {
    await host.close();
  }
}

/** One run of `trilog lock`. */
class LockedCommand {
  /** Aborts at the first signal that asks this process to end. The reason is the exit status. */
  private readonly termination = new AbortController();
  private group: ProcessGroup | null = null;

  constructor(private readonly invocation: LockInvocation, private readonly host: ProcessHost) {
    host.onSignal((signal) => {
      if (isTermination(signal)) this.termination.abort(TERMINATION_STATUSES[signal]);
      this.group?.signal(signal);
    });
  }

  /** Returns the exit status. */
  async run(): Promise<number> {
    const { signal } = this.termination;
    try {
      return await this.connectAndRun();
    } catch (thrown) {
      if (signal.aborted) return signal.reason;
      const error = toTrilogError(thrown);
      if (error.code !== "lock_taken") throw thrown;
      this.report(error);
      return STATUSES.taken;
    }
  }

  private async connectAndRun(): Promise<number> {
    const { flags } = this.invocation;
    if (flags.connect === undefined) {
      const { signal } = this.termination;
      return await withClient(flags, (client) => this.runWith(client), { signal });
    }
    const client = StoreClient.unconnected({
      nodes: flags.connect,
      ...clientAccess(flags),
      name: "trilog",
    });
    try {
      // Without this request, a wrong address would cause an endless wait.
      await unlessAborted(
        client.kv.revision({ timeoutMs: REQUEST_TIMEOUT_MS }),
        this.termination.signal,
      );
      return await this.runWith(client);
    } finally {
      client.close();
    }
  }

  private async runWith(client: Client | StoreClient): Promise<number> {
    const { words, terminal, json } = this.invocation;
    const lock = await this.acquire(client);
    const variables = { TRILOG_LOCK_TOKEN: String(lock.token) };
    const { signal } = this.termination;
    const started = signal.aborted ? null : this.host.start(words, variables);
    if (started === null || "reason" in started) {
      // Nothing has run, so there is no reason to keep other machines from running the command.
      await lock.release({ ignoreHold: true });
      if (started === null) return signal.reason;
      this.report(
        new TrilogError("invalid_argument", `Cannot start ${words[0]}: ${started.reason}`),
      );
      return started.isMissing ? STATUSES.missing : STATUSES.notExecutable;
    }
    this.group = started;
    const status = await this.supervise(started, lock, client.clock);
    this.group = null;
    // The release can take seconds, in which an unrelated process may receive the command's id.
    started.disown();
    if (!await lock.release() && lock.signal.reason.code !== "lock_lost") {
      const text = "the lock could not be released. It was lost just now, or it will expire";
      printError(terminal, json ? JSON.stringify({ warning: text }) : `warning: ${text}`);
    }
    return status;
  }

  private async acquire(client: Client | StoreClient): Promise<Lock> {
    const { flags: { wait, hold, ttl, value }, args: { name }, terminal, json } = this.invocation;
    const outageReportTimer = json || client instanceof StoreClient
      ? null
      : reportOutages(client, terminal);
    try {
      return await client.lock(name, {
        ttlMs: ttl,
        waitMs: wait ?? Infinity,
        holdMs: hold ?? 0,
        value,
        signal: this.termination.signal,
      });
    } finally {
      outageReportTimer?.cancel();
    }
  }

  /** Waits until the command has ended, and ends it if the lock is lost. */
  private async supervise(group: ProcessGroup, lock: Lock, clock: Clock): Promise<number> {
    const { ttl } = this.invocation.flags;
    const loss = Promise.withResolvers<null>();
    if (lock.signal.aborted) loss.resolve(null);
    lock.signal.addEventListener("abort", () => loss.resolve(null));
    const status = await Promise.race([group.exited, loss.promise]);
    // If this process was paused, the command may have ended long after the lock expired.
    if (status === null || lock.signal.aborted) {
      this.report(lock.signal.reason);
      await endGroup(group, lock, ttl, clock);
      return STATUSES.lost;
    }
    // The children that a script has left must not overlap with the next holder.
    await endGroup(group, lock, ttl, clock);
    return status;
  }

  private report(error: TrilogError): void {
    reportError(this.invocation.terminal, error, this.invocation.json);
  }
}

/**
 * Sends SIGTERM to a process group, and SIGKILL to what is left of it after {@link GRACE_MS}. A loss
 * can shorten that time, because the next holder may start half a time to live after it.
 */
export async function endGroup(
  group: ProcessGroup,
  lock: Lock,
  ttlMs: number,
  clock: Clock,
): Promise<void> {
  let killAtMs = clock.monotonicMs() + GRACE_MS;
  if (group.hasProcesses) group.signal("SIGTERM");
  while (group.hasProcesses && clock.monotonicMs() < killAtMs) {
    if (lock.signal.aborted) {
      killAtMs = Math.min(killAtMs, clock.monotonicMs() + ttlMs / 2 - KILL_MARGIN_MS);
    }
    await sleep(clock, GROUP_POLL_MS);
  }
  if (group.hasProcesses) group.signal("SIGKILL");
  await group.exited;
}
