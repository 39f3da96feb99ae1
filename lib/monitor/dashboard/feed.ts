/**
 * This module streams data to all open dashboard pages of a manager, first as a snapshot and then
 * as changes. While no page is open, no data is collected or kept.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { RequestHash } from "../../gateways/http/routes/identities.ts";
import type { Json, JsonFields } from "../../gateways/http/message.ts";
import { type Changes, ChangeTracker } from "./changes.ts";
import { Observer, type ObserverOptions, type Point } from "./observer.ts";
import { findingsFor, type MayInspect } from "./queue_findings.ts";
import { dashboardStateOf, type Observation } from "./state.ts";

/** The minimum interval between updates. */
const MIN_INTERVAL_MS = 250;
/** An update is sent this often even without news, so that a page can tell that its server is up. */
const HEARTBEAT_MS = 1_000;
/**
 * The maximum fraction of the manager's time that is spent on updates, however many partitions
 * there are.
 */
const MAX_TIME_FRACTION = 0.1;
/**
 * The maximum interval between updates. Without this limit, a suspension of the process would count
 * as time spent on an update, and the next update would be delayed by ten times the length of the
 * suspension.
 */
const MAX_INTERVAL_MS = 10_000;
/**
 * The time for which collection continues after the last page has closed, in case that page is
 * being reloaded.
 */
const LINGER_MS = 60_000;
/** The number of chart points that are kept, one per poll of the managers. */
const MAX_POINTS = 300;
/** The number of updates that are kept for pages that reconnect. */
const MAX_EVENTS = 40;

export interface FeedOptions extends ObserverOptions {
  /** The name of the manager that serves the page. */
  readonly name: string;
  /** Whether the page may run operations that change the cluster. */
  readonly operations: boolean;
}

type Update = JsonFields & { readonly set: JsonFields };

export class Feed {
  private changeTracker = new ChangeTracker();
  private currentState = new Map<string, Json>();
  private readonly points: Point[] = [];
  /** The newest updates with their event ids. */
  private readonly events: { readonly id: number; readonly data: Update }[] = [];
  private lastId = 0;
  private lastEventMs = -Infinity;
  /** The wall time from which the state is. */
  private observedMs = 0;
  /** Resolves with the next event. */
  private nextEvent = Promise.withResolvers<void>();
  private watchers = 0;
  private lastDisconnectMs = -Infinity;
  private running = false;

  constructor(private readonly options: FeedOptions) {}

  /**
   * Yields the events for one page until it disconnects. The stream starts with the changes after
   * `lastId` if they are still kept, and otherwise with a snapshot. A page that falls behind
   * receives another snapshot. `may` tells which topics the page's user may inspect.
   */
  async *watch(
    lastId: number | null,
    signal: AbortSignal,
    may: MayInspect,
  ): AsyncGenerator<string, void, void> {
    this.watchers += 1;
    if (!this.running) void this.run();
    try {
      for (let deliveredId = lastId; !signal.aborted;) {
        const newest = this.currentState.size > 0 ? this.lastId : null;
        const missed = this.events.filter(({ id }) => id > (deliveredId ?? Infinity));
        const canResume = missed.length > 0 && missed[0].id === deliveredId! + 1;
        if (canResume) {
          yield missed.map(({ id, data }) =>
            event("changes", id, { ...data, set: entriesFor(data.set, may) })
          ).join("");
        } else if (deliveredId !== this.lastId && this.currentState.size > 0) {
          yield this.snapshot(may);
        }
        deliveredId = newest;
        // More events may have arrived, or the page may have disconnected, while it consumed the
        // last event.
        const isCaughtUp = deliveredId === null || deliveredId === this.lastId;
        if (isCaughtUp && !signal.aborted) await unlessAborted(this.nextEvent.promise, signal);
      }
    } finally {
      this.watchers -= 1;
      this.lastDisconnectMs = this.options.clock.monotonicMs();
    }
  }

  private snapshot(may: MayInspect): string {
    const { points, observedMs, options: { name: by, clock } } = this;
    const entries = entriesFor(Object.fromEntries(this.currentState), may);
    const nowMs = clock.wallMs();
    return event("snapshot", this.lastId, { by, nowMs, observedMs, entries, points });
  }

  private async run(): Promise<void> {
    const { clock, name } = this.options;
    this.running = true;
    // Behind a load balancer, a page may resume with an id of another server or an earlier run. The
    // ranges of their ids must therefore be far apart.
    this.lastId = new RequestHash(name, clock.wallMs()).number52;
    const observer = new Observer(this.options);
    let lastObservationMs = 0;
    while (this.watchers > 0 || clock.monotonicMs() - this.lastDisconnectMs < LINGER_MS) {
      const startMs = clock.monotonicMs();
      observer.poll();
      const observation = observer.takeObservation();
      this.observedMs = observer.observedMs;
      const changes = observation && this.update(observation);
      const hasPoint = observation !== null && observation.atMs !== lastObservationMs;
      if (hasPoint) lastObservationMs = observation.atMs;
      const isDue = this.currentState.size > 0 && startMs - this.lastEventMs >= HEARTBEAT_MS;
      if (changes !== null || hasPoint || isDue) {
        this.send(changes ?? { set: {}, gone: [] }, hasPoint ? observer.point(observation) : null);
      }
      const delayMs = Math.max(
        MIN_INTERVAL_MS,
        (clock.monotonicMs() - startMs) / MAX_TIME_FRACTION,
      );
      await sleep(clock, Math.min(delayMs, MAX_INTERVAL_MS));
    }
    this.reset();
  }

  private reset(): void {
    this.running = false;
    this.changeTracker = new ChangeTracker();
    this.currentState.clear();
    this.points.length = 0;
    this.events.length = 0;
  }

  private update(observation: Observation): Changes | null {
    const state = dashboardStateOf(observation, this.options.name, this.options.operations);
    this.currentState = new Map(state);
    return this.changeTracker.diff(state);
  }

  /** Publishes an update. `point` is a new chart point, or null. */
  private send({ set, gone }: Changes, point: Point | null): void {
    const { observedMs, options: { clock } } = this;
    if (point !== null) this.points.push(point);
    if (this.points.length > MAX_POINTS) this.points.shift();
    this.lastId += 1;
    this.lastEventMs = clock.monotonicMs();
    const nowMs = clock.wallMs();
    this.events.push({ id: this.lastId, data: { nowMs, observedMs, set, gone, point } });
    if (this.events.length > MAX_EVENTS) this.events.shift();
    this.nextEvent.resolve();
    this.nextEvent = Promise.withResolvers();
  }
}

function entriesFor(entries: JsonFields, may: MayInspect): JsonFields {
  const cluster = entries.cluster as { readonly findings: { level: string }[] } | undefined;
  if (cluster === undefined) return entries;
  return { ...entries, cluster: { ...cluster, findings: findingsFor(cluster.findings, may) } };
}

/** Formats one server-sent event. */
function event(name: string, id: number, data: Json): string {
  return `event: ${name}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`;
}
