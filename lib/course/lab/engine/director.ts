/**
 * This module runs the script of a lesson. A lesson consists of chapters, and each chapter has a
 * list of cues. A cue waits until a condition holds in the run and then performs actions. Lessons
 * refer to nodes by aliases such as `{old}`, so they do not depend on which node wins an election,
 * or when.
 */

import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { RaftStatus } from "../../../consensus/raft/types.ts";
import type { Cluster } from "../../../verify/sim/groups/cluster.ts";
import type { Observer } from "./observer.ts";
import type { RunPlan } from "./run_plan.ts";

/** The state of a run, as the cues of a lesson see it. */
export class Scene {
  /** The node name for each alias that the lesson has assigned, such as the first leader. */
  readonly aliases = new Map<string, string>();
  /** The time at which the last cue fired. */
  sinceMs = 0;

  constructor(private readonly cluster: Cluster, readonly observer: Observer) {}

  /** The milliseconds since the last cue fired. */
  get elapsedMs(): number {
    return this.cluster.scheduler.nowMs - this.sinceMs;
  }

  get nodes(): readonly string[] {
    return this.cluster.nodes.map(({ name }) => name);
  }

  /**
   * The leader with the highest term among those whose no-op entry is committed, or null if there
   * is none.
   */
  get leader(): string | null {
    const ready = this.nodes.filter((name) => this.status(name)?.readReady === true);
    const term = (name: string) => this.status(name)!.term;
    return ready.sort((first, second) => term(second) - term(first))[0] ?? null;
  }

  readonly status = (node: string): RaftStatus | null => {
    return this.replica(node)?.status() ?? null;
  };

  /** Returns the number of votes that a candidate has received so far. */
  votesOf(node: string): number {
    const votes = this.replica(node)?.raft["core"].votes.values() ?? [];
    return [...votes].filter((granted) => granted).length;
  }

  private replica(node: string): Replica | undefined {
    return this.cluster.nodes.find(({ name }) => name === node)?.replica(0);
  }

  /** Returns the name of the node that has the alias `alias`. */
  nodeOf(alias: string): string {
    return this.aliases.get(alias) ?? "a node";
  }

  /** Replaces each `{alias}` in a text or an action with the name of its node. */
  expandAliases(line: string): string {
    return line.replace(/\{(\w+)\}/g, (_, alias) => this.nodeOf(alias));
  }

  textOf({ text }: Chapter): string {
    return this.expandAliases(typeof text === "string" ? text : text(this));
  }

  /** Returns the nodes that have none of the aliases in `excludedAliases`, ordered by name. */
  others(...excludedAliases: readonly string[]): string[] {
    const excludedNodes = excludedAliases.map((alias) => this.nodeOf(alias));
    return this.nodes.filter((name) => !excludedNodes.includes(name));
  }
}

/** Actions in the syntax of `actions.ts`. They may contain aliases; see {@link Scene.expandAliases}. */
type Actions = readonly string[] | ((scene: Scene) => readonly string[]);

function linesOf(act: Actions, scene: Scene): readonly string[] {
  return typeof act === "function" ? act(scene) : act;
}

export interface Cue {
  readonly when: (scene: Scene) => boolean;
  readonly act?: Actions;
}

export function immediately(act: Actions): Cue {
  return { when: () => true, act };
}

export function after(delayMs: number, act: Actions = []): Cue {
  return { when: ({ elapsedMs }) => elapsedMs > delayMs, act };
}

/** Returns a cue that waits until the client reports a line that contains `text`. */
export function onClientLine(text: string, act: Actions = []): Cue {
  const when = ({ observer, sinceMs }: Scene) =>
    observer.events.some((event) =>
      event.atMs >= sinceMs && event.kind === "client" && event.text.includes(text)
    );
  return { when, act };
}

/** Returns a cue that waits for a leader that has no alias yet, and gives it the alias `alias`. */
export function newLeader(alias: string, act: Actions = []): Cue {
  return {
    when: ({ leader, aliases }) => leader !== null && ![...aliases.values()].includes(leader),
    act: (scene) => {
      scene.aliases.set(alias, scene.leader!);
      return linesOf(act, scene);
    },
  };
}

/**
 * A question that asks the user for a prediction. The answer is revealed after the run has shown
 * the outcome.
 */
export type Question = ChoiceQuestion | NodeQuestion;

export interface ChoiceQuestion {
  readonly prompt: string;
  readonly options: readonly string[];
  /** The index of the correct option. */
  readonly right: number;
  readonly because: string;
}

/** A question that the user answers by clicking a node. */
export interface NodeQuestion {
  readonly prompt: string;
  /** The label of the answer that no node is correct. */
  readonly none: string;
  /** The alias of the correct node, or null if no node is correct. */
  readonly right: string | null;
  readonly because: string;
}

/** Returns the correct answer as text, which is a node name or one of the options. */
export function correctAnswer(question: Question, scene: Scene): string {
  if ("options" in question) return question.options[question.right];
  return question.right === null ? question.none : scene.nodeOf(question.right);
}

export interface Chapter {
  readonly title: string;
  /** The text of the chapter. It may contain aliases; see {@link Scene.expandAliases}. */
  readonly text: string | ((scene: Scene) => string);
  readonly question?: Question;
  /**
   * The cues that run after the user has read the chapter. The next chapter begins when the last
   * cue has fired.
   */
  readonly cues: readonly Cue[];
}

export interface Lesson {
  readonly title: string;
  readonly summary: string;
  /** The section of the Raft paper or thesis that covers the topic. */
  readonly source: string;
  readonly plan: Partial<RunPlan>;
  /**
   * The name of a deliberate implementation mistake (see `mistakes.ts`). A run with that mistake is
   * shown beside the correct run.
   */
  readonly mistake?: string;
  readonly chapters: readonly Chapter[];
}

export class Director {
  /** The index of the current chapter. */
  chapter = 0;
  private cue = 0;

  constructor(private readonly lesson: Lesson, readonly scene: Scene) {}

  /**
   * Whether the current cue is ready to fire. The first cue of a chapter waits until time advances.
   * A run that is paused between two chapters, or a link to that moment, therefore shows the end of
   * the earlier chapter.
   */
  get isDue(): boolean {
    if (this.cue === 0 && this.chapter > 0 && this.scene.elapsedMs === 0) return false;
    return this.next?.when(this.scene) ?? false;
  }

  /** Fires the current cue and returns the actions to perform. */
  fire(nowMs: number): readonly string[] {
    const lines = linesOf(this.next?.act ?? [], this.scene);
    this.scene.sinceMs = nowMs;
    this.cue += 1;
    const { cues } = this.lesson.chapters[this.chapter];
    if (this.cue === cues.length && this.chapter + 1 < this.lesson.chapters.length) {
      this.chapter += 1;
      this.cue = 0;
    }
    return lines.map((line) => this.scene.expandAliases(line));
  }

  private get next(): Cue | undefined {
    return this.lesson.chapters[this.chapter].cues[this.cue];
  }
}
