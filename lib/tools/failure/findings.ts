/** PURE. Finds the broken rules of the paper in what a recording shows. */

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

/** How much of a run has happened: so many of its states, votes and applied commands. */
export interface Cut {
  readonly states: number;
  readonly votes: number;
  readonly applied: number;
}

/** What is to be seen on the guilty servers. */
export interface Evidence {
  readonly rule: RuleName;
  /** In which they voted; undefined: it is not about votes. */
  readonly term?: number;
}

export interface Finding extends Evidence {
  readonly atMs: number;
  /** Who did what, in words. */
  readonly text: string;
  readonly guilty: readonly number[];
  /** What holds just before, and what happens then. */
  readonly captions: readonly [before: string, step: string];
  readonly before: Cut;
  readonly step: Cut;
  /** Who asked whom in the step, where anything was sent. */
  readonly message?: { readonly from: number; readonly to: number } | null;
  /** In which the rule broke; null: the recording has none for it. */
  readonly event: RecordedEvent | null;
}

/** Everything before a moment, or up to its end. */
export function cutAt({ states, votes, applied }: Run, atMs: number, isOver: boolean): Cut {
  const count = (moments: readonly { readonly atMs: number }[]) =>
    moments.filter((one) => isOver ? one.atMs <= atMs : one.atMs < atMs).length;
  return { states: count(states), votes: count(votes), applied: count(applied) };
}

/** The run just before one of its states, votes or applied commands, and with it. */
function cutsAround(
  run: Run,
  list: keyof Cut,
  at: number,
): Pick<Finding, "atMs" | "before" | "step"> {
  const { atMs } = run[list][at];
  const cut = cutAt(run, atMs, false);
  return { atMs, before: { ...cut, [list]: at }, step: { ...cut, [list]: at + 1 } };
}

/** All that is found, the earliest first. */
export function findingsIn(run: Run): Finding[] {
  const finders = [secondVotes, oldLogs, termsBack, secondLeaders, otherCommands];
  return finders.flatMap((find) => find(run)).sort((left, right) => left.atMs - right.atMs);
}

function secondVotes(run: Run): Finding[] {
  const first = new Map<string, { readonly candidate: number; readonly atMs: number }>();
  return run.votes.flatMap(({ atMs, voter, candidate, term, call }, at) => {
    const before = first.get(`${voter}/${term}`);
    if (before === undefined) first.set(`${voter}/${term}`, { candidate, atMs });
    if (before === undefined || before.candidate === candidate) return [];
    const [name, other] = [serverName(voter), serverName(candidate)];
    const chosen = before.candidate === voter ? "itself" : serverName(before.candidate);
    const restarted = run.applied.some((one) =>
      one.server === voter && one.index === 0 && one.atMs > before.atMs && one.atMs <= atMs
    );
    const second = candidate === voter ? "itself" : other;
    const again = restarted ? ` and, after a restart, for ${second}` : ` and for ${second}`;
    return [{
      rule: "oneVote",
      term,
      text: `${name} voted for ${chosen}${again} in term ${term}`,
      guilty: [voter],
      captions: [
        `${name} has voted for ${chosen} in term ${term}.`,
        candidate === voter
          ? `${name} votes for itself in the same term.`
          : `${other} asks in the same term, and ${name} votes again.`,
      ],
      ...cutsAround(run, "votes", at),
      message: candidate === voter ? null : { from: voter, to: candidate },
      event: call ?? null,
    }];
  });
}

/** A candidate whose last entry has an earlier term than what the voter has applied. */
function oldLogs(run: Run): Finding[] {
  return run.calls.flatMap((call) => {
    const vote = votesOf(call).find(({ voter }) => voter === call.to);
    const lastTerm = /"last_?(?:log_?)?term"\s*:\s*(\d+)/i.exec(call.request)?.[1];
    if (vote === undefined || lastTerm === undefined) return [];
    const { atMs, voter, candidate, term } = vote;
    const own = run.applied.findLast((one) =>
      one.server === voter && one.atMs < call.sentMs && one.term > 0
    );
    if (own === undefined || own.term <= Number(lastTerm)) return [];
    const [name, other] = [serverName(voter), serverName(candidate)];
    const cut = cutAt(run, atMs, false);
    return [{
      rule: "upToDate",
      term,
      atMs,
      text: `${name} voted for ${other} in term ${term}, whose log ends in term ${lastTerm} and ` +
        `lacks what ${name} has applied`,
      guilty: [voter],
      captions: [
        `${name} has applied an entry of term ${own.term}.`,
        `${other} has none after term ${lastTerm}, and gets the vote of ${name}.`,
      ],
      before: cut,
      step: { ...cut, votes: cut.votes + 1 },
      message: { from: voter, to: candidate },
      event: call,
    }];
  });
}

function termsBack(run: Run): Finding[] {
  const terms = new Map<number, number>();
  return run.states.flatMap(({ server, up, term }, at) => {
    if (!up) return [];
    const before = terms.get(server) ?? 0;
    terms.set(server, term);
    if (term >= before) return [];
    const name = serverName(server);
    return [{
      rule: "termsRise",
      text: `${name} went back from term ${before} to term ${term}`,
      guilty: [server],
      captions: [`${name} was in term ${before}.`, `${name} is in term ${term} again.`],
      ...cutsAround(run, "states", at),
      event: run.states[at],
    }];
  });
}

function secondLeaders(run: Run): Finding[] {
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
      guilty: [first, server],
      captions: [`${other} leads term ${term}.`, `${name} leads the same term.`],
      ...cutsAround(run, "states", at),
      event: run.states[at],
    }];
  });
}

/** Commands that differ at an index, and those that a server repeats or leaves out. */
function otherCommands(run: Run): Finding[] {
  const known = new Map<number, RecordedCommand>();
  const last = new Map<number, number>();
  return run.applied.flatMap((command, at): Finding[] => {
    const { server, index, text } = command;
    const before = last.get(server) ?? 0;
    last.set(server, index);
    // A snapshot brings all commands up to its index.
    if (index === 0 || text === "snapshot") return [];
    const first = known.get(index) ?? command;
    known.set(index, first);
    if (first.text === text && index === before + 1) return [];
    const name = serverName(server);
    const common = { ...cutsAround(run, "applied", at), event: command };
    if (first.text !== text) {
      const other = serverName(first.server);
      return [{
        ...common,
        rule: "sameCommands",
        text: `${name} applied "${text}" at index ${index}, and ${other} "${first.text}"`,
        guilty: [first.server, server],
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
      guilty: [server],
      captions: [`${name} has applied commands up to ${before}.`, `${name} applies ${index}.`],
    }];
  });
}
