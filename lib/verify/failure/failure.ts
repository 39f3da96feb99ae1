/**
 * PURE. This module describes a failure independently of the tool that found it. A failure consists
 * of a sentence that names the first broken rule, and three frames (pictures) that show the moments
 * before, at and after the violation. `view.ts` draws them.
 */

import {
  type Evidence,
  type Finding,
  findingsIn,
  pointAt,
  type Run,
  type RunPoint,
} from "./findings.ts";
import {
  type Excerpt,
  type RecordedEvent,
  type RecordedState,
  type Recording,
  serverName,
} from "./recording.ts";
import { type Rule, ruleInPaper, RULES } from "./rules.ts";
import { type Stall, stallIn } from "./stall.ts";
import { CONSEQUENCES, type Explanation, explanationOf } from "./explanations.ts";
import { votesIn } from "./votes.ts";

export interface Failure {
  /** The summary, such as `n3 voted for n4 and for n7 in term 1, figure 2`. */
  readonly sentence: string;
  /**
   * The broken rule. It is null if no violation of a rule of the Raft paper was found, and
   * `sentence` then repeats the reported error.
   */
  readonly rule: Rule | null;
  readonly step: Step;
  readonly frames: readonly [before: Frame, step: Frame, after: Frame];
  /** The error message that ended the run, or null if there is none or `sentence` repeats it. */
  readonly reported: string | null;
  /** Whether the run has stalled without any server asking for votes. */
  readonly hasNoCandidate?: boolean;
}

export interface Step {
  readonly atMs: number;
  /** The line of the program that failed, such as `raft.ts:88`. */
  readonly where: string | null;
  readonly excerpts?: readonly Excerpt[];
  /** The event in which the rule was broken, if the recording contains it. */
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
  /** Short labels that describe the actor's state at this moment. */
  readonly lines: readonly string[];
  readonly isFaulty: boolean;
}

/** An arrow between two actors, which are identified by their names. */
export interface Arrow {
  readonly from: string;
  readonly to: string;
  readonly text: string;
}

/** Builds the three frames by calling `content` with the index of each. */
export function framesOf(
  content: (at: 0 | 1 | 2) => Pick<Frame, "caption" | "actors"> & Partial<Frame>,
): Failure["frames"] {
  const frame = (at: 0 | 1 | 2, title: string) => ({ title, arrows: [], ...content(at) });
  return [frame(0, "Before"), frame(1, "The step"), frame(2, "After")];
}

export function failureOf(recording: Recording): Failure {
  const run = { ...recording, votes: votesIn(recording) };
  const reported = run.failure.replace(/^group \w+: /, "");
  const { violation } = run;
  const reportedRule = violation ? ruleInPaper(violation.rule) : null;
  const findings = findingsIn(run);
  // The simulator observes more than the recording contains, so the rule that the simulator names
  // takes precedence.
  const finding = reportedRule === null
    ? findings[0]
    : findings.findLast(({ rule }) => rule === reportedRule);
  if (finding !== undefined) return failureFromFinding(run, finding, findings, reported);
  const message = readable(reported);
  const stall = stallIn(run);
  if (stall !== null) return stallFailure(run, stall, message);
  const explanation = violation ? explanationOf(violation, newestLeader(run)) : null;
  const text = explanation?.text ?? message;
  const rule = reportedRule === null ? run.rule ?? null : RULES[reportedRule];
  return {
    sentence: rule === null ? text : `${text}, ${rule.source}`,
    rule,
    step: stepAt(run, run.endMs),
    frames: lastFrames(run, text, explanation),
    reported: null,
  };
}

function stepAt({ where = null, excerpts = [] }: Run, atMs: number): Step {
  return { atMs, where, excerpts };
}

function stallFailure(run: Run, stall: Stall, reported: string): Failure {
  const { text, captions, atMs, faultyServers, hasNoCandidate = false } = stall;
  const rule = RULES[stall.rule];
  const cuts = [pointAt(run, atMs, false), pointAt(run, atMs, true), pointAt(run, run.endMs, true)];
  const frames = framesOf((at) => ({
    caption: captions[at],
    actors: actorsAt(run, cuts[at], at === 0 ? [] : faultyServers, stall),
  }));
  const sentence = `${text}, ${rule.source}`;
  return {
    sentence,
    rule,
    step: stepAt(run, atMs),
    frames,
    reported: reported || null,
    hasNoCandidate,
  };
}

function newestLeader({ states }: Run): string {
  const leaders = states.filter(({ isLeader }) => isLeader)
    .sort((left, right) => left.term - right.term);
  const last = leaders.at(-1);
  return last === undefined ? "A server leads" : `${serverName(last.server)} ${stateText(last)}`;
}

/** Removes the name of the invariant from a message, and names the servers as the frames do. */
export function readable(reported: string): string {
  return reported.split("\n")[0]
    .replace(/^Failed assertion: /, "")
    .replace(/^[a-z -]+: (?=n\d)/, "")
    .replace(/\bserver (\d+)\b/g, (_, number) => serverName(Number(number)));
}

