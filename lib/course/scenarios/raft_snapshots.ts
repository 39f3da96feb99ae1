/**
 * This module defines the snapshot scenarios, in which servers compact their logs after every tenth
 * command.
 */

import { check, testing } from "./course_rules.ts";
import { RaftCluster, SNAPSHOT_INTERVAL } from "./raft_cluster.ts";
import { DirectedCluster } from "./directed_cluster.ts";
import {
  commitUntilSnapshot,
  conflictingSnapshot,
  lateSnapshotResponse,
} from "./directed_snapshots.ts";
import type { Scenario, World } from "./world.ts";

/** The size that a server's persistent Raft state must stay below. */
const MAX_STATE_BYTES = 2000;

interface Faults {
  readonly reliable: boolean;
  /** The fault that affects one server in each round. */
  readonly victim: "nothing" | "disconnect" | "crash";
}

async function snapshots(world: World, { reliable, victim }: Faults): Promise<void> {
  const cluster = new RaftCluster(world, 3, { snapshots: true, reliable });
  await cluster.commitCommand(cluster.randomCommand(), 3, true);
  let leader = await cluster.checkOneLeader();
  for (let round = 0; round < 30; round += 1) {
    // Two of every three rounds affect a follower, and the third affects the leader.
    const target = round % 3 === 1 ? leader : (leader + 1) % 3;
    let available = 3;
    if (victim !== "nothing") {
      if (victim === "crash") cluster.crash(target);
      else cluster.disconnect(target);
      available = 2;
      await cluster.commitCommand(cluster.randomCommand(), available, true);
      leader = await cluster.checkOneLeader();
    }
    const count = world.random.between(SNAPSHOT_INTERVAL / 2, 3 * SNAPSHOT_INTERVAL / 2 - 1);
    for (let number = 0; number < count; number += 1) {
      const { isLeader } = cluster.raft(leader).getState();
      if (isLeader) cluster.submitTo(leader, cluster.randomCommand());
    }
    await cluster.commitCommand(cluster.randomCommand(), available, true);
    checkState(cluster);
    if (victim === "nothing") continue;
    if (victim === "crash") cluster.start(target);
    cluster.connect(target);
    await cluster.commitCommand(cluster.randomCommand(), 3, true);
    leader = await cluster.checkOneLeader();
  }
  if (victim !== "nothing") {
    check(
      cluster.installedSnapshots >= 10,
      "sendSnapshot",
      "lagging servers must catch up from snapshots",
    );
  }
}

function checkState(cluster: RaftCluster): void {
  const { stateBytes } = cluster;
  check(
    stateBytes < MAX_STATE_BYTES,
    "compaction",
    `the persistent state has ${stateBytes} bytes, but must stay below ${MAX_STATE_BYTES}`,
  );
}

function restartAll(cluster: RaftCluster): void {
  for (const id of cluster.ids) cluster.crash(id);
  cluster.restart(...cluster.ids);
}

async function allCrash(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3, { snapshots: true });
  await cluster.commitCommand(cluster.randomCommand(), 3, true);
  for (let round = 0; round < 5; round += 1) {
    const count = world.random.between(SNAPSHOT_INTERVAL / 2, 3 * SNAPSHOT_INTERVAL / 2 - 1);
    for (let number = 0; number < count; number += 1) {
      await cluster.commitCommand(cluster.randomCommand(), 3, true);
    }
    const before = await cluster.commitCommand(cluster.randomCommand(), 3, true);
    restartAll(cluster);
    const after = await cluster.commitCommand(cluster.randomCommand(), 3, true);
    check(
      after > before,
      "durableSnapshot",
      `a command got index ${after} after the restart, but index ${before} was already ` +
        "committed",
    );
    checkState(cluster);
  }
}

async function restartAfterSnapshot(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3, { snapshots: true });
  const commands: string[] = [];
  const commitOne = () => {
    commands.push(cluster.randomCommand());
    return cluster.commitCommand(commands.at(-1)!, 3, true);
  };
  for (let number = 0; number < SNAPSHOT_INTERVAL + 2; number += 1) await commitOne();
  for (let round = 0; round < 2; round += 1) {
    restartAll(cluster);
    await commitOne();
    cluster.checkCommands(commands, "durableSnapshot");
  }
}

/**
 * A lagging server asks for the vote of one whose log consists only of a snapshot, and which in the
 * second round has restarted.
 */
async function voteAfterSnapshot(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3, { snapshots: true });
  for (const restarts of [false, true]) {
    await cluster.commitCommand(cluster.randomCommand(), 3, true);
    const [lagging] = cluster.others(await cluster.establishedLeader());
    cluster.disconnect(lagging);
    await commitUntilSnapshot(cluster);
    const leader = await cluster.establishedLeader(cluster.others(lagging));
    cluster.disconnect(leader);
    if (restarts) cluster.restart(...cluster.others(leader, lagging));
    cluster.connect(lagging);
    await cluster.favour(lagging);
    await cluster.commitCommand(cluster.randomCommand(), 2, true);
    cluster.connect(leader);
  }
  await testing("snapshotLog", () => conflictingSnapshot(cluster));
  await testing("staleResponses", () => lateSnapshotResponse(cluster));
}

const faults: Readonly<Record<string, Faults>> = {
  basic: { reliable: true, victim: "nothing" },
  disconnect: { reliable: true, victim: "disconnect" },
  unreliable: { reliable: false, victim: "disconnect" },
  crash: { reliable: true, victim: "crash" },
  both: { reliable: false, victim: "crash" },
};

export const raftSnapshots: readonly Scenario[] = [
  ...Object.entries(faults).map(([name, fault]): Scenario => ({
    name: `snapshots: ${name}`,
    rule: fault.victim === "crash"
      ? "durableSnapshot"
      : fault.victim === "nothing"
      ? "compaction"
      : "sendSnapshot",
    run: (world: World) => snapshots(world, fault),
  })),
  { name: "all crash", rule: "durableSnapshot", run: allCrash },
  { name: "restart after snapshot", rule: "durableSnapshot", run: restartAfterSnapshot },
  { name: "a vote after a snapshot", rule: "durableSnapshot", run: voteAfterSnapshot },
];
