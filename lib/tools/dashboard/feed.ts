/**
 * The data of all open pages of a manager: collected while a page is open, sent as one snapshot and
 * then as changes. Without a page nothing is asked and nothing is kept.
 */

import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import type { Json } from "../../queue/http/message.ts";
import { Changing } from "./changes.ts";
import { Observer, type ObserverOptions, type Point } from "./observer.ts";
import { pictureOf, type Seen } from "./picture.ts";

/** Changes go out at most this often. */
const SEND_MS = 250;
/** More of a manager's time is not spent on them, however many partitions there are. */
const TIME_SHARE = 0.1;
/** Nor is longer waited than this: a process that was stopped for a minute was not busy. */
const LONGEST_PAUSE_MS = 10_000;
/** The page is kept up to date for so long after the last one was closed: for a reload. */
const LINGER_MS = 60_000;
/** Points of the plots, one a look at the managers; and changes for pages that connect again. */
const MOST_POINTS = 300;
const MOST_EVENTS = 40;

export interface FeedOptions extends ObserverOptions {
  /** Name of the manager that serves the page. */
  readonly name: string;
  /** Whether the page may change anything. */
  readonly operations: boolean;
}

export class Feed {
  private changing = new Changing();
  private shown = new Map<string, Json>();
  private readonly points: Point[] = [];
  /** The newest changes, by their numbers. */
  private readonly events: { readonly id: number; readonly text: string }[] = [];
  private lastId = 0;
  /** Resolves with the next event. */
  private news = Promise.withResolvers<void>();
  private watchers = 0;
  private leftMs = -Infinity;
  private running = false;

  constructor(private readonly options: FeedOptions) {}

  /**
   * Events for one page until it goes: a snapshot, or the changes after `lastId` where they are
   * still there. What a slow page has missed comes as another snapshot.
   */
  async *watch(lastId: number | null, signal: AbortSignal): AsyncGenerator<string, void, void> {
    this.watchers += 1;
    if (!this.running) void this.run();
    try {
      for (let known = lastId; !signal.aborted;) {
        const newest = this.shown.size > 0 ? this.lastId : null;
        const missed = this.events.filter(({ id }) => id > (known ?? Infinity));
        const follows = missed.length > 0 && missed[0].id === known! + 1;
        if (follows) yield missed.map(({ text }) => text).join("");
        else if (known !== this.lastId && this.shown.size > 0) yield this.snapshot();
        known = newest;
        // More may have come, or the page may have gone, while it took the last part.
        const hasAll = known === null || known === this.lastId;
        if (hasAll && !signal.aborted) await unlessAborted(this.news.promise, signal);
      }
    } finally {
      this.watchers -= 1;
      this.leftMs = this.options.clock.monotonicMs();
    }
  }

  private snapshot(): string {
    const { points, options: { name: by, clock } } = this;
    const entries = Object.fromEntries(this.shown);
    return event("snapshot", this.lastId, { by, nowMs: clock.wallMs(), entries, points });
  }

  private async run(): Promise<void> {
    const { clock } = this.options;
    this.running = true;
    // No other process, and no earlier run of this one, has used these numbers.
    this.lastId = clock.wallMs();
    const observer = new Observer(this.options);
    let sentMs = 0;
    while (this.watchers > 0 || clock.monotonicMs() - this.leftMs < LINGER_MS) {
      const beganMs = clock.monotonicMs();
      observer.look();
      const seen = observer.news();
      if (seen !== null) {
        this.send(seen, seen.atMs === sentMs ? null : observer.point(seen));
        sentMs = seen.atMs;
      }
      const pauseMs = Math.max(SEND_MS, (clock.monotonicMs() - beganMs) / TIME_SHARE);
      await sleep(clock, Math.min(pauseMs, LONGEST_PAUSE_MS));
    }
    this.forget();
  }

  private forget(): void {
    this.running = false;
    this.changing = new Changing();
    this.shown.clear();
    this.points.length = 0;
    this.events.length = 0;
  }

  /** `point`: one more of the plots, or null. */
  private send(seen: Seen, point: Point | null): void {
    const { clock, name, operations } = this.options;
    const picture = pictureOf(seen, name, operations);
    this.shown = new Map(picture);
    const changes = this.changing.take(picture);
    if (point !== null) this.points.push(point);
    if (this.points.length > MOST_POINTS) this.points.shift();
    if (changes === null && point === null) return;
    this.lastId += 1;
    const { set, gone } = changes ?? { set: {}, gone: [] };
    const text = event("changes", this.lastId, { nowMs: clock.wallMs(), set, gone, point });
    this.events.push({ id: this.lastId, text });
    if (this.events.length > MOST_EVENTS) this.events.shift();
    this.news.resolve();
    this.news = Promise.withResolvers();
  }
}

/** One server-sent event. */
function event(name: string, id: number, data: Json): string {
  return `event: ${name}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`;
}
