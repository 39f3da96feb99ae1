/**
 * These tests check how nodes on real sockets and directories handle lost logs, corrupt logs and
 * changed addresses.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import type { Bootstrap } from "../../../lib/consensus/node/bootstrap.ts";
import { memberLines } from "../../../lib/consensus/node/member_commands.ts";
import { readIdentity } from "../../../lib/consensus/storage/directory/identity.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { GROUPS_DIRECTORY } from "../../../lib/consensus/storage/directory/layout.ts";
import { freePort } from "../../../tools/harness/ports.ts";
import { Nodes } from "./nodes.ts";

Deno.test("a node whose groups are gone restarts empty under a new identity and is rebuilt", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  await nodes.put("k2", "b");
  const { replicaId } = readIdentity(nodes.disk("k3"))!;
  await nodes.kill("k3");
  Deno.removeSync(join(nodes.directory("k3"), GROUPS_DIRECTORY), { recursive: true });
  const [fault] = verifyDirectory(nodes.disk("k3"));
  assert(fault.problem.includes("names group register"), fault.problem);
  nodes.start("k3");
  assertEquals([nodes.role("k3"), nodes.running.get("k3")!.replica], ["blank", null]);
  assert(readIdentity(nodes.disk("k3"))!.replicaId !== replicaId);
  await nodes.until("k3 is a voter again", () => {
    const members = nodes.running.get("k3")!.status().members;
    return members.length === 3 && members.every(({ role }) => role === "voter");
  });
  await nodes.until("k3 has everything", () => nodes.applied("k3") === 2);
});

Deno.test("nodes that have all set their groups aside do not bootstrap an empty cluster", async () => {
  await using nodes = new Nodes(3);
  const names = nodes.peers.map(({ name }) => name);
  await nodes.bootstrap();
  for (const name of names) await nodes.kill(name);
  for (const name of names) {
    Deno.removeSync(join(nodes.directory(name), GROUPS_DIRECTORY), { recursive: true });
  }
  for (const name of names) nodes.start(name);
  const { bootstrap } = nodes.running.get("k1")! as unknown as { bootstrap: Bootstrap };
  await nodes.until(
    "it says why",
    () => String(bootstrap.waitingFor).includes("set-aside-00000001"),
  );
  assertEquals(names.map((name) => nodes.role(name)), ["blank", "blank", "blank"]);
});

Deno.test("a node that is alone and whose group is gone refuses to start, and changes nothing", async () => {
  await using nodes = new Nodes(1);
  nodes.start("k1");
  await nodes.put("k1", "a");
  await nodes.kill("k1");
  const groups = join(nodes.directory("k1"), GROUPS_DIRECTORY);
  Deno.renameSync(groups, `${groups}-away`);
  const { replicaId } = readIdentity(nodes.disk("k1"))!;
  const error = assertThrows(() => nodes.start("k1"), TrilogError, "the directory is missing");
  assertEquals(error.code, "corrupt");
  assertEquals(readIdentity(nodes.disk("k1"))!.replicaId, replicaId);
  Deno.renameSync(`${groups}-away`, groups);
  nodes.start("k1");
  await nodes.until("k1 has its entries", () => nodes.applied("k1") === 1);
});

Deno.test("a node whose corrupt log cannot be set aside still exits", async () => {
  await using nodes = new Nodes(3);
  const disk = nodes.disk("k1");
  nodes.disk = () => disk;
  const { process: { options, directory } } = nodes.start("k1");
  disk.makeDirectory = (path) => {
    throw new TrilogError("disk_full", `Cannot create ${path}: no space is left`);
  };
  options.onFatal(new TrilogError("corrupt", "Cannot read entry 7: it has rotted"));
  await nodes.until("it has ended", () => nodes.fatals.length === 1);
  assert(nodes.fatals[0].includes("Cannot read entry 7"), nodes.fatals[0]);
  // The node has already closed the directory, and an exiting process would not close it again.
  directory.close = () => {};
});

Deno.test("the only voter keeps its corrupt log, although --peers names other nodes", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  const leader = nodes.running.get(await nodes.leader())!;
  const replica = leader.replica!;
  const { name, replicaId } = leader.status();
  const voters = [replicaId];
  await replica.changeMembers({ voters, learners: [], nodes: replica.raft.membership.nodes });
  await nodes.until("it is alone", () => replica.status().membership.outgoing.length === 0);
  leader.process.options.onFatal(new TrilogError("corrupt", "Cannot read entry 7: it has rotted"));
  await nodes.until("it has ended", () => nodes.fatals.some((fatal) => fatal.includes("entry 7")));
  assertEquals(readIdentity(nodes.disk(name))!.replicaId, replicaId);
});

Deno.test("a node that is given another node's groups sets them aside", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  await nodes.kill("k2");
  await nodes.kill("k3");
  const groups = (name: string) => join(nodes.directory(name), GROUPS_DIRECTORY);
  Deno.removeSync(groups("k3"), { recursive: true });
  Deno.renameSync(groups("k2"), groups("k3"));
  const [fault] = verifyDirectory(nodes.disk("k3"));
  assert(fault.problem.includes("belongs to replica"), fault.problem);
  nodes.start("k3");
  assertEquals(nodes.role("k3"), "blank");
});

Deno.test("a member that returns at another address while there is no leader helps to elect one", async () => {
  await using nodes = new Nodes(3);
  const names = nodes.peers.map(({ name }) => name);
  await nodes.bootstrap();
  const leader = await nodes.leader();
  const [present, moved] = names.filter((name) => name !== leader);
  // Only one follower has this entry, so the other cannot be elected and must be reachable to vote.
  await nodes.kill(moved);
  await nodes.put(leader, "b");
  await nodes.until("a follower has both", () => nodes.applied(present) === 2);
  await nodes.kill(leader);
  nodes.start(moved, `127.0.0.1:${freePort()}`);
  await nodes.until("that follower leads", () => nodes.role(present) === "leader");
  const { address } = nodes.running.get(moved)!;
  const members = () => nodes.running.get(present)!.status().members;
  await nodes.until("the new address is recorded", () => {
    return members().find(({ name }) => name === moved)?.address === address;
  });
});

Deno.test("a member that waits for a leader keeps its connection to a peer that has two addresses", async () => {
  await using nodes = new Nodes(5);
  await nodes.bootstrap();
  for (const name of ["k2", "k3", "k4", "k5"]) await nodes.kill(name);
  let dials = 0;
  const connect = (address: string, signal?: AbortSignal) => {
    if (address.endsWith(nodes.peers[0].address.split(":")[1])) dials += 1;
    return tcpSockets.connect(address, signal);
  };
  const listen = `127.0.0.1:${freePort()}`;
  const peers = nodes.peers.map(({ name, address }) => {
    return { name, address: name === "k2" ? listen : address.replace("127.0.0.1", "localhost") };
  });
  nodes.start("k2", listen, { peers, sockets: { ...tcpSockets, connect } });
  await sleep(systemClock, 2_500);
  // There is one dial for Raft messages and one for calls to each address, and more on a slow
  // machine.
  assert(dials < 8, `${dials} dials`);
});

Deno.test("the leader of a quiescent group keeps reporting contact with live members, but not with a dead one", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  /**
   * Returns the shortest and longest time since contact with the others, once the leader has been
   * quiescent for a second.
   */
  const contactAges = (): number[] => {
    const leader = [...nodes.running.values()].find(({ replica }) => replica!.isLeader);
    const { quiescent = false, awakeSinceMs = 0, lastActiveMs = 0 } = leader?.replica ?? {};
    const restMs = systemClock.monotonicMs() - Math.max(awakeSinceMs, lastActiveMs);
    if (!quiescent || restMs < 1_000) return [];
    return leader!.status().members.flatMap(({ heardMs }) => heardMs ?? []).sort((a, b) => a - b);
  };
  await nodes.until("both are heard", () => contactAges()[1] < 300);
  const leader = await nodes.leader();
  await nodes.kill(nodes.peers.find(({ name }) => name !== leader)!.name);
  await nodes.until("one is silent", () => {
    const members = [...nodes.running.values()].flatMap((node) => node.status().members);
    return members.some(({ heardMs }) => heardMs !== null && heardMs > 500);
  });
});

Deno.test("a new leader reports no lag for a member that has not responded to it", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  const dead = await nodes.leader();
  await nodes.put(dead, "b");
  await nodes.kill(dead);
  const status = nodes.running.get(await nodes.leader())!.status();
  const { lag, address } = status.members.find(({ name }) => name === dead)!;
  assertEquals(lag, null);
  const line = `member ${dead} ${address} voter, has not responded to this leader`;
  assert(memberLines(status).includes(line), memberLines(status).join("\n"));
});
