/**
 * These tests check that simulated runs are valid behaviours of the published Raft specification,
 * and that altered traces are rejected.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { TlaTrace } from "../../../lib/verify/sim/groups/tla_trace.ts";
import { runCommandLine } from "../../terminal/fake_terminal.ts";
import { TestCluster } from "../../consensus/multiraft/cluster.ts";
import { temporaryFile } from "../../support/surroundings.ts";
import { checkTrace } from "./tla/check.ts";
import type {
  Position,
  ReadyEvent,
  SpecMessage,
  SpecState,
  TraceEvent,
  Variables,
} from "./tla/trace.ts";
import { NotAllowed } from "./tla/world.ts";

const commands = { sim: () => import("../../../cmd/sim.ts") };

async function traceOf(...words: string[]): Promise<{ status: number; lines: string[] }> {
  const path = temporaryFile("raft.jsonl");
  // A refused run writes no file, so an empty one is created first.
  Deno.writeTextFileSync(path, "");
  const { status } = await runCommandLine(commands, "sim", ...words, "--tla", path);
  return { status, lines: Deno.readTextFileSync(path).trimEnd().split("\n") };
}

/** The maximum number of seeds that are run until every action has occurred. */
const MAX_SEEDS = 12;

Deno.test("runs under faults follow the Raft specification and cover every action", async () => {
  const wanted = new Set([
    "Init",
    "Restart",
    "Timeout",
    "UpdateTerm",
    "HandleRequestVoteRequest",
    "HandleRequestVoteResponse",
    "BecomeLeader",
    "ClientRequest",
    "HandleAppendEntriesRequest, accepted",
    "HandleAppendEntriesRequest, rejected",
    "HandleAppendEntriesResponse",
    "AdvanceCommitIndex",
    "Heartbeat",
    "StepDown",
  ]);
  for (let seed = 3; wanted.size > 0 && seed < 3 + MAX_SEEDS; seed += 1) {
    const { status, lines } = await traceOf("--seed", `${seed}`);
    assertEquals(status, 0);
    for (const action of checkTrace(lines).keys()) wanted.delete(action);
  }
  assertEquals([...wanted], []);
});

Deno.test("a follower that adopts a snapshot takes a step of the specification", async () => {
  const cluster = new TestCluster(3, ["g"], 1, { segmentBytes: 4_096 });
  const lines: string[] = [];
  const nowMs = () => cluster.scheduler.nowMs;
  const trace = new TlaTrace((line) => lines.push(line), nowMs, cluster.membership.voters);
  for (const node of cluster.nodes) trace.instrumentReplica(cluster.replica(node));
  const leader = await cluster.elected();
  const late = cluster.nodes.find((node) => node !== leader)!;
  cluster.kill(late);
  for (let count = 0; count < 40; count += 1) {
    await cluster.settle(cluster.replica(leader).propose(new Uint8Array(500).fill(count)));
  }
  cluster.restart(late);
  trace.instrumentReplica(cluster.replica(late));
  await cluster.untilCaughtUp();
  assertEquals(checkTrace(lines).get("InstallSnapshot"), 1);
});

Deno.test("a trace in which one variable of one step is changed is refused", async () => {
  const { lines } = await traceOf("--seed", "3");
  const random = new Prng(5);
  const steps = lines.flatMap((line, at) => line.includes('"event":"Step"') ? [at] : []);
  const changes: readonly ((step: Record<string, unknown> & Variables) => object)[] = [
    ({ currentTerm }) => ({ currentTerm: currentTerm + 1 }),
    ({ commitIndex }) => ({ commitIndex: commitIndex + 1 }),
    ({ votedFor }) => ({ votedFor: votedFor === null ? "x" : null }),
    ({ last }) => ({ last: [last[0] - 1, last[1]] }),
    ({ state }) => ({ state: state === "Leader" ? "Candidate" : "Leader" }),
  ];
  for (const change of changes) {
    for (let count = 0; count < 5; count += 1) {
      const at = random.pick(steps);
      const step = JSON.parse(lines[at]);
      const doctored = JSON.stringify({ ...step, ...change(step) });
      assertThrows(() => checkTrace(lines.with(at, doctored)), NotAllowed, "", doctored);
    }
  }
});

