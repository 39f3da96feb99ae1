/** Plays a run: pace, pauses, jumps, and what is selected. It holds no markup. */

import type { Chapter } from "../engine/director.ts";
import { LESSONS } from "../engine/lessons.ts";
import type { Link } from "../engine/link.ts";
import { DEFAULT_PLAN, type RunPlan } from "../engine/run_plan.ts";
import type { Flight } from "../engine/observer.ts";
import { Session } from "../engine/session.ts";
import { type NodeView, nodeViews } from "../engine/view.ts";
import type { Why } from "../engine/why.ts";

export type Selection =
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "link"; readonly from: string; readonly to: string }
  | { readonly kind: "cell"; readonly node: string; readonly index: number }
  | Note;

/** A message or an event: it is over soon, so its words are kept. */
type Note = { readonly kind: "note"; readonly title: string; readonly why: Why | null };

/** One run on the page, or the second of two side by side. */
export interface Track {
  readonly session: Session;
  nodes: NodeView[];
}

/** Slowest and quickest pace, as virtual time per real time. */
export const SPEEDS = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100] as const;
/** Longest real time that one frame counts, so that a hidden page does not leap. */
export const LONGEST_FRAME_MS = 100;
/** A lesson begins when its nodes run, so that their timers can be compared. */
const LESSON_BEGINS_MS = 250;
/** Entries that are shown of each log. */
export const SHOWN_ENTRIES = 24;

export class Player {
  /** The run, and beside it the same run with a mistake where a lesson compares the two. */
  tracks: Track[] = [];
  playing = false;
  speed = 0.2;
  group = 0;
  selection: Selection | null = null;
  /** Highest time that was reached: how far the slider goes. */
  reachedMs = 0;
  /** Answers to the questions of the lesson, by the position of the chapter. */
  readonly predictions = new Map<number, string>();
  /** Trouble with what was typed or linked. */
  message = "";
  /** What is under way; null: nothing. */
  private present: Promise<void> | null = null;
  private seeks = 0;

  constructor(private readonly changed: () => void) {}

  get track(): Track {
    return this.tracks[0];
  }

  get plan(): RunPlan {
    return this.track.session.plan;
  }

  get nowMs(): number {
    return this.track.session.nowMs;
  }

  get chapter(): Chapter | null {
    const { lesson } = this.plan;
    return lesson === null ? null : LESSONS[lesson]?.chapters[this.track.session.chapter] ?? null;
  }

  /** Whether a click on a node answers the question of the present chapter. */
  get picks(): boolean {
    const { question } = this.chapter ?? {};
    return question !== undefined && !("options" in question) &&
      !this.predictions.has(this.track.session.chapter);
  }

  /** Takes the prediction of the present chapter, and shows what comes of it. */
  predict(answer: string): void {
    this.predictions.set(this.track.session.chapter, answer);
    this.playing = true;
    this.changed();
  }

  /** The present run and moment, for a link. */
  get link(): Link {
    const { session } = this.track;
    const actions = [...session.done, ...session.waiting];
    return { plan: { ...session.plan, actions }, atMs: session.nowMs };
  }

  /** Shows a run from its beginning, or at a moment. */
  async open({ plan, atMs }: Link): Promise<void> {
    this.playing = false;
    await this.exclusively(async () => {
      // Not before: what is under way belongs to the run before this one.
      this.selection = null;
      this.predictions.clear();
      this.reachedMs = 0;
      this.group = 0;
      await this.replay(plan, atMs);
    });
  }

  /**
   * Goes to a moment: forward by playing on, back by playing the run again up to there. Of several
   * calls that wait, as while the slider is drawn, only the last counts.
   */
  async seek(atMs: number): Promise<void> {
    this.playing = false;
    const number = this.seeks += 1;
    await this.exclusively(async () => {
      if (number !== this.seeks) return;
      if (atMs < this.nowMs) await this.replay(this.link.plan, atMs);
      else await this.advanceAll(atMs);
    });
  }

