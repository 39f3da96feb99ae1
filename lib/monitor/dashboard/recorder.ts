/**
 * This module records a cluster's history, which is a series of samples of the cluster's state. The
 * recorder runs on the leading manager and relies on the brokers' heartbeats. It also polls the
 * brokers directly, once per minute or when their heartbeats are missing.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { every } from "../../base/async/periodic.ts";
import type { Client } from "../../client/client.ts";
import { type ClusterStatus, listGroupsMethod, messagesBetween } from "../../protocol/mod.ts";
import { brokerState, isUserPartition } from "../explain/cluster_state.ts";
import { type Contact, evidenceOf, type GroupLag, type ServerFlags } from "../explain/evidence.ts";
import { allJobReports } from "../explain/reports/job_reports.ts";
import { lagsByTopic, lagsOfActiveGroups } from "../explain/findings/lagging.ts";
import { type CallServer, readContacts } from "../explain/collect_evidence.ts";
import {
  FULL_SAMPLE_INTERVAL_MS,
  type Moment,
  type RecentHistory,
  withTrends,
} from "../explain/reports/recent_history.ts";
import { changedParts, isEvent, longestLags, momentOf } from "./history_records.ts";
import { JobActivity } from "./job_activity.ts";

const POLL_INTERVAL_MS = 2_000;
/**
 * The polling interval is at least this time multiplied by the number of partitions. Building the
 * status of 10,000 partitions takes the leader about 50 ms.
 */
const POLL_MS_PER_PARTITION = 1;
/** It is below two polling intervals, so that a timer that fires early skips no confirmation. */
const MIN_CONFIRMATION_INTERVAL_MS = 3_000;
const METRICS_INTERVAL_MS = 60_000;
/** A broker that has just started may be too busy to return its metrics in time. */
const MAX_EARLY_POLLS = 4;
/** The minimum interval between two records that are caused by changes of state. */
const MIN_EVENT_INTERVAL_MS = 4_000;

export interface RecorderOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** A client that reaches this manager and all servers. */
  readonly client: Pick<Client, "managers" | "askServer">;
  /** Returns this manager's Raft term if it is the leader, and null otherwise. */
  readonly term: () => number | null;
  /** Commits an entry, from whose time the managers' state machine derives the outages. */
  readonly confirmMajority: (term: number) => Promise<unknown>;
  /** Returns whether no sample has been stored since the last outage. */
  readonly endsWithOutage: () => boolean;
  readonly status: () => Promise<ClusterStatus>;
  readonly store: (term: number, sample: string) => Promise<unknown>;
}

export class Recorder {
  private readonly timer: Timer;
  private readonly callServer: CallServer;
  private isPolling = false;
  private nextPollMs = -Infinity;
  private lastConfirmationMs = -Infinity;
  private lastRecord: Moment | null = null;
  private lastRecordMs = -Infinity;
  private lastFullRecordMs = -Infinity;
  private lastMetricsMs = -Infinity;
  private contacts: ReadonlyMap<string, Contact> = new Map();
  private earlyPollsLeft: ReadonlyMap<string, number> = new Map();
  private readonly directories = new Map<string, string>();
  /** The HTTP addresses of the managers, by name. */
  private readonly pages = new Map<
    string,
    string
  >();
  private readonly flags = new Map<string, ServerFlags>();
  /** The flags that have been stored since the last complete record, as JSON. */
  private readonly recordedFlags = new Map<string, string>();
  private lags: readonly GroupLag[] = [];
  private behind: RecentHistory["behind"] = null;
  /** The end offsets of the users' partitions at `lastMetricsMs`, by Raft group. */
  private endOffsets: ReadonlyMap<string, number> | null = null;
  private jobActivity = new JobActivity();

  constructor(private readonly options: RecorderOptions) {
    this.callServer = options.client.askServer.bind(options.client);
    this.timer = every(options.clock, POLL_INTERVAL_MS, () => this.startPoll());
  }

  stop(): void {
    this.timer.cancel();
  }

  private startPoll(): void {
    const term = this.options.term();
    const nowMs = this.options.clock.monotonicMs();
    if (term === null) {
      // Another leader may record changes meanwhile, so the next record must be complete.
      this.lastRecord = null;
      this.jobActivity = new JobActivity();
      return;
    }
    // A poll can take many seconds, which must not look like an outage.
    if (nowMs - this.lastConfirmationMs >= MIN_CONFIRMATION_INTERVAL_MS) {
      this.lastConfirmationMs = nowMs;
      this.options.confirmMajority(term).catch(
        ignoreBecause("the next entry records the outage", undefined),
      );
    }
    if (this.isPolling || nowMs < this.nextPollMs) return;
    this.isPolling = true;
    this.poll(term).catch((thrown) => {
      this.lastRecord = null;
      const reason = toTrilogError(thrown).message;
      this.options.logger.debug("could not record the cluster's history", { reason });
    }).finally(() => this.isPolling = false);
  }

