/**
 * This module lists keys as of one revision, although a response holds only about 1 MiB and the
 * store keeps no earlier states. It reads the pages, and applies the changes that happened meanwhile.
 */

import { charactersOf } from "../../base/encoding/bytes.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type {
  KeyValue,
  StoreQuery,
  StoreResponse,
  WatchedChange,
} from "../../protocol/store_format.ts";

export interface ListSource {
  readonly clock: Clock;
  /** The monotonic time after which no step is repeated because of other writes. */
  readonly endMs: number;
  /** Runs a query, and throws if the store does not answer. */
  query(query: StoreQuery): Promise<StoreResponse>;
}

/** The keys that start with `prefix` and sort after `after`, at most `limit` of them. */
export interface KeyRange {
  readonly prefix: Uint8Array;
  readonly after: Uint8Array;
  readonly limit: number;
}

const REPEAT_DELAY_MS = 5;

type ResponseOf<Kind> = Extract<StoreResponse, { readonly kind: Kind }>;

class UnexpectedResponse extends Error {
  constructor(readonly response: StoreResponse) {
    super(response.kind);
  }
}

/** Returns one response of the kind `page` with all keys of the range, or the store's refusal. */
export async function listAtOneRevision(
  source: ListSource,
  range: KeyRange,
): Promise<StoreResponse> {
  const isForgotten = (response: StoreResponse) =>
    response.kind === "refused" && response.code === "changes_forgotten";
  for (;; await beforeRepeat(source)) {
    const first = await source.query({ op: "page", ...range });
    if (first.kind !== "page" || !first.more || first.items.length >= range.limit) return first;
    try {
      return await new Listing(source, range, first).complete();
    } catch (thrown) {
      if (!(thrown instanceof UnexpectedResponse)) throw thrown;
      if (!isForgotten(thrown.response)) return thrown.response;
    }
  }
}

async function beforeRepeat({ clock, endMs }: ListSource): Promise<void> {
  await sleep(clock, REPEAT_DELAY_MS);
  if (clock.monotonicMs() < endMs) return;
  const reason = "they change faster than they can be read. Use a longer prefix";
  throw new TrilogError("unavailable", `Cannot list the keys: ${reason}`, { answered: true });
}

class Listing {
  /** The entries of all pages, in the order of their keys. */
  private readonly listed: KeyValue[] = [];
  /** The entries that have been read, by revision. A change lacks the expiry time of its entry. */
  private readonly versions = new Map<number, KeyValue>();
  /** The last change to each key between the first page and `revision`. */
  private readonly changes = new Map<string, WatchedChange>();
  private revision: number;
  private more = true;

  constructor(
    private readonly source: ListSource,
    private readonly range: KeyRange,
    first: ResponseOf<"page">,
  ) {
    this.revision = first.revision;
    this.add(first);
  }

  async complete(): Promise<ResponseOf<"page">> {
    const { limit } = this.range;
    for (let items = this.listed;;) {
      for (let count = items.length; this.more && count < limit;) {
        count += await this.readPage(limit - count);
      }
      await this.readChangedEntries();
      items = this.entries();
      if (this.more && items.length < limit) continue;
      const more = this.more || items.length > limit;
      return { kind: "page", items: items.slice(0, limit), more, revision: this.revision };
    }
  }

  /** Reads the next page, and returns the number of its keys. */
  private async readPage(limit: number): Promise<number> {
    const [{ prefix }, after] = [this.range, this.listed.at(-1)!.key];
    for (;; await beforeRepeat(this.source)) {
      const page = await this.ask("page", { op: "page", prefix, after, limit });
      // A node that serves stale reads may be behind the node that served the previous page.
      if (page.revision < this.revision) continue;
      this.add(page);
      await this.advanceTo(page.revision);
      return page.items.length;
    }
  }

  private add({ items, more }: ResponseOf<"page">): void {
    for (const item of items) {
      this.listed.push(item);
      this.versions.set(item.revision, item);
    }
    this.more = more;
  }

  private async advanceTo(revision: number): Promise<void> {
    while (this.revision < revision) {
      const query = { op: "changes", prefix: this.range.prefix, after: this.revision } as const;
      const { changes, upTo } = await this.ask("changes", query);
      for (const change of changes) {
        if (change.revision <= revision) this.changes.set(charactersOf(change.key), change);
      }
      if (upTo === this.revision) await beforeRepeat(this.source);
      this.revision = Math.min(upTo, revision);
    }
  }

  /**
   * Reads the entries that are known only from their changes. If one has changed again, the list
   * advances to a later revision. The queries of one event-loop turn share a call, so they normally
   * see one revision, and keys that change all the time do not keep the list from ending.
   */
  private async readChangedEntries(): Promise<void> {
    const unread = () =>
      this.changesInRange().filter(({ kind, revision }) =>
        kind === "set" && !this.versions.has(revision)
      );
    for (let round = 0, wanted = unread(); wanted.length > 0; round += 1, wanted = unread()) {
      if (round > 0) await beforeRepeat(this.source);
      const [, { revision }] = await Promise.all([
        Promise.all(wanted.map(({ key }) => this.readEntry(key))),
        this.ask("revision", { op: "revision" }),
      ]);
      if (unread().length > 0) await this.advanceTo(revision);
    }
  }

  private async readEntry(key: Uint8Array): Promise<void> {
    const response = await this.source.query({ op: "get", key });
    if (response.kind === "refused" && response.code === "no_such_key") return;
    if (response.kind !== "value") throw new UnexpectedResponse(response);
    this.versions.set(response.entry.revision, response.entry);
  }

  /** Returns the changes to the keys that the pages so far cover. */
  private changesInRange(): WatchedChange[] {
    const [after, last] = [charactersOf(this.range.after), charactersOf(this.listed.at(-1)!.key)];
    return [...this.changes].filter(([key]) => key > after && (!this.more || key <= last))
      .map(([, change]) => change);
  }

  private entries(): KeyValue[] {
    if (this.changes.size === 0) return this.listed;
    const named = (entry: KeyValue) => ({ name: charactersOf(entry.key), entry });
    const unchanged = this.listed.map(named).filter(({ name }) => !this.changes.has(name));
    const changed = this.changesInRange().filter(({ kind }) => kind === "set")
      .map(({ revision }) => named(this.versions.get(revision)!));
    return unchanged.concat(changed).sort((left, right) => left.name < right.name ? -1 : 1)
      .map(({ entry }) => entry);
  }

  private async ask<Kind>(kind: Kind & string, query: StoreQuery): Promise<ResponseOf<Kind>> {
    const response = await this.source.query(query);
    if (response.kind !== kind) throw new UnexpectedResponse(response);
    return response as ResponseOf<Kind>;
  }
}
