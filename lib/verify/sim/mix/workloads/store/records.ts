/** This module defines what the workload `store` records for its judge. */

import type { Call } from "../../history.ts";

export interface Entry {
  readonly key: string;
  /** Each write has a value of its own. */
  readonly value: string;
  readonly revision: number;
}

/** A change to a key. Unless the key was set, the value is "". */
export interface Change extends Entry {
  readonly type: "set" | "delete" | "expire";
}

export interface Page {
  readonly entries: readonly Entry[];
  readonly more: boolean;
  readonly revision: number;
}

interface Write<Kind, Value> {
  readonly kind: Kind;
  readonly key: string;
  readonly ttlMs?: number;
  readonly ifRevision?: number;
  readonly call: Call<Value>;
}

export type SetOperation = Write<"set", { revision: number }> & { readonly value: string };

/** An operation with its call, which may still be running. The key of a list is its prefix. */
export type Operation =
  | SetOperation
  | Write<"renew", { revision: number }>
  | Write<"delete", { existed: boolean }>
  | { readonly kind: "get"; readonly key: string; readonly call: Call<Entry | null> }
  | {
    readonly kind: "list";
    readonly key: string;
    readonly limit: number;
    readonly call: Call<Page>;
  };

/** What a watcher has seen since it listed the keys. A loss of the store's history ends it. */
export interface Watch {
  readonly prefix: string;
  readonly list: Call<Page>;
  readonly changes: (Change & { readonly seenMs: number })[];
  /** The revision up to which the changes are known to be complete. */
  revision: number;
  /** They include every change that took effect before this time. */
  completeMs: number;
}
