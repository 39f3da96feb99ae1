/**
 * This module starts Kafka, trilog, and a second trilog that is restored from a backup of the first.
 * It fills them with the same partitions.
 */

import type { Admin } from "../../../support/packages.ts";
import { eventually, type Harness } from "../../../../tools/harness/harness.ts";
import { startKafka, startTrilog } from "../differential/servers.ts";
import { kafkaOf } from "../kafkajs_client.ts";
import { COMPACTED, TOPICS, Writer, type WrittenMessage } from "./partitions.ts";

export type Isolation = "read_committed" | "read_uncommitted";
export type SystemName = "kafka" | "trilog" | "restored";

/** The retries allow for a coordinator that is still starting on a busy machine. */
const RETRY = { retries: 60, initialRetryTime: 50, maxRetryTime: 1_000 };
/** Kafka compacts soon, and does not fence its only broker on a busy machine. */
const KAFKA_SETTINGS = ["log.cleaner.backoff.ms=1000", "broker.session.timeout.ms=300000"];
/** The time after which a server or a client counts as stalled. It allows for a busy machine. */
export const STALL_MS = 180_000;

export class System {
  readonly writer: Writer;
  readonly admin: Admin;
  /** The end offsets by `TOPIC PARTITION`, before anything is appended behind the transactions. */
  readonly endOffsets = new Map<string, number>();

  private constructor(readonly name: SystemName, readonly address: string) {
    const kafka = kafkaOf(address, { retry: RETRY, requestTimeout: STALL_MS });
    this.admin = kafka.admin();
    this.writer = new Writer(kafka, this.admin);
  }

  static async start(harness: Harness, name: SystemName): Promise<System> {
    const starting = name === "kafka" ? startKafka(harness, KAFKA_SETTINGS) : startTrilog(harness);
    const system = new System(name, await starting);
    harness.defer(() => system.admin.disconnect());
    await system.admin.connect();
    // The first request about a group starts the coordinator, for which clients would back off.
    await system.lagOf("first");
    return system;
  }

  /** Returns whether a consumer must receive a message, must not, or may. */
  expects({ topic, fate }: WrittenMessage, isolation: Isolation): "always" | "never" | "maybe" {
    if (fate === "committed") return "always";
    if (fate === "superseded" || isolation === "read_committed") return "never";
    // Kafka does not compact its active segment. A backup omits aborted messages.
    if (topic === COMPACTED) return this.name === "kafka" ? "maybe" : "never";
    return this.name === "restored" ? "never" : "always";
  }

  /** Returns a group's lag by `TOPIC PARTITION`. Without a commit, a whole partition is lag. */
  async lagOf(groupId: string): Promise<Map<string, number>> {
    const lag = new Map(this.endOffsets);
    const offsets = await eventually("the offsets", () => this.admin.fetchOffsets({ groupId }));
    for (const { topic, partitions } of offsets) {
      for (const { partition, offset } of partitions) {
        const name = `${topic} ${partition}`;
        lag.set(name, this.endOffsets.get(name)! - Math.max(Number(offset), 0));
      }
    }
    return lag;
  }

  async recordEndOffsets(): Promise<void> {
    for (const topic of TOPICS) {
      for (const { partition, high } of await this.admin.fetchTopicOffsets(topic)) {
        this.endOffsets.set(`${topic} ${partition}`, Number(high));
      }
    }
  }
}

async function filledKafka(harness: Harness): Promise<System> {
  const kafka = await System.start(harness, "kafka");
  await kafka.writer.writeTransactions();
  await kafka.writer.startCompaction();
  await eventually("Kafka's compaction", async () => {
    const oldest = await kafka.admin.fetchTopicOffsetsByTimestamp(COMPACTED, 1);
    return oldest.every(({ offset }) => Number(offset) > 0);
  }, STALL_MS);
  await kafka.recordEndOffsets();
  return kafka;
}

async function filledTrilogs(harness: Harness): Promise<System[]> {
  const [trilog, restored] = await Promise.all([
    System.start(harness, "trilog"),
    System.start(harness, "restored"),
  ]);
  const run = ({ address }: System, ...words: string[]) =>
    harness.runOk([...words, "--bootstrap", address]);
  await trilog.writer.writeTransactions();
  await trilog.writer.startCompaction();
  await trilog.recordEndOffsets();
  const ends = [...trilog.endOffsets].filter(([name]) => name.startsWith(COMPACTED))
    .map(([name, end]) => `partition ${name.split(" ")[1]} was compacted up to offset ${end}\\b`);
  await eventually("trilog's compaction", async () => {
    const description = await run(trilog, "topic", "describe", COMPACTED);
    return ends.every((end) => new RegExp(end).test(description));
  }, STALL_MS);
  const backup = harness.temporaryPath("backup");
  await run(trilog, "cluster", "backup", backup);
  await run(restored, "cluster", "restore", backup, "--rehearsal");
  for (const [place, message] of trilog.writer.written) restored.writer.written.set(place, message);
  await restored.recordEndOffsets();
  return [trilog, restored];
}

/** Returns the three systems, with Kafka first. */
export async function startSystems(harness: Harness): Promise<System[]> {
  return (await Promise.all([filledKafka(harness), filledTrilogs(harness)])).flat();
}
