/** This module serves the methods that back up and restore the key-value store on a broker. */

import type { Call } from "../consensus/net/rpc.ts";
import { type Access, CLUSTER } from "../protocol/access/access.ts";
import type { Broker } from "../broker/broker.ts";
import type { PartitionRequest } from "../client/connection/access.ts";
import { serve } from "../protocol/calls.ts";
import { restoreKeysMethod, saveKeysMethod } from "../protocol/backups/store_backups.ts";
import type { StorePartition } from "./store_partition.ts";
import { NO_VIEW } from "./store_views.ts";

export function serveStoreBackups(
  { access, process: { rpc } }: Broker,
  storeOf: (request: PartitionRequest) => StorePartition,
): void {
  serve(rpc, saveKeysMethod, async (request, { principal }: Call) => {
    access.authorize(principal, "admin", CLUSTER);
    const store = storeOf(request);
    await store.awaitCurrentState();
    if (!await tryToOpen(store, access)) return { ...NO_VIEW, state: "closed" as const };
    return store.savedKeys(request.viewId, request.first);
  });
  serve(rpc, restoreKeysMethod, async (request, { principal }: Call) => {
    access.authorize(principal, "admin", CLUSTER);
    const store = storeOf(request);
    await tryToOpen(store, access);
    return await store.runRestoreStep(request.step);
  });
}

/**
 * Opens a store that only waits for the restored users, and returns whether the store is open. Anyone
 * could read the keys before those users exist, and afterwards a restore that has not logged in is
 * locked out, so the leader takes this step itself.
 */
export async function tryToOpen(store: StorePartition, access: Access): Promise<boolean> {
  const restore = store.machine.unfinishedRestore;
  if (restore?.phase === "awaiting_users" && access.ready && access.required) {
    const { restoreId, loaded: keys } = restore;
    await store.runRestoreStep({ op: "finish", restoreId, keys, awaitsUsers: false });
  }
  return !store.isClosed;
}
