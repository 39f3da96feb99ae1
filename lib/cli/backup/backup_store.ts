/** This module writes the key-value store into a backup, and reads its keys back for a restore. */

import { TrilogError } from "../../base/errors.ts";
import { STORE_LEVEL } from "../../base/levels.ts";
import { counted } from "../../base/units.ts";
import { hasStore, StoreView } from "../../queue/client/store_backup.ts";
import type { KeyValue } from "../../queue/protocol/store_format.ts";
import { type BackupWriter, readBackup } from "./backup_file.ts";
import type { BackupContext } from "./backup_source.ts";

/** The number of views that a backup tries to copy. A view is lost when the leader changes. */
const ATTEMPTS = 5;

/**
 * Returns a view of the store of a cluster at feature level 3, or null if the backup omits the
 * store. `formatLevel` is the feature level for which the file is written.
 */
export async function viewOfStore(
  { client, warn }: BackupContext,
  formatLevel: number,
): Promise<StoreView | null> {
  if (!await hasStore(client)) return null;
  const view = await StoreView.create(client);
  if (view === null) warn("the key-value store is omitted because its restore has not finished");
  if (view === null || formatLevel >= STORE_LEVEL) return view;
  const { keys } = view.firstPage;
  if (keys > 0) warn(`the backup omits ${counted(keys, "key")}, because keys need feature level 3`);
  return null;
}

/** Writes the `store` part and the `keys` parts. If the view is lost, it starts again with a new one. */
export async function writeStore(
  { client, progress }: BackupContext,
  writer: BackupWriter,
  firstView: StoreView,
): Promise<void> {
  const start = writer.position;
  let view: StoreView | null = firstView;
  for (let attempt = 1; view !== null; attempt += 1) {
    const { revision, keys } = view.firstPage;
    writer.add({ kind: "store", revision, keys });
    const isComplete = await view.copy((entries) => {
      writer.add({ kind: "keys", entries });
      progress.add(0, sizeOfKeys(entries));
    });
    if (isComplete) return;
    writer.truncate(start);
    view = attempt < ATTEMPTS ? await StoreView.create(client) : null;
  }
  const reason = "leader changes, other backups or a restore kept interrupting the copy. Try again";
  throw new TrilogError("unavailable", `Cannot back up the key-value store: ${reason}`);
}

/** Yields the pages of keys in a file. */
export function* pagesOfKeys(file: string): Generator<readonly KeyValue[], void, undefined> {
  let hasSeenKeys = false;
  for (const part of readBackup(file)) {
    if (part.kind === "keys") yield part.entries;
    else if (hasSeenKeys) return;
    hasSeenKeys = part.kind === "keys";
  }
}

export function sizeOfKeys(entries: readonly KeyValue[]): number {
  return entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}
