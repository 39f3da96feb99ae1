/**
 * This module has every client read the same partitions from Kafka, from trilog and from a restored
 * backup, at both isolation levels. The partitions have gaps, which are offsets that hold no message
 * for the consumer because of an abort or of compaction.
 */

import type { Harness } from "../../../../tools/harness/harness.ts";
import { findProgram } from "../../../../tools/harness/programs.ts";
import { markdownTable } from "../../../../tools/harness/readme_table.ts";
import { type Client, CLIENTS, titleOf } from "./clients.ts";
import { startSystems } from "./systems.ts";
import { type Consumer, ISOLATIONS, Trial } from "./trial.ts";

export interface Comparison {
  readonly table: string;
  readonly faults: readonly string[];
  /** The clients that cannot be installed on this machine. */
  readonly skipped: readonly Client[];
}

/** Returns whether Kafka can run here, and prints the name of each program that is missing. */
export function canRunKafka(): boolean {
  return [findProgram("java"), findProgram("mvn")].every((path) => path !== null);
}

export async function compareClients(
  harness: Harness,
  clients: readonly Client[] = CLIENTS,
): Promise<Comparison> {
  const commands = new Map<Client, readonly string[]>();
  for (const client of clients) {
    const command = await client.command();
    if (command !== null) commands.set(client, command);
  }
  const systems = await startSystems(harness);
  const trials: Trial[] = [];
  await inTurns([...commands], async ([client, command]) => {
    const trial = new Trial(harness, client, command, systems);
    trials.push(trial);
    await trial.readTransactions();
  });
  // Only a later message shows that a consumer has got past a gap at the end of a partition.
  await Promise.all(systems.map(({ writer }) => writer.append()));
  await inTurns(trials, (trial) => trial.readAppended());
  const titles = ["client", "isolation level", "trilog", "restored backup", "Kafka 4.4"];
  return {
    table: markdownTable(titles, trials.flatMap(rowsOf)),
    faults: trials.flatMap((trial) => trial.faults()),
    skipped: clients.filter((client) => !commands.has(client)),
  };
}

/** Runs two steps at a time. With more active clients, the servers would starve on a busy machine. */
async function inTurns<Item>(
  items: readonly Item[],
  step: (item: Item) => Promise<void>,
): Promise<void> {
  const waiting = [...items];
  const work = async () => {
    while (waiting.length > 0) await step(waiting.shift()!);
  };
  await Promise.all([work(), work()]);
}

function rowsOf(trial: Trial): string[][] {
  return ISOLATIONS.map((level) => {
    const [kafka, ...trilogs] = trial.consumers.filter(({ isolation }) => isolation === level)
      .map((consumer) => cellOf(trial, consumer));
    return [titleOf(trial.client), `\`${level}\``, ...trilogs, kafka];
  });
}

function cellOf(trial: Trial, consumer: Consumer): string {
  const kinds = Object.entries(trial.deviationsOf(consumer))
    .filter(([, places]) => places.length > 0).map(([kind]) => kind);
  const lag = [...consumer.lag.values()].some((lag) => lag > 0) ? "lag remains" : "lag 0";
  return `${kinds.join(", ") || "correct"}; ${lag}`;
}
