/**
 * PURE. This module extracts the votes from a recording, which holds the calls between the servers
 * during one run. Each Raft implementation has its own message format, usually JSON, so the fields
 * are recognised heuristically.
 */

import type { RecordedCall, RecordedVote, Recording } from "./recording.ts";

type Fields = Readonly<Record<string, unknown>>;

/**
 * Returns the votes in the order in which the candidates received them, including each candidate's
 * vote for itself.
 */
export function votesIn({ votes, calls }: Recording): readonly RecordedVote[] {
  const isSelfVote = ({ voter, candidate }: RecordedVote) => Number(voter === candidate);
  return votes ?? calls.flatMap(votesOf)
    .sort((left, right) => left.atMs - right.atMs || isSelfVote(right) - isSelfVote(left));
}

/**
 * Returns the votes in one call: the candidate's vote for itself, and the vote of the called server
 * if it was granted.
 */
export function votesOf(call: RecordedCall): RecordedVote[] {
  const { from, to, sentMs, endedMs, request, answer } = call;
  const requestFields = fieldsOf(request);
  const term = requestFields === null || !isVoteRequest(requestFields)
    ? null
    : termIn(requestFields);
  if (term === null) return [];
  const selfVote = { atMs: sentMs, voter: from, candidate: from, term };
  const responseFields = answer === null ? null : fieldsOf(answer);
  const isGranted = responseFields !== null && (termIn(responseFields) ?? term) === term &&
    grants(responseFields);
  return isGranted
    ? [selfVote, { atMs: endedMs, voter: to, candidate: from, term, call }]
    : [selfVote];
}

function fieldsOf(text: string): Fields | null {
  if (!text.startsWith("{")) return null;
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** Returns whether a message is a vote request. A pre-vote request does not count. */
function isVoteRequest(fields: Fields): boolean {
  const mentions = (pattern: RegExp) =>
    Object.entries(fields).some(([name, value]) =>
      typeof value === "string" ? pattern.test(value) : value !== false && pattern.test(name)
    );
  return mentions(/vote|candidate/i) && !mentions(/pre.?vote|pre.?candidate/i);
}

function termIn(fields: Fields): number | null {
  for (const [name, value] of Object.entries(fields)) {
    if (/^(current|candidate)?_?term$/i.test(name) && typeof value === "number") return value;
  }
  return null;
}

/**
 * Returns whether a response grants the vote. If it has several boolean fields, the one whose name
 * refers to the vote is used.
 */
function grants(fields: Fields): boolean {
  const flags = Object.entries(fields).filter(([, value]) => typeof value === "boolean");
  const [, granted] = flags.find(([name]) => /grant|vote/i.test(name)) ?? flags[0] ?? [];
  return granted === true;
}
