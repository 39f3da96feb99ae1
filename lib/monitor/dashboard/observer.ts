/**
 * This module polls a cluster once per second for the managers' status and each server's metrics.
 * An observer lives only while a dashboard page is open.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { raftGroupName } from "../../broker/replicas/replica_manifest.ts";
import type { Client } from "../../client/client.ts";
import { workGroups } from "../../client/jobs/work_groups.ts";
import type { JsonFields } from "../../gateways/http/message.ts";
import {
  type ClusterStatus,
  type GroupSummary,
  listGroupsMethod,
  messagesBetween,
  metricsMethod,
} from "../../protocol/mod.ts";
import {
  type Contact,
  type Evidence,
  evidenceOf,
  type GroupLag,
  type ServerFlags,
} from "../explain/evidence.ts";
import { allJobReports } from "../explain/reports/job_reports.ts";
import { lagsOfActiveGroups } from "../explain/findings/lagging.ts";
import { readRecentHistory } from "../explain/reports/recent_history.ts";
import {
  type ContactOutcome,
  contactOutcome,
  readStatus,
  reportsIn,
} from "../explain/collect_evidence.ts";
import { readStuck } from "../explain/findings/stuck.ts";
import { type Counters, countersOf, percentileMs } from "./counters.ts";
import { GroupLags } from "./group_lags.ts";
import type { Observation, Outage, ServerMetrics } from "./state.ts";

/** The polling interval, which is also the timeout of each request. */
const POLL_INTERVAL_MS = 1_000;
/**
 * The interval at which the cluster's history (the samples of its state that the managers store) is
 * read again.
 */
const HISTORY_INTERVAL_MS = 60_000;
/**
 * The number of samples over which percentiles are computed, because some seconds have no commits.
 */
const MAX_SAMPLES = 15;

/** One sample of a server's metrics, with the time of the response. */
interface Sample {
  readonly atMs: number;
  readonly counters: Counters;
}

/** A chart point, which holds the totals of all servers at one moment. */
export type Point = JsonFields;

export interface ObserverOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Observer {
  private lastPollMs = -Infinity;
  private readonly polls: BackgroundTasks;
  /** Whether any poll has finished since the last call of {@link takeObservation}. */
  private hasUpdate = false;
  private hasBegun = false;

  private status: ClusterStatus | null = null;
  private stale = false;
  private statusMs = 0;
  private groupsMs: number | null = null;
  private outage: Outage | null = null;
  private groups: readonly GroupSummary[] = [];
  private work: Observation["work"] = [];
  private stuck: Evidence["stuck"] = new Map();
  private readonly contacts = new Map<string, Contact & { readonly atMs: number }>();
  /** The recent samples of each server, oldest first. */
  private readonly samples = new Map<string, readonly Sample[]>();
  private readonly responsesMs = new Map<string, number>();
  private readonly lags = new GroupLags();
  private readonly directories = new Map<string, string>();
  private readonly flags = new Map<string, ServerFlags>();
  /** The HTTP addresses of the managers, by name. */
  private readonly pages = new Map<
    string,
    string
  >();
  private historyReadMs = -Infinity;
  private readonly endOffsets = new Map<
    string,
    { readonly atMs: number; readonly offset: number }
  >();
  private readonly rates = new Map<string, number>();

  constructor(private readonly options: ObserverOptions) {
    this.polls = new BackgroundTasks(options.logger, "the dashboard could not poll the cluster");
  }

  /** Starts another poll if one is due. */
  poll(): void {
    const { clock } = this.options;
    if (clock.monotonicMs() - this.lastPollMs < POLL_INTERVAL_MS) return;
    this.lastPollMs = clock.monotonicMs();
    this.polls.start(() => this.pollManagers());
    this.pollServers();
  }

  private pollServers(): void {
    for (const { id, address } of this.servers) {
      this.polls.start(() => this.pollServer(id, address), id);
    }
  }

  private get servers(): { readonly id: string; readonly address: string }[] {
    return [...this.status?.managers ?? [], ...this.status?.brokers ?? []];
  }

