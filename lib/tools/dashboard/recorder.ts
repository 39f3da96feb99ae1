/**
 * Keeps what happens to a cluster, on its leading manager. It looks at what that has heard from the
 * brokers, and asks them themselves once a minute, or where their heartbeats are missing.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { every } from "../../base/periodic.ts";
import type { Client } from "../../queue/client/client.ts";
import { type ClusterStatus, listGroupsMethod, messagesBetween } from "../../queue/protocol/mod.ts";
import { brokerState, isOfUsers } from "../explain/cluster_state.ts";
import { type Contact, evidenceOf, type GroupLag } from "../explain/evidence.ts";
import { lagsByTopic, ofLivingGroups } from "../explain/lagging.ts";
import { type AskServer, readContacts } from "../explain/reading.ts";
import { type Moment, type Past, WHOLE_MS, withTrends } from "../explain/past.ts";
import { behindOf, isEvent, momentOf, newsIn } from "./moments.ts";

const LOOK_MS = 2_000;
/** The status of 10,000 partitions takes the leader some 50 ms. */
const LOOK_MS_PER_PARTITION = 1;
const FIGURES_MS = 60_000;
/** Of events that follow each other. */
const LEAST_PAUSE_MS = 4_000;

export interface RecorderOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Reaches this manager and all servers. */
  readonly client: Pick<Client, "managers" | "askServer">;
  /** The term in which this manager leads a cluster that can keep history; null: it does not. */
  readonly term: () => number | null;
  readonly status: () => Promise<ClusterStatus>;
  readonly keep: (term: number, seen: string) => Promise<unknown>;
}

export class Recorder {
  private readonly timer: Timer;
  private readonly ask: AskServer;
  private looking = false;
  private partitions = 0;
  private kept: Moment | null = null;
  private keptMs = -Infinity;
  private wholeMs = -Infinity;
  private figuresMs = -Infinity;
  private contacts: ReadonlyMap<string, Contact> = new Map();
  private readonly directories = new Map<string, string>();
  private readonly pages = new Map<string, string>();
  private lags: readonly GroupLag[] = [];
  private behind: Past["behind"] = null;
  /** End offsets of the users' partitions at `figuresMs`, by Raft group. */
  private ends: ReadonlyMap<string, number> | null = null;

  constructor(private readonly options: RecorderOptions) {
    this.ask = options.client.askServer.bind(options.client);
    const pauseMs = () => Math.max(LOOK_MS, this.partitions * LOOK_MS_PER_PARTITION);
    this.timer = every(options.clock, pauseMs, () => this.begin());
  }

  stop(): void {
    this.timer.cancel();
  }

  private begin(): void {
    const term = this.options.term();
    // What another leader kept in between is not known here.
    if (term === null) this.kept = null;
    if (term === null || this.looking) return;
    this.looking = true;
    this.look(term).catch((thrown) => {
      this.kept = null;
      const reason = toTrilogError(thrown).message;
      this.options.logger.debug("could not keep what happens", { reason });
    }).finally(() => this.looking = false);
  }

  private async look(term: number): Promise<void> {
    const { clock, keep } = this.options;
    const status = await this.options.status();
    this.partitions = status.partitions.length;
    const nowMs = clock.monotonicMs();
    // A new broker may die within its first minute: where its data are has to be known by then.
    const isNew = status.brokers.some(({ id }) => !this.contacts.has(id));
    const isFull = isNew || nowMs - this.figuresMs >= FIGURES_MS;
    const figures = isFull ? await this.count(status, nowMs) : {};
    const contacts = isFull ? this.contacts : await this.contactsNow(status);
    const seen = momentOf(evidenceOf(status, { contacts, lags: this.lags }));
    const directories = Object.fromEntries(this.directories);
    const moment = { ...seen, directories, pages: Object.fromEntries(this.pages) };
    if (nowMs - this.wholeMs >= WHOLE_MS) this.kept = null;
    const news = newsIn(moment, this.kept);
    const isDue = isEvent(news, this.kept) && nowMs - this.keptMs >= LEAST_PAUSE_MS;
    if (!isFull && !isDue) return;
    if (this.kept === null) this.wholeMs = nowMs;
    this.keptMs = nowMs;
    await keep(term, JSON.stringify({ ...news, ...figures }));
    this.kept = moment;
  }

  /** Brokers whose heartbeats come answer; the others are asked. */
  private async contactsNow(status: ClusterStatus): Promise<Map<string, Contact>> {
    const isHeard = (broker: ClusterStatus["brokers"][number]) =>
      !["dead", "late"].includes(brokerState(broker, status, false));
    const heard = status.brokers.filter(isHeard).map(({ id }) => {
      const freeBytes = this.contacts.get(id)?.freeBytes ?? null;
      return [id, { failure: null, ageMs: 0, freeBytes }] as const;
    });
    const silent = status.brokers.filter((broker) => !isHeard(broker));
    return new Map([...heard, ...await readContacts({ managers: [], brokers: silent }, this.ask)]);
  }

  /** What is kept once a minute. */
  private async count(status: ClusterStatus, nowMs: number): Promise<Moment> {
    const request = { consistency: "stale" } as const;
    const [contacts, { groups }] = await Promise.all([
      readContacts(status, this.ask),
      this.options.client.managers.request(listGroupsMethod, request, LOOK_MS),
    ]);
    this.contacts = contacts;
    const lags = lagsByTopic([...contacts.values()].flatMap(({ lags = [] }) => lags));
    const living = ofLivingGroups(lags, groups);
    this.lags = withTrends(living, { behind: this.behind }, nowMs);
    const behind = behindOf(living);
    this.behind = { timeMs: nowMs, groups: behind };
    for (const [id, { directory = null, http = null }] of contacts) {
      if (http !== null) this.pages.set(id, http);
      if (directory !== null) this.directories.set(id, directory);
    }
    const before = this.ends;
    const partitions = status.partitions.filter(isOfUsers);
    this.ends = new Map(partitions.map(({ groupId, endOffset }) => [groupId, endOffset]));
    const passedMs = nowMs - this.figuresMs;
    this.figuresMs = nowMs;
    if (before === null) return { behind };
    let messages = 0;
    for (const { groupId, endOffset, epoch } of partitions) {
      messages += Math.max(0, messagesBetween(before.get(groupId) ?? 0, endOffset, epoch));
    }
    return { behind, rate: Number((messages * 1_000 / Math.max(1, passedMs)).toPrecision(3)) };
  }
}
