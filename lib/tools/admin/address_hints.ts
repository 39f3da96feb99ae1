/**
 * Tells the operator which flag a server behind a port mapping lacks. This command works there without
 * one, but a Kafka client follows the address that the server announces, and fails without a reason.
 */

import type { Clock } from "../../base/clock.ts";
import { resolvesWithin } from "../../base/retry.ts";
import { systemClock } from "../../base/system_clock.ts";
import { printable } from "../../base/visible.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Invocation } from "../cli/command.ts";
import { printError } from "../cli/terminal.ts";

const DIAL_MS = 1_000;

type Connections = Pick<RpcClient, "connect" | "serverAt">;

/** Prints the hints below a status. With `--json` they go to standard error. */
export async function printAddressHints(
  { flags, json, terminal, signal }: Invocation<{ readonly bootstrap: readonly string[] }>,
  connections: Connections,
): Promise<void> {
  if (signal.aborted) return;
  for (const hint of await addressHints(connections, flags.bootstrap, systemClock)) {
    if (json) printError(terminal, hint);
    else await terminal.print(`\n${printable(hint)}`);
  }
}

/** One hint for each connected server of `bootstrap` that Kafka clients on this machine cannot use. */
export async function addressHints(
  connections: Connections,
  bootstrap: readonly string[],
  clock: Clock,
): Promise<string[]> {
  const hints = await Promise.all(bootstrap.map(async (dialled) => {
    const server = connections.serverAt(dialled);
    const { kafka = null, isOutside = false } = server?.addresses ?? {};
    if (server === null || kafka === null || kafka === dialled) return [];
    // Another name of the same machine is no fault, so the announced address is tried.
    await resolvesWithin(clock, DIAL_MS, connections.connect(kafka).catch(() => {}));
    if (connections.serverAt(kafka)?.replicaId === server.replicaId) return [];
    const remedy = isOutside
      ? `--public ${dialled}`
      : `--public ${dialled} --public-listen HOST:PORT, and map ${dialled} to that second port`;
    return [
      `Kafka clients cannot use ${server.name} from here: it is reached at ${dialled}, ` +
      `but announces ${kafka}. Start it with ${remedy}`,
    ];
  }));
  return hints.flat();
}
