/** Each function checks one invariant of lib/server/copies/DESIGN.md with one seed. */

import { assert, assertEquals } from "@std/assert";
import type { CrashKind } from "../../../lib/verify/sim/disk/disk.ts";
import { Agents } from "./agents.ts";
import { CopiedServer, tornCopy } from "./copied_server.ts";

const CRASHES: readonly CrashKind[] = ["kill", "power", "lost"];
const OLD_AGENTS = ["first", "second", "third"];

/** Starts the server so that it crashes after some of its disk operations, counted from this call. */
async function startAndCrash(server: CopiedServer, operations: number): Promise<void> {
  const { machine, cluster } = server;
  const kind = cluster.random.pick(CRASHES);
  let left = operations;
  machine.onOperation = () => void (--left === 0 && machine.stop(kind));
  machine.start();
  await cluster.runTo(cluster.nowMs + 2_000, () => !machine.running);
  machine.onOperation = null;
  machine.stop(kind);
  server.exits.length = 0;
}

export async function jumpsFromAnyMixture(seed: number): Promise<void> {
  // Small segments make files of the managers' log vanish during some of the copies.
  const server = await CopiedServer.start(seed, { managerSegmentBytes: seed % 2 ? 4_096 : 65_536 });
  const { machine, cluster, cluster: { random } } = server;
  const program = server.newProgram();
  const before = new Agents(program.client);
  const moments = await server.momentsUnderLoad(4, async (number) => {
    if (number < OLD_AGENTS.length) await cluster.settle(before.park(OLD_AGENTS[number]));
    if (number === 1) await cluster.settle(before.finish(OLD_AGENTS[0]));
  });
  program.process.kill();
  machine.stop("kill");
  server.unpack(tornCopy(moments, random));
  for (let crashes = random.below(4); crashes > 0; crashes -= 1) {
    await startAndCrash(server, 1 + random.below(random.pick([40, 200, 900])));
  }
  await server.startWithRemedy();
  await server.untilReady();
  assert(server.offsetRange > 0);
  await server.assertWorks();
  const after = new Agents(server.newProgram().client);
  await cluster.settle(after.park("new"), 300_000);
  for (const id of OLD_AGENTS) await cluster.settle(after.outcomeOf(id), 300_000);
  await cluster.settle(after.finish("new"), 300_000);
}

/** Returns to one moment three times, by a copy or by a snapshot with `trilog recover`. */
export async function addressesDoNotRepeat(seed: number): Promise<void> {
  const server = await CopiedServer.start(seed);
  const { machine, cluster } = server;
  const { client } = server.newProgram();
  const addAll = (name: string) =>
    cluster.settle(Promise.all([1, 2, 3].map(() => client.queue(name).add("job"))));
  await addAll("early");
  const [copy, returnToSnapshot] = [server.moment(), server.snapshot()];
  const rangeOfAddress = new Map<string, number>();
  let [version, term] = [0, 0];
  for (let round = 0; round < 4; round += 1) {
    for (const { address } of [...await addAll("early"), ...await addAll("late")]) {
      const key = JSON.stringify(address);
      assertEquals(rangeOfAddress.get(key) ?? server.offsetRange, server.offsetRange, key);
      rangeOfAddress.set(key, server.offsetRange);
    }
    assert(machine.metadata.state.version > version, "a running client accepts the metadata");
    // The next start on the copy will not have made these changes.
    for (const name of "abcdefgh") await cluster.settle(client.createTopic(`${name}-${round}`));
    version = machine.metadata.state.version;
    const { raft } = machine.broker!.servedReplica("early", 0)!.replica;
    if (round === 0) term = raft.term;
    else assert(raft.term > term + 500, "Kafka's clients accept the leader");
    machine.stop("kill");
    if (cluster.random.chance(0.5)) server.unpack(copy);
    else await Promise.resolve(returnToSnapshot()).then(() => server.recover());
    machine.start();
    await server.untilReady();
    assert(server.offsetRange > 0);
  }
  assert(new Set(rangeOfAddress.values()).size > 2, "the ranges are random");
}

export async function crashesAndMovesDoNotJump(seed: number): Promise<void> {
  const server = await CopiedServer.start(seed);
  const { machine, cluster } = server;
  const { client: { kv } } = server.newProgram();
  const { revision: token } = await cluster.settle(kv.set("lock", "me", { ttlMs: 3_600_000 }));
  for (let round = 0; round < 8; round += 1) {
    const event = cluster.random.pick(["crash", "crash in a start", "crash in a stop", "move"]);
    if (event === "move") {
      await cluster.settle(machine.stopGracefully());
      server.unpack(server.moment());
    } else if (event === "crash in a stop") {
      machine.crashPoint = (_, path) => {
        if (path.startsWith("manager/run") && cluster.random.chance(0.3)) machine.stop("power");
      };
      machine.stopGracefully().catch(() => {});
      await cluster.until("the server has stopped", () => !machine.running);
      server.exits.length = 0;
    } else machine.stop(cluster.random.pick(CRASHES));
    if (event !== "crash") await startAndCrash(server, 1 + cluster.random.below(80));
    machine.start();
    await server.untilReady();
    assertEquals(server.offsetRange, 0, event);
    await cluster.settle(kv.set("guarded", event, { fence: { key: "lock", token } }));
    await cluster.settle(kv.changes("", { after: token }));
  }
}
