/** Drains and removes brokers, and evens out their load. */

import { TrilogError } from "../../base/errors.ts";
import {
  drainBrokerMethod,
  rebalanceMethod,
  removeBrokerMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { waitUntilDone } from "../cli/progress.ts";
import { printResult, type ResultOutput } from "../cli/terminal.ts";
import { counted } from "../cli/units.ts";
import { type Ask, newRequestId, presentStatus } from "../operations/managers_client.ts";

/** A broker that was just drained deletes its former replicas within this time. */
const DELETING_MS = 15_000;

function printState(output: ResultOutput, broker: string, state: string): Promise<void> {
  return printResult(output, { broker, state }, `${broker} is ${state}`);
}

export async function drainBroker(
  { flags, args: { broker }, ...output }: Invocation<{ readonly cancel: boolean }, Words<"broker">>,
  ask: Ask,
): Promise<void> {
  const draining = !flags.cancel;
  await ask(drainBrokerMethod, { requestId: newRequestId(), broker, draining });
  if (!draining) return await printState(output, broker, "in use");
  const look = async () => {
    const found = (await presentStatus(ask)).brokers.find(({ id }) => id === broker);
    if (found === undefined) {
      throw new TrilogError("no_such_broker", `Cannot drain broker ${broker}: it was removed`);
    }
    if (!found.draining) {
      const state = "another command has cancelled it";
      // Not `cancelled`, which is what Ctrl-C leads to.
      throw new TrilogError(
        "superseded",
        `Cannot wait for the drain of broker ${broker}: ${state}`,
      );
    }
    const holds = counted(found.held, "replica");
    const text = `${broker} leads ${counted(found.led, "partition")} and holds ${holds}`;
    return { text, done: found.held === 0 };
  };
  if (await waitUntilDone(output, look)) await printState(output, broker, "empty");
}

export async function removeBroker(
  { args: { broker }, ...output }: Invocation<unknown, Words<"broker">>,
  ask: Ask,
): Promise<void> {
  await ask(removeBrokerMethod, { requestId: newRequestId(), broker }, DELETING_MS);
  await printState(output, broker, "removed");
}

export async function rebalanceBrokers(output: Invocation, ask: Ask): Promise<void> {
  const look = async () => {
    const { moving, planned } = await ask(rebalanceMethod, null);
    const text = `${counted(moving, "partition")} on the way, ${planned} to come`;
    return { text, done: moving + planned === 0 };
  };
  if (!await waitUntilDone(output, look)) return;
  const { brokers } = await presentStatus(ask);
  for (const { id, hosted, led } of brokers) {
    const line = `${id} holds ${counted(hosted, "replica")} and leads ${led}`;
    await printResult(output, { broker: id, hosted, led }, line);
  }
}
