/** PURE. The votes in a recording. Messages are the implementation's own; most are JSON. */

import type { RecordedCall, RecordedVote, Recording } from "./recording.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Votes in the order in which they were heard of, and each candidate's vote for itself. */
export function votesIn({ votes, calls }: Recording): readonly RecordedVote[] {
  const isOwn = ({ voter, candidate }: RecordedVote) => Number(voter === candidate);
  return votes ?? calls.flatMap(votesOf)
    .sort((left, right) => left.atMs - right.atMs || isOwn(right) - isOwn(left));
}

/** The candidate's vote for itself, and that of the server that it asked. */
export function votesOf(call: RecordedCall): RecordedVote[] {
  const { from, to, sentMs, endedMs, request, answer } = call;
  const asked = fieldsOf(request);
  const term = asked === null || !asksForVote(asked) ? null : termIn(asked);
  if (term === null) return [];
  const own = { atMs: sentMs, voter: from, candidate: from, term };
  const said = answer === null ? null : fieldsOf(answer);
  const isGranted = said !== null && (termIn(said) ?? term) === term && grants(said);
  return isGranted ? [own, { atMs: endedMs, voter: to, candidate: from, term, call }] : [own];
}

function fieldsOf(text: string): Fields | null {
  if (!text.startsWith("{")) return null;
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** A question before the term has begun asks for no vote. */
function asksForVote(fields: Fields): boolean {
  const isSaid = (pattern: RegExp) =>
    Object.entries(fields).some(([name, value]) =>
      typeof value === "string" ? pattern.test(value) : value !== false && pattern.test(name)
    );
  return isSaid(/vote|candidate/i) && !isSaid(/pre.?vote|pre.?candidate/i);
}

function termIn(fields: Fields): number | null {
  for (const [name, value] of Object.entries(fields)) {
    if (/^(current|candidate)?_?term$/i.test(name) && typeof value === "number") return value;
  }
  return null;
}

/** Of several fields that are true or false, the one that speaks of the vote counts. */
function grants(fields: Fields): boolean {
  const flags = Object.entries(fields).filter(([, value]) => typeof value === "boolean");
  const [, granted] = flags.find(([name]) => /grant|vote/i.test(name)) ?? flags[0] ?? [];
  return granted === true;
}
