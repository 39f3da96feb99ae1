/**
 * This module declares the query `outline`, with which the dashboard browses keys. Its response is
 * small however large the values are, and however many keys a folder has.
 */

import type { FieldsOf } from "../../../base/encoding/variants.ts";
import { type OutlineItem, queryForms, responseForms } from "../../../protocol/store_format.ts";
import type { Store } from "../store.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";

type OutlineQuery = FieldsOf<typeof queryForms.outline.fields>;

const MAX_ITEMS = 100;
const PREVIEW_BYTES = 256;
/** A character that sorts after every byte of a key. */
const AFTER_ALL_BYTES = "\u0100";

export const outline = {
  kind: "question",
  form: queryForms.outline,
  apply(store: Store, query: OutlineQuery) {
    const items: OutlineItem[] = [];
    for (const item of itemsOf(store, query)) {
      if (items.length === Math.min(query.limit, MAX_ITEMS)) {
        return responseForms.outline.encode({ items, more: true });
      }
      items.push(item);
    }
    return responseForms.outline.encode({ items, more: false });
  },
} as const;

function* itemsOf(store: Store, query: OutlineQuery): Generator<OutlineItem, void, void> {
  const prefix = keyOf(query.prefix);
  const folderOf = (key: string) => {
    const slash = query.hasFolders ? key.indexOf("/", prefix.length) : -1;
    return slash < 0 ? null : key.slice(0, slash + 1);
  };
  for (let after = keyOf(query.after);;) {
    const skipped = folderOf(after);
    const { value: next } = store.entries.from(prefix, skipped ? skipped + AFTER_ALL_BYTES : after)
      .next();
    if (next === undefined) return;
    const [key, entry] = next;
    const { value, revision } = entry;
    const folder = folderOf(key);
    yield folder !== null ? { key: bytesOf(folder), entry: null } : {
      key: bytesOf(key),
      entry: {
        preview: bytesOf(value.slice(0, PREVIEW_BYTES)),
        sizeBytes: value.length,
        revision,
        expiresAtMs: store.expiryDateOf(entry),
      },
    };
    after = key;
  }
}
