/**
 * This module injects the fault `restore`. The operator backs up the store, every disk is lost a
 * little later, and the backup is restored into a new cluster at the same addresses.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { type SavedStore, StoreRestore, StoreView } from "../../../queue/client/store_backup.ts";
import type { KeyValue } from "../../../queue/protocol/store_format.ts";
import type { Operator } from "../deployment/operator.ts";
import type { LockFault } from "./faults.ts";
import type { Programs } from "./programs.ts";

const RETRY_DELAY_MS = 100;

interface Backup extends SavedStore {
  readonly entries: readonly KeyValue[];
}

export interface RestoreSite {
  readonly operator: Operator;
  readonly programs: Programs;
  /** Wipes all machines and replaces the operator. Returns false if the faults have healed. */
  loseCluster(fault: LockFault<"restore">): boolean;
}

export async function backUpAndRestore(
  site: RestoreSite,
  fault: LockFault<"restore">,
): Promise<void> {
  const backup = await untilDone(site.operator, () => backUp(site.operator));
  await sleep(site.operator.clock, fault.lostAfterMs);
  if (!site.loseCluster(fault)) return;
  const { operator, programs } = site;
  await sleep(operator.clock, fault.forMs);
  const { how } = fault;
  if (how === "programs_first") {
    programs.start();
    // The programs must have time to take locks in the new store, however long faults delay it.
    while (await operator.client.kv.revision().catch(() => null) === null) {
      await sleep(operator.clock, 100);
    }
    await sleep(operator.clock, fault.lostAfterMs);
  }
  const newRestore = () => new StoreRestore(operator.client, `restore-${fault.atMs}`);
  let saved = how === "without_data" ? null : { ...backup, keys: fault.hasKeys ? backup.keys : 0 };
  // The first run ends after one key, as if its process had been killed.
  for (const keys of [1, backup.keys]) {
    await untilDone(operator, async () => {
      const restore = newRestore();
      await restore.begin(saved, keys > 1).catch((thrown) => {
        if (toTrilogError(thrown).code !== "key_exists") throw thrown;
        return restore.begin(saved = { ...backup, keys: 0 }, false);
      });
      await restore.load(backup.entries.slice(0, keys).map((entry) => [entry]), () => {});
      if (keys === backup.keys) await restore.finish(keys, false);
      return true;
    });
  }
  if (how !== "programs_first") programs.start();
}

async function backUp({ client }: Operator): Promise<Backup | null> {
  const view = (await StoreView.create(client))!;
  const entries: KeyValue[] = [];
  const isComplete = await view.copy((page) => entries.push(...page));
  return isComplete ? { revision: view.firstPage.revision, keys: entries.length, entries } : null;
}

/** Repeats a command while it returns null, or fails in a way that faults or a new cluster explain. */
async function untilDone<T>({ clock }: Operator, command: () => Promise<T | null>): Promise<T> {
  for (;;) {
    const result = await command().catch((thrown) => {
      const { retryable, outcomeUnknown, code } = toTrilogError(thrown);
      const lacksStore = code === "unsupported_version" || code === "no_such_topic";
      if (retryable || outcomeUnknown || lacksStore) return null;
      throw thrown;
    });
    if (result !== null) return result;
    await sleep(clock, RETRY_DELAY_MS);
  }
}
