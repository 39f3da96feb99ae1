/**
 * This module defines the log replication scenarios. They check that commands are committed in
 * order, with a limited number of messages.
 */

import { BrokenRule, check } from "./course_rules.ts";
import { directedLogs } from "./directed_logs.ts";
import { TIME_UNIT_MS } from "./fleet.ts";
import { RaftCluster } from "./raft_cluster.ts";
import type { Scenario, World } from "./world.ts";

/** The limit of the published courses for a burst of 11 commands on three servers. */
const MAX_BURST_CALLS = 42;

async function basicAgreement(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5);
  const commands = ["100", "200", "300"];
  for (const command of commands) await cluster.commitCommand(command, 5);
  cluster.checkCommands(commands, "leaderAppends");
}

/**
 * Each command may cross each link about once. An encoding such as a JSON array makes all commands
 * larger, whereas a leader that resends old entries makes each cost more than the one before.
 */
async function bytes(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  const [count, commandBytes] = [10, 5000];
  await cluster.commitCommand("99", 3);
  const before = cluster.network.bytes;
  let firstCost = 0;
  for (let number = 0; number < count; number += 1) {
    await cluster.commitCommand(cluster.randomCommand().padEnd(commandBytes, "x"), 3);
    if (number === 0) firstCost = cluster.network.bytes - before;
  }
  const [sent, used] = [count * commandBytes, cluster.network.bytes - before];
  check(
    used <= Math.max(3 * sent + 50_000, 2 * count * firstCost),
    "economy",
    `the servers sent ${used} bytes to replicate only ${sent} bytes of commands`,
  );
}

async function followerFailure(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  await cluster.commitCommand("101", 3);
  const first = await cluster.checkOneLeader();
  cluster.disconnect((first + 1) % 3);
  await cluster.commitCommand("102", 2);
  await world.sleep(TIME_UNIT_MS);
  await cluster.commitCommand("103", 2);
  const leader = await cluster.checkOneLeader();
  cluster.disconnect((leader + 1) % 3, (leader + 2) % 3);
  cluster.submitTo(leader, "104");
  await world.sleep(2 * TIME_UNIT_MS);
  cluster.checkNotCommitted("104");
}

async function leaderFailure(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  await cluster.commitCommand("101", 3);
  cluster.disconnect(await cluster.checkOneLeader());
  await cluster.commitCommand("102", 2);
  await world.sleep(TIME_UNIT_MS);
  await cluster.commitCommand("103", 2);
  cluster.disconnect(await cluster.checkOneLeader());
  for (const id of cluster.ids) {
    if (cluster.raft(id).getState().isLeader) cluster.submitTo(id, "104");
  }
  await world.sleep(2 * TIME_UNIT_MS);
  cluster.checkNotCommitted("104");
}

async function agreementAfterReconnect(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  await cluster.commitCommand("101", 3);
  const leader = await cluster.checkOneLeader();
  cluster.disconnect((leader + 1) % 3);
  await cluster.commitCommand("102", 2);
  await cluster.commitCommand("103", 2);
  await world.sleep(TIME_UNIT_MS);
  await cluster.commitCommand("104", 2);
  await cluster.commitCommand("105", 2);
  cluster.connect((leader + 1) % 3);
  await cluster.commitCommand("106", 3, true);
  await world.sleep(TIME_UNIT_MS);
  await cluster.commitCommand("107", 3, true);
}

async function noAgreementWithoutMajority(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5);
  await cluster.commitCommand("10", 5);
  const leader = await cluster.checkOneLeader();
  const disconnected = [1, 2, 3].map((step) => (leader + step) % 5);
  cluster.disconnect(...disconnected);
  cluster.submitTo(leader, "20");
  await world.sleep(2 * TIME_UNIT_MS);
  cluster.checkNotCommitted("20");
  cluster.connect(...disconnected);
  const next = await cluster.checkOneLeader();
  cluster.submitTo(next, "30");
  await cluster.commitCommand("1000", 5, true);
}

/** Runs `attempt` up to five times, until one run completes without a change of term. */
async function withinOneTerm(attempt: () => Promise<boolean>): Promise<void> {
  for (let attempts = 0; attempts < 5; attempts += 1) {
    if (await attempt()) return;
  }
  throw new BrokenRule("heartbeats", "the term changes too often");
}

