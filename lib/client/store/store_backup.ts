/**
 * This module sends the requests that back up and restore a cluster's key-value store. It uses no
 * files, so the simulator runs it too.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import {
  COORDINATOR_TOPIC,
  createStoreMethod,
  metadataMethod,
  STORE_PARTITION,
} from "../../protocol/mod.ts";
import {
  restoreKeysMethod,
  type RestoreOutcome,
  type RestoreStep,
  type SavedKeys,
  saveKeysMethod,
  type StoreRestoreState,
} from "../../protocol/backups/store_backups.ts";
import type { KeyValue } from "../../protocol/store_format.ts";
import type { Client } from "../client.ts";

const REQUEST_MS = 30_000;
const REQUEST_OPTIONS = { deadlineMs: REQUEST_MS };

/** Returns whether a cluster has created its store. */
export async function hasStore(client: Client, deadlineMs = REQUEST_MS): Promise<boolean> {
  const request = { topics: [COORDINATOR_TOPIC], consistency: "linearizable" } as const;
  const { topics } = await client.managers.request(metadataMethod, request, deadlineMs);
  return topics[0]?.partitions[STORE_PARTITION] !== undefined;
}

/** Resolves once the store has a leader that responds, or at once if there is no store. */
export async function awaitStore(client: Client): Promise<void> {
  // Only a request for the first page would create a view.
  if (await hasStore(client)) await readPage(client, client.newRequestId(), 1);
}

/** The keys of the store as of one revision, which its leader keeps. */
export class StoreView {
  private constructor(
    private readonly client: Client,
    private readonly viewId: string,
    readonly firstPage: SavedKeys,
  ) {}

  /** Creates a view. Returns null if an unfinished restore keeps the store closed. */
  static async create(client: Client, deadlineMs = REQUEST_MS): Promise<StoreView | null> {
    const viewId = client.newRequestId();
    const page = await readPage(client, viewId, 0, deadlineMs);
    return page.state === "closed" ? null : new StoreView(client, viewId, page);
  }

  /** Passes all pages to `add`. Returns false if the view was lost before the last one. */
  async copy(add: (entries: readonly KeyValue[]) => void): Promise<boolean> {
    let page = this.firstPage;
    // A delayed request for the first page may have created a later view with the same id.
    for (let first = 0; page.state === "ok" && page.revision === this.firstPage.revision;) {
      if (page.entries.length > 0) add(page.entries);
      first += page.entries.length;
      if (first >= page.keys) return true;
      page = await readPage(this.client, this.viewId, first);
    }
    return false;
  }
}

function readPage(
  client: Client,
  viewId: string,
  first: number,
  deadlineMs = REQUEST_MS,
): Promise<SavedKeys> {
  const request = { viewId, first };
  return client
    .partitionRequest(COORDINATOR_TOPIC, STORE_PARTITION, saveKeysMethod, request, { deadlineMs });
}

/** The store's revision at the time of a backup, and its number of keys. */
export type SavedStore = Pick<SavedKeys, "revision" | "keys">;

const REFUSALS: Record<NonNullable<RestoreOutcome["refusal"]>, readonly [ErrorCode, string]> = {
  has_keys: [
    "key_exists",
    "it already has keys without a time to live. Delete them, or keep them with --without-keys",
  ],
  other_restore: [
    "key_exists",
    "it belongs to an unfinished restore of another file. Resume that restore, or delete it with " +
    "--abandon",
  ],
  incomplete: ["invalid_argument", "some of the restored keys were deleted meanwhile"],
  full: ["storage_full", "the keys of the backup do not fit beside those that the store has"],
  invalid: ["invalid_argument", "the backup has an invalid key or revision"],
};

/** The store's part in a restore. Call {@link begin}, {@link load} and {@link finish} in order. */
export class StoreRestore {
  /** The state that the store last reported, or null if no keys are being restored. */
  state: StoreRestoreState | null = null;

  constructor(private readonly client: Client, private readonly restoreId: string) {}

  /**
   * Raises the store's revision, and closes the store if keys are to be restored. `saved` is null if
   * the backup has no store.
   */
  async begin(saved: SavedStore | null, isResumed: boolean): Promise<void> {
    const { client, restoreId } = this;
    if (saved !== null) await client.managers.request(createStoreMethod, {}, REQUEST_MS);
    // A store that is created later starts at the current time.
    else if (!await hasStore(client)) return;
    await client.refresh(REQUEST_MS);
    const { revision, keys } = saved ?? { revision: 0, keys: 0 };
    if (keys > 0) this.state = await this.send({ op: "begin", restoreId, revision, isResumed });
    else {
      // An earlier run may have begun to restore the keys.
      await this.abandon(restoreId);
      await this.send({ op: "skip", revision });
    }
  }

  /** Sends the pages that the store lacks, and calls `onPage` after each one. */
  async load(
    pages: Iterable<readonly KeyValue[]>,
    onPage: (entries: readonly KeyValue[]) => void,
  ): Promise<void> {
    if (this.state?.phase !== "loading") return;
    const { restoreId } = this;
    let first = 0;
    for (const entries of pages) {
      if (first + entries.length > this.state!.loaded) {
        this.state = await this.send({ op: "load", restoreId, first, entries });
      }
      first += entries.length;
      onPage(entries);
    }
  }

  /** Opens the store, with `awaitsUsers` as soon as the cluster has users. */
  async finish(keys: number, awaitsUsers: boolean): Promise<void> {
    const { restoreId } = this;
    if (this.state === null || this.state.phase === "done") return;
    this.state = await this.send({ op: "finish", restoreId, keys, awaitsUsers });
  }

  /** Returns the id of the restore that keeps the store closed, or null if there is none. */
  async unfinishedRestore(): Promise<string | null> {
    if (!await hasStore(this.client)) return null;
    // No restore has this id, so the step only returns the state.
    const state = await this.send({ op: "abandon", restoreId: this.client.newRequestId() });
    return state === null || state.phase === "done" ? null : state.restoreId;
  }

  /** Deletes the keys of a restore, unless it has finished, and opens the store. */
  async abandon(restoreId: string): Promise<void> {
    for (;;) {
      const state = await this.send({ op: "abandon", restoreId });
      if (state?.restoreId !== restoreId || state.phase === "done") return;
    }
  }

  private async send(step: RestoreStep): Promise<StoreRestoreState | null> {
    const { refusal, restore } = await this.client.partitionRequest(
      COORDINATOR_TOPIC,
      STORE_PARTITION,
      restoreKeysMethod,
      { step },
      REQUEST_OPTIONS,
    );
    if (refusal === null) return restore;
    const [code, reason] = REFUSALS[refusal];
    throw new TrilogError(code, `Cannot restore the key-value store: ${reason}`);
  }
}
