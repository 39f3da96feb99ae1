/**
 * This module reconstructs the state at any moment of a recorded run. A recording contains the
 * externally visible behaviour of servers that the lab cannot inspect, such as a student's Raft
 * implementation.
 */

import { displayText } from "../../../base/encoding/bytes.ts";
import {
  type RecordedState,
  type Recording,
  serverName,
} from "../../../verify/failure/recording.ts";
import type { LabEvent } from "./events.ts";
import type { ObservedMessage } from "./observer.ts";
import { type CellView, emptyView, type NodeView } from "./view.ts";

/** The minimum time for which a message is shown, because a perfect network has no delay. */
const MIN_FLIGHT_MS = 12;
const MAX_CHARACTERS = 600;

/** Returns a message as text, or its size if it is binary. Most implementations send JSON. */
export function readableText(bytes: Uint8Array): string {
  const text = displayText(bytes.subarray(0, MAX_CHARACTERS));
  // deno-lint-ignore no-control-regex
  return /[\x00-\x08\x0e-\x1f\ufffd]/.test(text) ? `${bytes.length} bytes` : text;
}

/** Returns the state of the servers at a given time, with the last `maxEntries` entries of the logs. */
export function recordedNodes(recording: Recording, atMs: number, maxEntries: number): NodeView[] {
  const { states, applied, servers, votes = [] } = recording;
  const state = new Map<number, RecordedState>();
  for (const recordedState of states) {
    if (recordedState.atMs <= atMs) state.set(recordedState.server, recordedState);
  }
  const logs = Array.from({ length: servers }, (): CellView[] => []);
  for (const { atMs: appliedAtMs, server, index, term, text } of applied) {
    if (appliedAtMs > atMs) continue;
    const log = logs[server];
    if (index === 0) log.length = 0;
    else log.push({ index, term, text, kind: "command", state: "applied" });
  }
  const newest = Math.max(0, ...logs.map((log) => log.at(-1)?.index ?? 0));
  return logs.map((log, server) => {
    const { up, isLeader, term = 0 } = state.get(server) ?? {};
    const votedFor = votes.filter((vote) =>
      vote.voter === server && vote.term === term && vote.atMs <= atMs
    ).map(({ candidate }) => serverName(candidate));
    const vote = votedFor.length === 0 ? null : [...new Set(votedFor)].join(", ");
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
      cells: log.filter(({ index }) => index > newest - maxEntries),
    };
  });
}

/** Returns whether messages from one server to another were being dropped at a given time. */
export function recordedCut(recording: Recording, atMs: number, from: string, to: string): boolean {
  const numberOf = (name: string) => Number(name.slice(1)) - 1;
  const state = recording.states.findLast((recordedState) =>
    recordedState.server === numberOf(from) && recordedState.atMs <= atMs
  );
  return state !== undefined && !state.reaches.includes(numberOf(to));
}

/** Returns the requests and responses that were in flight at a given time. */
export function recordedFlights({ calls }: Recording, atMs: number): ObservedMessage[] {
  const flights: ObservedMessage[] = [];
  const add = (number: number, from: number, to: number, flight: FlightDetails) => {
    if (atMs < flight.sentMs || atMs > flight.arrivesMs) return;
    const endpoints = { from: serverName(from), to: serverName(to) };
    flights.push({ number, group: "", why: null, fault: null, ...endpoints, ...flight });
  };
  calls.forEach(({ from, to, sentMs, endedMs, request, answer }, at) => {
    const durationMs = Math.max(MIN_FLIGHT_MS, Math.min(endedMs - sentMs, 3 * MIN_FLIGHT_MS));
    add(2 * at, from, to, {
      topic: "entries",
      title: request,
      sentMs,
      arrivesMs: sentMs + durationMs,
    });
    if (answer === null) return;
    const arrivesMs = endedMs + MIN_FLIGHT_MS;
    add(2 * at + 1, to, from, { topic: "answer", title: answer, sentMs: endedMs, arrivesMs });
  });
  return flights;
}

type FlightDetails = Pick<ObservedMessage, "topic" | "title" | "sentMs" | "arrivesMs">;

/**
 * Returns the events up to a given time: starts, crashes, new leaders, link changes and the
 * program's output.
 */
export function recordedEvents(recording: Recording, atMs: number): LabEvent[] {
  const { states, printed = [], failure, endMs } = recording;
  const previousStates = new Map<number, RecordedState>();
  const events: LabEvent[] = [];
  const addEvent = (atMs: number, kind: LabEvent["kind"], text: string) =>
    events.push({ number: events.length + 1, atMs, group: null, kind, text, why: null });
  for (const state of states) {
    if (state.atMs > atMs) break;
    const { server, up, isLeader, term, reaches } = state;
    const last = previousStates.get(server);
    const name = serverName(server);
    if (up !== (last?.up ?? false)) {
      addEvent(state.atMs, "fault", `${name} ${up ? "starts" : "crashes"}`);
    }
    if (isLeader && (last?.isLeader !== true || last.term !== term)) {
      addEvent(state.atMs, "leader", `${name} leads term ${term}`);
    }
    if (last !== undefined && last.reaches.length !== reaches.length) {
      const text = reaches.length === 0
        ? "is cut off"
        : `reaches ${reaches.map(serverName).join(", ")}`;
      addEvent(state.atMs, "fault", `${name} ${text}`);
    }
    previousStates.set(server, state);
  }
  for (const line of printed) if (line.atMs <= atMs) addEvent(line.atMs, "client", line.text);
  if (atMs >= endMs) addEvent(endMs, "broken", failure);
  return events.sort((left, right) => left.atMs - right.atMs);
}
