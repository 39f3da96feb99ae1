/** These tests give a server of `make` damaged disks, strangers and slow snapshots. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { make, MemoryPersister } from "../../../lib/consensus/embedded/mod.ts";
import { decodeState } from "../../../lib/consensus/embedded/wire.ts";
import { play } from "../../../lib/course/scenarios/world.ts";
import { throwsWith } from "../../support/refusals.ts";

function test(name: string, run): void {
  Deno.test(name, async () => void await play({ name: "module", run }, 1, false));
}

function start(world, persister, options, peers = [null], me = 0) {
  const { clock, random } = world;
  const server = make(peers, me, persister, () => {}, { clock, random, ...options });
  world.onClose(() => server.kill());
  return server;
}

function holding(state, snapshot) {
  const persister = new MemoryPersister();
  persister.replace(state, snapshot);
  return persister;
}

/** Adds two commands, with a snapshot between them if the persister has none. */
async function write(world, persister, level) {
  const server = start(world, persister, { level });
  await world.sleep(1_500);
  for (const text of ["pay 100", "pay 200"]) {
    const { index } = server.start(utf8(text));
    await world.sleep(50);
    if (index === 1) server.snapshot(index, utf8("paid"));
  }
  server.kill();
  return [persister.readState().slice(), persister.readSnapshot().slice()];
}

test("every flipped bit is refused at level 8, but a torn append is not", async (world) => {
  const [state, snapshot] = await write(world, new MemoryPersister(), 8);
  for (const bytes of [state, snapshot]) {
    for (let bit = 0; bit < 8 * bytes.length; bit += 1) {
      bytes[bit >> 3] ^= 1 << (bit % 8);
      throwsWith("malformed", () => start(world, holding(state, snapshot), { level: 8 }));
      bytes[bit >> 3] ^= 1 << (bit % 8);
    }
  }
  for (let lost = 0; lost < 30; lost += 1) {
    start(world, holding(state.subarray(0, state.length - lost), snapshot), { restart: true });
  }
  throwsWith("malformed", () => start(world, holding(state.subarray(0, 20), snapshot), {}));
});

test("a state moves between the levels with and without checksums", async (world) => {
  const persister = new MemoryPersister();
  for (const [round, level] of [1, 8, 8, 7, 8].entries()) {
    const { log, snapshotChecksum } = decodeState((await write(world, persister, level))[0]);
    assertEquals([log.commands, snapshotChecksum !== null], [2 * round + 2, level === 8]);
  }
});

test("a restart refuses an empty persister, but not that of a server that did nothing", async (world) => {
  const persister = new MemoryPersister();
  throwsWith("malformed", () => start(world, persister, { restart: true }), "is empty");
  start(world, persister, {}).kill();
  await world.sleep(1);
  start(world, persister, { restart: true });
});

/** Starts servers that each believe in a cluster of the given size. A null delay loses the call. */
function cluster(world, sizes, delayOf = (_to, _request) => 1) {
  const peerOf = (_, to) => ({
    async call(request) {
      const delayMs = delayOf(to, request);
      if (delayMs === null) return null;
      await world.sleep(delayMs);
      return servers[to].killed ? null : servers[to].handle(request);
    },
  });
  const servers = sizes.map((length, me) =>
    start(world, new MemoryPersister(), {}, Array.from({ length }, peerOf), me)
  );
  return servers;
}

test("a fourth server does not disturb a cluster of three", async (world) => {
  const servers = cluster(world, [3, 3, 3, 4]);
  await world.sleep(8_000);
  assertEquals(servers.filter((server) => server.getState().isLeader).length, 1);
  assertEquals(servers[3].getState(), { term: 0, isLeader: false });
});

test("a large snapshot on a slow link is sent once", async (world) => {
  let [cutOff, copies] = [-1, 0];
  const servers = cluster(world, [3, 3, 3], (to, { length }) => {
    if (to === cutOff) return null;
    return length < 1e6 ? 1 : (copies += 1, 2_000);
  });
  await world.sleep(3_000);
  const leader = servers.findIndex((server) => server.getState().isLeader);
  cutOff = (leader + 1) % 3;
  servers[leader].start(utf8("a"));
  await world.sleep(200);
  servers[leader].snapshot(1, new Uint8Array(2e6));
  cutOff = -1;
  await world.sleep(8_000);
  assertEquals(copies, 1);
});
