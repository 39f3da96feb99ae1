/** This module caches which topics are compacted by key. Only the managers know that. */

import type { Clock } from "../../../base/clock.ts";
import { resolvesWithin } from "../../../base/retry.ts";
import type { Client } from "../../client/client.ts";
import { compactionOf } from "../../protocol/compaction.ts";
import { topicOptionsMethod } from "../../protocol/topic_options.ts";

const MAX_AGE_MS = 2_000;
const REQUEST_MS = 3_000;
/** Jobs must run without the managers, so they wait only this long for their leader. */
const MAX_WAIT_MS = 250;
/** The further wait for any manager, which allows for trying those that are down first. */
const MAX_STALE_WAIT_MS = 1_000;

export class CompactedTopics {
  private compacted: ReadonlySet<string> = new Set();
  /** The first refresh after each topic came into use. The cache may be older than the topic. */
  private readonly firstRefreshes = new Map<string, Promise<unknown>>();
  private refreshedMs = -Infinity;

  constructor(private readonly options: { readonly clock: Clock; readonly queue: Client }) {}

  async has(topic: string): Promise<boolean> {
    const { clock } = this.options;
    const ageMs = clock.monotonicMs() - this.refreshedMs;
    if (ageMs > 2 * MAX_AGE_MS) this.firstRefreshes.clear();
    else if (ageMs > MAX_AGE_MS) void this.refresh();
    await this.firstRefreshes.getOrInsertComputed(
      topic,
      () => this.refresh(),
    );
    return this.compacted.has(topic);
  }

  /** Asks any manager if their leader does not respond in time. It never rejects. */
  private async refresh(): Promise<void> {
    const { clock } = this.options;
    this.refreshedMs = clock.monotonicMs();
    let isLatest = false;
    const latest = this.read("linearizable").then((compacted) => {
      if (compacted !== null) [this.compacted, isLatest] = [compacted, true];
    });
    await resolvesWithin(clock, MAX_WAIT_MS, latest);
    if (isLatest) return;
    // That manager may be behind the cache, so its response removes no topic.
    const stale = this.read("stale").then((compacted) => {
      if (compacted !== null && !isLatest) this.compacted = this.compacted.union(compacted);
    });
    await resolvesWithin(clock, MAX_STALE_WAIT_MS, stale);
  }

  private async read(consistency: "linearizable" | "stale"): Promise<Set<string> | null> {
    const response = await this.options.queue.managers
      .request(topicOptionsMethod, { consistency }, REQUEST_MS).catch(() => null);
    if (response === null) return null;
    const compacted = response.topics.filter(({ options }) => compactionOf(options) !== null);
    return new Set(compacted.map(({ topic }) => topic));
  }
}
