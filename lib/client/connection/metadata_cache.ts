/**
 * This module keeps the client's cluster metadata up to date. It fetches only the topics in use and
 * only newer versions, and concurrent callers share one request. Normally it polls any manager
 * every two seconds. After a failure it polls sooner, but backs off while nothing changes, so that
 * many failing clients do not overload the managers.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { Backoff, type BackoffRange } from "../../base/async/backoff.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName, NAME_RULE } from "../../base/limits.ts";
import type { Random } from "../../base/prng.ts";
import { sentence } from "../../base/text/sentence.ts";
import { topicNoun } from "../../protocol/nouns.ts";
import { type Audience, inWordsOf } from "../application_wording.ts";
import type { ClusterClock } from "./cluster_clock.ts";
import type { Managers } from "./managers.ts";
import {
  type ClusterMetadata,
  type Consistency,
  metadataMethod,
  metadataUpdateMethod,
  type TopicMetadata,
} from "../../protocol/mod.ts";
import type { MetadataUpdate, MetadataUpdateRequest } from "../../protocol/metadata.ts";
import { leaderFirst, type Routing } from "./routing.ts";
import { COORDINATOR_TOPIC } from "../../protocol/jobs/work.ts";
import { missingTopicReason } from "./missing_topics.ts";

/** The time within which managers that have a quorum respond, even under load. */
export const LINEARIZABLE_TIMEOUT_MS = 1_000;

/** Metadata that is older than this is refreshed when it is used. */
const MAX_AGE_MS = 2_000;
/** It leaves a refresh one second before the metadata ceases to be recent. */
export const KEEP_RECENT_MS = 2 * MAX_AGE_MS - 1_000;
/** The delays between refreshes after failures, while the metadata does not change. */
const REFRESH_BACKOFF: BackoffRange = { firstMs: 20, longestMs: 1_000 };
/**
 * The number of consecutive stale reads that return no change before the leading manager is asked.
 */
const MAX_STALE_READS = 2;
const UPDATE_TIMEOUT_MS = 3_000;
/** The interval between refreshes of the list of managers. */
const MANAGERS_REFRESH_INTERVAL_MS = 5_000;
/**
 * A client that uses more topics than this asks for the cluster's changes, instead of naming its
 * topics. With fewer, most of those changes would not concern it.
 */
const MAX_NAMED_TOPICS = 32;

/** Whether a response was applied, had no newer version, or came after a newer one. */
type Refresh = "applied" | "unchanged" | "outdated";

export class MetadataCache {
  /** The topics in use, which are the topics that this client has looked up. */
  private readonly topicsInUse = new Set<string>();
  /** The number of pending lookups for each topic that is not cached yet. */
  private readonly lookups = new Map<string, number>();
  /** The topics in use that may be missing from the cache, or older than its version. */
  private unfetched = new Set<string>();
  /** The latest refresh in flight. */
  private updating: Promise<void> | null = null;
  /** The consistency of the refresh in flight. */
  private updatingConsistency: Consistency = "stale";
  private updatedAtMs = -Infinity;
  private pausedUntilMs = -Infinity;
  private readonly backoff: Backoff;
  private unchangedRefreshes = 0;
  private hasLastRefreshFailed = false;
  private managersRefreshedAtMs = -Infinity;

  constructor(
    private readonly clock: ClusterClock,
    random: Random,
    private readonly managers: Pick<Managers, "request" | "update">,
    private readonly routing: Routing,
    private readonly audience: Audience = {},
  ) {
    this.backoff = new Backoff(random, REFRESH_BACKOFF);
  }

  /** Fetches linearizable metadata of all topics, brokers and managers. */
  async all(deadlineMs: number): Promise<ClusterMetadata> {
    const request = { topics: null, consistency: "linearizable" } as const;
    const metadata = await this.managers.request(metadataMethod, request, deadlineMs);
    this.applyMetadata(metadata, null);
    return metadata;
  }

  /**
   * Returns the metadata of a topic and marks the topic as in use. Rejects with `no_such_topic`.
   * The client itself rejects an invalid name with `invalid_topic`, because the managers would
   * refuse every refresh that contained that name.
   */
  async topic(name: string, deadlineMs: number): Promise<TopicMetadata> {
    const cached = this.cached(name);
    if (cached !== undefined) return cached;
    if (!isValidName(name)) {
      throw new TrilogError("invalid_topic", `Cannot use topic: ${NAME_RULE}`);
    }
    this.topicsInUse.add(name);
    this.unfetched.add(name);
    this.lookups.set(name, (this.lookups.get(name) ?? 0) + 1);
    try {
      return await this.lookUp(name, deadlineMs);
    } finally {
      const remainingLookups = this.lookups.get(name)! - 1;
      if (remainingLookups > 0) this.lookups.set(name, remainingLookups);
      else this.lookups.delete(name);
      // Keep the topic in use while other lookups of it are pending, so that their requests still
      // include the topic.
      if (remainingLookups === 0 && this.cached(name) === undefined) this.forget(name);
    }
  }

