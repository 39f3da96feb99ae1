/**
 * PURE. This module finds violations of the Raft paper's rules in a recording, which holds the
 * externally visible behaviour of the servers during one run.
 */

import {
  type RecordedCommand,
  type RecordedEvent,
  type RecordedVote,
  type Recording,
  serverName,
} from "./recording.ts";
import type { RuleName } from "./rules.ts";
import { votesOf } from "./votes.ts";

/** A recording whose votes are known. */
export type Run = Recording & { readonly votes: readonly RecordedVote[] };

/**
 * A point in a run, given as the numbers of states, votes and applied commands up to that point.
 */
export interface RunPoint {
  readonly states: number;
  readonly votes: number;
  readonly applied: number;
}

/**
 * The facts from which a report chooses the votes or log entries that it draws next to each faulty
 * server, as proof of the violation.
 */
export interface Evidence {
  readonly rule: RuleName;
  /** The term of the votes, or undefined if the violation is not about votes. */
  readonly term?: number;
}

export interface Finding extends Evidence {
  readonly atMs: number;
  /** A sentence that describes the violation. */
  readonly text: string;
  readonly faultyServers: readonly number[];
  /** The captions for the moment before the violation and for the violating step. */
  readonly captions: readonly [before: string, step: string];
  readonly before: RunPoint;
  readonly step: RunPoint;
  /** The sender and the receiver of the message in the violating step, if there was one. */
  readonly message?: { readonly from: number; readonly to: number } | null;
  /** The event in which the rule was broken, or null if the recording has no such event. */
  readonly event: RecordedEvent | null;
}

/** Returns the point just before `atMs`, or just after it if `isInclusive` is true. */
export function pointAt(
  { states, votes, applied }: Run,
  atMs: number,
  isInclusive: boolean,
): RunPoint {
  const count = (moments: readonly { readonly atMs: number }[]) =>
    moments.filter((one) => isInclusive ? one.atMs <= atMs : one.atMs < atMs).length;
  return { states: count(states), votes: count(votes), applied: count(applied) };
}

/** Returns the points just before and just after one state, vote or applied command. */
function pointsAround(
  run: Run,
  list: keyof RunPoint,
  at: number,
): Pick<Finding, "atMs" | "before" | "step"> {
  const { atMs } = run[list][at];
  const cut = pointAt(run, atMs, false);
  return { atMs, before: { ...cut, [list]: at }, step: { ...cut, [list]: at + 1 } };
}

/** Returns all violations, the earliest first. */
export function findingsIn(run: Run): Finding[] {
  const finders = [
    findDoubleVotes,
    findVotesForStaleLogs,
    findTermRegressions,
    findSecondLeaders,
    findApplyViolations,
  ];
  return finders.flatMap((find) => find(run)).sort((left, right) => left.atMs - right.atMs);
}

function findDoubleVotes(run: Run): Finding[] {
  const first = new Map<string, { readonly candidate: number; readonly atMs: number }>();
  return run.votes.flatMap(({ atMs, voter, candidate, term, call }, at) => {
    const before = first.get(`${voter}/${term}`);
    if (before === undefined) first.set(`${voter}/${term}`, { candidate, atMs });
    if (before === undefined || before.candidate === candidate) return [];
    const [name, other] = [serverName(voter), serverName(candidate)];
    const firstCandidate = before.candidate === voter ? "itself" : serverName(before.candidate);
    const restarted = run.applied.some((one) =>
      one.server === voter && one.index === 0 && one.atMs > before.atMs && one.atMs <= atMs
    );
    const second = candidate === voter ? "itself" : other;
    const secondVoteText = restarted
      ? ` and, after a restart, for ${second}`
      : ` and for ${second}`;
    return [{
      rule: "oneVote",
      term,
      text: `${name} voted for ${firstCandidate}${secondVoteText} in term ${term}`,
      faultyServers: [voter],
      captions: [
        `${name} has voted for ${firstCandidate} in term ${term}.`,
        candidate === voter
          ? `${name} votes for itself in the same term.`
          : `${other} asks in the same term, and ${name} votes again.`,
      ],
      ...pointsAround(run, "votes", at),
      message: candidate === voter ? null : { from: voter, to: candidate },
      event: call ?? null,
    }];
  });
}

