/** How the commands that are clients of the queue connect. */

import { unlessAborted } from "../../base/abort.ts";
import type { Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";
import { every } from "../../base/periodic.ts";
import { systemClock } from "../../base/system_clock.ts";
import { Client } from "../../queue/client/client.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { printError, type Terminal } from "../cli/terminal.ts";
import { clientAccess } from "../credentials/caller.ts";

/** After this long without an answer a patient command says what it waits for. */
const NOTICE_MS = 2_000;

/** How a command waits for a cluster that is not there yet. */
export interface Patience {
  /** Longest wait for the first answer; 5 s where it is not given. */
  readonly connectMs?: number;
  /** Where the waiting is printed; null: nowhere. */
  readonly terminal?: Terminal | null;
  /** Ends the waiting: Ctrl-C of a command that goes on after it once it is connected. */
  readonly signal?: AbortSignal;
}

/** Connects, runs, and closes whatever happens. Rejects with `cancelled` after the signal. */
export async function withClient<T>(
  flags: QueueFlags,
  run: (client: Client) => Promise<T>,
  { connectMs, terminal = null, signal }: Patience = {},
): Promise<T> {
  const options = { bootstrap: flags.bootstrap, ...clientAccess(flags), name: "trilog" };
  const notice = terminal && systemClock.after(NOTICE_MS, () => {
    printError(terminal, `waiting for the managers at ${listed(flags.bootstrap)}`);
  });
  const connecting = Client.connect(options, connectMs);
  const connected = signal === undefined ? connecting : unlessAborted(connecting, signal);
  const client = await connected.finally(() => notice?.cancel());
  if (client === null) {
    connecting.then((late) => late.close(), () => {});
    throw new TrilogError("cancelled", "Cannot connect: interrupted");
  }
  try {
    return await run(client);
  } finally {
    client.close();
  }
}

/** Prints once for each outage why the cluster is unusable, so that waiting does not look idle. */
export function reportTrouble(client: Client, terminal: Terminal): Timer {
  let checks = 0;
  return every(client.clock, NOTICE_MS, () => {
    const { trouble } = client;
    checks = trouble === null ? 0 : checks + 1;
    // An election is over before the second check.
    if (checks === 2) printError(terminal, `waiting: ${trouble}`);
  });
}
