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

/** Holds records of ranges of jobs, which must not overlap. */
export class RangeIndex<Item extends IdentifiedJob & { readonly count: number }> {
  /** The records of each share partition, sorted by offset. No list is empty. */
  readonly bySharePartition = new Map<number, Item[]>();

  get(sharePartition: number, offset: number): Item | undefined {
    const items = this.bySharePartition.get(sharePartition) ?? [];
    const item = items[countUpTo(items, offset) - 1];
    return item !== undefined && offset < item.offset + item.count ? item : undefined;
  }

  add(item: Item): void {
    let items = this.bySharePartition.get(item.sharePartition);
    if (items === undefined) this.bySharePartition.set(item.sharePartition, items = []);
    items.splice(countUpTo(items, item.offset), 0, item);
  }

  remove(item: Item): void {
    const items = this.bySharePartition.get(item.sharePartition)!;
    items.splice(countUpTo(items, item.offset) - 1, 1);
    if (items.length === 0) this.bySharePartition.delete(item.sharePartition);
  }
}

/** Returns the number of records that start at or before an offset. */
function countUpTo(items: readonly IdentifiedJob[], offset: number): number {
  return binarySearch(0, items.length, (at) => items[at].offset > offset);
}
