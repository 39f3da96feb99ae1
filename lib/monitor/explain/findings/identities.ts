/**
 * PURE. This module tells a member of the cluster from another process at its address. A supervisor
 * starts a server again even if its disk is empty, and that server responds under a new identity.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import type { ManagerStatus } from "../../../protocol/mod.ts";
import type { Contact, Evidence, ServerKind } from "../evidence.ts";

export function identitiesIn(
  families: readonly MetricFamily[],
): NonNullable<Contact["identities"]> {
  const samples = families.find(({ name }) => name === "trilog_identity_info")?.samples ?? [];
  return Object.fromEntries(
    samples.map(({ labels }) => [labelOf(labels, "kind"), labelOf(labels, "replica")]),
  );
}

/** Returns whether the process at a member's address has an identity that the cluster does not know. */
export function hasLostData(
  kind: ServerKind,
  { id, replicaId }: { readonly id: string; readonly replicaId: string },
  { status, contacts }: Pick<Evidence, "status" | "contacts">,
): boolean {
  const reported = contacts.get(id)?.identities?.[kind];
  if (reported === undefined || reported === replicaId) return false;
  // Servers that have exchanged their addresses have lost nothing.
  return ![...status.managers, ...status.brokers].some((other) => other.replicaId === reported);
}

/** Returns the member with another name that is registered at a manager's address and responds there. */
export function occupantOf(
  { id, address }: ManagerStatus,
  { status, contacts }: Pick<Evidence, "status" | "contacts">,
): ManagerStatus | undefined {
  const reported = contacts.get(id)?.identities?.manager;
  return status.managers.find((other) =>
    other.id !== id && other.address === address && other.replicaId === reported
  );
}