  /**
   * Like {@link topic}, but waits for the refresh if the client has been idle. Otherwise the first
   * request after an idle period would use the cached metadata, however old it is. It does not wait
   * while the managers are unreachable.
   */
  async recentTopic(name: string, deadlineMs: number): Promise<TopicMetadata> {
    const topic = await this.topic(name, deadlineMs);
    const { hasJumped } = this.clock;
    if (hasJumped) this.keepRecent();
    const isRecent = !hasJumped && this.isRecentFor(this.clock.monotonicMs());
    if (isRecent || this.hasLastRefreshFailed || this.updating === null) return topic;
    await this.updating.catch(ignoreBecause("the cached metadata is used"));
    return await this.topic(name, deadlineMs);
  }

  /** Whether the last refresh came shortly before a monotonic time, or after it. */
  isRecentFor(timeMs: number): boolean {
    return timeMs - this.updatedAtMs < 2 * MAX_AGE_MS;
  }

  /** Makes a client's first request. The coordinators are included, since most next calls need them. */
  async discover(deadlineMs: number): Promise<void> {
    this.topicsInUse.add(COORDINATOR_TOPIC);
    this.unfetched.add(COORDINATOR_TOPIC);
    await this.fetchBestAvailable(deadlineMs);
  }

  /** Fetches a topic that has just come into use. */
  private async lookUp(name: string, deadlineMs: number): Promise<TopicMetadata> {
    const endMs = this.clock.monotonicMs() + deadlineMs;
    // A refresh in flight may have started before the topic was created or came into use.
    await this.updating?.catch(ignoreBecause("another refresh follows"));
    const isLatest = this.cached(name) !== undefined ||
      await this.fetchBestAvailable(deadlineMs) === "linearizable";
    // A stale read cannot prove that a topic does not exist.
    if (!isLatest && this.cached(name) === undefined) {
      await this.update("linearizable", Math.max(1, endMs - this.clock.monotonicMs()));
    }
    const topic = this.cached(name);
    if (topic !== undefined) return topic;
    const message = sentence`Cannot use ${topicNoun(name)}: ${missingTopicReason(name)}`;
    const subcode = name === COORDINATOR_TOPIC ? "no_coordinator_topic" : undefined;
    throw inWordsOf(this.audience, new TrilogError("no_such_topic", message, { subcode }));
  }

  /**
   * Fetches the latest metadata of the topics in use, and falls back to a stale read from any
   * manager if that takes too long. Brokers keep working without a manager quorum, so new clients
   * must be able to find them. Returns the consistency that was achieved.
   */
  async fetchBestAvailable(deadlineMs: number): Promise<Consistency> {
    try {
      await this.update("linearizable", Math.min(deadlineMs, LINEARIZABLE_TIMEOUT_MS));
      return "linearizable";
    } catch (thrown) {
      if (!toTrilogError(thrown).retryable || deadlineMs <= LINEARIZABLE_TIMEOUT_MS) throw thrown;
    }
    await this.update("stale", deadlineMs - LINEARIZABLE_TIMEOUT_MS);
    return "stale";
  }

  /**
   * Returns the cached metadata of a topic in use, and starts a background refresh if it is old.
   */
  cached(name: string): TopicMetadata | undefined {
    if (!this.topicsInUse.has(name)) return undefined;
    const topic = this.routing.topic(name);
    if (topic !== undefined) this.refreshIfOld();
    return topic;
  }

  /**
   * Returns the number of partitions of a topic in use. It is called for every message, so it
   * leaves refreshing to the route lookup.
   */
  partitionCount(name: string): number | null {
    return this.topicsInUse.has(name) ? this.routing.topic(name)?.partitions.length ?? null : null;
  }

  /** Refreshes the topics in use to a state that is at least as recent as this call. */
  async latest(deadlineMs: number): Promise<void> {
    // A refresh in flight may have been answered before this call, so it cannot be shared.
    await this.updating?.catch(ignoreBecause("another refresh follows"));
    await this.update("linearizable", deadlineMs);
  }

  /** Refreshes the topics in use. Shares a refresh in flight if its consistency is sufficient. */
  update(consistency: Consistency, deadlineMs: number): Promise<void> {
    const isSufficient = consistency === "stale" || this.updatingConsistency === "linearizable";
    if (this.updating !== null && isSufficient) return this.updating;
    const updating = this.fetchUpdate(consistency, deadlineMs).finally(() => {
      if (this.updating === updating) this.updating = null;
    });
    this.updating = updating;
    this.updatingConsistency = consistency;
    return updating;
  }

  /** Starts a rate-limited refresh after a failure that newer metadata may fix. */
  requestRefresh(): void {
    if (this.updating !== null || this.clock.monotonicMs() < this.pausedUntilMs) return;
    const consistency = this.unchangedRefreshes < MAX_STALE_READS ? "stale" : "linearizable";
    this.update(consistency, UPDATE_TIMEOUT_MS).catch(
      ignoreBecause("the requests that need it report their own failure"),
    );
  }

