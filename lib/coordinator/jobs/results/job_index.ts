/** MACHINE. This module indexes records about jobs by address and by id. */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import { stemOfJob } from "../../../protocol/jobs/reruns.ts";

export interface IdentifiedJob {
  readonly sharePartition: number;
  readonly offset: number;
  readonly enqueuedAtMs: number | null;
}

/**
 * Returns the newest job, whatever the order of `jobs`. Offsets decide within a partition, and the
 * producers' timestamps between partitions.
 */
export function newestOf<Job extends IdentifiedJob>(jobs: Iterable<Job>): Job | null {
  const last = new Map<number, Job>();
  for (const job of jobs) {
    const lastOffset = last.get(job.sharePartition)?.offset ?? -1;
    if (job.offset > lastOffset) last.set(job.sharePartition, job);
  }
  const byAge = (left: Job, right: Job) =>
    (left.enqueuedAtMs ?? 0) - (right.enqueuedAtMs ?? 0) ||
    left.sharePartition - right.sharePartition;
  return [...last.values()].sort(byAge).at(-1) ?? null;
}

/** Most keys have one item, which needs no set. Null is no key. */
class MultiMap<Item extends object> {
  private readonly items = new Map<string, Item | Set<Item>>();

  get(key: string): Iterable<Item> {
    const found = this.items.get(key);
    return found instanceof Set ? found : found === undefined ? [] : [found];
  }

  keys(): IteratorObject<string> {
    return this.items.keys();
  }

  add(key: string | null, item: Item): void {
    if (key === null) return;
    const found = this.items.get(key);
    if (found instanceof Set) found.add(item);
    else this.items.set(key, found === undefined ? item : new Set([found, item]));
  }

  remove(key: string | null, item: Item): void {
    if (key === null) return;
    const found = this.items.get(key);
    if (found instanceof Set && found.size > 1) found.delete(item);
    else this.items.delete(key);
  }
}

/** Holds records of single jobs. */
export class JobIndex<
  Item extends IdentifiedJob & { readonly id: string | null; readonly isImitation: boolean },
> {
  /** The records by share partition and offset. No inner map is empty. */
  readonly byAddress = new Map<number, Map<number, Item>>();
  private readonly byId = new MultiMap<Item>();
  private readonly rerunsByStem = new MultiMap<Item>();

  get(sharePartition: number, offset: number): Item | undefined {
    return this.byAddress.get(sharePartition)?.get(offset);
  }

  withId(id: string): Iterable<Item> {
    return this.byId.get(id);
  }

  rerunsWith(stem: string): Iterable<Item> {
    return this.rerunsByStem.get(stem);
  }

  stems(): IteratorObject<string> {
    return this.rerunsByStem.keys();
  }

  add(item: Item): void {
    const { sharePartition, offset, id } = item;
    let items = this.byAddress.get(sharePartition);
    if (items === undefined) this.byAddress.set(sharePartition, items = new Map());
    items.set(offset, item);
    this.byId.add(id, item);
    this.rerunsByStem.add(stemOfJob(item), item);
  }

  remove(item: Item): void {
    const items = this.byAddress.get(item.sharePartition)!;
    items.delete(item.offset);
    if (items.size === 0) this.byAddress.delete(item.sharePartition);
    this.byId.remove(item.id, item);
    this.rerunsByStem.remove(stemOfJob(item), item);
  }
}

/** Removing the oldest of an hour's ranges from one long list would move all the others. */
const CHUNK_RANGES = 512;

/** Holds records of ranges of jobs, which must not overlap. */
export class RangeIndex<Item extends IdentifiedJob & { readonly count: number }> {
  /** The records of each share partition, sorted by offset, in chunks. No list is empty. */
  private readonly chunks = new Map<number, Item[][]>();

  /** Returns the records of a share partition, sorted by offset. */
  of(sharePartition: number): Item[] {
    return this.chunks.get(sharePartition)?.flat() ?? [];
  }

  get(sharePartition: number, offset: number): Item | undefined {
    const chunks = this.chunks.get(sharePartition);
    const items = chunks?.[chunkOf(chunks, offset)] ?? [];
    const item = items[countUpTo(items, offset) - 1];
    return item !== undefined && offset < item.offset + item.count ? item : undefined;
  }

  add(item: Item): void {
    const chunks = this.chunks.get(item.sharePartition);
    if (chunks === undefined) return void this.chunks.set(item.sharePartition, [[item]]);
    const at = chunkOf(chunks, item.offset);
    const items = chunks[at];
    items.splice(countUpTo(items, item.offset), 0, item);
    if (items.length > CHUNK_RANGES) chunks.splice(at + 1, 0, items.splice(CHUNK_RANGES / 2));
  }

  remove(item: Item): void {
    const chunks = this.chunks.get(item.sharePartition)!;
    const at = chunkOf(chunks, item.offset);
    const items = chunks[at];
    items.splice(countUpTo(items, item.offset) - 1, 1);
    if (items.length === 0) chunks.splice(at, 1);
    if (chunks.length === 0) this.chunks.delete(item.sharePartition);
  }
}

/** Returns the position of the last chunk that starts at or before an offset, or else 0. */
function chunkOf(chunks: readonly (readonly IdentifiedJob[])[], offset: number): number {
  return binarySearch(1, chunks.length, (at) => chunks[at][0].offset > offset) - 1;
}

/** Returns the number of records that start at or before an offset. */
function countUpTo(items: readonly IdentifiedJob[], offset: number): number {
  return binarySearch(0, items.length, (at) => items[at].offset > offset);
}
