/** PURE. Explains a run that stalled without a broken rule: which server stalled, and since when. */

import { listed } from "../../base/listed.ts";
import type { Evidence, Run } from "./findings.ts";
import { type RecordedState, serverName } from "./recording.ts";
import type { Told } from "./told.ts";

export interface Stall extends Told, Evidence {
  readonly atMs: number;
  readonly guilty: readonly number[];
}

/** The messages of scenarios that timed out. */
const WAITED = /^no leader|^no agreement|^index \d+ was not applied/;

/** Null: the run did not time out, or its recording is too short. */
export function stallIn(run: Run, reported: string): Stall | null {
  if (!WAITED.test(reported)) return null;
  const states = new Map(run.states.map((state) => [state.server, state]));
  const up = [...states.values()].filter((state) => state.up);
  const [leader] = up.filter(({ isLeader }) => isLeader)
    .sort((left, right) => right.term - left.term);
  return leader === undefined ? withoutLeader(run) : withLeader(run, leader, up);
}

function withoutLeader({ votes, calls, endMs, servers }: Run): Stall | null {
  const candidacies = votes.filter(({ voter, candidate }) => voter === candidate);
  const last = candidacies.at(-1);
  const rule = "elects";
  if (last === undefined) {
    // Messages in a form that is not known may have been requests for votes.
    if (calls.some(({ request }) => !request.startsWith("{"))) return null;
    const captions = ["The servers run.", "No timer runs out.", "Nobody will ever lead."] as const;
    return { rule, text: "no server asks for votes", captions, atMs: endMs, guilty: [] };
  }
  const { term, atMs } = last;
  const cast = Map.groupBy(votes.filter((one) => one.term === term), ({ candidate }) => candidate);
  const counts = [...cast].map(([candidate, all]) => ({
    candidate,
    count: new Set(all.map(({ voter }) => voter)).size,
  })).sort((left, right) => right.count - left.count);
  const [{ candidate, count }] = counts;
  const terms = new Set(candidacies.map((one) => one.term)).size;
  const said = `${count} of ${servers} votes in term ${term}`;
  const isMajority = 2 * count > servers;
  return {
    rule,
    text: isMajority
      ? `${serverName(candidate)} got ${said}, and does not lead`
      : `${terms === 1 ? "a term" : `${terms} terms`} had candidates, and none got a majority`,
    captions: [
      "The servers have no leader.",
      `${namesOf(counts.map((one) => one.candidate).sort())} asked for votes in term ${term}.`,
      isMajority ? `${serverName(candidate)} has ${said}.` : `Nobody has more than ${said}.`,
    ],
    term,
    atMs,
    guilty: [...cast.keys()],
  };
}

function withLeader(run: Run, leader: RecordedState, up: readonly RecordedState[]): Stall {
  const last = new Map(run.applied.map(({ server, index }) => [server, index]));
  const most = Math.max(0, ...last.values());
  const newest = run.applied.find(({ index }) => index === most);
  const behind = up.map(({ server }) => server)
    .filter((server) => (last.get(server) ?? 0) < most && leader.reaches.includes(server));
  const name = serverName(leader.server);
  const rule = "copies";
  if (newest === undefined || behind.length === 0) {
    const captions = [
      "The servers have no leader yet.",
      `${name} leads term ${leader.term}.`,
      "No command is applied any more.",
    ] as const;
    const text = `${name} leads term ${leader.term}, and nothing more is applied`;
    return { rule, text, captions, atMs: leader.atMs, guilty: [leader.server] };
  }
  const first = serverName(newest.server);
  return {
    rule,
    text: `${first} applied command ${most}, and ${namesOf(behind)} never did`,
    captions: [
      `No server has applied command ${most}.`,
      `${first} applies it.`,
      `${namesOf(behind)} never did.`,
    ],
    atMs: newest.atMs,
    guilty: behind,
  };
}

function namesOf(servers: readonly number[]): string {
  return listed(servers.map(serverName));
}
