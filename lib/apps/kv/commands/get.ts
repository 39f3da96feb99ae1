/** This module declares the `get KEY` query. */

import { type KeyValue, queryForms, responseForms } from "../../../protocol/store_format.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { keyFrom, refuse } from "../refusals.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";
import type { Store, StoredEntry } from "../store.ts";
import { bytesJson, keyText } from "../texts.ts";

export type { KeyValue };

/** Converts a stored entry to the form that clients receive. */
export function keyValueOf(
  key: Uint8Array,
  { value, revision }: StoredEntry,
  expiresAtMs: number | null,
): KeyValue {
  return { key, value: bytesOf(value), revision, expiresAtMs };
}

export function entryJson(entry: KeyValue, base64: boolean): Record<string, unknown> {
  const { key, value, revision, expiresAtMs } = entry;
  return {
    ...bytesJson("key", key, base64),
    ...bytesJson("value", value, base64),
    revision,
    ...(expiresAtMs === null ? {} : { expiresAt: new Date(expiresAtMs).toISOString() }),
  };
}

export const valueResponse = ResponseForm.of(responseForms.value, {
  lines: ({ entry: { value } }, _, base64: boolean) => base64 ? [value.toBase64()] : value,
  json: ({ entry }, _, base64: boolean) => entryJson(entry, base64),
});

export const get = query({
  number: queryForms.get.number,
  fields: queryForms.get.fields,
  usage: "get KEY",
  summary: "print the value",
  silentCode: "no_such_key",
  read: ({ args }, base64: boolean) => ({ key: keyFrom(args[0], base64) }),
  text: ({ key }) => `get ${keyText(key)}`,
  apply(store: Store, { key }) {
    const entry = store.entries.get(keyOf(key));
    return entry === undefined
      ? refuse("no_such_key")
      : valueResponse.encode({ entry: keyValueOf(key, entry, store.expiryDateOf(entry)) });
  },
  response: valueResponse,
});
