/**
 * These tests check leader leases on real processes. They cover the six cases of the course, with
 * shorter timeouts, and a suspended leader. Reads go only to the leader, whose heartbeats are
 * counted in its log.
 */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import {
  eventually,
  type Harness,
  nowMs,
  processes,
  sleep,
  startingWith,
} from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";

const ELECTION_MS = 1_000;
const LEASE_MS = 900;
const HEARTBEAT_MS = 100;
const FLAGS = [
  ...["--reads", "lease", "--lease", `${LEASE_MS}ms`],
  ...["--election-timeout", `${ELECTION_MS}ms`, "--raft-heartbeat", `${HEARTBEAT_MS}ms`],
  // At this log level, every heartbeat, request and entry is logged.
  ...["--log-level", "debug"],
];

async function started(harness: Harness, count = 5) {
  const cluster = await KvCluster.start(harness, count, FLAGS);
  return { cluster, leader: await cluster.leader() };
}

const fiveNodes = startingWith(started);

/** Sets and reads back `count` keys through any of these nodes. */
async function writeAndRead(
  cluster: KvCluster,
  names: readonly string[],
  round: string,
  count: number,
) {
  for (let at = 0; at < count; at += 1) {
    await cluster.eventually(names, "set", `${round}-${at}`, `value ${round} ${at}`);
  }
  await assertReads(cluster, names, round, count);
}

async function assertReads(
  cluster: KvCluster,
  names: readonly string[],
  round: string,
  count: number,
) {
  for (let at = 0; at < count; at += 1) {
    const { value } = await cluster.eventually(names, "get", `${round}-${at}`);
    assertEquals(value, `value ${round} ${at}`);
  }
}

fiveNodes.test("case 1: five nodes start, one leads, and its no-op is in all logs", async ({ cluster, leader }) => {
  // On a busy machine, this node may not be the first leader.
  const won = await eventually("its line", () => cluster.logLines(leader, "became leader").at(-1));
  const [term] = /term=\d+/.exec(won)!;
  const inTerm = (name: string, message: string) =>
    cluster.logLines(name, message).filter((line) => line.split(" ").includes(term));
  await cluster.logLine(leader, /sending a heartbeat and renewing the lease/);
  for (const name of cluster.names) {
    const as = name === leader ? "leader" : "follower";
    await cluster.logLine(name, new RegExp(`entry committed as ${as} .*${term} .*entry=no-op`));
  }
  for (const name of cluster.others(leader)) {
    await cluster.logLine(name, new RegExp(`AppendEntries accepted .*from=${leader}`));
  }
  const leaders = cluster.names.filter((name) => inTerm(name, "became leader").length > 0);
  assertEquals(leaders, [leader]);
  // The log contains only the leaders' no-ops and the feature level that was agreed at bootstrap.
  const noOps = () =>
    cluster.logLines(leader, "entry committed as").filter((line) => /no-op/.test(line));
  await eventually(
    "the level",
    async () => await cluster.waitUntilCaughtUp() === noOps().length + 1,
  );
  const voters = cluster.others(leader).filter((name) =>
    inTerm(name, "vote granted").some((line) => line.includes(`for=${leader} `))
  );
  assert(voters.length >= 2, `votes of ${voters}`);
});

fiveNodes.test("case 2: three SET are replicated, and three GET cost no messages", async ({ cluster, leader }) => {
  await writeAndRead(cluster, [leader], "one", 3);
  await cluster.waitUntilCaughtUp();
  const accepted = () =>
    cluster.others(leader).flatMap((name) =>
      cluster.logLines(name, "AppendEntries accepted").filter((line) => line.includes("upTo="))
    ).length;
  const before = { accepted: accepted(), applied: await cluster.waitUntilCaughtUp() };
  const heartbeats = () => cluster.logLines(leader, "sending a heartbeat and renewing the lease");
  const beatsBefore = heartbeats().length;
  const startMs = nowMs();
  await assertReads(cluster, [leader], "one", 3);
  const beats = heartbeats().length - beatsBefore;
  assert(beats <= Math.ceil((nowMs() - startMs) / HEARTBEAT_MS) + 1, `${beats} heartbeats`);
  assertEquals({ accepted: accepted(), applied: await cluster.waitUntilCaughtUp() }, before);
  // A follower redirects the client to the leader.
  const [other] = cluster.others(leader);
  const { value } = await cluster.sendOk([other], "get", "one-0");
  assertEquals(value, "value one 0");
});

