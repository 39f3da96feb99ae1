/**
 * Looks at a cluster once a second: what the managers say of it, and what each server counts. One
 * observer is used while a page is open, and another one the next time.
 */

import { Chores } from "../../base/chores.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { raftGroup } from "../../queue/broker/hosting_notes.ts";
import type { Client } from "../../queue/client/client.ts";
import { workGroups } from "../../queue/client/work_groups.ts";
import type { JsonFields } from "../../queue/http/message.ts";
import {
  type ClusterStatus,
  type GroupSummary,
  listGroupsMethod,
  messagesBetween,
  metricsMethod,
} from "../../queue/protocol/mod.ts";
import { type Contact, type Evidence, evidenceOf, type GroupLag } from "../explain/evidence.ts";
import { lagsIn, ofLivingGroups } from "../explain/lagging.ts";
import { readPast } from "../explain/past.ts";
import { missingGroupsOf } from "../explain/positions.ts";
import { contactFailure, directoryOf, httpOf, readStatus } from "../explain/reading.ts";
import { readStuck } from "../explain/stuck.ts";
import { type Counters, countersOf, percentileMs } from "./counters.ts";
import { GroupLags } from "./group_lags.ts";
import type { Seen, ServerFigures } from "./picture.ts";

/** Time from one look at the managers and all servers to the next, and for each answer. */
const LOOK_MS = 1_000;
/** What the managers have kept is read again after this time. */
const PAST_MS = 60_000;
/** Percentiles are those of so many looks: there are seconds without a commit. */
const MOST_LOOKS = 15;

/** One look at a server: when it answered, and what it counted. */
interface Look {
  readonly atMs: number;
  readonly counters: Counters;
}

/** Sums over all servers at one moment. */
export type Point = JsonFields;

export interface ObserverOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Observer {
  private lookedMs = -Infinity;
  private readonly looking: Chores;
  /** A server has answered, or failed to, since {@link news} was last asked for. */
  private hasNews = false;

  private status: ClusterStatus | null = null;
  private stale = false;
  private statusMs = 0;
  private groups: readonly GroupSummary[] = [];
  private work: Seen["work"] = [];
  private stuck: Evidence["stuck"] = new Map();
  private readonly contacts = new Map<string, Contact & { readonly atMs: number }>();
  /** The last looks at each server, the newest last. */
  private readonly looks = new Map<string, readonly Look[]>();
  private readonly lags = new GroupLags();
  private readonly directories = new Map<string, string>();
  private readonly pages = new Map<string, string>();
  private readPastMs = -Infinity;
  private readonly ends = new Map<string, { readonly atMs: number; readonly offset: number }>();
  private readonly rates = new Map<string, number>();

  constructor(private readonly options: ObserverOptions) {
    this.looking = new Chores(options.logger, "the dashboard has no news");
  }

  /** Begins another look where it is time for one. */
  look(): void {
    const { clock } = this.options;
    if (this.looking.isBusy() || clock.monotonicMs() - this.lookedMs < LOOK_MS) return;
    this.lookedMs = clock.monotonicMs();
    this.looking.begin(() => this.lookAtManagers());
    const { managers, brokers } = this.status ?? { managers: [], brokers: [] };
    for (const { id, address } of [...managers, ...brokers]) {
      this.looking.begin(() => this.lookAt(id, address), id);
    }
  }

  /** What is seen now; null where nothing is new since the last call. */
  news(): Seen | null {
    const { status, stale, stuck, rates, groups, work, statusMs: atMs } = this;
    if (status === null || !this.hasNews) return null;
    this.hasNews = false;
    const nowMs = this.options.clock.monotonicMs();
    const contacts = new Map(
      [...this.contacts].map(([id, contact]) => [id, { ...contact, ageMs: nowMs - contact.atMs }]),
    );
    const lags = this.lags.at(nowMs, this.ledPartitions(status));
    const { directories, pages } = this;
    const known = { stale, contacts, stuck, directories, pages };
    const evidence = evidenceOf(status, { ...known, lags: ofLivingGroups(lags, groups) });
    const figures = this.figures();
    return { evidence, atMs, groups, work, lags, figures, groupOf: raftGroup, rates };
  }

  private async lookAtManagers(): Promise<void> {
    const { client, clock } = this.options;
    const ask = client.managers.request.bind(client.managers);
    const [status, stale] = await readStatus(ask);
    this.status = status;
    this.stale = stale;
    this.statusMs = clock.wallMs();
    this.forgetRemoved(status);
    this.measureRates(status);
    const { groups } = await ask(listGroupsMethod, { consistency: "stale" }, LOOK_MS);
    this.groups = groups;
    // All homes are asked: only where there is work.
    const hasWork = [...this.looks.values()].some((looks) => looks.at(-1)!.counters.hasWork);
    this.work = hasWork ? await workGroups(client) : [];
    this.hasNews = true;
    if (clock.monotonicMs() - this.readPastMs > PAST_MS) {
      this.readPastMs = clock.monotonicMs();
      const past = await readPast(ask, clock.wallMs());
      for (const [id, directory] of past.directories) this.directories.set(id, directory);
      for (const [id, http] of past.pages) this.pages.set(id, http);
    }
    this.stuck = stale ? new Map() : await readStuck(status, client.askServer.bind(client));
  }