function failureFromFinding(
  run: Run,
  finding: Finding,
  findings: Finding[],
  reported: string,
): Failure {
  const { rule, text, atMs, captions, message = null } = finding;
  // The last frame shows a consequence of the violation instead of another violation of the same
  // rule.
  const next = findings.slice(findings.indexOf(finding)).find((one) => one.rule !== rule);
  const arrow = message === null
    ? []
    : [{ from: serverName(message.from), to: serverName(message.to), text: "vote" }];
  const cuts = [finding.before, finding.step, next?.step ?? cutAfter(run, finding)];
  const texts = [...captions, next === undefined ? CONSEQUENCES[rule] : `${next.text}.`];
  return {
    sentence: `${text}, ${RULES[rule].source}`,
    rule: RULES[rule],
    step: { ...stepAt(run, atMs), event: finding.event },
    frames: framesOf((at) => {
      const content = at === 2 ? next ?? finding : finding;
      const actors = actorsAt(run, cuts[at], content.faultyServers, content);
      return { caption: texts[at], actors, arrows: at === 1 ? arrow : [] };
    }),
    reported: readable(reported) || null,
  };
}

/** Returns the point in the run just after the next state change of a server. */
function cutAfter(run: Run, { atMs, step }: Finding): RunPoint {
  const next = run.states[step.states]?.atMs ?? run.endMs;
  const cut = pointAt(run, Math.max(atMs, next), true);
  return { ...cut, votes: Math.max(cut.votes, step.votes) };
}

/**
 * Builds the frames for a failure whose cause is not in the recording of the servers' behaviour.
 * The frames show the last state changes and highlight the servers that the text names.
 */
function lastFrames(run: Run, text: string, explanation: Explanation | null): Failure["frames"] {
  const faultyServers = [...text.matchAll(/\bn(\d)\b/g)].map(([, number]) => Number(number) - 1)
    .slice(0, explanation === null ? undefined : 1);
  const end = pointAt(run, run.endMs, true);
  const [before, step] = [2, 1].map((back) => ({
    ...end,
    states: Math.max(Math.min(run.servers, end.states), end.states - back),
  }));
  const changed = run.states[step.states - 1];
  const caption = changed === undefined || step.states === before.states
    ? "Nothing has changed since."
    : `${serverName(changed.server)}: ${stateText(changed)}.`;
  const captions = explanation?.captions ??
    ["The servers before their last change.", caption, "The run ended at this point."] as const;
  return framesOf((at) => ({
    caption: captions[at],
    actors: actorsAt(run, [before, step, end][at], faultyServers, null).map((actor) =>
      actor.isFaulty && explanation?.lines ? { ...actor, lines: [explanation.lines[at]] } : actor
    ),
  }));
}

function stateText(state: RecordedState | undefined): string {
  if (state?.up !== true) return "down";
  return `${state.isLeader ? "leads " : ""}term ${state.term}`;
}

function actorsAt(
  run: Run,
  cut: RunPoint,
  faultyServers: readonly number[],
  finding: Evidence | null,
): Actor[] {
  const states = new Map(run.states.slice(0, cut.states).map((state) => [state.server, state]));
  return Array.from({ length: run.servers }, (_, server): Actor => {
    const state = states.get(server);
    const isFaulty = faultyServers.includes(server);
    const isFollower = state?.up === true && !state.isLeader;
    const evidence = isFaulty && finding !== null ? evidenceOf(run, cut, server, finding) : null;
    const showsState = !isFollower || (isFaulty && evidence === null);
    const lines = [
      ...(showsState ? [stateText(state)] : []),
      ...(evidence === null ? [] : [evidence]),
      ...(finding === null || finding.rule === "logReplication"
        ? progressOf(run, cut, server)
        : []),
    ];
    return { name: serverName(server), lines, isFaulty };
  });
}

/**
 * Returns the label that shows the violation on a faulty server, or null if the server's state
 * already shows the violation.
 */
function evidenceOf(
  run: Run,
  cut: RunPoint,
  server: number,
  { rule, term }: Evidence,
): string | null {
  if (term !== undefined) {
    const candidates = run.votes.slice(0, cut.votes)
      .filter((vote) => vote.voter === server && vote.term === term)
      .map(({ candidate }) => candidate === server ? "itself" : serverName(candidate));
    return candidates.length === 0 ? null : `votes: ${[...new Set(candidates)].join(", ")}`;
  }
  if (rule !== "sameCommands" && rule !== "inOrder") return null;
  const last = run.applied.slice(0, cut.applied).findLast((one) => one.server === server);
  return last === undefined || last.index === 0 ? null : `${last.index}: ${last.text}`;
}

function progressOf({ applied }: Run, cut: RunPoint, server: number): string[] {
  if (applied.length === 0) return [];
  const last = applied.slice(0, cut.applied).findLast((one) => one.server === server);
  return [`applied ${last?.index ?? 0}`];
}