/**
 * Finds votes for a candidate whose last entry has a lower term than an entry that the voter has
 * applied.
 */
function findVotesForStaleLogs(run: Run): Finding[] {
  return run.calls.flatMap((call) => {
    const vote = votesOf(call).find(({ voter }) => voter === call.to);
    const lastTerm = /"last_?(?:log_?)?term"\s*:\s*(\d+)/i.exec(call.request)?.[1];
    if (vote === undefined || lastTerm === undefined) return [];
    const { atMs, voter, candidate, term } = vote;
    const lastApplied = run.applied.findLast((one) =>
      one.server === voter && one.atMs < call.sentMs && one.term > 0
    );
    if (lastApplied === undefined || lastApplied.term <= Number(lastTerm)) return [];
    const [name, other] = [serverName(voter), serverName(candidate)];
    const cut = pointAt(run, atMs, false);
    return [{
      rule: "upToDate",
      term,
      atMs,
      text: `${name} voted for ${other} in term ${term}, whose log ends in term ${lastTerm} and ` +
        `lacks what ${name} has applied`,
      faultyServers: [voter],
      captions: [
        `${name} has applied an entry of term ${lastApplied.term}.`,
        `${other} has none after term ${lastTerm}, and gets the vote of ${name}.`,
      ],
      before: cut,
      step: { ...cut, votes: cut.votes + 1 },
      message: { from: voter, to: candidate },
      event: call,
    }];
  });
}

function findTermRegressions(run: Run): Finding[] {
  const terms = new Map<number, number>();
  return run.states.flatMap(({ server, up, term }, at) => {
    if (!up) return [];
    const before = terms.get(server) ?? 0;
    terms.set(server, term);
    if (term >= before) return [];
    const name = serverName(server);
    return [{
      rule: "monotonicTerms",
      text: `${name} went back from term ${before} to term ${term}`,
      faultyServers: [server],
      captions: [`${name} was in term ${before}.`, `${name} is in term ${term} again.`],
      ...pointsAround(run, "states", at),
      event: run.states[at],
    }];
  });
}

function findSecondLeaders(run: Run): Finding[] {
  const leaders = new Map<number, number>();
  return run.states.flatMap(({ server, isLeader, term }, at) => {
    const first = leaders.get(term);
    if (!isLeader || first === server) return [];
    leaders.set(term, first ?? server);
    if (first === undefined) return [];
    const [name, other] = [serverName(server), serverName(first)];
    return [{
      rule: "oneLeader",
      text: `${other} and ${name} both lead term ${term}`,
      faultyServers: [first, server],
      captions: [`${other} leads term ${term}.`, `${name} leads the same term.`],
      ...pointsAround(run, "states", at),
      event: run.states[at],
    }];
  });
}

/** Finds different commands at the same index, and commands that a server repeats or skips. */
function findApplyViolations(run: Run): Finding[] {
  const firstByIndex = new Map<number, RecordedCommand>();
  const last = new Map<number, number>();
  return run.applied.flatMap((command, at): Finding[] => {
    const { server, index, text } = command;
    const before = last.get(server) ?? 0;
    last.set(server, index);
    // A snapshot covers all commands up to its index.
    if (index === 0 || text === "snapshot") return [];
    const first = firstByIndex.get(index) ?? command;
    firstByIndex.set(index, first);
    if (first.text === text && index === before + 1) return [];
    const name = serverName(server);
    const common = { ...pointsAround(run, "applied", at), event: command };
    if (first.text !== text) {
      const other = serverName(first.server);
      return [{
        ...common,
        rule: "sameCommands",
        text: `${name} applied "${text}" at index ${index}, and ${other} "${first.text}"`,
        faultyServers: [first.server, server],
        captions: [
          `${other} has applied "${first.text}" at index ${index}.`,
          `${name} applies "${text}" there.`,
        ],
      }];
    }
    return [{
      ...common,
      rule: "inOrder",
      text: `${name} applied command ${index} after command ${before}`,
      faultyServers: [server],
      captions: [`${name} has applied commands up to ${before}.`, `${name} applies ${index}.`],
    }];
  });
}