  /** What a server said last must not count when it is no member any more. */
  private forgetRemoved({ managers, brokers }: ClusterStatus): void {
    const members = new Set([...managers, ...brokers].map(({ id }) => id));
    for (const known of [this.contacts, this.looks]) {
      for (const id of known.keys()) if (!members.has(id)) known.delete(id);
    }
  }

  /** Partitions whose leader answers, as `TOPIC/PARTITION`. */
  private ledPartitions({ brokers, partitions }: ClusterStatus): Set<string> {
    const heard = brokers.filter(({ id }) => this.contacts.get(id)?.failure === null);
    const answering = new Set(heard.map(({ replicaId }) => replicaId));
    const led = partitions.filter(({ leader }) => leader !== null && answering.has(leader));
    return new Set(led.map(({ topic, partition }) => `${topic}/${partition}`));
  }

  private measureRates({ partitions }: ClusterStatus): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const { topic, partition, endOffset, epoch } of partitions) {
      const key = `${topic}/${partition}`;
      const before = this.ends.get(key);
      this.ends.set(key, { atMs: nowMs, offset: endOffset });
      if (before === undefined) continue;
      const added = messagesBetween(before.offset, endOffset, epoch);
      const perSecond = added * 1_000 / Math.max(1, nowMs - before.atMs);
      this.rates.set(key, Math.max(0, Math.round(perSecond)));
    }
  }

  /** Asks one server for its counts. A process that has ended refuses at once. */
  private async lookAt(id: string, address: string): Promise<void> {
    const { client, clock } = this.options;
    let failure: string | null = null;
    let freeBytes: number | null = null;
    let groups: Contact["groups"] = [];
    try {
      const request = { asker: "dashboard" };
      const { families } = await client.askServer(address, metricsMethod, request, LOOK_MS);
      const now = { atMs: clock.monotonicMs(), counters: countersOf(families) };
      freeBytes = now.counters.freeBytes;
      groups = missingGroupsOf(families);
      const [directory, http] = [directoryOf(families), httpOf(families)];
      if (directory !== null) this.directories.set(id, directory);
      if (http !== null) this.pages.set(id, http);
      this.lags.take(lagsIn(families), now.atMs);
      this.looks.set(id, [...(this.looks.get(id) ?? []).slice(1 - MOST_LOOKS), now]);
    } catch (thrown) {
      failure = contactFailure(thrown);
      this.looks.delete(id);
    }
    this.contacts.set(id, { failure, freeBytes, groups, ageMs: 0, atMs: clock.monotonicMs() });
    this.hasNews = true;
  }

  private figures(): Map<string, ServerFigures> {
    return new Map([...this.looks].map(([id, looks]) => {
      const [before, now] = [looks[0].counters, looks.at(-1)!.counters];
      const p99 = (name: "syncs" | "commits") =>
        percentileMs([{ before: before[name], now: now[name] }], 0.99);
      return [id, { ...now, syncP99Ms: p99("syncs"), commitP99Ms: p99("commits") }];
    }));
  }

  /** What all servers did since the look before, as a point of the plots. */
  point({ lags, evidence }: Seen): Point {
    const looks = [...this.looks.values()].map((all) => [all.at(-2) ?? all[0], all.at(-1)!]);
    const sum = (of: (before: Look, now: Look) => number) =>
      looks.reduce((sum, [before, now]) => sum + Math.max(0, of(before, now)), 0);
    const perSecond = (name: "producedMessages" | "producedBytes" | "fetchedBytes") =>
      Math.round(sum((before, now) => {
        const grown = now.counters[name] - before.counters[name];
        return grown * 1_000 / Math.max(1, now.atMs - before.atMs);
      }));
    const commits = looks.map(([before, now]) => ({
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
      waitedMs: longestWait(evidence.lags ?? []),
      waits: waitsByGroup(lags),
    };
  }
}

/** Null where no server says how long. */
function longestWait(lags: readonly GroupLag[]): number | null {
  const waits = lags.flatMap(({ waitedMs }) => waitedMs === null ? [] : [Math.round(waitedMs)]);
  return waits.length === 0 && lags.length > 0 ? null : Math.max(0, ...waits);
}

function waitsByGroup(lags: readonly GroupLag[]): Record<string, number | null> {
  const groups = Map.groupBy(lags, ({ group }) => group);
  return Object.fromEntries([...groups].map(([group, own]) => [group, longestWait(own)]));
}