  private async poll(term: number): Promise<void> {
    const { clock, store } = this.options;
    const status = await this.options.status();
    const nowMs = clock.monotonicMs();
    this.nextPollMs = nowMs + status.partitions.length * POLL_MS_PER_PARTITION;
    // A new broker is polled at once, so that the path of its data directory is known even if the
    // broker dies within its first minute. Repeating the poll pays only where servers report flags.
    const isNew = status.brokers.some(({ id }) =>
      this.flags.size > 0 ? this.earlyPollsLeft.get(id) !== 0 : !this.contacts.has(id)
    );
    const collectsMetrics = isNew || nowMs - this.lastMetricsMs >= METRICS_INTERVAL_MS;
    const metrics = collectsMetrics ? await this.collectMetrics(status, nowMs) : {};
    const contacts = collectsMetrics ? this.contacts : await this.contactsNow(status);
    const sample = momentOf(evidenceOf(status, { contacts, lags: this.lags }));
    const directories = Object.fromEntries(this.directories);
    const moment = { ...sample, directories, pages: Object.fromEntries(this.pages) };
    if (this.options.endsWithOutage() || nowMs - this.lastFullRecordMs >= FULL_SAMPLE_INTERVAL_MS) {
      this.lastRecord = null;
    }
    const changes = changedParts(moment, this.lastRecord);
    const isDue = isEvent(changes, this.lastRecord) &&
      nowMs - this.lastRecordMs >= MIN_EVENT_INTERVAL_MS;
    if (!collectsMetrics && !isDue && this.lastRecord !== null) return;
    if (this.lastRecord === null) {
      this.lastFullRecordMs = nowMs;
      this.recordedFlags.clear();
    }
    this.lastRecordMs = nowMs;
    await store(term, JSON.stringify(this.withFlags({ ...changes, ...metrics })));
    this.lastRecord = moment;
  }

  /** Adds the flags that have not been recorded. Those that do not fit wait for the next record. */
  private withFlags(record: Moment): Moment {
    let room = limits.momentCharacters - JSON.stringify({ ...record, flags: {} }).length;
    const added: [string, ServerFlags][] = [];
    for (const [id, flags] of this.flags) {
      const text = JSON.stringify({ [id]: flags });
      if (text === this.recordedFlags.get(id) || text.length > room) continue;
      room -= text.length;
      this.recordedFlags.set(id, text);
      added.push([id, flags]);
    }
    return added.length === 0 ? record : { ...record, flags: Object.fromEntries(added) };
  }

  /** Returns the reachability of the brokers. Only those with missing heartbeats are polled. */
  private async contactsNow(status: ClusterStatus): Promise<Map<string, Contact>> {
    const hasHeartbeat = (broker: ClusterStatus["brokers"][number]) =>
      !["dead", "late"].includes(brokerState(broker, status, false));
    const reachable = status.brokers.filter(hasHeartbeat).map(({ id }) => {
      const freeBytes = this.contacts.get(id)?.freeBytes ?? null;
      return [id, { failure: null, ageMs: 0, freeBytes }] as const;
    });
    const unresponsive = status.brokers.filter((broker) => !hasHeartbeat(broker));
    return new Map([
      ...reachable,
      ...await readContacts({ managers: [], brokers: unresponsive }, this.callServer),
    ]);
  }

  /** Collects the metrics that are recorded once per minute. */
  private async collectMetrics(status: ClusterStatus, nowMs: number): Promise<Moment> {
    const request = { consistency: "stale" } as const;
    const [contacts, { groups }] = await Promise.all([
      readContacts(status, this.callServer),
      this.options.client.managers.request(listGroupsMethod, request, POLL_INTERVAL_MS).catch(
        ignoreBecause("an outage of the coordinators must be recorded too", { groups: [] }),
      ),
    ]);
    this.contacts = contacts;
    this.earlyPollsLeft = new Map(status.brokers.map(({ id, alive }) => {
      const { failure, lacksMetrics } = contacts.get(id)!;
      const left = Math.max(0, (this.earlyPollsLeft.get(id) ?? MAX_EARLY_POLLS) - 1);
      return [id, alive && (failure !== null || lacksMetrics) ? left : 0];
    }));
    const lags = lagsByTopic([...contacts.values()].flatMap(({ lags = [] }) => lags));
    const activeLags = lagsOfActiveGroups(lags, groups);
    this.lags = withTrends(activeLags, { behind: this.behind }, nowMs);
    const behind = longestLags(activeLags);
    this.behind = { timeMs: nowMs, groups: behind };
    for (const [id, { directory = null, http = null, flags = null }] of contacts) {
      if (flags !== null) this.flags.set(id, flags);
      if (http !== null) this.pages.set(id, http);
      if (directory !== null) this.directories.set(id, directory);
    }
    const before = this.endOffsets;
    const partitionCount = status.partitions.filter(isUserPartition);
    this.endOffsets = new Map(
      partitionCount.map(({ raftGroupId, endOffset }) => [raftGroupId, endOffset]),
    );
    const elapsedMs = nowMs - this.lastMetricsMs;
    this.lastMetricsMs = nowMs;
    const jobs = this.measureJobs(status, nowMs);
    if (before === null) return { behind };
    let messages = 0;
    for (const { raftGroupId, endOffset, epoch } of partitionCount) {
      messages += Math.max(0, messagesBetween(before.get(raftGroupId) ?? 0, endOffset, epoch));
    }
    const rate = Number((messages * 1_000 / Math.max(1, elapsedMs)).toPrecision(3));
    return { behind, rate, ...jobs };
  }

  private measureJobs({ brokers, partitions }: ClusterStatus, nowMs: number): Moment {
    const responding = new Set(
      brokers.filter(({ id }) => this.contacts.get(id)?.failure === null).map(({ replicaId }) =>
        replicaId
      ),
    );
    const isComplete = partitions.every((partition) =>
      isUserPartition(partition) || responding.has(partition.leader ?? "")
    );
    return this.jobActivity.measure(
      allJobReports(this.contacts.values()).queues,
      isComplete,
      nowMs,
    );
  }
}
