/** MACHINE. This module applies the steps that restore a cluster's store from a backup. */

import { type RestoreOutcome, type RestoreStep } from "../../protocol/backups/store_backups.ts";
import { MAX_SKIPPED_REVISION } from "../../protocol/store_format.ts";
import { revisionAfterLoss } from "./commands/skip.ts";
import { validationRefusal } from "./refusals.ts";
import type { Store } from "./store.ts";
import { keyOf } from "./stored_bytes.ts";

type Refusal = RestoreOutcome["refusal"];
type StepOf<Op> = Extract<RestoreStep, { readonly op: Op }>;

/** The number of keys that one `abandon` step deletes, so that it does not block the broker. */
const ABANDONED_KEYS = 5_000;

/** Applies a step. `timeMs` is the timestamp of its log entry. */
export function applyRestoreStep(store: Store, step: RestoreStep, timeMs: number): Refusal {
  if (step.op === "skip") return skipPast(store, step.revision, timeMs);
  if (step.op === "begin") return begin(store, step, timeMs);
  const { restore } = store;
  if (restore?.restoreId !== step.restoreId) return step.op === "abandon" ? null : "incomplete";
  if (restore.phase === "done") return null;
  switch (step.op) {
    case "load":
      return restore.phase === "loading" ? load(store, step, timeMs) : null;
    case "finish":
      if (restore.loaded !== step.keys) return "incomplete";
      store.restore = { ...restore, phase: step.awaitsUsers ? "awaiting_users" : "done" };
      return null;
    case "abandon":
      return abandon(store);
  }
}

function skipPast(store: Store, backupRevision: number, timeMs: number): Refusal {
  const revision = revisionAfterLoss(backupRevision, timeMs);
  if (revision > MAX_SKIPPED_REVISION) return "invalid";
  store.skipTo(revision);
  return null;
}

function begin(store: Store, step: StepOf<"begin">, timeMs: number): Refusal {
  const { restoreId } = step;
  const isSame = store.restore?.restoreId === restoreId;
  if (store.isClosed) return isSame ? null : "other_restore";
  // Clients may have changed the restored keys, so loading them again would undo their deletions.
  if (isSame && (step.isResumed || store.hasPermanentKeys)) return null;
  if (store.hasPermanentKeys) return "has_keys";
  const refusal = skipPast(store, step.revision, timeMs);
  if (refusal !== null) return refusal;
  store.restore = { restoreId, phase: "loading", revision: store.revision, loaded: 0, omitted: 0 };
  return null;
}

function load(store: Store, { first, entries }: StepOf<"load">, timeMs: number): Refusal {
  const restore = { ...store.restore! };
  if (first > restore.loaded) return "incomplete";
  store.restore = restore;
  for (const { key, value, revision, expiresAtMs } of entries.slice(restore.loaded - first)) {
    const isValid = validationRefusal(key, value.length, null) === null &&
      revision > 0 && revision < restore.revision;
    if (!isValid) return "invalid";
    const name = keyOf(key);
    if ((expiresAtMs ?? Infinity) <= timeMs || store.entries.get(name) !== undefined) {
      restore.omitted += 1;
    } else if (!store.hasRoomFor(name, value)) return "full";
    else if (expiresAtMs === null) store.loadEntries([[key, value, revision, null]]);
    // The key may be a lock that passed to another holder after the backup, so it gets a new revision.
    else store.set(name, value, expiresAtMs);
    restore.loaded += 1;
  }
  return null;
}

/** The store had no permanent keys when the restore began, so all of them are the restore's. */
function abandon(store: Store): null {
  const restore = store.restore!;
  const keys: string[] = [];
  for (const [key, { expiry, revision }] of store.entries.from("", "")) {
    if (expiry !== null && revision <= restore.revision) continue;
    if (keys.push(key) === ABANDONED_KEYS) break;
  }
  for (const key of keys) store.delete(key, "delete");
  const isFinished = keys.length < ABANDONED_KEYS;
  store.restore = isFinished ? null : { ...restore, phase: "loading", loaded: 0, omitted: 0 };
  return null;
}