Deno.test("--tla is refused if the membership may change", async () => {
  for (const words of [["--system", "cluster"], ["--faults", "wipe"], ["--runs", "2"]]) {
    assertEquals((await traceOf("--seed", "3", ...words)).status, 2, words.join(" "));
  }
});

// The following helpers build hand-written traces of the servers a, b and c.

function variables(
  currentTerm: number,
  votedFor: string | null,
  state: SpecState,
  commitIndex: number,
  last: Position,
): Variables {
  return { currentTerm, votedFor, state, commitIndex, last };
}

const NOTHING: Position = [0, 0];

function starts(server: string): TraceEvent {
  const blank = variables(0, null, "Follower", 0, NOTHING);
  return { event: "Restart", server, ...blank, base: NOTHING, log: [] };
}

function ticks(server: string, after: Variables): TraceEvent {
  return { event: "Step", server, input: { kind: "tick" }, ...after };
}

function receives(message: SpecMessage, after: Variables): TraceEvent {
  return { event: "Step", server: message.mdest, input: { kind: "Receive", message }, ...after };
}

function synced(server: string, sequence: number, after: Variables): TraceEvent {
  return { event: "Step", server, input: { kind: "Synced", sequence }, ...after };
}

function ready(server: string, sequence: number, what: Partial<ReadyEvent>): TraceEvent {
  return { event: "Ready", server, sequence, mustSync: true, entries: [], sent: [], ...what };
}

function voteRequest(
  msource: string,
  mdest: string,
  mterm: number,
  [index, term]: Position,
): SpecMessage {
  const envelope = { mtype: "RequestVoteRequest", msource, mdest, mterm };
  return { ...envelope, mlastLogIndex: index, mlastLogTerm: term };
}

function voteResponse(msource: string, mdest: string, mterm: number): SpecMessage {
  return { mtype: "RequestVoteResponse", msource, mdest, mterm, mvoteGranted: true };
}

function check(events: readonly TraceEvent[]): void {
  checkTrace(events.map((event) => JSON.stringify(event)));
}

function assertRejected(events: readonly TraceEvent[], message: string): void {
  assertThrows(() => check(events), NotAllowed, message);
}

const candidate = (id: string) => variables(1, id, "Candidate", 0, NOTHING);
const votedForA = variables(1, "a", "Follower", 0, NOTHING);
const leaderA = variables(1, "a", "Leader", 0, [1, 1]);

/** A trace in which a and b campaign in term 1, and c votes for a. */
const CAMPAIGN: readonly TraceEvent[] = [
  { event: "Init", servers: ["a", "b", "c"] },
  ...["a", "b", "c"].map(starts),
  ticks("a", candidate("a")),
  ready("a", 1, { stored: [1, "a"], sent: [voteRequest("a", "c", 1, NOTHING)] }),
  ticks("b", candidate("b")),
  ready("b", 1, { stored: [1, "b"], sent: [voteRequest("b", "c", 1, NOTHING)] }),
  receives(voteRequest("a", "c", 1, NOTHING), votedForA),
  ready("c", 1, { stored: [1, "a"], sent: [voteResponse("c", "a", 1)] }),
  synced("c", 1, votedForA),
];

Deno.test("the specification rejects a second vote in a term", () => {
  const asked = voteRequest("b", "c", 1, NOTHING);
  check([...CAMPAIGN, receives(asked, votedForA)]);
  assertRejected(
    [...CAMPAIGN, receives(asked, { ...votedForA, votedFor: "b" })],
    "votedFor of c is b",
  );
  const refused = receives(asked, votedForA);
  const answered = ready("c", 2, { sent: [voteResponse("c", "b", 1)] });
  assertRejected(
    [...CAMPAIGN, refused, answered],
    "may not send RequestVoteResponse: no such vote",
  );
  const alone = ticks("b", { ...candidate("b"), state: "Leader", last: [1, 1] });
  assertRejected([...CAMPAIGN, alone], "BecomeLeader: only b voted for b");
});

/** A trace in which a leads term 1, and has stored its no-op but not sent it. */
const A_IS_LEADER: readonly TraceEvent[] = [
  ...CAMPAIGN,
  receives(voteResponse("c", "a", 1), leaderA),
  ready("a", 2, { entries: [[1, 1, "noop"]] }),
  synced("a", 2, leaderA),
];