  /** Returns the current observation, or null if nothing has changed since the last call. */
  takeObservation(): Observation | null {
    const { status, stale, stuck, rates, groups, work, statusMs: atMs } = this;
    if (status === null || !this.hasUpdate) return null;
    // Without the servers' metrics, the first diagnosis would be healthy whatever they report.
    this.hasBegun ||= this.servers.every(({ id }) => this.contacts.has(id));
    if (!this.hasBegun) return null;
    this.hasUpdate = false;
    const nowMs = this.options.clock.monotonicMs();
    const contacts = new Map(
      [...this.contacts].map(([id, contact]) => [id, { ...contact, ageMs: nowMs - contact.atMs }]),
    );
    const lags = this.lags.current(nowMs, this.leaderlessPartitions(status));
    const { directories, pages, flags } = this;
    const jobs = allJobReports(contacts.values());
    const collected = { stale, contacts, stuck, jobs, directories, pages, flags };
    const evidence = evidenceOf(status, { ...collected, lags: lagsOfActiveGroups(lags, groups) });
    const serverMetrics = this.serverMetrics();
    return {
      evidence,
      atMs,
      outage: this.outage,
      responsesMs: this.responsesMs,
      groups,
      work,
      lags,
      figures: serverMetrics,
      raftGroupIdOf: raftGroupName,
      rates,
    };
  }

  private async pollManagers(): Promise<void> {
    const { client, clock } = this.options;
    const callManagers = client.managers.request.bind(client.managers);
    const [status, stale] = await readStatus(callManagers);
    this.trackOutage(stale);
    const isFirst = this.status === null;
    this.status = status;
    this.stale = stale;
    this.statusMs = clock.wallMs();
    if (isFirst) this.pollServers();
    this.forgetRemoved(status);
    this.measureRates(status);
    const { groups } = await callManagers(
      listGroupsMethod,
      { consistency: "stale" },
      POLL_INTERVAL_MS,
    );
    this.groups = groups;
    this.groupsMs = this.statusMs;
    // A coordinator partition without a leader must not delay the status, which shows that fault.
    if (this.mayHaveWorkGroups()) this.polls.start(() => this.pollWorkGroups(), workGroups);
    this.hasUpdate = true;
    if (clock.monotonicMs() - this.historyReadMs > HISTORY_INTERVAL_MS) {
      this.historyReadMs = clock.monotonicMs();
      const history = await readRecentHistory(callManagers, clock.wallMs());
      for (const [id, directory] of history.directories) this.directories.set(id, directory);
      for (const [id, http] of history.pages) this.pages.set(id, http);
      for (const [id, flags] of history.flags) this.flags.set(id, flags);
    }
    this.stuck = stale ? new Map() : await readStuck(status, client.askServer.bind(client));
  }

  private trackOutage(stale: boolean): void {
    if (stale === this.stale) return;
    const nowMs = this.options.clock.wallMs();
    this.outage = stale
      ? { fromMs: this.status === null ? null : this.statusMs, noticedMs: nowMs, untilMs: null }
      : { ...this.outage!, untilMs: nowMs };
  }

  /** The time of the oldest part of the observation that the managers have provided. */
  get observedMs(): number {
    return Math.min(this.statusMs, this.groupsMs ?? Infinity);
  }

  /**
   * Listing work groups queries all coordinator partitions, so it is avoided if there are none. No
   * server reports a group while its coordinator changes, so only a list can show that it is gone.
   */
  private mayHaveWorkGroups(): boolean {
    return this.work.length > 0 ||
      [...this.samples.values()].some((samples) => samples.at(-1)!.counters.leadsWorkGroup);
  }

  private async pollWorkGroups(): Promise<void> {
    this.work = await workGroups(this.options.client);
    this.hasUpdate = true;
  }

  /** Discards the samples of servers that are no longer members. */
  private forgetRemoved({ managers, brokers }: ClusterStatus): void {
    const members = new Set([...managers, ...brokers].map(({ id }) => id));
    for (const collected of [this.contacts, this.samples, this.responsesMs]) {
      for (const id of collected.keys()) if (!members.has(id)) collected.delete(id);
    }
  }

  /** Returns the partitions without a leader that responds, as `TOPIC/PARTITION`. */
  private leaderlessPartitions({ brokers, partitions }: ClusterStatus): Set<string> {
    const reachable = brokers.filter(({ id }) => this.contacts.get(id)?.failure === null);
    const reachableReplicaIds = new Set(reachable.map(({ replicaId }) => replicaId));
    const leaderless = partitions.filter(({ leader }) => !reachableReplicaIds.has(leader ?? ""));
    return new Set(leaderless.map(({ topic, partition }) => `${topic}/${partition}`));
  }

