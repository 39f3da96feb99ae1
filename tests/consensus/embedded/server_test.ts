/** These tests check the embedded Raft server through its public interface. */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import {
  type ApplyMessage,
  make,
  MemoryPersister,
  Network,
  type Peer,
  type RaftServer,
} from "../../../lib/consensus/embedded/mod.ts";
import { decodeState, encodeRecord } from "../../../lib/consensus/embedded/wire.ts";
import { play, type World } from "../../../lib/course/scenarios/world.ts";
import { throwsWith } from "../../support/refusals.ts";

/** Three servers whose messages and callbacks the test controls. */
class Trio {
  readonly network: Network;
  readonly persisters = [0, 1, 2].map(() => new MemoryPersister());
  readonly servers: RaftServer[] = [];
  readonly applied: string[][] = [[], [], []];
  /** Called after each applied message, with the server's index. */
  onApply: (id: number, message: ApplyMessage) => void = () => {};
  wrapPeer: (peer: Peer) => Peer = (peer) => peer;

  constructor(readonly world: World) {
    this.network = new Network({ clock: world.clock, random: world.random.fork() });
    world.onClose(() => this.servers.forEach((server) => server.kill()));
  }

  start(id: number): void {
    this.servers[id]?.kill();
    this.persisters[id] = this.persisters[id].copy();
    this.applied[id] = [];
    const peers = [0, 1, 2].map((other) => this.wrapPeer(this.network.end(`${id}`, `${other}`)));
    const { clock, random } = this.world;
    const server = make(peers, id, this.persisters[id], (message) => {
      const bytes = message.kind === "command" ? message.command : message.snapshot;
      this.applied[id].push(`${message.index} ${message.kind} ${textOf(bytes)}`);
      this.onApply(id, message);
    }, { clock, random });
    this.servers[id] = server;
    this.network.serve(`${id}`, (request) => server.handle(request));
  }

  startAll(): this {
    for (const id of [0, 1, 2]) this.start(id);
    return this;
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.world.sleep(5);
  }

  async leader(): Promise<number> {
    const find = () => this.servers.findIndex((server) => server.getState().isLeader);
    await this.until(() => find() >= 0);
    return find();
  }

  async waitUntilApplied(lines: readonly string[]): Promise<void> {
    await this.until(() => this.applied.every((own) => own.length >= lines.length));
    for (const own of this.applied) assertEquals(own, lines);
  }
}

/** Declares a test on virtual time. */
function test(name: string, run: (trio: Trio) => Promise<unknown>): void {
  const scenario = { name: "module", run: async (world: World) => void await run(new Trio(world)) };
  Deno.test(name, async () => void await play(scenario, 1, false));
}

/** Declares a test in which all three servers are running and one is the leader. */
function testWithLeader(name: string, run: (led: { trio: Trio; leader: number }) => unknown): void {
  test(name, async (trio) => await run({ trio, leader: await trio.startAll().leader() }));
}

test("only commands are numbered, not the no-ops of leaders", async (trio) => {
  trio.startAll();
  const lines: string[] = [];
  for (let round = 1; round <= 4; round += 1) {
    const leader = await trio.leader();
    const { index, isLeader } = trio.servers[leader].start(utf8(`c${round}`));
    assertEquals([index, isLeader], [round, true]);
    lines.push(`${round} command c${round}`);
    await trio.waitUntilApplied(lines);
    const kept = trio.applied[leader];
    trio.start(leader);
    await trio.until(() => trio.applied[leader].length === kept.length);
  }
  const positions = decodeState(trio.persisters[0].readState()).log.last.index;
  assert(positions >= 8, "each of the four leaders appended a no-op");
});

testWithLeader(
  "commands started in one turn get consecutive numbers and travel in one call each way",
  async ({ trio, leader }) => {
    trio.servers[leader].start(utf8("first"));
    await trio.waitUntilApplied(["1 command first"]);
    const before = trio.network.calls;
    const indexes = Array.from({ length: 50 }, () => trio.servers[leader].start(utf8("x")).index);
    assertEquals(indexes, Array.from({ length: 50 }, (_, at) => at + 2));
    await trio.until(() => trio.applied[leader].length === 51);
    assert(trio.network.calls - before <= 4, "a call to each follower, and perhaps a heartbeat");
  },
);

test("a service may start commands and take snapshots while it applies", async (trio) => {
  trio.onApply = (id, { kind, index }) => {
    if (kind === "snapshot") return;
    if (index < 20) trio.servers[id].start(utf8(`after ${index}`));
    if (index % 5 === 0) trio.servers[id].snapshot(index, utf8(`up to ${index}`));
  };
  const leader = await trio.startAll().leader();
  trio.servers[leader].start(utf8("after 0"));
  const lines = Array.from({ length: 20 }, (_, at) => `${at + 1} command after ${at}`);
  await trio.waitUntilApplied(lines);
  for (const persister of trio.persisters) {
    assertEquals(textOf(persister.readSnapshot()), "up to 20");
    assertEquals(decodeState(persister.readState()).log.entries.length, 0);
  }
});

