/**
 * Leader leases on real processes: the six cases of the course, with shorter times, and a leader
 * that was stopped. Reads go to the leader alone, whose heartbeats are counted in the log.
 */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { eventually, type Harness, nowMs, processes, sleep, startingWith } from "./harness.ts";
import { KvCluster } from "./kv_cluster.ts";

const ELECTION_MS = 1_000;
const LEASE_MS = 900;
const HEARTBEAT_MS = 100;
const FLAGS = [
  ...["--reads", "lease", "--lease", `${LEASE_MS}ms`],
  ...["--election-timeout", `${ELECTION_MS}ms`, "--raft-heartbeat", `${HEARTBEAT_MS}ms`],
  // Every heartbeat, request and entry is a line of its own.
  ...["--log-level", "debug"],
];

async function started(harness: Harness, count = 5) {
  const cluster = await KvCluster.start(harness, count, FLAGS);
  return { cluster, leader: await cluster.leader() };
}

const fiveNodes = startingWith(started);

/** Sets and reads back `count` keys through any of these nodes. */
async function use(cluster: KvCluster, names: readonly string[], round: string, count: number) {
  for (let at = 0; at < count; at += 1) {
    await cluster.eventually(names, "set", `${round}-${at}`, `value ${round} ${at}`);
  }
  await reads(cluster, names, round, count);
}

async function reads(cluster: KvCluster, names: readonly string[], round: string, count: number) {
  for (let at = 0; at < count; at += 1) {
    const { value } = await cluster.eventually(names, "get", `${round}-${at}`);
    assertEquals(value, `value ${round} ${at}`);
  }
}

fiveNodes.test("case 1: five nodes start, one leads, and its no-op is in all logs", async ({ cluster, leader }) => {
  // On a busy machine it may not be the first leader.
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
  // The log has nothing but the no-ops of leaders, and the level that the founders agreed on.
  const noOps = () =>
    cluster.logLines(leader, "entry committed as").filter((line) => /no-op/.test(line));
  await eventually("the level", async () => await cluster.level() === noOps().length + 1);
  const voters = cluster.others(leader).filter((name) =>
    inTerm(name, "vote granted").some((line) => line.includes(`for=${leader} `))
  );
  assert(voters.length >= 2, `votes of ${voters}`);
});

fiveNodes.test("case 2: three SET are replicated, and three GET cost no messages", async ({ cluster, leader }) => {
  await use(cluster, [leader], "one", 3);
  await cluster.level();
  const accepted = () =>
    cluster.others(leader).flatMap((name) =>
      cluster.logLines(name, "AppendEntries accepted").filter((line) => line.includes("upTo="))
    ).length;
  const before = { accepted: accepted(), applied: await cluster.level() };
  const heartbeats = () => cluster.logLines(leader, "sending a heartbeat and renewing the lease");
  const beatsBefore = heartbeats().length;
  const startMs = nowMs();
  await reads(cluster, [leader], "one", 3);
  const beats = heartbeats().length - beatsBefore;
  assert(beats <= Math.ceil((nowMs() - startMs) / HEARTBEAT_MS) + 1, `${beats} heartbeats`);
  assertEquals({ accepted: accepted(), applied: await cluster.level() }, before);
  // A node that does not lead names the leader.
  const [other] = cluster.others(leader);
  const { value } = await cluster.done([other], "get", "one-0");
  assertEquals(value, "value one 0");
});

