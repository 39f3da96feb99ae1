/**
 * This module declares the `list [PREFIX]` query, which returns keys and values in pages, sorted by
 * key.
 */

import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { binary, flag, list as listOf } from "../../../base/codec.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesFrom, keyText, lineText, wordText } from "../texts.ts";
import { entryJson, type KeyValue, keyValue, keyValueOf } from "./get.ts";

/**
 * A page of entries or changes ends after this many bytes, but always contains at least one item.
 */
export const PAGE_BYTES = 1024 * 1024;
/** An upper bound on the bytes that one entry adds to a page, excluding its key and value. */
export const PAGE_ENTRY_BYTES = 40;

/** `more` is true if further keys follow this page. */
export const entriesResponse = new ResponseForm(4, { items: listOf(keyValue), more: flag }, {
  lines: ({ items }, _, base64: boolean) =>
    items.map(({ key, value }) => `${wordText(key, base64)} ${lineText(value, base64)}`),
  json: ({ items }, _, base64: boolean) => {
    return { entries: items.map((entry) => entryJson(entry, base64)) };
  },
});

export const list = query({
  number: 2,
  /**
   * Selects the keys that start with `prefix` and sort after `after`, which is empty for the first
   * page.
   */
  fields: { prefix: binary, after: binary },
  usage: "list [PREFIX]",
  summary: "list keys and values, sorted by key",
  read: ({ args }, base64: boolean) => ({ prefix: bytesFrom(args[0] ?? "", base64) }),
  text: ({ prefix }) => `list ${keyText(prefix)}`,
  page: ({ prefix }, last?: KeyValue) => ({ prefix, after: last?.key ?? EMPTY_BYTES }),
  apply(store: Store, { prefix, after }) {
    const items: KeyValue[] = [];
    let bytes = 0;
    for (const [key, entry] of store.entries.from(keyOf(prefix), keyOf(after))) {
      bytes += key.length + entry.value.length + PAGE_ENTRY_BYTES;
      if (bytes > PAGE_BYTES && items.length > 0) {
        return entriesResponse.encode({ items, more: true });
      }
      items.push(keyValueOf(bytesOf(key), entry));
    }
    return entriesResponse.encode({ items, more: false });
  },
  response: entriesResponse,
});
