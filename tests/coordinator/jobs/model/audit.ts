/** This module reads what every view displays about the jobs of a run. */

import { textOf } from "../../../../lib/base/encoding/bytes.ts";
import { readAll } from "../../../../lib/verify/sim/deployment/clients.ts";
import { type Driver, nameIn } from "./drivers/driver.ts";
import type { JobCluster } from "./job_cluster.ts";
import type { Audit, Counts, DeadLetter, ListedJob } from "./model/history.ts";

export interface AuditOptions {
  readonly cluster: JobCluster;
  readonly drivers: Readonly<Record<string, Driver>>;
  readonly hasDeadLetters: boolean;
  /** The number of partitions whose retained bytes are measured. */
  readonly measuredPartitions: number;
}

export async function readAudit(options: AuditOptions): Promise<Audit> {
  const { cluster, drivers, hasDeadLetters, measuredPartitions } = options;
  const fromMs = cluster.nowMs;
  const lists = new Map<string, ListedJob[]>();
  const counts = new Map<string, Counts>();
  for (const [name, driver] of Object.entries(drivers)) {
    const list = await driver.operator?.list();
    if (list !== undefined) lists.set(name, list);
    for (const view of Object.entries(await driver.counts())) counts.set(...view);
  }
  const letters = hasDeadLetters ? await readDeadLetters(cluster) : [];
  const retainedBytes = await readRetainedBytes(cluster, measuredPartitions);
  return { fromMs, toMs: cluster.nowMs, lists, counts, letters, retainedBytes };
}

async function readDeadLetters(cluster: JobCluster): Promise<DeadLetter[]> {
  const letters: DeadLetter[] = [];
  await readAll(cluster.program, cluster.names.deadLetters, 0, ({ value, headers }) => {
    const header = (name: string) => headers.find(({ key }) => key === `trilog-${name}`)?.value;
    const source = ["topic", "partition", "offset"].map((part) => textOf(header(`dead-${part}`)!));
    const hasExpiry = header("expires") !== undefined;
    letters.push({
      name: nameIn(value),
      bytes: value!.length,
      source: source.join("/"),
      hasExpiry,
    });
    return "";
  });
  return letters;
}

async function readRetainedBytes(cluster: JobCluster, partitions: number): Promise<number[]> {
  const sizes = Array.from({ length: partitions }, () => 0);
  for (const partition of sizes.keys()) {
    await readAll(cluster.program, cluster.names.topic, partition, ({ value }) => {
      sizes[partition] += value!.length;
      return "";
    });
  }
  return sizes;
}