fiveNodes.test("case 3: without two followers SET and GET go on; restarted they catch up", async ({ cluster, leader }) => {
  const killed = cluster.others(leader).slice(0, 2);
  await cluster.kill(...killed);
  await use(cluster, [leader], "two", 3);
  await cluster.logLine(leader, /an RPC failed/);
  await cluster.restart(...killed);
  await cluster.level();
  for (const name of killed) {
    await cluster.logLine(name, /entry committed as follower .*entry="set \\"two-2\\"/);
  }
});

fiveNodes.test(
  "case 4: the leader is killed; the others go on, it returns as a follower, nothing is lost",
  async ({ cluster, leader }, harness) => {
    await use(cluster, [leader], "before", 2);
    await cluster.kill(leader);
    const others = cluster.others(leader);
    await use(cluster, others, "after", 2);
    const next = await cluster.leader(others);
    const [renewedMs, electedMs] = [
      cluster.logLines(leader, "sending a heartbeat and renewing the lease").at(-1)!,
      await cluster.logLine(next, /became leader/),
    ].map((line) => Date.parse(line.split(" ")[0]));
    // The others saw the connection end and did not wait for a timeout, but for the lease. On a
    // machine that is too slow the lease is over before.
    if (electedMs - renewedMs < LEASE_MS / 2) {
      await cluster.logLine(next, /waiting for the old leader's lease/);
    }
    await cluster.restart(leader);
    assertEquals(await cluster.leader(), next, "the leader stays");
    await cluster.level();
    for (const round of ["before", "after"]) await reads(cluster, [leader], round, 2);
    const { stdout } = await harness.run(["inspect", cluster.node(next).data]);
    const { term, vote, commit } = /term (?<term>\d+), vote (?<vote>\S+) .*commit (?<commit>\d+)/
      .exec(stdout)!.groups!;
    assertEquals([Number(term) >= 2, vote, Number(commit) > 4], [true, next, true], stdout);
  },
);

fiveNodes.test("case 5: without three followers a GET within the lease is answered, then the leader steps down", async ({ cluster, leader }) => {
  await use(cluster, [leader], "five", 1);
  const terminal = cluster.terminal([leader]);
  assertEquals((await terminal.ask("get five-0")).value, "value five 0");
  const killedMs = nowMs();
  await cluster.kill(...cluster.others(leader).slice(0, 3));
  const within = await terminal.ask("get five-0");
  // A machine that is too slow for the figures shows nothing either way.
  if (nowMs() - killedMs < LEASE_MS / 2) assertEquals(within.value, "value five 0");
  await cluster.logLine(leader, /could not renew the lease, stepping down/);
  assertEquals((await terminal.ask("get five-0")).code, "unavailable");
});

fiveNodes.test("case 6: with two of five alive SET and GET fail and there is no leader", async ({ cluster, leader }) => {
  await use(cluster, [leader], "six", 1);
  const followers = cluster.others(leader);
  await cluster.kill(leader, ...followers.slice(0, 2));
  const left = followers.slice(2);
  await eventually("no node leads", async () => {
    const all = await Promise.all(left.map((name) => cluster.done([name], "status")));
    return all.every(({ leader, role }) => leader === null && role !== "leader");
  });
  const set = await cluster.run(left, ["set", "six-0", "x"], ["--timeout", "2s"]);
  assertEquals(set.code, 3, set.stderr);
  const get = await cluster.run(left, ["get", "six-0"], ["--timeout", "2s"]);
  assertEquals([get.code, get.stdout], [3, ""], get.stderr);
});

processes.test("a leader that was stopped never answers with an old value", async (harness) => {
  const { cluster, leader } = await started(harness, 3);
  await cluster.done([leader], "set", "color", "old");
  const terminal = cluster.terminal([leader]);
  assertEquals((await terminal.ask("get color")).value, "old");
  cluster.process(leader).signal("SIGSTOP");
  const stoppedMs = nowMs();
  const others = cluster.others(leader);
  await cluster.eventually(others, "set", "color", "new");
  // The question waits in the old leader's socket while it is stopped.
  await sleep(Math.max(0, stoppedMs + 2 * ELECTION_MS - nowMs()));
  const answer = terminal.ask("get color");
  await sleep(100);
  cluster.process(leader).signal("SIGCONT");
  assertNotEquals((await answer).value, "old");
  await cluster.level();
  assertEquals((await cluster.done([leader], "get", "color")).value, "new");
});
