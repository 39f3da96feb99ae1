/**
 * This module serves the data of the Store view: the locks, and the keys under a prefix. A viewer
 * sees only what its grants cover.
 */

import { EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import type { Access } from "../../protocol/access/access.ts";
import type { Client } from "../../client/client.ts";
import {
  expected,
  type StoreBackend,
  StoreCalls,
  type StoreEnvironment,
} from "../../client/store/kv_calls.ts";
import { ClusterStoreBackend, isStoreMissing } from "../../client/store/kv_cluster.ts";
import { prefixBytes } from "../../client/store/kv_values.ts";
import type { Exchange, Route } from "../../gateways/http/exchange.ts";
import type { JsonFields } from "../../gateways/http/message.ts";
import {
  cursorAfter,
  expiryText,
  keyFields,
  keyOfCursor,
} from "../../gateways/http/routes/store_fields.ts";
import { authorizedRead } from "../../gateways/http/routes/store_routes.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../protocol/mod.ts";
import type { OutlineItem } from "../../protocol/store_format.ts";
import { contains, type KeyRange, readableRanges } from "./key_ranges.ts";
import { viewRoute } from "./route.ts";

export interface StorePageOptions {
  readonly backend: StoreBackend;
  readonly environment: StoreEnvironment;
  readonly access: Access;
  /** Returns whether the store exists. A query would create it, which a viewer must not cause. */
  readonly exists: () => Promise<boolean>;
}

const LOCKS = utf8("locks/");
const PAGE_ITEMS = 50;

export function clusterStorePageRoutes(client: Client, access: Access): Route[] {
  const exists = () =>
    client.route(COORDINATOR_TOPIC, STORE_PARTITION).then(() => true, (thrown) => {
      if (isStoreMissing(thrown)) return false;
      throw thrown;
    });
  const backend = new ClusterStoreBackend(client);
  return storePageRoutes({ backend, environment: client, access, exists });
}

export function storePageRoutes(options: StorePageOptions): Route[] {
  const reader = new OutlineReader(options);
  return [
    viewRoute("locks", async (exchange) => {
      if (!await options.exists()) return { exists: false, locks: [], more: false };
      const ranges = reader.readableWithin(exchange, LOCKS);
      const pages = await Promise.all(ranges.map((range) => reader.read(exchange, range)));
      const locks = pages.flatMap(({ items }) => items);
      return {
        exists: true,
        locks: ranges.length === 0 ? null : locks.slice(0, PAGE_ITEMS).map(itemFields),
        more: locks.length > PAGE_ITEMS || pages.some(({ more }) => more),
      };
    }),
    viewRoute("keys", (exchange) => keysView(reader, exchange)),
  ];
}

/** Lists a page of a folder. A viewer who may read only parts of it gets those parts instead. */
async function keysView(reader: OutlineReader, exchange: Exchange): Promise<JsonFields> {
  const { parameters } = exchange;
  const prefix = prefixBytes(keyOfCursor(parameters.optionalText("prefix") ?? "", EMPTY_BYTES));
  const ranges = reader.readableWithin(exchange, prefix);
  const whole = { start: prefix, isPrefix: true };
  if (ranges.some((range) => contains(range, whole))) {
    const cursor = parameters.optionalText("after");
    const after = cursor === null ? EMPTY_BYTES : keyOfCursor(cursor, prefix);
    const { items, more } = await reader.read(exchange, whole, { after, hasFolders: true });
    const next = more ? cursorAfter(items.at(-1)!.key, prefix) : null;
    return { items: items.map(itemFields), next, partial: false };
  }
  const parts = await Promise.all(ranges.map(async (range) => {
    if (range.isPrefix) return [{ key: range.start, entry: null }];
    return (await reader.read(exchange, range)).items;
  }));
  return { items: parts.flat().map(itemFields), next: null, partial: true };
}

class OutlineReader {
  private readonly calls: StoreCalls;

  constructor(private readonly options: StorePageOptions) {
    this.calls = new StoreCalls(options.backend, options.environment);
  }

  /** Returns the parts of a prefix that the viewer may read. They do not overlap. */
  readableWithin({ principal }: Exchange, prefix: Uint8Array): KeyRange[] {
    const whole = { start: prefix, isPrefix: true };
    const granted = readableRanges(this.options.access, principal);
    if (granted.some((range) => contains(range, whole))) return [whole];
    const within = granted.filter((range) => contains(whole, range));
    return within.filter((range, at) =>
      !within.some((other, otherAt) =>
        contains(other, range) && (otherAt < at || !contains(range, other))
      )
    );
  }

  async read(
    exchange: Exchange,
    range: KeyRange,
    page = { after: EMPTY_BYTES, hasFolders: false },
  ) {
    const { access, environment: { clock } } = this.options;
    const authorize = () =>
      range.isPrefix
        ? access.authorizePrefix(exchange.principal, "consume", range.start)
        : access.authorizeKey(exchange.principal, "consume", range.start);
    const limit = range.isPrefix ? PAGE_ITEMS : 1;
    const { items, more } = await authorizedRead(exchange, authorize, async (timeoutMs) => {
      const operation = { action: () => "list keys", endMs: clock.monotonicMs() + timeoutMs };
      const query = { op: "outline", prefix: range.start, limit, ...page } as const;
      return expected("outline", await this.calls.query(query, operation), operation);
    });
    const isInRange = ({ key }: OutlineItem) => contains(range, { start: key, isPrefix: false });
    return { items: items.filter(isInRange), more: more && range.isPrefix };
  }
}

function itemFields({ key, entry }: OutlineItem): JsonFields {
  if (entry === null) return { ...keyFields(key), folder: true };
  const { preview, sizeBytes: size, revision, expiresAtMs } = entry;
  return {
    ...keyFields(key),
    preview: previewText(preview, preview.length < size),
    size,
    revision,
    expires_at: expiryText(expiresAtMs),
  };
}

/** Returns null for binary data. The beginning of a text may end in the middle of a character. */
function previewText(bytes: Uint8Array, isCut: boolean): string | null {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  try {
    return decoder.decode(bytes, { stream: isCut });
  } catch {
    return null;
  }
}
