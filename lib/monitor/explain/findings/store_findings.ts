/** PURE. This module describes the key-value store of a cluster, and warns before it is full. */

import { limits } from "../../../base/limits.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import { counted, roundedSize } from "../../../base/text/units.ts";
import { isStorePartition } from "../../../protocol/mod.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import { clientCommand } from "../remedies/commands.ts";
import type { Evidence, Finding, StoreUsage } from "../evidence.ts";

export const STORE_NAME = "The key-value store";
/** The subject of findings about the store, which `trilog explain` also accepts. */
export const STORE_SUBJECT = "store";

/** Returns the usage in a server's metrics, or null if the server does not lead the store. */
export function storeUsageIn(families: readonly MetricFamily[]): StoreUsage | null {
  const [keys, sizeBytes, limitBytes] = ["keys", "bytes", "limit_bytes"].map((suffix) =>
    families.find(({ name }) => name === `trilog_store_${suffix}`)?.samples[0]?.value
  );
  if (keys === undefined || sizeBytes === undefined || limitBytes === undefined) return null;
  return { keys, sizeBytes, limitBytes };
}

/** Returns the usage that the store's leader has reported, or null if it has reported none. */
export function storeUsageOf(
  { status, contacts }: Pick<Evidence, "status" | "contacts">,
): (StoreUsage & { readonly server: string }) | null {
  const { leader } = status.partitions.find(isStorePartition) ?? {};
  const server = status.brokers.find(({ replicaId }) => replicaId === leader)?.id ?? "";
  const usage = contacts.get(server)?.store;
  return usage ? { ...usage, server } : null;
}

export function usageText({ keys, sizeBytes, limitBytes }: StoreUsage): string {
  return `${counted(keys, "key")} in ${roundedSize(sizeBytes)} of ${roundedSize(limitBytes)}`;
}

/** Reports a store that is full or nearly full. */
export function explainStore(evidence: Evidence): Finding[] {
  const usage = storeUsageOf(evidence);
  if (usage === null || usage.sizeBytes < FINDINGS.store_nearly_full.threshold * usage.limitBytes) {
    return [];
  }
  const isFull = usage.limitBytes - usage.sizeBytes < limits.keyBytes + limits.valueBytes;
  return [{
    ...codeAndLevel(isFull ? "store_full" : "store_nearly_full"),
    subject: STORE_SUBJECT,
    text: `${STORE_NAME} is ${isFull ? "full" : "nearly full"}: it has ${usageText(usage)}. ` +
      "It refuses a new key or lock that does not fit",
    fact: `${usage.server} reported this in its metrics`,
    ageMs: evidence.contacts.get(usage.server)!.ageMs,
    advice: "Delete keys that are no longer needed, or give them a time to live. To list them",
    command: `${clientCommand(evidence.status, "kv")} -- list PREFIX`,
  }];
}
