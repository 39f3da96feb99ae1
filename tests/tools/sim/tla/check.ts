/**
 * Replays a trace of `trilog sim --tla` against the actions of the published Raft specification
 * (Ongaro's raft.tla). Each step of a server must be a sequence of these: Restart, Timeout,
 * RequestVote, BecomeLeader, ClientRequest, AppendEntries, AdvanceCommitIndex, UpdateTerm, the
 * handlers of the four messages, and the additions below.
 *
 *     deno run -A tests/tools/sim/tla/check.ts FILE
 *
 * Where this goes beyond the specification, the checker demands:
 * - a leader or candidate that becomes a follower in its own term changes nothing else (`StepDown`)
 * - a leader counts itself only for synced entries, and a restart finds what is synced and a
 *   beginning of the rest (thesis 10.2.1)
 * - a `commitIndex` that survives a restart is never more than a leader has committed
 *
 * Changes of members are not covered: `Server` is a constant there.
 */

import { SpecServer } from "./server.ts";
import type { Init, SpecMessage, TraceEvent } from "./trace.ts";
import { demand, NotAllowed, World } from "./world.ts";

const keyOf = (message: SpecMessage) => JSON.stringify(message);
/** Messages that are not in the published specification, or never leave a process. */
const NOT_SENT = ["InstallSnapshot", "PreVoteRequest", "PreVoteResponse", "Other"];

function take(world: World, servers: Map<string, SpecServer>, event: Exclude<TraceEvent, Init>) {
  const id = event.server;
  demand(world.servers.includes(id), `${id} is none of the servers: members do not change here`);
  if (event.event === "Restart") {
    world.took(servers.has(id) ? "Restart" : "Init");
    if (!servers.has(id)) servers.set(id, new SpecServer(world, id));
    return servers.get(id)!.restart(event);
  }
  const server = servers.get(id);
  demand(server !== undefined, `${id} has not started`);
  if (event.event === "Ready") {
    for (const message of event.sent) world.sent.add(keyOf(message));
    return server.ready(event);
  }
  if ("message" in event.input) {
    const { mtype, mdest } = event.input.message;
    const key = keyOf(event.input.message);
    demand(mdest === id, `a message to ${mdest} was received by ${id}`);
    demand(NOT_SENT.includes(mtype) || world.sent.has(key), `no server has sent ${key}`);
  }
  server.step(event);
}

/** Checks every line; throws {@link NotAllowed} with the first that is no step. */
export function checkTrace(lines: readonly string[]): ReadonlyMap<string, number> {
  const init: TraceEvent = JSON.parse(lines[0]);
  demand(init.event === "Init", "line 1: the trace does not begin with Init");
  const world = new World(init.servers);
  const servers = new Map<string, SpecServer>();
  for (const [at, line] of lines.entries().drop(1)) {
    try {
      take(world, servers, JSON.parse(line));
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