fiveNodes.test("case 3: SET and GET work without two followers, which catch up after a restart", async ({ cluster, leader }) => {
  const killed = cluster.others(leader).slice(0, 2);
  await cluster.kill(...killed);
  await writeAndRead(cluster, [leader], "two", 3);
  await cluster.logLine(leader, /an RPC failed/);
  await cluster.restart(...killed);
  await cluster.waitUntilCaughtUp();
  for (const name of killed) {
    await cluster.logLine(name, /entry committed as follower .*entry="set \\"two-2\\"/);
  }
});

fiveNodes.test(
  "case 4: the leader is killed, the others continue, it returns as a follower, and nothing is lost",
  async ({ cluster, leader }, harness) => {
    await writeAndRead(cluster, [leader], "before", 2);
    await cluster.kill(leader);
    const others = cluster.others(leader);
    await writeAndRead(cluster, others, "after", 2);
    const next = await cluster.leader(others);
    const [renewedMs, electedMs] = [
      cluster.logLines(leader, "sending a heartbeat and renewing the lease").at(-1)!,
      await cluster.logLine(next, /became leader/),
    ].map((line) => Date.parse(line.split(" ")[0]));
    // The followers saw the connection close, so they waited only for the lease and not for an
    // election timeout. On a slow machine, the lease has expired by then.
    if (electedMs - renewedMs < LEASE_MS / 2) {
      await cluster.logLine(next, /waiting for the old leader's lease/);
    }
    await cluster.restart(leader);
    assertEquals(await cluster.leader(), next, "the leader stays");
    await cluster.waitUntilCaughtUp();
    for (const round of ["before", "after"]) await assertReads(cluster, [leader], round, 2);
    const { stdout } = await harness.run(["inspect", cluster.node(next).data]);
    const { term, vote, commit } = /term (?<term>\d+), vote (?<vote>\S+) .*commit (?<commit>\d+)/
      .exec(stdout)!.groups!;
    assertEquals([Number(term) >= 2, vote, Number(commit) > 4], [true, next, true], stdout);
  },
);

fiveNodes.test("case 5: without three followers a GET within the lease is answered, then the leader steps down", async ({ cluster, leader }) => {
  await writeAndRead(cluster, [leader], "five", 1);
  const terminal = cluster.terminal([leader]);
  assertEquals((await terminal.send("get five-0")).value, "value five 0");
  const killedMs = nowMs();
  await cluster.kill(...cluster.others(leader).slice(0, 3));
  const within = await terminal.send("get five-0");
  // On a machine that is too slow for these timings, the check would be inconclusive.
  if (nowMs() - killedMs < LEASE_MS / 2) assertEquals(within.value, "value five 0");
  await cluster.logLine(leader, /could not renew the lease, stepping down/);
  assertEquals((await terminal.send("get five-0")).code, "unavailable");
});

fiveNodes.test("case 6: with two of five alive SET and GET fail and there is no leader", async ({ cluster, leader }) => {
  await writeAndRead(cluster, [leader], "six", 1);
  const followers = cluster.others(leader);
  await cluster.kill(leader, ...followers.slice(0, 2));
  const left = followers.slice(2);
  await eventually("no node leads", async () => {
    const all = await Promise.all(left.map((name) => cluster.sendOk([name], "status")));
    return all.every(({ leader, role }) => leader === null && role !== "leader");
  });
  const set = await cluster.run(left, ["set", "six-0", "x"], ["--timeout", "2s"]);
  assertEquals(set.code, 3, set.stderr);
  const get = await cluster.run(left, ["get", "six-0"], ["--timeout", "2s"]);
  assertEquals([get.code, get.stdout], [3, ""], get.stderr);
});

processes.test("a leader that was suspended never returns a stale value", async (harness) => {
  const { cluster, leader } = await started(harness, 3);
  await cluster.sendOk([leader], "set", "color", "old");
  const terminal = cluster.terminal([leader]);
  assertEquals((await terminal.send("get color")).value, "old");
  cluster.process(leader).signal("SIGSTOP");
  const stoppedMs = nowMs();
  const others = cluster.others(leader);
  await cluster.eventually(others, "set", "color", "new");
  // The request waits in the old leader's socket while that leader is suspended.
  await sleep(Math.max(0, stoppedMs + 2 * ELECTION_MS - nowMs()));
  const answer = terminal.send("get color");
  await sleep(100);
  cluster.process(leader).signal("SIGCONT");
  assertNotEquals((await answer).value, "old");
  await cluster.waitUntilCaughtUp();
  assertEquals((await cluster.sendOk([leader], "get", "color")).value, "new");
});
