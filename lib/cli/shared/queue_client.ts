/** This module connects the commands that are clients of the queue to a cluster. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { every } from "../../base/async/periodic.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { Client } from "../../client/client.ts";
import type { ClientOptions } from "../../client/client_options.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";
import { defaultHistoryTopic } from "../../client/jobs/feature_options.ts";
import { argumentWord } from "../../base/text/shell_words.ts";

/** How long a command waits without a response before it prints what it is waiting for. */
const NOTICE_MS = 2_000;

/** The flags of a client command. The field `runtime` is not a command-line flag. */
export interface ClientFlags extends QueueFlags {
  /** Replaces the system's clock, randomness and network, so that a command can be simulated. */
  readonly runtime?: Required<Pick<ClientOptions, "clock" | "random" | "newRequestId" | "sockets">>;
}

/** Returns the clock of a command that needs one before it has a client. */
export function clockOf({ runtime }: ClientFlags): Clock {
  return runtime?.clock ?? systemClock;
}

/** The options for connecting to a cluster, which may not be available yet. */
export interface ConnectOptions {
  /** The name under which the servers record the client. The default is `trilog`. */
  readonly name?: string;
  /** The maximum time to wait for the first response. The default is 5 s. */
  readonly connectMs?: number;
  /** The terminal on which to report the wait, or null to report nothing. */
  readonly terminal?: Terminal | null;
  /** Aborts the wait. Commands that handle Ctrl-C themselves pass their signal here. */
  readonly signal?: AbortSignal;
  /** Whether the command continues with a cluster that was restored from a backup of its own. */
  readonly followsRestores?: boolean;
}

/**
 * Connects, calls `run`, and always closes the client. Rejects with `cancelled` if the signal
 * aborts while it is connecting.
 */
export async function withClient<T>(
  flags: ClientFlags,
  run: (client: Client) => Promise<T>,
  { name = "trilog", connectMs, terminal = null, signal, followsRestores }: ConnectOptions = {},
): Promise<T> {
  const { bootstrap, runtime } = flags;
  const options = { bootstrap, ...clientAccess(flags), name, followsRestores, ...runtime };
  const noticeTimer = terminal && clockOf(flags).after(NOTICE_MS, () => {
    printError(terminal, `waiting for the managers at ${listed(flags.bootstrap)}`);
  });
  const connecting = Client.connect(options, connectMs);
  const connected = signal === undefined ? connecting : unlessAborted(connecting, signal);
  const client = await connected.finally(() => noticeTimer?.cancel());
  if (client === null) {
    connecting.then(
      (lateClient) => lateClient.close(),
      ignoreBecause("the command was interrupted"),
    );
    throw new TrilogError("cancelled", "Cannot connect: interrupted");
  }
  try {
    return await run(client);
  } finally {
    client.close();
  }
}

/**
 * Prints why the cluster is unavailable, once per outage, so that a waiting command does not seem
 * idle.
 */
export function reportOutages(client: Client, terminal: Terminal): Timer {
  let failedCheckCount = 0;
  return every(client.clock, NOTICE_MS, () => {
    const { trouble } = client;
    failedCheckCount = trouble === null ? 0 : failedCheckCount + 1;
    // Wait for the second check, so that a normal election is not reported.
    if (failedCheckCount === 2) printError(terminal, `waiting: ${trouble}`);
  });
}

/**
 * Returns a line to paste. It names the cluster, because the default one may have the same topics.
 * A history comes before its queue, whose deletion would otherwise make the history's command fail.
 */
export function deletionCommand({ managers }: Client, topics: readonly string[]): string {
  const isHistory = (topic: string) =>
    topics.some((queue) => topic.startsWith(defaultHistoryTopic(queue)));
  const { history = [], others = [] } = Object.groupBy(
    topics,
    (topic) => isHistory(topic) ? "history" : "others",
  );
  return [...history, ...others].map((topic) =>
    `trilog topic delete ${argumentWord(topic)} --bootstrap ${managers.bootstrap.join()}`
  ).join(" && ");
}