async function concurrentStarts(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  await withinOneTerm(async () => {
    const leader = await cluster.checkOneLeader();
    const { term } = cluster.raft(leader).getState();
    const commands = Array.from({ length: 5 }, (_, number) => `${100 + number}`);
    const indexes = commands.map((command) => cluster.submitTo(leader, command));
    const found = [];
    for (const index of indexes) {
      const command = await cluster.waitForIndex(index, 3, term);
      if (command === null) return false;
      found.push(command);
    }
    check(
      `${found}` === `${commands}`,
      "leaderAppends",
      `the commands ${commands} were applied as ${found}`,
    );
    return true;
  });
}

async function rejoin(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  await cluster.commitCommand("101", 3, true);
  const first = await cluster.checkOneLeader();
  cluster.disconnect(first);
  for (const command of ["102", "103", "104"]) cluster.submitTo(first, command);
  await cluster.commitCommand("103", 2, true);
  const second = await cluster.checkOneLeader();
  cluster.disconnect(second);
  cluster.connect(first);
  await cluster.commitCommand("104", 2, true);
  cluster.connect(second);
  await cluster.commitCommand("105", 3, true);
}

async function backsUpQuickly(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5);
  const { random } = world;
  const startMany = (leader: number) => {
    for (let count = 0; count < 50; count += 1) cluster.submitTo(leader, cluster.randomCommand());
  };
  const commitMany = async () => {
    for (let count = 0; count < 50; count += 1) {
      await cluster.commitCommand(cluster.randomCommand(), 3, true);
    }
  };
  await cluster.commitCommand(cluster.randomCommand(), 5, true);
  // A leader with only one follower accumulates entries that cannot be committed.
  const first = await cluster.checkOneLeader();
  const at = (steps: number) => (first + steps) % 5;
  cluster.disconnect(at(2), at(3), at(4));
  startMany(first);
  await world.sleep(TIME_UNIT_MS / 2);
  cluster.disconnect(first, at(1));
  // The other three servers commit entries.
  cluster.connect(at(2), at(3), at(4));
  await commitMany();
  // The leader of those three servers loses one follower, and then also accumulates entries that
  // cannot be committed.
  const second = await cluster.checkOneLeader();
  const others = [2, 3, 4].map(at).filter((id) => id !== second);
  const lostFollower = random.pick(others);
  cluster.disconnect(lostFollower);
  startMany(second);
  cluster.disconnect(...others.filter((id) => id !== lostFollower));
  await world.sleep(TIME_UNIT_MS / 2);
  // The first leader and its follower return, together with the follower that the second leader
  // lost. These three servers commit entries.
  cluster.disconnect(...cluster.ids);
  cluster.connect(first, at(1), lostFollower);
  await commitMany();
  cluster.connect(...cluster.ids);
  await cluster.commitCommand(cluster.randomCommand(), 5, true);
}

async function notTooManyCalls(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3);
  const { network } = cluster;
  const leader = await cluster.checkOneLeader();
  const { calls } = network;
  check(
    calls >= 1 && calls <= 30,
    "economy",
    `the first election took ${calls} calls, but should take 1 to 30`,
  );
  await withinOneTerm(async () => {
    const before = network.calls;
    const { term } = cluster.raft(leader).getState();
    const commands = Array.from({ length: 11 }, () => cluster.randomCommand());
    const indexes = commands.map((command) => cluster.submitTo(leader, command));
    check(
      indexes.every((index, at) => index === indexes[0] + at),
      "leaderAppends",
      `consecutive commands got the indexes ${indexes}`,
    );
    for (const [at, index] of indexes.entries()) {
      const found = await cluster.waitForIndex(index, 3, term);
      if (found === null) return false;
      check(
        found === commands[at],
        "leaderAppends",
        `index ${index} holds ${found} instead of ${commands[at]}`,
      );
    }
    const used = network.calls - before;
    check(
      used <= MAX_BURST_CALLS,
      "economy",
      `replicating ${commands.length} commands took ${used} calls, but may take ` +
        `${MAX_BURST_CALLS}: let commands and commit indexes share requests`,
    );
    return true;
  });
  const before = network.calls;
  await world.sleep(TIME_UNIT_MS);
  const idleCalls = network.calls - before;
  check(
    idleCalls <= 3 * 20,
    "economy",
    `the idle servers made ${idleCalls} calls in one second, which is too many`,
  );
}