  private measureRates({ partitions }: ClusterStatus): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const { topic, partition, endOffset, epoch } of partitions) {
      const key = `${topic}/${partition}`;
      const before = this.endOffsets.get(key);
      this.endOffsets.set(key, { atMs: nowMs, offset: endOffset });
      if (before === undefined) continue;
      const added = messagesBetween(before.offset, endOffset, epoch);
      const perSecond = added * 1_000 / Math.max(1, nowMs - before.atMs);
      this.rates.set(key, Math.max(0, Math.round(perSecond)));
    }
  }

  /** Fetches one server's metrics. A process that has exited refuses the connection immediately. */
  private async pollServer(id: string, address: string): Promise<void> {
    const { client, clock } = this.options;
    let outcome: ContactOutcome = { failure: null };
    let reports = reportsIn(id, []);
    try {
      const request = { asker: "dashboard" };
      const { families } = await client.askServer(
        address,
        metricsMethod,
        request,
        POLL_INTERVAL_MS,
      );
      const now = { atMs: clock.monotonicMs(), counters: countersOf(families) };
      reports = reportsIn(id, families);
      this.responsesMs.set(id, this.statusMs);
      if (reports.directory) this.directories.set(id, reports.directory);
      if (reports.http) this.pages.set(id, reports.http);
      if (reports.flags) this.flags.set(id, reports.flags);
      this.lags.record(reports.lags ?? [], now.atMs);
      this.samples.set(id, [...(this.samples.get(id) ?? []).slice(1 - MAX_SAMPLES), now]);
    } catch (thrown) {
      outcome = contactOutcome(thrown);
      this.samples.delete(id);
    }
    this.contacts.set(id, { ...reports, ...outcome, ageMs: 0, atMs: clock.monotonicMs() });
    this.hasUpdate = true;
  }

  private serverMetrics(): Map<string, ServerMetrics> {
    return new Map([...this.samples].map(([id, samples]) => {
      const [before, now] = [samples[0].counters, samples.at(-1)!.counters];
      const p99 = (name: "syncs" | "commits") =>
        percentileMs([{ before: before[name], now: now[name] }], 0.99);
      return [id, { ...now, syncP99Ms: p99("syncs"), commitP99Ms: p99("commits") }];
    }));
  }

  /** Returns a chart point with the activity of all servers since the previous sample. */
  point({ lags, evidence }: Observation): Point {
    const samples = [...this.samples.values()].map((all) => [all.at(-2) ?? all[0], all.at(-1)!]);
    const sum = (valueOf: (before: Sample, now: Sample) => number) =>
      samples.reduce((sum, [before, now]) => sum + Math.max(0, valueOf(before, now)), 0);
    const perSecond = (name: "producedMessages" | "producedBytes" | "fetchedBytes") =>
      Math.round(sum((before, now) => {
        const increase = now.counters[name] - before.counters[name];
        return increase * 1_000 / Math.max(1, now.atMs - before.atMs);
      }));
    const commits = samples.map(([before, now]) => ({
      before: before.counters.commits,
      now: now.counters.commits,
    }));
    return {
      atMs: this.options.clock.wallMs(),
      messages: perSecond("producedMessages"),
      bytesIn: perSecond("producedBytes"),
      bytesOut: perSecond("fetchedBytes"),
      commitP99Ms: percentileMs(commits, 0.99),
      leaderChanges: sum((before, now) =>
        now.counters.leaderChanges - before.counters.leaderChanges
      ),
      waitedMs: longestLagMs(evidence.lags ?? []),
      waits: lagMsByGroup(lags),
    };
  }
}

/**
 * Returns the longest time by which any of the groups lags, or null if no server reports such a
 * time.
 */
function longestLagMs(lags: readonly GroupLag[]): number | null {
  const waits = lags.flatMap(({ waitedMs }) => waitedMs === null ? [] : [Math.round(waitedMs)]);
  return waits.length === 0 && lags.length > 0 ? null : Math.max(0, ...waits);
}

function lagMsByGroup(lags: readonly GroupLag[]): Record<string, number | null> {
  const groups = Map.groupBy(lags, ({ group }) => group);
  return Object.fromEntries(
    [...groups].map(([group, groupLags]) => [group, longestLagMs(groupLags)]),
  );
}
