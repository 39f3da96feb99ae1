/**
 * This module declares the `list [PREFIX]` query, which returns keys and values in pages, sorted by
 * key.
 */

import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import type { FieldsOf } from "../../../base/encoding/variants.ts";
import { queryForms, responseForms } from "../../../protocol/store_format.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesFrom, keyText, lineText, wordText } from "../texts.ts";
import { entryJson, type KeyValue, keyValueOf } from "./get.ts";

/**
 * A page of entries or changes ends after this many bytes, but always contains at least one item.
 */
export const PAGE_BYTES = 1024 * 1024;
/** An upper bound on the bytes that one entry adds to a page, excluding its key and value. */
export const PAGE_ENTRY_BYTES = 40;

export const entriesResponse = ResponseForm.of(responseForms.entries, {
  lines: ({ items }, _, base64: boolean) =>
    items.map(({ key, value }) => `${wordText(key, base64)} ${lineText(value, base64)}`),
  json: ({ items }, _, base64: boolean) => {
    return { entries: items.map((entry) => entryJson(entry, base64)) };
  },
});

export const list = query({
  number: queryForms.list.number,
  fields: queryForms.list.fields,
  usage: "list [PREFIX]",
  summary: "list keys and values, sorted by key",
  read: ({ args }, base64: boolean) => ({ prefix: bytesFrom(args[0] ?? "", base64) }),
  text: ({ prefix }) => `list ${keyText(prefix)}`,
  page: ({ prefix }, last?: KeyValue) => ({ prefix, after: last?.key ?? EMPTY_BYTES }),
  apply: (store: Store, { prefix, after }) =>
    entriesResponse.encode(pageOf(store, { prefix, after, limit: Infinity })),
  response: entriesResponse,
});

type PageQuery = FieldsOf<typeof queryForms.page.fields>;

/** The query with which programs list keys. A watch can start at the revision of its response. */
export const page = {
  kind: "question",
  form: queryForms.page,
  apply: (store: Store, query: PageQuery) =>
    responseForms.page.encode({ ...pageOf(store, query), revision: store.revision }),
} as const;

function pageOf(store: Store, { prefix, after, limit }: PageQuery) {
  const items: KeyValue[] = [];
  let bytes = 0;
  for (const [key, entry] of store.entries.from(keyOf(prefix), keyOf(after))) {
    bytes += key.length + entry.value.length + PAGE_ENTRY_BYTES;
    if (items.length >= limit || (bytes > PAGE_BYTES && items.length > 0)) {
      return { items, more: true };
    }
    items.push(keyValueOf(bytesOf(key), entry, store.expiryDateOf(entry)));
  }
  return { items, more: false };
}