async function unreliableAgreement(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5, { reliable: false });
  const waiting: Promise<number>[] = [];
  for (let round = 1; round < 50; round += 1) {
    for (let client = 0; client < 4; client += 1) {
      waiting.push(cluster.commitCommand(`${100 * round + client}`, 1, true));
    }
    await cluster.commitCommand(`${round}`, 1, true);
  }
  cluster.network.reliable = true;
  await Promise.all(waiting);
  await cluster.commitCommand("100", 5, true);
}

/**
 * Figure 8 of the Raft paper, with cut links instead of crashes. A majority receives an entry of an
 * old term. A server without that entry may still win an election and replace the entry, so a
 * leader must not commit the entry merely because a majority has it.
 */
async function entryOfAnOldTerm(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5);
  await cluster.commitCommand("first", 5);
  const connectOnly = (...ids: number[]) => {
    for (const id of cluster.ids) cluster.join(id, ids.includes(id) ? 0 : null);
  };
  const s1 = await cluster.checkOneLeader();
  const s2 = (s1 + 1) % 5;
  connectOnly(s1, s2);
  cluster.submitTo(s1, "old");
  await world.sleep(TIME_UNIT_MS / 5);
  const others = cluster.ids.filter((id) => id !== s1 && id !== s2);
  connectOnly(...others);
  const s5 = await cluster.checkOneLeader();
  connectOnly();
  cluster.submitTo(s5, "other");
  const [s3, s4] = others.filter((id) => id !== s5);
  connectOnly(s1, s2, s3);
  await cluster.checkOneLeader();
  await world.sleep(TIME_UNIT_MS / 2);
  connectOnly(s3, s4, s5);
  await cluster.commitCommand("new", 3, true);
  cluster.connect(...cluster.ids);
  await cluster.commitCommand("last", 5, true);
}

/**
 * A delayed append request reaches a follower after a later request with more entries. The follower
 * must not remove any entry that it has acknowledged, because that entry may be committed by then
 * and the leader may have failed (Raft paper, figure 2, AppendEntries, step 3).
 */
async function lateAppends(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3, { reliable: false });
  const { random } = world;
  for (let round = 0; round < 15; round += 1) {
    await cluster.commitCommand(cluster.randomCommand(), 3, true);
    const leader = await cluster.checkOneLeader();
    const other = (leader + random.between(1, 2)) % 3;
    cluster.disconnect(other);
    let last = 0;
    for (let number = 0; number < 5; number += 1) {
      last = cluster.submit(leader, cluster.randomCommand()).index;
      await world.sleep(random.below(6));
    }
    const deadlineMs = world.nowMs + TIME_UNIT_MS / 4;
    while (cluster.committed(last).count === 0 && world.nowMs < deadlineMs) await world.sleep(1);
    await world.sleep(random.below(20));
    cluster.disconnect(leader);
    cluster.connect(other);
    await cluster.commitCommand(cluster.randomCommand(), 2, true);
    cluster.connect(leader);
  }
}

export const raftAgreement: readonly Scenario[] = [
  { name: "basic agreement", run: basicAgreement },
  { name: "bytes", run: bytes },
  { name: "follower failure", rule: "majorityCommit", run: followerFailure },
  { name: "leader failure", run: leaderFailure },
  { name: "agreement after reconnect", run: agreementAfterReconnect },
  {
    name: "no agreement without a majority",
    rule: "majorityCommit",
    run: noAgreementWithoutMajority,
  },
  { name: "concurrent starts", run: concurrentStarts },
  { name: "rejoin of a partitioned leader", rule: "upToDate", run: rejoin },
  { name: "an entry of an old term", rule: "oldTermCommit", run: entryOfAnOldTerm },
  { name: "backs up quickly over wrong logs", run: backsUpQuickly },
  { name: "not too many RPCs", run: notTooManyCalls },
  { name: "unreliable agreement", run: unreliableAgreement },
  { name: "late appends", rule: "keepMatching", run: lateAppends },
  ...directedLogs,
];
