/** Drains and removes brokers, and evens out their load. */

import { TrilogError } from "../../base/errors.ts";
import {
  clusterStatusMethod,
  drainBrokerMethod,
  rebalanceMethod,
  removeBrokerMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { waitUntilDone } from "../cli/progress_line.ts";
import { printResult, type ResultOutput } from "../cli/terminal.ts";
import { counted } from "../cli/units.ts";
import { type Ask, newRequestId } from "../operations/managers_client.ts";

/** A broker that was just drained deletes its former replicas within this time. */
const DELETING_MS = 15_000;

function printState(output: ResultOutput, broker: string, state: string): Promise<void> {
  return printResult(output, { broker, state }, `${broker} is ${state}`);
}

interface DrainBrokerFlags {
  readonly cancel: boolean;
}

export async function drainBroker(
  { flags, args: { broker }, signal, ...output }: Invocation<
    DrainBrokerFlags,
    Words<"broker">
  >,
  ask: Ask,
): Promise<void> {
  const draining = !flags.cancel;
  await ask(drainBrokerMethod, { requestId: newRequestId(), broker, draining });
  if (draining) {
    const look = async () => {
      const { led, held, draining } = await readBroker(ask, broker);
      if (!draining) throw takenBack(broker);
      const text = `${broker} leads ${counted(led, "partition")} and holds ` +
        counted(held, "replica");
      return { text, done: held === 0 };
    };
    if (!await waitUntilDone(output.terminal, signal, look)) return;
  }
  await printState(output, broker, draining ? "empty" : "in use");
}

export async function removeBroker(
  { args: { broker }, ...output }: Invocation<unknown, Words<"broker">>,
  ask: Ask,
): Promise<void> {
  await ask(removeBrokerMethod, { requestId: newRequestId(), broker }, DELETING_MS);
  await printState(output, broker, "removed");
}

export async function rebalanceBrokers(
  { signal, ...output }: Invocation,
  ask: Ask,
): Promise<void> {
  const look = async () => {
    const { moving, planned } = await ask(rebalanceMethod, null);
    const text = `${counted(moving, "partition")} on the way, ${planned} to come`;
    return { text, done: moving + planned === 0 };
  };
  if (!await waitUntilDone(output.terminal, signal, look)) return;
  const { brokers } = await ask(clusterStatusMethod, { consistency: "linearizable" });
  for (const { id, hosted, led } of brokers) {
    const line = `${id} holds ${counted(hosted, "replica")} and leads ${led}`;
    await printResult(output, { broker: id, hosted, led }, line);
  }
}

/** Not `cancelled`, which is what Ctrl-C leads to. */
function takenBack(broker: string): TrilogError {
  const state = "another command has cancelled it";
  return new TrilogError("superseded", `Cannot wait for the drain of broker ${broker}: ${state}`);
}

async function readBroker(ask: Ask, id: string) {
  const { brokers } = await ask(clusterStatusMethod, { consistency: "linearizable" });
  const broker = brokers.find((broker) => broker.id === id);
  if (broker !== undefined) return broker;
  throw new TrilogError("no_such_broker", `Cannot drain broker ${id}: it was removed`);
}
