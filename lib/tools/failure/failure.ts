/**
 * PURE. One failure, whatever found it: a sentence that names the first broken rule, and three
 * pictures of it. `view.ts` draws them.
 */

import { type Cut, cutAt, type Evidence, type Finding, findingsIn, type Run } from "./findings.ts";
import {
  type Excerpt,
  type RecordedEvent,
  type RecordedState,
  type Recording,
  serverName,
} from "./recording.ts";
import { type Rule, ruleNamedIn, RULES } from "./rules.ts";
import { type Stall, stallIn } from "./stall.ts";
import { HARMS, type Told, toldBy } from "./told.ts";
import { votesIn } from "./votes.ts";

export interface Failure {
  /** Such as `n3 voted for n4 and for n7 in term 1, figure 2`. */
  readonly sentence: string;
  /** Null: no rule of the paper was seen to break, and the sentence says what was reported. */
  readonly rule: Rule | null;
  readonly step: Step;
  readonly frames: readonly [before: Frame, step: Frame, after: Frame];
  /** What the run was ended with. */
  readonly reported: string;
}

export interface Step {
  readonly atMs: number;
  /** The line of the program that failed, such as `raft.ts:88`. */
  readonly where: string | null;
  readonly excerpts?: readonly Excerpt[];
  /** In which the rule broke, where the recording has it. */
  readonly event?: RecordedEvent | null;
}

export interface Frame {
  readonly title: string;
  readonly caption: string;
  readonly actors: readonly Actor[];
  readonly arrows: readonly Arrow[];
}

export interface Actor {
  readonly name: string;
  /** What it is or has at this moment, in a few words each. */
  readonly lines: readonly string[];
  readonly isGuilty: boolean;
}

/** Between two actors, by their names. */
export interface Arrow {
  readonly from: string;
  readonly to: string;
  readonly text: string;
}

/** The three frames, of what each shows. */
export function framesOf(
  shown: (at: 0 | 1 | 2) => Pick<Frame, "caption" | "actors"> & Partial<Frame>,
): Failure["frames"] {
  const frame = (at: 0 | 1 | 2, title: string) => ({ title, arrows: [], ...shown(at) });
  return [frame(0, "Before"), frame(1, "The step"), frame(2, "After")];
}

export function failureOf(recording: Recording): Failure {
  const run = { ...recording, votes: votesIn(recording) };
  const reported = run.failure.replace(/^group \w+: /, "");
  const named = ruleNamedIn(reported);
  const findings = findingsIn(run);
  // The simulator has seen more than the recording has: what it says decides.
  const found = named === null ? findings[0] : findings.findLast(({ rule }) => rule === named);
  if (found !== undefined) return foundFailure(run, found, findings, reported);
  const said = readable(reported);
  const stall = stallIn(run, said);
  if (stall !== null) return stallFailure(run, stall, said);
  const told = toldBy(reported, newestLeader(run));
  const text = told?.text ?? said;
  const rule = named === null ? null : RULES[named];
  return {
    sentence: rule === null ? text : `${text}, ${rule.source}`,
    rule,
    step: stepAt(run, run.endMs),
    frames: lastFrames(run, text, told),
    reported: text,
  };
}

function stepAt({ where = null, excerpts = [] }: Run, atMs: number): Step {
  return { atMs, where, excerpts };
}

function stallFailure(run: Run, stall: Stall, reported: string): Failure {
  const { text, captions, atMs, guilty } = stall;
  const rule = RULES[stall.rule];
  const cuts = [cutAt(run, atMs, false), cutAt(run, atMs, true), cutAt(run, run.endMs, true)];
  const frames = framesOf((at) => ({
    caption: captions[at],
    actors: actorsAt(run, cuts[at], at === 0 ? [] : guilty, stall),
  }));
  return { sentence: `${text}, ${rule.source}`, rule, step: stepAt(run, atMs), frames, reported };
}

function newestLeader({ states }: Run): string {
  const leaders = states.filter(({ isLeader }) => isLeader)
    .sort((left, right) => left.term - right.term);
  const last = leaders.at(-1);
  return last === undefined ? "A server leads" : `${serverName(last.server)} ${stateText(last)}`;
}

/** Without the name of the invariant, and with servers named as in the pictures. */
function readable(reported: string): string {
  return reported.split("\n")[0]
    .replace(/^Failed assertion: /, "")
    .replace(/^[a-z -]+: (?=n\d)/, "")
    .replace(/\bserver (\d+)\b/g, (_, number) => serverName(Number(number)));
}