function appendRequest(
  mterm: number,
  mprev: Position,
  mentries: SpecMessage["mentries"],
): SpecMessage {
  const envelope = { mtype: "AppendEntriesRequest", msource: "a", mdest: "c", mterm };
  const [mprevLogIndex, mprevLogTerm] = mprev;
  return { ...envelope, mprevLogIndex, mprevLogTerm, mentries: mentries!, mcommitIndex: 0 };
}

function appendResponse(mterm: number, mmatchIndex: number): SpecMessage {
  const envelope = { mtype: "AppendEntriesResponse", msource: "c", mdest: "a", mterm };
  return { ...envelope, msuccess: true, mmatchIndex };
}

Deno.test("an entry of an older term is not committed by counting replicas", () => {
  const again = { ...variables(1, "a", "Follower", 0, [1, 1]), base: NOTHING };
  const followerC = variables(2, "a", "Follower", 0, [1, 1]);
  const events: TraceEvent[] = [
    ...A_IS_LEADER,
    { event: "Restart", server: "a", ...again, log: [[1, "noop"]] },
    ticks("a", variables(2, "a", "Candidate", 0, [1, 1])),
    ready("a", 1, { stored: [2, "a"], sent: [voteRequest("a", "c", 2, [1, 1])] }),
    receives(voteRequest("a", "c", 2, [1, 1]), variables(2, "a", "Follower", 0, NOTHING)),
    ready("c", 2, { stored: [2, "a"], sent: [voteResponse("c", "a", 2)] }),
    receives(voteResponse("c", "a", 2), variables(2, "a", "Leader", 0, [2, 2])),
    ready("a", 2, { entries: [[2, 2, "noop"]], sent: [appendRequest(2, NOTHING, [[1, "noop"]])] }),
    synced("a", 2, variables(2, "a", "Leader", 0, [2, 2])),
    receives(appendRequest(2, NOTHING, [[1, "noop"]]), followerC),
    ready("c", 3, { entries: [[1, 1, "noop"]], sent: [appendResponse(2, 1)] }),
  ];
  check([...events, receives(appendResponse(2, 1), variables(2, "a", "Leader", 0, [2, 2]))]);
  assertRejected(
    [...events, receives(appendResponse(2, 1), variables(2, "a", "Leader", 1, [2, 2]))],
    "AdvanceCommitIndex: entry 1 is not of term 2",
  );
});

Deno.test("a log is never truncated below its commit index or below its durable entries", () => {
  const followerC = variables(1, "a", "Follower", 0, [1, 1]);
  const heartbeat = { mtype: "Heartbeat", msource: "a", mdest: "c", mterm: 1, mcommitIndex: 1 };
  const committed = { ...followerC, commitIndex: 1 };
  const events: TraceEvent[] = [
    ...A_IS_LEADER,
    ready("a", 3, { sent: [appendRequest(1, NOTHING, [[1, "noop"]])] }),
    receives(appendRequest(1, NOTHING, [[1, "noop"]]), followerC),
    ready("c", 2, { entries: [[1, 1, "noop"]], sent: [appendResponse(1, 1)] }),
    synced("c", 2, followerC),
    receives(appendResponse(1, 1), { ...leaderA, commitIndex: 1 }),
    ready("a", 4, { sent: [heartbeat] }),
    receives(heartbeat, committed),
  ];
  check(events);
  assertRejected([...events, ticks("c", { ...committed, last: NOTHING })], "Len(log) of c is 0");
  const cut = variables(1, "a", "Follower", 0, NOTHING);
  const restart = { event: "Restart", server: "c", ...cut, base: NOTHING, log: [] } as const;
  assertRejected([...events, restart], "the disk of c holds another term, vote or log");
  const early = events.findIndex((event) => event.event === "Step" && event.commitIndex === 1);
  assert(early > 0);
  const uncounted = events.toSpliced(early - 1, 2, ticks("a", { ...leaderA, commitIndex: 1 }));
  assertRejected(uncounted, "AdvanceCommitIndex: only a hold entry 1");
});
