/**
 * Directs a lesson: it waits until something holds in the run, and then acts. So a lesson does not
 * depend on which node wins an election, or when.
 */

import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { RaftStatus } from "../../../consensus/raft/types.ts";
import type { Cluster } from "../../sim/cluster.ts";
import type { Observer } from "./observer.ts";
import type { RunPlan } from "./run_plan.ts";

/** What the cues of a lesson look at. */
export class Scene {
  /** Names of nodes that the lesson speaks of later, such as the first leader. */
  readonly cast = new Map<string, string>();
  /** When the last cue was taken. */
  sinceMs = 0;

  constructor(private readonly cluster: Cluster, readonly observer: Observer) {}

  /** Milliseconds since the last cue. */
  get passedMs(): number {
    return this.cluster.scheduler.nowMs - this.sinceMs;
  }

  get nodes(): readonly string[] {
    return this.cluster.nodes.map(({ name }) => name);
  }

  /** The leader of the highest term whose no-op is committed; null: none. */
  get leader(): string | null {
    const ready = this.nodes.filter((name) => this.status(name)?.readReady === true);
    const term = (name: string) => this.status(name)!.term;
    return ready.sort((left, right) => term(right) - term(left))[0] ?? null;
  }

  readonly status = (node: string): RaftStatus | null => {
    return this.replica(node)?.status() ?? null;
  };

  /** Votes that a candidate has counted so far. */
  votesOf(node: string): number {
    const votes = this.replica(node)?.raft["core"].votes.values() ?? [];
    return [...votes].filter((granted) => granted).length;
  }

  private replica(node: string): Replica | undefined {
    return this.cluster.nodes.find(({ name }) => name === node)?.replica(0);
  }

  /** The node that the lesson calls `part`. */
  actor(part: string): string {
    return this.cast.get(part) ?? "a node";
  }

  /** A text or an action with the name of its actor in the place of each `{part}`. */
  named(line: string): string {
    return line.replace(/\{(\w+)\}/g, (_, part) => this.actor(part));
  }

  textOf({ text }: Chapter): string {
    return this.named(typeof text === "string" ? text : text(this));
  }

  /** Nodes without a part among `parts`, in the order of their names. */
  others(...parts: readonly string[]): string[] {
    const taken = parts.map((part) => this.actor(part));
    return this.nodes.filter((name) => !taken.includes(name));
  }
}

/** Actions, as `actions.ts` has them; see {@link Scene.named}. */
type Actions = readonly string[] | ((scene: Scene) => readonly string[]);

function linesOf(act: Actions, scene: Scene): readonly string[] {
  return typeof act === "function" ? act(scene) : act;
}

export interface Cue {
  readonly when: (scene: Scene) => boolean;
  readonly act?: Actions;
}

export function atOnce(act: Actions): Cue {
  return { when: () => true, act };
}

export function after(delayMs: number, act: Actions = []): Cue {
  return { when: ({ passedMs }) => passedMs > delayMs, act };
}

/** Waits for a line of the client that contains `text`. */
export function onClientLine(text: string, act: Actions = []): Cue {
  const when = ({ observer, sinceMs }: Scene) =>
    observer.events.some((event) =>
      event.atMs >= sinceMs && event.kind === "client" && event.text.includes(text)
    );
  return { when, act };
}

/** Waits for a leader that has no part in the lesson yet: it is called `part` from then on. */
export function newLeader(part: string, act: Actions = []): Cue {
  return {
    when: ({ leader, cast }) => leader !== null && ![...cast.values()].includes(leader),
    act: (scene) => {
      scene.cast.set(part, scene.leader!);
      return linesOf(act, scene);
    },
  };
}

/** A prediction; what is right is said after it has happened. */
export type Question = ChoiceQuestion | NodeQuestion;

export interface ChoiceQuestion {
  readonly ask: string;
  readonly options: readonly string[];
  /** Position of the right option. */
  readonly right: number;
  readonly because: string;
}

/** It is answered by a click on a node. */
export interface NodeQuestion {
  readonly ask: string;
  /** The answer that no node is the right one. */
  readonly none: string;
  /** The part of the right node; null: none. */
  readonly right: string | null;
  readonly because: string;
}

/** A node or one of the given answers, in words. */
export function rightAnswer(question: Question, scene: Scene): string {
  if ("options" in question) return question.options[question.right];
  return question.right === null ? question.none : scene.actor(question.right);
}

export interface Chapter {
  readonly title: string;
  /** See {@link Scene.named}. */
  readonly text: string | ((scene: Scene) => string);
  readonly question?: Question;
  /** What happens after the chapter was read; the next one follows. */
  readonly cues: readonly Cue[];
}

export interface Lesson {
  readonly title: string;
  readonly summary: string;
  /** Where it is written. */
  readonly source: string;
  readonly plan: Partial<RunPlan>;
  /** A mistake whose run is shown beside the right one. */
  readonly mistake?: string;
  readonly chapters: readonly Chapter[];
}

export class Director {
  /** Position of the chapter that is shown. */
  chapter = 0;
  private cue = 0;

  constructor(private readonly lesson: Lesson, readonly scene: Scene) {}

  /**
   * Whether the present cue waits for nothing more. A chapter's first one waits until time goes on:
   * a run that stops between two chapters, or is linked there, shows the end of the earlier one.
   */
  get isDue(): boolean {
    if (this.cue === 0 && this.chapter > 0 && this.scene.passedMs === 0) return false;
    return this.next?.when(this.scene) ?? false;
  }

  /** Takes the present cue: what is to be done now. */
  take(nowMs: number): readonly string[] {
    const lines = linesOf(this.next?.act ?? [], this.scene);
    this.scene.sinceMs = nowMs;
    this.cue += 1;
    const { cues } = this.lesson.chapters[this.chapter];
    if (this.cue === cues.length && this.chapter + 1 < this.lesson.chapters.length) {
      this.chapter += 1;
      this.cue = 0;
    }
    return lines.map((line) => this.scene.named(line));
  }

  private get next(): Cue | undefined {
    return this.lesson.chapters[this.chapter].cues[this.cue];
  }
}
