/**
 * This module controls the playback of a run: speed, pausing, seeking and the selection. It
 * contains no markup.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Chapter } from "../engine/director.ts";
import { LESSONS } from "../engine/lessons.ts";
import type { Link } from "../engine/link.ts";
import { DEFAULT_PLAN, type RunPlan } from "../engine/run_plan.ts";
import type { ObservedMessage } from "../engine/observer.ts";
import { Session } from "../engine/session.ts";
import { type NodeView, nodeViews } from "../engine/view.ts";
import type { Explanation } from "../engine/why.ts";

export type Selection =
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "link"; readonly from: string; readonly to: string }
  | { readonly kind: "cell"; readonly node: string; readonly index: number }
  | TextSelection;

/**
 * A selected message or event. Its text is copied, because the message or event itself soon
 * disappears.
 */
type TextSelection = {
  readonly kind: "note";
  readonly title: string;
  readonly why: Explanation | null;
};

/** One run on the page. There are two if a lesson shows runs side by side. */
export interface Track {
  readonly session: Session;
  nodes: NodeView[];
}

/** The playback speeds, as virtual time per unit of real time. */
export const SPEEDS = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100] as const;
/**
 * The maximum real time that one frame accounts for, so that playback does not jump after the page
 * was hidden.
 */
export const MAX_FRAME_MS = 100;
/**
 * The virtual time at which a lesson opens. The nodes are running by then, so the user can compare
 * their timers.
 */
const LESSON_START_MS = 250;
/** The number of entries that are shown of each log. */
export const SHOWN_ENTRIES = 24;

export class Player {
  /**
   * The runs on the page. If the lesson demonstrates an implementation mistake, a second track
   * holds the same run with that mistake.
   */
  tracks: Track[] = [];
  playing = false;
  speed = 0.2;
  group = 0;
  selection: Selection | null = null;
  /** The latest time that has been reached, which is the end of the slider. */
  reachedMs = 0;
  /** The user's answers to the lesson's questions, by chapter index. */
  readonly predictions = new Map<number, string>();
  /** The error message for an invalid command or link. */
  message = "";
  /** The operation in progress, or null if there is none. */
  private currentOperation: Promise<void> | null = null;
  private seekCount = 0;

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

  /** Whether clicking a node answers the question of the current chapter. */
  get expectsNodeAnswer(): boolean {
    const { question } = this.chapter ?? {};
    return question !== undefined && !("options" in question) &&
      !this.predictions.has(this.track.session.chapter);
  }

  /** Records the prediction for the current chapter and starts playback. */
  predict(answer: string): void {
    this.predictions.set(this.track.session.chapter, answer);
    this.playing = true;
    this.changed();
  }

  /** The link to the current run and time. */
  get link(): Link {
    const { session } = this.track;
    const actions = [...session.performedActions, ...session.pendingActions];
    return { plan: { ...session.plan, actions }, atMs: session.nowMs };
  }

  /** Opens a run at its beginning or at the time in the link. */
  async open({ plan, atMs }: Link, isRunning = false): Promise<void> {
    this.playing = false;
    await this.exclusively(async () => {
      // The state is reset only after the previous operation has finished, because that operation
      // belongs to the previous run and may still change the state.
      this.selection = null;
      this.message = "";
      this.predictions.clear();
      this.reachedMs = 0;
      this.group = 0;
      await this.replay(plan, atMs);
      this.playing = isRunning;
    });
  }

  /**
   * Seeks to a time, forwards by advancing and backwards by replaying the run. If several calls are
   * waiting, as when the slider is dragged, only the last one takes effect.
   */
  async seek(atMs: number): Promise<void> {
    this.playing = false;
    const number = this.seekCount += 1;
    await this.exclusively(async () => {
      if (number !== this.seekCount) return;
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
      const { session } = this.track;
      const isSent = await session.stepMessage();
      await this.advanceAll(this.nowMs);
      const isSilent = !isSent && session.ending === null;
      this.message = isSilent ? "No node has sent a message. Restart or resume one." : "";
      const { newest } = session.observer;
      if (isSent && newest !== null) this.selection = selectionOf(newest);
    });
  }