  async step(): Promise<void> {
    this.playing = false;
    await this.exclusively(async () => {
      await this.track.session.step();
      await this.advanceAll(this.nowMs);
    });
  }

  async stepMessage(): Promise<void> {
    this.playing = false;
    await this.exclusively(async () => {
      await this.track.session.stepMessage();
      await this.advanceAll(this.nowMs);
      const { newest } = this.track.session.observer;
      if (newest !== null) this.selection = noteOf(newest);
    });
  }

  /** Does something to the run now. What was planned for later is given up: it may not fit. */
  async act(text: string): Promise<void> {
    await this.exclusively(async () => {
      this.message = "";
      try {
        for (const { session } of this.tracks) {
          session.waiting.length = 0;
          await session.act(text);
        }
        this.reachedMs = this.nowMs;
      } catch (thrown) {
        this.message = thrown instanceof Error ? thrown.message : String(thrown);
      }
    });
  }

  /** One frame of playing; `passedMs` is real time. */
  async frame(passedMs: number): Promise<void> {
    if (!this.playing || this.present !== null) return;
    const forMs = Math.min(passedMs, LONGEST_FRAME_MS) * this.speed;
    await this.exclusively(async () => {
      const { chapter } = this.track.session;
      await this.advanceAll(this.nowMs + forMs, true);
      if (this.track.session.chapter !== chapter) this.playing = false;
      if (this.tracks.every(({ session }) => session.ending !== null)) this.playing = false;
    });
  }

  private async replay(plan: RunPlan, atMs: number): Promise<void> {
    const lesson = plan.lesson === null ? null : LESSONS[plan.lesson];
    const mistake = plan.mistake === null ? lesson?.mistake : undefined;
    const plans = mistake === undefined ? [plan] : [plan, { ...plan, mistake }];
    this.tracks = plans.map((plan) => ({ session: new Session(plan), nodes: [] }));
    await this.advanceAll(Math.max(atMs, lesson === null ? 0 : LESSON_BEGINS_MS));
    const { ending, stage } = this.track.session;
    const broken = stage.cluster.groups.findIndex(({ name }) => name === ending?.group);
    if (broken !== -1) this.group = broken;
  }

  /** The run beside the first one comes to the same moment as that. */
  private async advanceAll(untilMs: number, stopAtChapter = false): Promise<void> {
    const [first, ...others] = this.tracks;
    const { chapter } = first.session;
    const stop = () => first.session.chapter !== chapter;
    while (!await first.session.advance(untilMs, stopAtChapter ? stop : undefined)) {
      await this.breathe();
    }
    for (const { session } of others) {
      while (!await session.advance(first.session.nowMs)) await this.breathe();
    }
  }

  /** Lets the page answer in the middle of a long way. */
  private breathe(): Promise<void> {
    return new Promise((resolve) => {
      const { port1, port2 } = new MessageChannel();
      port1.onmessage = () => {
        port1.close();
        resolve();
      };
      port2.postMessage(null);
    });
  }

  /** Works when what is under way has ended: nothing that a person does is lost. */
  private async exclusively(work: () => Promise<void>): Promise<void> {
    while (this.present !== null) await this.present.catch(() => {});
    this.present = work();
    try {
      await this.present;
    } finally {
      this.present = null;
      for (const track of this.tracks) {
        track.nodes = nodeViews(track.session, this.group, SHOWN_ENTRIES);
      }
      this.reachedMs = Math.max(this.reachedMs, this.nowMs);
      this.changed();
    }
  }
}

/** A message as what is selected, with its lost way where it has one. */
export function noteOf({ from, to, title, why, fault }: Flight): Note {
  const lost = fault === null ? "" : ` (lost: ${fault})`;
  return { kind: "note", title: `${from} to ${to}: ${title}${lost}`, why };
}

export function newRun(plan: Partial<RunPlan>): Link {
  return { plan: { ...DEFAULT_PLAN, ...plan }, atMs: 0 };
}