  /** Called every {@link KEEP_RECENT_MS}, it spares {@link recentTopic} its wait. */
  keepRecent(): void {
    if (this.topicsInUse.size === 0) return;
    this.update("stale", UPDATE_TIMEOUT_MS).catch(ignoreBecause("the cached metadata is used"));
  }

  private refreshIfOld(): void {
    if (this.clock.monotonicMs() - this.updatedAtMs >= MAX_AGE_MS) this.requestRefresh();
  }

  private async fetchUpdate(consistency: Consistency, deadlineMs: number): Promise<void> {
    try {
      const refresh = this.topicsInUse.size > MAX_NAMED_TOPICS && this.routing.version > 0
        ? await this.fetchChanges(consistency, deadlineMs)
        : await this.fetchTopicsInUse(consistency, deadlineMs);
      this.updatedAtMs = this.clock.monotonicMs();
      this.hasLastRefreshFailed = false;
      if (refresh === "unchanged") {
        this.refreshManagers().catch(ignoreBecause("the known managers stay in use"));
      }
      const changed = refresh === "applied";
      this.unchangedRefreshes = changed ? 0 : this.unchangedRefreshes + 1;
      if (changed) this.backoff.reset();
    } catch (thrown) {
      // Without a quorum linearizable reads fail, but a stale read may still return something
      // newer.
      this.unchangedRefreshes = 0;
      this.hasLastRefreshFailed = true;
      throw thrown;
    } finally {
      this.pausedUntilMs = this.clock.monotonicMs() + this.backoff.next();
    }
  }

  private async fetchTopicsInUse(consistency: Consistency, deadlineMs: number): Promise<Refresh> {
    const topics = [...this.topicsInUse];
    const request = { topics, consistency, knownVersion: this.knownVersion, changesSince: 0 };
    const { metadata } = await this.requestUpdate(request, deadlineMs);
    if (metadata === null) return "unchanged";
    if (!this.applyMetadata(metadata, topics)) return "outdated";
    this.forgetDeleted(topics);
    // The set of topics in use may have changed in the meantime, even if its size has not.
    const requested = new Set(topics);
    this.unfetched = new Set([...this.topicsInUse].filter((name) => !requested.has(name)));
    return "applied";
  }

  /** Falls back to {@link fetchTopicsInUse} if the manager does not know what has changed. */
  private async fetchChanges(consistency: Consistency, deadlineMs: number): Promise<Refresh> {
    const { clock, managers, routing, knownVersion } = this;
    const endMs = clock.monotonicMs() + deadlineMs;
    const topics = [...this.unfetched];
    const request = { topics, consistency, knownVersion, changesSince: routing.version };
    const { metadata, changedTopics } = await this.requestUpdate(request, deadlineMs);
    if (metadata === null) return "unchanged";
    if (changedTopics === null) {
      return await this.fetchTopicsInUse(consistency, Math.max(1, endMs - clock.monotonicMs()));
    }
    const names = topics.concat(changedTopics);
    const used = metadata.topics.filter(({ name }) => this.topicsInUse.has(name));
    if (!routing.update({ ...metadata, topics: used }, names)) return "outdated";
    managers.update(routing.managers);
    this.forgetDeleted(names);
    for (const name of names) this.unfetched.delete(name);
    return "applied";
  }

  private async requestUpdate(
    request: MetadataUpdateRequest,
    deadlineMs: number,
  ): Promise<MetadataUpdate> {
    const compare = this.clock.beginComparison();
    const update = await this.managers.request(metadataUpdateMethod, request, deadlineMs);
    compare(update.date);
    return update;
  }

  /** The version at which all topics in use are cached, or 0 if there is none. */
  private get knownVersion(): number {
    return this.unfetched.size === 0 ? this.routing.version : 0;
  }

  /** Refreshes the list of managers, which can change without a change of the metadata version. */
  private async refreshManagers(): Promise<void> {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.managersRefreshedAtMs < MANAGERS_REFRESH_INTERVAL_MS) return;
    this.managersRefreshedAtMs = nowMs;
    const request = { topics: [], consistency: "stale" } as const;
    const { managers } = await this.managers.request(metadataMethod, request, UPDATE_TIMEOUT_MS);
    this.managers.update(leaderFirst(managers));
  }

  /** Removes topics that do not exist from the topics in use, until they are requested again. */
  private forgetDeleted(topics: readonly string[]): void {
    for (const name of topics) {
      const exists = this.routing.topic(name) !== undefined;
      if (!exists && !this.lookups.has(name)) this.forget(name);
    }
  }

  private forget(name: string): void {
    this.topicsInUse.delete(name);
    this.unfetched.delete(name);
  }

  /** Applies fetched metadata. Returns whether it was at least as new as the cached version. */
  private applyMetadata(metadata: ClusterMetadata, topics: readonly string[] | null): boolean {
    // Nothing refreshes a topic that was only listed, so its first use would get an old state.
    const outdated = metadata.version > this.routing.version
      ? this.routing.topicNames.filter((name) => !this.topicsInUse.has(name))
      : [];
    const applied = this.routing.update(metadata, topics && [...topics, ...outdated]);
    if (applied) this.managers.update(this.routing.managers);
    return applied;
  }
}