test("a service may modify the bytes that it passed in or received", async (trio) => {
  // Each service keeps the sum of all commands in one byte, and never allocates another array.
  const sums: Uint8Array[] = [0, 1, 2].map(() => new Uint8Array(1));
  trio.onApply = (id, message) => {
    if (message.kind === "snapshot") sums[id] = message.snapshot;
    else {
      sums[id][0] += message.command[0];
      message.command[0] = 99;
      if (message.index % 4 === 2) trio.servers[id].snapshot(message.index, sums[id]);
    }
  };
  trio.start(0);
  trio.start(1);
  const leader = await trio.leader();
  const command = new Uint8Array(1);
  for (let number = 1; number <= 9; number += 1) {
    command[0] = number;
    trio.servers[leader].start(command);
  }
  await trio.until(() => trio.applied[leader].length === 9);
  trio.start(2);
  await trio.until(() => sums[2][0] >= 45);
  for (const id of [0, 1, 2, 0, 1, 2]) {
    sums[id] = new Uint8Array(1);
    trio.start(id);
    await trio.world.sleep(3000);
  }
  assertEquals(sums.map(([sum]) => sum), [45, 45, 45]);
});

testWithLeader(
  "a restarted server applies the snapshot first, then the commands after it",
  async ({ trio, leader }) => {
    for (const text of ["a", "b", "c", "d"]) trio.servers[leader].start(utf8(text));
    await trio.until(() => trio.applied.every((own) => own.length === 4));
    trio.servers[0].snapshot(2, utf8("ab"));
    trio.servers[0].snapshot(1, utf8("older than the present one: ignored"));
    assertEquals(textOf(trio.persisters[0].readSnapshot()), "ab");
    trio.start(0);
    await trio.until(() => trio.applied[0].length === 3);
    assertEquals(trio.applied[0], ["2 snapshot ab", "3 command c", "4 command d"]);
  },
);

testWithLeader(
  "a server that missed compacted entries gets the snapshot and continues from there",
  async ({ trio, leader }) => {
    const late = (leader + 1) % 3;
    const cut = (enabled: boolean) => {
      for (const other of [0, 1, 2]) {
        trio.network.enable(`${late}`, `${other}`, enabled);
        trio.network.enable(`${other}`, `${late}`, enabled);
      }
    };
    cut(false);
    for (const text of ["a", "b", "c"]) trio.servers[leader].start(utf8(text));
    await trio.until(() => trio.applied[leader].length === 3);
    trio.servers[leader].snapshot(2, utf8("ab"));
    cut(true);
    await trio.until(() => trio.applied[late].length === 2);
    assertEquals(trio.applied[late], ["2 snapshot ab", "3 command c"]);
    assertEquals(textOf(trio.persisters[late].readSnapshot()), "ab");
    const next = await trio.leader();
    assertEquals(trio.servers[next].start(utf8("d")).index, 4);
    await trio.until(() => trio.applied[late].length === 3);
  },
);

test("a slow snapshot transfer is not restarted repeatedly", async (trio) => {
  const { clock } = trio.world;
  let sent = 0;
  trio.wrapPeer = (peer) => ({
    call: async (request) => {
      if (request.length > 50_000) {
        sent += 1;
        await new Promise<void>((resolve) => void clock.after(10_000, resolve));
      }
      return await peer.call(request);
    },
  });
  trio.start(0);
  trio.start(1);
  const leader = await trio.leader();
  trio.servers[leader].start(utf8("a"));
  await trio.until(() => trio.applied[leader].length === 1);
  trio.servers[leader].snapshot(1, new Uint8Array(100_000));
  trio.start(2);
  await trio.until(() => trio.applied[2].length === 1);
  assert(sent <= 5, `it was sent ${sent} times`);
});

test("calls that arrive twice change nothing", async (trio) => {
  trio.wrapPeer = (peer) => ({
    call: async (request) => {
      await peer.call(request);
      return await peer.call(request);
    },
  });
  const leader = await trio.startAll().leader();
  for (const text of ["a", "b", "c"]) trio.servers[leader].start(utf8(text));
  await trio.waitUntilApplied(["1 command a", "2 command b", "3 command c"]);
});

test("a single server becomes leader at once and commits alone", async ({ world }) => {
  const { clock, random } = world;
  const applied: string[] = [];
  const apply = (message: ApplyMessage) => {
    if (message.kind === "command") applied.push(textOf(message.command));
  };
  const nobody = { call: () => Promise.resolve(null) };
  const server = make([nobody], 0, new MemoryPersister(), apply, { clock, random });
  await world.sleep(20);
  assertEquals(server.start(utf8("a")), { index: 1, term: 1, isLeader: true });
  await world.sleep(1);
  assertEquals(applied, ["a"]);
  server.kill();
});

