/** These tests check which values survive a snapshot, at each feature level. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { Buffer } from "node:buffer";
import { inspect } from "node:util";
import { MachineAdapter } from "../../../lib/apps/library/adapter.ts";
import { encodeCommand } from "../../../lib/apps/library/commands.ts";
import { EIGHTH_LEVEL, FIRST_LEVEL, SNAPSHOT_VALUES_LEVEL } from "../../../lib/base/levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { simulate } from "../../../lib/verify/machines/mod.ts";
import { hasSources, LEVEL_8_RELEASE, sourcesOf } from "../../releases/builds.ts";
import { failure } from "./cluster.ts";
import { VirtualMembers } from "./virtual_members.ts";

const JSON_LEAVES = [
  null,
  true,
  0,
  1.5,
  -7,
  "",
  "NaN",
  "-0",
  "12",
  "AQI=",
  "é\ud800",
  "x".repeat(9e3),
];
const OTHER_LEAVES = [undefined, NaN, Infinity, -Infinity, -0, 0n, -(2n ** 80n)];
const KEYS = ["id", "owner", "__proto__", "constructor", "0", "7", "", "a.b"];

/** With `isJson`, it draws only what format 2 accepts, which includes values that it changes. */
function drawValue(random, isJson, depth = 0) {
  const kind = random.pick(depth < 3 ? ["leaf", "other", "array", "object"] : ["leaf", "other"]);
  const some = (draw) => Array.from({ length: random.below(5) }, draw);
  const nested = () => drawValue(random, isJson, depth + 1);
  if (kind === "array") {
    const array = some(nested);
    if (!isJson && random.chance(0.2)) array.length += 2;
    if (!isJson && random.chance(0.2)) delete array[0];
    return array;
  }
  if (kind === "object") {
    const field = () => [random.pick(KEYS), random.chance(0.2) ? undefined : nested()];
    const object = Object.fromEntries(some(field));
    return random.chance(0.3) ? Object.setPrototypeOf(object, null) : object;
  }
  if (kind === "leaf" || isJson) return random.pick([...JSON_LEAVES, -0]);
  const bytes = Uint8Array.from(some(() => random.below(256))).subarray(1);
  return random.pick([...OTHER_LEAVES, bytes, Buffer.from(bytes)]);
}

/** It shows the order of keys, holes, prototypes, `-0` and the class of bytes. */
const exactText = (value) => inspect(value, { depth: null, maxArrayLength: null });

function adapterWith(items, Adapter = MachineAdapter) {
  const adapter = new Adapter(() => ({
    items,
    apply() {},
    snapshot: () => items,
    restore(restored) {
      this.items = [...restored];
    },
  }));
  adapter.apply(encodeCommand(1, "1", "id"), { index: 1, timeMs: 1 });
  return adapter;
}

function drawItems(seed, isJson) {
  const random = new Prng(seed);
  return Array.from({ length: 80 }, () => drawValue(random, isJson));
}

Deno.test("from level 9, a restore gives the same items with the same order of keys", () => {
  for (let seed = 1; seed <= 40; seed += 1) {
    const [items, copy] = [drawItems(seed, false), adapterWith([])];
    const expected = exactText(items);
    copy.restore(adapterWith(items).snapshot(SNAPSHOT_VALUES_LEVEL));
    assertEquals(exactText(copy.machine.items), expected, `seed ${seed}`);
    assertEquals(exactText(items), expected, "a snapshot changes no item");
  }
});

Deno.test("below level 9, a snapshot has the bytes and the refusals of release 0.9.0", {
  ignore: !hasSources(LEVEL_8_RELEASE),
}, async () => {
  const path = join(await sourcesOf(LEVEL_8_RELEASE), "lib/apps/library/adapter.ts");
  const { MachineAdapter: Released } = await import(toFileUrl(path).href);
  for (let seed = 1; seed <= 20; seed += 1) {
    const level = new Prng(seed).between(FIRST_LEVEL, EIGHTH_LEVEL);
    const [items, others] = [drawItems(seed, true), drawItems(seed, false)];
    for (const at of [level, EIGHTH_LEVEL]) {
      const same = Buffer.compare(
        adapterWith(items).snapshot(at),
        adapterWith(items, Released).snapshot(),
      );
      assertEquals(same, 0, `seed ${seed}`);
    }
    const { message } = assertThrows(() => adapterWith(others, Released).snapshot());
    assertThrows(() => adapterWith(others).snapshot(level), Error, message);
  }
  const newer = adapterWith([1]).snapshot(SNAPSHOT_VALUES_LEVEL);
  assertThrows(() => adapterWith([], Released).restore(newer), Error, "a newer trilog wrote it");
});

