/**
 * This module declares the `watch [PREFIX]` command and the two queries that implement it,
 * `revision` and `changes`.
 */

import { queryForms, responseForms, type WatchedChange } from "../../../protocol/store_format.ts";
import { type ParsedArgs, usageError } from "../../replicated_app/command.ts";
import { refuse } from "../refusals.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesFrom, bytesJson, keyText, lineText, wordText } from "../texts.ts";
import { PAGE_BYTES, PAGE_ENTRY_BYTES } from "./list.ts";

export type { WatchedChange };

export const { revision: revisionResponse, changes: changesResponse } = responseForms;

/** This command exists only in the terminal. The client implements it by polling for changes. */
export const watch = {
  kind: "other",
  usage: "watch [PREFIX]",
  summary: "follow changes (--after REVISION, --max COUNT)",
  flags: ["--after", "--max"],
  read: (typed: ParsedArgs, base64: boolean) => ({
    prefix: bytesFrom(typed.args[0] ?? "", base64),
    /** The revision after which to start, or null to start with the next change. */
    after: countOf(typed, "--after"),
    /** The number of changes after which to stop, or null for no limit. */
    max: countOf(typed, "--max"),
  }),
  text: ({ prefix }: { readonly prefix: Uint8Array }) => `watch ${keyText(prefix)}`,
} as const;

function countOf({ flags }: ParsedArgs, name: string): number | null {
  const text = flags.get(name);
  if (text === undefined) return null;
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw usageError("watch", `${name} needs a whole number`);
}

/**
 * The query for the current revision. The kind "question" marks a read-only query.
 */
export const revision = {
  kind: "question",
  form: queryForms.revision,
  apply: (store: Store) => revisionResponse.encode({ revision: store.revision }),
} as const;

/** The query for changes after a revision to keys that start with `prefix`. */
export const changes = {
  kind: "question",
  form: queryForms.changes,
  apply(store: Store, query: { readonly prefix: Uint8Array; readonly after: number }) {
    const found = store.changes.after(query.after);
    if (found === null) return refuse("changes_forgotten");
    const prefix = keyOf(query.prefix);
    const changes: WatchedChange[] = [];
    let upTo = query.after;
    let bytes = 0;
    for (const change of found) {
      if (change.kind !== "gap" && change.key.startsWith(prefix)) {
        bytes += change.key.length + (change.value?.length ?? 0) + PAGE_ENTRY_BYTES;
        if (bytes > PAGE_BYTES && changes.length > 0) break;
        const value = change.value === null ? null : bytesOf(change.value);
        changes.push({ ...change, key: bytesOf(change.key), value });
      }
      upTo = change.revision;
    }
    return changesResponse.encode({ changes, upTo });
  },
} as const;

/** Formats a change as a line of text or JSON, without a newline. */
export function formatChange(change: WatchedChange, json: boolean, base64: boolean): string {
  const { revision, kind, key, value } = change;
  if (json) {
    const valueField = value === null ? {} : bytesJson("value", value, base64);
    return JSON.stringify({
      revision,
      type: kind,
      ...bytesJson("key", key, base64),
      ...valueField,
    });
  }
  const words = [String(revision), kind, wordText(key, base64)];
  if (value !== null) words.push(lineText(value, base64));
  return words.join(" ");
}