  /**
   * Performs an action now. Actions that were planned for later are discarded, because they may no
   * longer apply.
   */
  async act(text: string): Promise<void> {
    await this.exclusively(async () => {
      this.message = "";
      try {
        for (const { session } of this.tracks) {
          session.pendingActions.length = 0;
          await session.act(text);
        }
        this.reachedMs = this.nowMs;
      } catch (thrown) {
        this.message = thrown instanceof Error ? thrown.message : String(thrown);
      }
    });
  }

  /** Plays one frame. `elapsedMs` is the real time since the previous frame. */
  async frame(elapsedMs: number): Promise<void> {
    if (!this.playing || this.currentOperation !== null) return;
    const virtualElapsedMs = Math.min(elapsedMs, MAX_FRAME_MS) * this.speed;
    await this.exclusively(async () => {
      const { chapter } = this.track.session;
      await this.advanceAll(this.nowMs + virtualElapsedMs, true);
      if (this.track.session.chapter !== chapter) this.playing = false;
      if (this.tracks.every(({ session }) => session.ending !== null)) this.playing = false;
    });
  }

  private async replay(plan: RunPlan, atMs: number): Promise<void> {
    const lesson = plan.lesson === null ? null : LESSONS[plan.lesson];
    const mistake = plan.mistake === null ? lesson?.mistake : undefined;
    const plans = mistake === undefined ? [plan] : [plan, { ...plan, mistake }];
    this.tracks = plans.map((plan) => ({ session: new Session(plan), nodes: [] }));
    await this.advanceAll(Math.max(atMs, lesson === null ? 0 : LESSON_START_MS));
    const { ending, target } = this.track.session;
    const failedGroup = target.cluster.groups.findIndex(({ name }) => name === ending?.group);
    if (failedGroup !== -1) this.group = failedGroup;
  }

  /** Advances the first run, and then the other run to the same time. */
  private async advanceAll(untilMs: number, stopAtChapter = false): Promise<void> {
    const [first, ...others] = this.tracks;
    const { chapter } = first.session;
    const stop = () => first.session.chapter !== chapter;
    while (!await first.session.advance(untilMs, stopAtChapter ? stop : undefined)) {
      await this.yieldToBrowser();
    }
    for (const { session } of others) {
      while (!await session.advance(first.session.nowMs)) await this.yieldToBrowser();
    }
  }

  /** Yields to the browser, so that the page stays responsive during a long seek. */
  private yieldToBrowser(): Promise<void> {
    return new Promise((resolve) => {
      const { port1, port2 } = new MessageChannel();
      port1.onmessage = () => {
        port1.close();
        resolve();
      };
      port2.postMessage(null);
    });
  }

  /** Runs `work` after the operation in progress has finished, so that no user input is lost. */
  private async exclusively(work: () => Promise<void>): Promise<void> {
    while (this.currentOperation !== null) {
      await this.currentOperation.catch(ignoreBecause("its own caller receives the error"));
    }
    this.currentOperation = work();
    try {
      await this.currentOperation;
    } finally {
      this.currentOperation = null;
      for (const track of this.tracks) {
        track.nodes = nodeViews(track.session, this.group, SHOWN_ENTRIES);
      }
      this.reachedMs = Math.max(this.reachedMs, this.nowMs);
      this.changed();
    }
  }
}

/** Converts a message to a selection. The title includes the reason if the message was lost. */
export function selectionOf({ from, to, title, why, fault }: ObservedMessage): TextSelection {
  const lost = fault === null ? "" : ` (lost: ${fault})`;
  return { kind: "note", title: `${from} to ${to}: ${title}${lost}`, why };
}

export function newRun(plan: Partial<RunPlan>): Link {
  return { plan: { ...DEFAULT_PLAN, ...plan }, atMs: 0 };
}
