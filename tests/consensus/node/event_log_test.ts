/** These tests check the log lines that a node writes for Raft events. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { createLogger, type LogLevel } from "../../../lib/base/logging/logger.ts";
import { openSessionCommand, sessionCommand } from "../../../lib/consensus/node/sessions.ts";
import { EventLog } from "../../../lib/consensus/node/event_log.ts";
import { type Node, TestCluster, TIMING } from "../multiraft/cluster.ts";
import { append, emptyLogVoteRequest } from "../raft/requests.ts";

interface Line {
  readonly node: string;
  readonly message: string;
  readonly [field: string]: unknown;
}

/** Returns a cluster with a leader, whose nodes write their logs into one list. */
async function loggedCluster(leaseMs: number, level: LogLevel = "debug") {
  const lines: Line[] = [];
  const observer = (node: Node) => {
    const write = (line: string) => lines.push(JSON.parse(line));
    const logger = createLogger({ level, format: "json", clock: node.clock, write })
      .with({ node: node.id });
    const formatter = { command: () => "a command", query: () => "a question" };
    return new EventLog({ logger, clock: node.clock, formatter, heartbeatMs: TIMING.heartbeatMs });
  };
  const lease = { leaseMs, clockErrorRatio: 0 };
  const cluster = new TestCluster(3, ["g"], 1, { lease, observer });
  return { cluster, lines, leader: await cluster.elected() };
}

function linesOf(lines: readonly Line[], node: Node, message: string): Line[] {
  return lines.filter((line) => line.node === node.id && line.message === message);
}

function messagesOf(lines: readonly Line[], node: Node): string[] {
  return lines.filter((line) => line.node === node.id).map(({ message }) => message);
}

Deno.test("a campaign, its votes, the wait for older leases and the no-op are logged", async () => {
  const { cluster, lines, leader } = await loggedCluster(700);
  await cluster.untilCaughtUp();
  const own = messagesOf(lines, leader);
  const order = [
    "the election timer ran out, asking for pre-votes",
    "asking for votes",
    "became leader",
    "waiting for the old leader's lease",
    "entry committed as leader",
  ];
  const places = order.map((message) => own.indexOf(message));
  assert(!places.includes(-1), own.join("; "));
  assertEquals(places, [...places].sort((left, right) => left - right));
  const votes = lines.filter(({ message }) => message === "vote granted");
  assert(votes.every((vote) => vote.for === leader.id && vote.term === 1));
  assert(votes.length >= 1);
  for (const node of cluster.others(leader)) {
    assert(messagesOf(lines, node).includes("AppendEntries accepted"));
    const committed = linesOf(lines, node, "entry committed as follower").at(0);
    assertEquals([committed?.index, committed?.term, committed?.entry], [1, 1, "no-op"]);
  }
});

Deno.test("a heartbeat renews the lease; without a quorum that fails, and the leader steps down", async () => {
  const { cluster, lines, leader } = await loggedCluster(200);
  await cluster.run(500);
  assert(messagesOf(lines, leader).includes("sending a heartbeat and renewing the lease"));
  lines.length = 0;
  for (const node of cluster.nodes) if (node !== leader) cluster.kill(node);
  await cluster.until("it steps down", () => !cluster.replica(leader).isLeader);
  const own = messagesOf(lines, leader);
  assert(own.includes("an RPC failed"), own.join("; "));
  assertEquals(own.at(-1), "could not renew the lease, stepping down");
});

Deno.test("without leases a heartbeat renews none, and no leader waits", async () => {
  const { cluster, lines, leader } = await loggedCluster(0);
  await cluster.run(200);
  const own = messagesOf(lines, leader);
  assert(own.includes("sending a heartbeat"));
  assert(!own.some((message) => message.includes("lease")));
});

Deno.test("committed commands are logged in their application's format", async () => {
  const { cluster, lines, leader } = await loggedCluster(0);
  const replica = cluster.replica(leader);
  await cluster.settle(replica.propose(openSessionCommand()));
  const request = { session: 2, sequence: 1, lowestUnacknowledged: 1, commands: [utf8("x")] };
  await cluster.settle(replica.propose(sessionCommand(request)));
  await cluster.untilCaughtUp();
  for (const node of cluster.nodes) {
    const as = node === leader ? "leader" : "follower";
    const entries = linesOf(lines, node, `entry committed as ${as}`).map(({ entry }) => entry);
    assertEquals(entries, ["no-op", "session", "a command"]);
  }
});

Deno.test("a rejected append and a denied vote are logged with the peer's name", async () => {
  const { cluster, lines, leader } = await loggedCluster(0);
  await cluster.untilCaughtUp();
  const [follower] = cluster.others(leader);
  const { term } = cluster.replica(leader).raft;
  const messages = [
    append(leader.id, follower.id, { term, prev: { index: 99, term: 1 }, round: 9 }),
    emptyLogVoteRequest(leader.id, follower.id, { transfer: true }),
  ];
  for (const message of messages) cluster.replica(follower).step({ kind: "message", message });
  await cluster.run(20);
  const own = lines.filter((line) => line.node === follower.id);
  const rejected = own.find(({ message }) => message === "AppendEntries rejected");
  assertEquals(rejected?.from, leader.id);
  const denied = own.findLast(({ message }) => message === "vote denied");
  assertEquals([denied?.for, denied?.term], [leader.id, 9]);
});

Deno.test("the lack of responses in a quiescent group is not logged as a failure", async () => {
  const { cluster, lines, leader } = await loggedCluster(0);
  await cluster.until("it rests", () => cluster.replica(leader).quiescent);
  await cluster.run(1_000);
  await cluster.settle(cluster.replica(leader).propose(openSessionCommand()));
  await cluster.run(200);
  assert(!messagesOf(lines, leader).includes("an RPC failed"));
});

Deno.test("at info level a busy group logs one line per second of each kind, with a count", async () => {
  const { cluster, lines, leader } = await loggedCluster(0, "info");
  await cluster.untilCaughtUp();
  const replica = cluster.replica(leader);
  await cluster.settle(replica.propose(openSessionCommand()));
  await cluster.run(3_000);
  lines.length = 0;
  const count = 500;
  for (let at = 0; at < count; at += 1) {
    await cluster.settle(replica.propose(openSessionCommand()));
  }
  await cluster.run(3_000);
  const committed = linesOf(lines, leader, "entry committed as leader");
  assert(committed.length <= 8, `${committed.length} lines`);
  const counted = committed.reduce((sum, line) => sum + Number(line.count ?? 1), 0);
  assertEquals(counted, count);
  assertEquals(committed.at(-1)?.index, replica.appliedIndex, "the last entry is named");
});
