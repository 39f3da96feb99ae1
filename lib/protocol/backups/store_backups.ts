/**
 * PURE. This module declares the methods that back up and restore a cluster's key-value store.
 * `lib/cli/backup/DESIGN.md` describes the protocol.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { Form, type Variant, Variants } from "../../base/encoding/variants.ts";
import { method, partitionFields, readMethod, type ResponseOf } from "../method.ts";
import { keyValue } from "../store_format.ts";
import { fencedBy } from "../../base/requests/effects.ts";

/** The limits of one page of keys. A larger key and value get a page of their own. */
export const KEY_PAGE = { keys: 2_000, bytes: 512 * 1024 } as const;

/**
 * Returns one page of a point-in-time view of the store. The request for the first page creates the
 * view, which exists only in the leader's memory.
 */
export const saveKeysMethod = readMethod(
  "store.save_keys",
  {
    ...partitionFields,
    viewId: t.token,
    /** The number of keys in the earlier pages. */
    first: t.whole,
  },
  {
    /** The state is `lost` if the leader lacks the view, and `closed` during a restore. */
    state: t.word("ok", "lost", "closed"),
    /** The revision of the view, and its number of keys. */
    revision: t.whole,
    keys: t.whole,
    entries: t.list(keyValue),
  },
);
export type SavedKeys = ResponseOf<typeof saveKeysMethod>;

const restoreId = t.token;

/** The steps of a restore, which are stored in the log. Each one is idempotent. */
export const restoreSteps = new Variants("op", {
  /** Raises the revision above the current time and above `revision`, that of the backup. */
  skip: new Form(1, { revision: t.whole }),
  /** Closes the store to clients and skips. `isResumed` means that an earlier run has begun. */
  begin: new Form(2, { restoreId, revision: t.whole, isResumed: t.flag }),
  /** Adds a page of keys. `first` is the number of keys in the earlier pages. */
  load: new Form(3, { restoreId, first: t.whole, entries: t.list(keyValue) }),
  /** Opens the store. With `awaitsUsers`, it stays closed until the cluster has users. */
  finish: new Form(4, { restoreId, keys: t.whole, awaitsUsers: t.flag }),
  /** Deletes some of the loaded keys, and opens the store once none is left. */
  abandon: new Form(5, { restoreId }),
});
export type RestoreStep = Variant<typeof restoreSteps>;

/** The state of a store's latest restore. The store is closed unless the phase is `done`. */
export const storeRestore = t.record({
  restoreId,
  phase: t.word("loading", "awaiting_users", "done"),
  /** The store's revision when the restore began. Loaded keys that expire have higher revisions. */
  revision: t.whole,
  /** The number of keys of the backup that have been processed. */
  loaded: t.whole,
  /** How many of them had expired, or were already in the store. */
  omitted: t.whole,
});
export type StoreRestoreState = Readonly<t.Decoded<typeof storeRestore>>;

export const restoreOutcome = t.record({
  /** The reason why the step was refused, or null if it was not. */
  refusal: t.nullable(t.word("has_keys", "other_restore", "incomplete", "full", "invalid")),
  restore: t.nullable(storeRestore),
});
export type RestoreOutcome = t.Decoded<typeof restoreOutcome>;

const restoreStep: t.Codec<RestoreStep> = {
  encode: (step) => restoreSteps.encode(step),
  decode(packed) {
    const step = restoreSteps.decode(packed);
    if (step !== null) return step;
    throw new TrilogError("malformed", "Cannot restore the key-value store: the step is invalid");
  },
};

export const restoreKeysMethod = method(
  "store.restore_keys",
  fencedBy("the id of the restore"),
  { ...partitionFields, step: restoreStep },
  restoreOutcome,
);
