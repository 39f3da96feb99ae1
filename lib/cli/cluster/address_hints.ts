/**
 * This module detects a server that is behind a port mapping, and prints the flag that the server
 * needs. trilog's commands work without that flag, but a Kafka client connects to the address that
 * the server advertises, and fails without a useful error.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { Clock } from "../../base/time/clock.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { printable } from "../../base/text/visible.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Invocation } from "../../terminal/command.ts";
import { printError } from "../../terminal/terminal.ts";

const CONNECT_TIMEOUT_MS = 1_000;

type Connections = Pick<RpcClient, "connect" | "serverAt">;

/** Prints the hints after the cluster status. With `--json`, they go to standard error. */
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

/**
 * Returns one hint for each connected server in `bootstrap` that Kafka clients on this machine
 * cannot use.
 */
export async function addressHints(
  connections: Connections,
  bootstrap: readonly string[],
  clock: Clock,
): Promise<string[]> {
  const hints = await Promise.all(bootstrap.map(async (bootstrapAddress) => {
    const server = connections.serverAt(bootstrapAddress);
    const { kafka = null, isOutside = false } = server?.addresses ?? {};
    if (server === null || kafka === null || kafka === bootstrapAddress) return [];
    // The advertised address may be another name for the same machine, so the client tries that
    // address before it gives a hint.
    await resolvesWithin(
      clock,
      CONNECT_TIMEOUT_MS,
      connections.connect(kafka).catch(ignoreBecause("the hint below reports it")),
    );
    if (connections.serverAt(kafka)?.replicaId === server.replicaId) return [];
    const remedy = isOutside
      ? `--public ${bootstrapAddress}`
      : `--public ${bootstrapAddress} --public-listen HOST:PORT, and map ${bootstrapAddress} to that second port`;
    return [
      `Kafka clients cannot use ${server.name} from this machine: the server is reached at ` +
      `${bootstrapAddress}, but announces ${kafka}. Start it with ${remedy}`,
    ];
  }));
  return hints.flat();
}