test("a service that kills its server while it applies gets nothing more", async (trio) => {
  trio.onApply = (id) => trio.servers[id].kill();
  const leader = await trio.startAll().leader();
  for (const text of ["a", "b"]) trio.servers[leader].start(utf8(text));
  await trio.world.sleep(2000);
  assertEquals(trio.applied[leader], ["1 command a"]);
});

test("a server whose disk fails once stops, and restarts with what it had stored", async (trio) => {
  // The surrounding service catches errors from calls and continues.
  trio.wrapPeer = (peer) => ({ call: (request) => peer.call(request).catch(() => null) });
  const leader = await trio.startAll().leader();
  trio.servers[leader].start(utf8("a"));
  await trio.waitUntilApplied(["1 command a"]);
  const id = (leader + 1) % 3;
  const persister = trio.persisters[id];
  persister.append = persister.replace = () => {
    Reflect.deleteProperty(persister, "append");
    Reflect.deleteProperty(persister, "replace");
    throw new Error("the disk is full");
  };
  for (const [at, text] of ["b", "c"].entries()) {
    trio.servers[leader].start(utf8(text));
    await trio.until(() => trio.applied[leader].length === at + 2);
    await trio.world.sleep(500);
  }
  throwsWith("shutting_down", () => trio.servers[id].handle(utf8("x")));
  trio.start(id);
  await trio.waitUntilApplied(["1 command a", "2 command b", "3 command c"]);
});

testWithLeader(
  "a follower refuses commands and reports that it is not the leader",
  async ({ trio, leader }) => {
    const { term } = trio.servers[leader].getState();
    const follower = trio.servers[(leader + 1) % 3];
    await trio.until(() => follower.getState().term === term);
    assertEquals(follower.start(utf8("x")), { index: 0, term, isLeader: false });
  },
);

testWithLeader("a killed server accepts, answers and writes nothing", async ({ trio, leader }) => {
  const server = trio.servers[leader];
  server.kill();
  const { stateBytes } = trio.persisters[leader];
  assertEquals(server.getState().isLeader, false);
  throwsWith("shutting_down", () => server.start(utf8("x")));
  throwsWith("shutting_down", () => server.handle(utf8("x")));
  await trio.world.sleep(2000);
  assertEquals(trio.persisters[leader].stateBytes, stateBytes);
});

testWithLeader("invalid calls by the service are refused", ({ trio, leader }) => {
  throwsWith("invalid_argument", () => trio.servers[leader].snapshot(1, utf8("too early")));
  const whole = new Uint8Array(limits.wholeSnapshotBytes + 1);
  throwsWith("storage_full", () => trio.servers[leader].snapshot(0, whole));
  for (const bytes of ["", "x", "\x93\x00\x01\x02"]) {
    throwsWith("malformed", () => trio.servers[leader].handle(utf8(bytes)));
  }
  const large = new Uint8Array(20 * 1024 * 1024);
  trio.servers[leader].start(large);
  throwsWith("overloaded", () => trio.servers[leader].start(large));
});

testWithLeader(
  "a last record that a crash truncated is ignored",
  async ({ trio, leader }) => {
    trio.servers[leader].start(utf8("a"));
    await trio.waitUntilApplied(["1 command a"]);
    trio.servers[leader].start(utf8("b"));
    await trio.until(() => trio.applied[leader].length === 2);
    const bytes = trio.persisters[leader].readState();
    const whole = decodeState(bytes);
    assertEquals(whole.log.commands, 2);
    for (const missing of [1, 3, 10]) {
      const cut = decodeState(bytes.subarray(0, bytes.length - missing));
      assertEquals(cut.log.commands, 1);
      assertEquals(cut.hard.term, whole.hard.term);
    }
  },
);

test("data written after a truncated append is found at the next start", async (trio) => {
  trio.startAll();
  const unfinished = encodeRecord(null, { term: 1, vote: "0", commit: 0 }, []);
  const lines: string[] = [];
  for (const length of [1, 4, unfinished.length - 1]) {
    trio.servers[0].kill();
    trio.persisters[0].append(unfinished.subarray(0, length));
    trio.start(0);
    const leader = await trio.leader();
    const { index } = trio.servers[leader].start(utf8("x"));
    lines.push(`${index} command x`);
    await trio.waitUntilApplied(lines);
    trio.start(0);
    await trio.waitUntilApplied(lines);
  }
});

testWithLeader(
  "the persistent state stays in proportion to the log however often it is written",
  async ({ trio, leader }) => {
    trio.onApply = (id, { index }) => {
      if (index % 10 === 0) trio.servers[id].snapshot(index, utf8(`${index}`));
    };
    let largest = 0;
    for (let number = 1; number <= 500; number += 1) {
      trio.servers[leader].start(utf8(`${number}`));
      await trio.until(() => trio.applied[leader].length === number);
      largest = Math.max(largest, ...trio.persisters.map(({ stateBytes }) => stateBytes));
    }
    assert(largest < 2000, `the state grew to ${largest} bytes`);
  },
);
