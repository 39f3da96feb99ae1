/**
 * This script replays a trace of `trilog sim --tla` against the actions of the published Raft
 * specification (Ongaro's raft.tla). Run it as `deno run -A tests/verify/sim/tla/check.ts FILE`.
 * Each step of a server must be a sequence of the actions Restart, Timeout, RequestVote,
 * BecomeLeader, ClientRequest, AppendEntries, AdvanceCommitIndex and UpdateTerm, the handlers of
 * the four messages, and the additions below.
 *
 * For behaviour that the specification does not cover, the checker requires the following:
 * - A leader or candidate that becomes a follower in its own term changes nothing else
 *   (`StepDown`).
 * - A leader counts itself only for synced entries, and a restart finds all synced writes and a
 *   prefix of the others (thesis, section 10.2.1).
 * - A `commitIndex` that survives a restart never exceeds the index that a leader has committed.
 *
 * Membership changes are not covered, because `Server` is a constant in the specification.
 */

import { SpecServer } from "./server.ts";
import type { Init, SpecMessage, TraceEvent } from "./trace.ts";
import { NotAllowed, requireAllowed, World } from "./world.ts";

const keyOf = (message: SpecMessage) => JSON.stringify(message);
/** The message types that are not in the published specification or never leave a process. */
const NOT_SENT = ["InstallSnapshot", "PreVoteRequest", "PreVoteResponse", "Other"];

function applyEvent(
  world: World,
  servers: Map<string, SpecServer>,
  event: Exclude<TraceEvent, Init>,
) {
  const id = event.server;
  requireAllowed(
    world.servers.includes(id),
    `${id} is none of the servers: members do not change here`,
  );
  if (event.event === "Restart") {
    world.countAction(servers.has(id) ? "Restart" : "Init");
    if (!servers.has(id)) servers.set(id, new SpecServer(world, id));
    return servers.get(id)!.restart(event);
  }
  const server = servers.get(id);
  requireAllowed(server !== undefined, `${id} has not started`);
  if (event.event === "Ready") {
    for (const message of event.sent) world.sent.add(keyOf(message));
    return server.ready(event);
  }
  if ("message" in event.input) {
    const { mtype, mdest } = event.input.message;
    const key = keyOf(event.input.message);
    requireAllowed(mdest === id, `a message to ${mdest} was received by ${id}`);
    requireAllowed(NOT_SENT.includes(mtype) || world.sent.has(key), `no server has sent ${key}`);
  }
  server.step(event);
}

/** Checks every line, and throws {@link NotAllowed} for the first one that is not a valid step. */
export function checkTrace(lines: readonly string[]): ReadonlyMap<string, number> {
  const init: TraceEvent = JSON.parse(lines[0]);
  requireAllowed(init.event === "Init", "line 1: the trace does not begin with Init");
  const world = new World(init.servers);
  const servers = new Map<string, SpecServer>();
  for (const [at, line] of lines.entries().drop(1)) {
    try {
      applyEvent(world, servers, JSON.parse(line));
    } catch (thrown) {
      if (!(thrown instanceof NotAllowed)) throw thrown;
      throw new NotAllowed(`line ${at + 1}: ${thrown.message}\n${line}`);
    }
  }
  return world.actions;
}

if (import.meta.main) {
  const [path] = Deno.args;
  const actions = checkTrace(Deno.readTextFileSync(path).trimEnd().split("\n"));
  for (const [action, count] of actions) console.log(`${action}: ${count}`);
}