Deno.test("a value that no snapshot can keep is refused with its path", () => {
  const circular = {};
  circular.self = circular;
  const refused = {
    "an item.a[1] is an instance of Date": { a: [1n, new Date(0)] },
    "an item[0] is an instance of Float64Array": [new Float64Array(1)],
    "an item.call is a function": { call() {} },
    "an item is a symbol": Symbol(),
    "an item contains itself": circular,
    "the limit is 33554432": new Uint8Array(25 * 2 ** 20),
  };
  for (const [text, item] of Object.entries(refused)) {
    assertThrows(() => adapterWith([item]).snapshot(), Error, text);
  }
});

/** An owner that is assigned later keeps its place among the keys only if the snapshot has kept it. */
class Tasks {
  tasks = new Map();
  apply({ id, owner }) {
    const task = this.tasks.get(id) ?? { id, owner, size: BigInt(id), bytes: Uint8Array.of(id, 1) };
    this.tasks.set(id, Object.assign(task, { owner }));
    return [Object.keys(task), typeof task.size, task.bytes.join()];
  }
  snapshot() {
    return this.tasks;
  }
  restore(items) {
    this.tasks = new Map(items);
  }
}

const command = (random) => ({ id: random.below(8), owner: random.pick([undefined, "ann"]) });

Deno.test("members of a new cluster agree after restarts, crashes and lost disks", async () => {
  for (let seed = 1; seed <= 3; seed += 1) {
    const members = new VirtualMembers(seed, "abc", () => new Tasks(), { segmentBytes: 1_024 });
    await members.startAll();
    for (const end of ["stop", "power", "wipe", "stop"]) {
      for (let count = 0; count < 10; count += 1) {
        await members.settle(
          members.random.pick(members.all).node.propose(command(members.random)),
        );
      }
      const { name } = members.random.pick(members.all);
      if (end === "stop") await members.stop(name);
      else members.kill(name, "power");
      if (end === "wipe") members.wipe(name);
      await members.start(name);
      await members.run(5_000);
    }
    const states = members.all.map(({ node }) => node.read(({ tasks }) => exactText(tasks)));
    assertEquals(new Set(await members.settle(Promise.all(states))).size, 1);
    assertEquals(members.lines.filter((line) => /skipped a snapshot/.test(line)), []);
  }
});

Deno.test("an older cluster reaches level 9 only through upgrade", async () => {
  const members = new VirtualMembers(1, "abc", () => new Tasks());
  for (const name of "abc") await members.start(name, { maxLevel: EIGHTH_LEVEL });
  for (const name of "abc") {
    await members.settle(members.running[name].node.read(() => {}));
    await members.stop(name);
    await members.start(name);
  }
  const { node } = members.running.a;
  await members.settle(node.propose({ id: 1 }));
  await failure(members.settle(node.snapshot()), "machine_failed", "is a bigint");
  await members.settle(node.upgrade());
  await members.settle(node.snapshot());
});

Deno.test("simulate accepts the values that a node keeps, and notices a change of them", async () => {
  assert((await simulate(() => new Tasks(), { seed: 1, command })).commands > 20);
  class Reversing extends Tasks {
    restore(items) {
      super.restore(items);
      for (const task of this.tasks.values()) task.bytes.reverse();
    }
    apply(command) {
      super.apply(command);
    }
  }
  const error = await simulate(() => new Reversing(), { seed: 1, command }).catch((error) => error);
  assertEquals(error.code, "incomplete_snapshot");
});