function foundFailure(run: Run, found: Finding, findings: Finding[], reported: string): Failure {
  const { rule, text, atMs, captions, message = null } = found;
  // What it led to, rather than the same once more.
  const next = findings.slice(findings.indexOf(found)).find((one) => one.rule !== rule);
  const arrow = message === null
    ? []
    : [{ from: serverName(message.from), to: serverName(message.to), text: "vote" }];
  const cuts = [found.before, found.step, next?.step ?? afterwards(run, found)];
  const texts = [...captions, next === undefined ? HARMS[rule] : `${next.text}.`];
  return {
    sentence: `${text}, ${RULES[rule].source}`,
    rule: RULES[rule],
    step: { ...stepAt(run, atMs), event: found.event },
    frames: framesOf((at) => {
      const shown = at === 2 ? next ?? found : found;
      const actors = actorsAt(run, cuts[at], shown.guilty, shown);
      return { caption: texts[at], actors, arrows: at === 1 ? arrow : [] };
    }),
    reported: readable(reported),
  };
}

/** With the first change of a server that follows. */
function afterwards(run: Run, { atMs, step }: Finding): Cut {
  const next = run.states[step.states]?.atMs ?? run.endMs;
  const cut = cutAt(run, Math.max(atMs, next), true);
  return { ...cut, votes: Math.max(cut.votes, step.votes) };
}

/** What the recording does not show: the last changes, and the servers that the text names. */
function lastFrames(run: Run, text: string, told: Told | null): Failure["frames"] {
  const guilty = [...text.matchAll(/\bn(\d)\b/g)].map(([, number]) => Number(number) - 1)
    .slice(0, told === null ? undefined : 1);
  const end = cutAt(run, run.endMs, true);
  const [before, step] = [2, 1].map((back) => ({
    ...end,
    states: Math.max(Math.min(run.servers, end.states), end.states - back),
  }));
  const changed = run.states[step.states - 1];
  const caption = changed === undefined || step.states === before.states
    ? "Nothing has changed since."
    : `${serverName(changed.server)}: ${stateText(changed)}.`;
  const captions = told?.captions ??
    ["The servers before their last change.", caption, "The run was ended here."] as const;
  return framesOf((at) => ({
    caption: captions[at],
    actors: actorsAt(run, [before, step, end][at], guilty, null).map((actor) =>
      actor.isGuilty && told?.lines ? { ...actor, lines: [told.lines[at]] } : actor
    ),
  }));
}

function stateText(state: RecordedState | undefined): string {
  if (state?.up !== true) return "down";
  return `${state.isLeader ? "leads " : ""}term ${state.term}`;
}

function actorsAt(run: Run, cut: Cut, guilty: readonly number[], found: Evidence | null): Actor[] {
  const states = new Map(run.states.slice(0, cut.states).map((state) => [state.server, state]));
  return Array.from({ length: run.servers }, (_, server): Actor => {
    const state = states.get(server);
    const isGuilty = guilty.includes(server);
    const isPlain = state?.up === true && !state.isLeader;
    const evidence = isGuilty && found !== null ? evidenceOf(run, cut, server, found) : null;
    const isSaid = !isPlain || (isGuilty && evidence === null);
    const lines = [
      ...(isSaid ? [stateText(state)] : []),
      ...(evidence === null ? [] : [evidence]),
      ...(found === null || found.rule === "copies" ? progressOf(run, cut, server) : []),
    ];
    return { name: serverName(server), lines, isGuilty };
  });
}

/** What shows the broken rule on a guilty server; null: its state does. */
function evidenceOf(run: Run, cut: Cut, server: number, { rule, term }: Evidence): string | null {
  if (term !== undefined) {
    const chosen = run.votes.slice(0, cut.votes)
      .filter((vote) => vote.voter === server && vote.term === term)
      .map(({ candidate }) => candidate === server ? "itself" : serverName(candidate));
    return chosen.length === 0 ? null : `votes: ${[...new Set(chosen)].join(", ")}`;
  }
  if (rule !== "sameCommands" && rule !== "inOrder") return null;
  const last = run.applied.slice(0, cut.applied).findLast((one) => one.server === server);
  return last === undefined || last.index === 0 ? null : `${last.index}: ${last.text}`;
}

function progressOf({ applied }: Run, cut: Cut, server: number): string[] {
  if (applied.length === 0) return [];
  const last = applied.slice(0, cut.applied).findLast((one) => one.server === server);
  return [`applied ${last?.index ?? 0}`];
}
