/**
 * A recorded run of servers that are not the lab's own, such as a student's implementation of Raft:
 * what could be seen of them from outside, and the state at any moment of it.
 */

import { displayText } from "../../../base/bytes.ts";
import { type RecordedState, type Recording, serverName } from "../../failure/recording.ts";
import type { LabEvent } from "./events.ts";
import type { Flight } from "./observer.ts";
import { type CellView, emptyView, type NodeView } from "./view.ts";

/** A message is shown for at least so long: a perfect network takes no time. */
const LEAST_FLIGHT_MS = 12;
const MOST_CHARACTERS = 600;

/** What is readable of a message's bytes; most implementations send JSON. */
export function readableText(bytes: Uint8Array): string {
  const text = displayText(bytes.subarray(0, MOST_CHARACTERS));
  // deno-lint-ignore no-control-regex
  return /[\x00-\x08\x0e-\x1f\ufffd]/.test(text) ? `${bytes.length} bytes` : text;
}

/** The servers as they were at a moment. */
export function recordedNodes(recording: Recording, atMs: number, most: number): NodeView[] {
  const { states, applied, servers, votes = [] } = recording;
  const state = new Map<number, RecordedState>();
  for (const one of states) if (one.atMs <= atMs) state.set(one.server, one);
  const logs = Array.from({ length: servers }, (): CellView[] => []);
  for (const { atMs: thenMs, server, index, term, text } of applied) {
    if (thenMs > atMs) continue;
    const log = logs[server];
    if (index === 0) log.length = 0;
    else log.push({ index, term, text, kind: "command", state: "applied" });
  }
  const newest = Math.max(0, ...logs.map((log) => log.at(-1)?.index ?? 0));
  return logs.map((log, server) => {
    const { up, isLeader, term = 0 } = state.get(server) ?? {};
    const chosen = votes.filter((vote) =>
      vote.voter === server && vote.term === term && vote.atMs <= atMs
    ).map(({ candidate }) => serverName(candidate));
    const vote = chosen.length === 0 ? null : [...new Set(chosen)].join(", ");
    const last = log.at(-1)?.index ?? 0;
    return {
      ...emptyView(serverName(server), []),
      state: up ? "running" : "down",
      role: isLeader ? "leader" : "follower",
      term,
      vote,
      commit: last,
      applied: last,
      synced: last,
      first: log[0]?.index ?? 1,
      last,
      cells: log.filter(({ index }) => index > newest - most),
    };
  });
}

/** Whether messages from one server to the other were lost at a moment. */
export function recordedCut(recording: Recording, atMs: number, from: string, to: string): boolean {
  const numberOf = (name: string) => Number(name.slice(1)) - 1;
  const state = recording.states.findLast((one) =>
    one.server === numberOf(from) && one.atMs <= atMs
  );
  return state !== undefined && !state.reaches.includes(numberOf(to));
}

/** Requests and answers that were on their way at a moment. */
export function recordedFlights({ calls }: Recording, atMs: number): Flight[] {
  const flights: Flight[] = [];
  const add = (number: number, from: number, to: number, flight: Passage) => {
    if (atMs < flight.sentMs || atMs > flight.arrivesMs) return;
    const ends = { from: serverName(from), to: serverName(to) };
    flights.push({ number, group: "", why: null, fault: null, ...ends, ...flight });
  };
  calls.forEach(({ from, to, sentMs, endedMs, request, answer }, at) => {
    const lasts = Math.max(LEAST_FLIGHT_MS, Math.min(endedMs - sentMs, 3 * LEAST_FLIGHT_MS));
    add(2 * at, from, to, { topic: "entries", title: request, sentMs, arrivesMs: sentMs + lasts });
    if (answer === null) return;
    const arrivesMs = endedMs + LEAST_FLIGHT_MS;
    add(2 * at + 1, to, from, { topic: "answer", title: answer, sentMs: endedMs, arrivesMs });
  });
  return flights;
}

type Passage = Pick<Flight, "topic" | "title" | "sentMs" | "arrivesMs">;

/** Starts, ends, leaders and what the program printed, up to a moment. */
export function recordedEvents(recording: Recording, atMs: number): LabEvent[] {
  const { states, printed = [], failure, endMs } = recording;
  const before = new Map<number, RecordedState>();
  const events: LabEvent[] = [];
  const note = (atMs: number, kind: LabEvent["kind"], text: string) =>
    events.push({ number: events.length + 1, atMs, group: null, kind, text, why: null });
  for (const state of states) {
    if (state.atMs > atMs) break;
    const { server, up, isLeader, term, reaches } = state;
    const last = before.get(server);
    const name = serverName(server);
    if (up !== (last?.up ?? false)) {
      note(state.atMs, "fault", `${name} ${up ? "starts" : "crashes"}`);
    }
    if (isLeader && (last?.isLeader !== true || last.term !== term)) {
      note(state.atMs, "leader", `${name} leads term ${term}`);
    }
    if (last !== undefined && last.reaches.length !== reaches.length) {
      const text = reaches.length === 0
        ? "is cut off"
        : `reaches ${reaches.map(serverName).join(", ")}`;
      note(state.atMs, "fault", `${name} ${text}`);
    }
    before.set(server, state);
  }
  for (const line of printed) if (line.atMs <= atMs) note(line.atMs, "client", line.text);
  if (atMs >= endMs) note(endMs, "broken", failure);
  return events.sort((left, right) => left.atMs - right.atMs);
}
