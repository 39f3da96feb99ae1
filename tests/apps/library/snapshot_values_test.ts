/** These tests check which values survive a snapshot, at each feature level. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { Buffer } from "node:buffer";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { MachineAdapter } from "../../../lib/apps/library/adapter.ts";
import { encodeCommand } from "../../../lib/apps/library/commands.ts";
import { encodeItem } from "../../../lib/apps/library/snapshot_values.ts";
import { toText } from "../../../lib/apps/library/values.ts";
import {
  EIGHTH_LEVEL,
  FIRST_LEVEL,
  SNAPSHOT_VALUES_LEVEL,
} from "../../../lib/base/stored_levels.ts";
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

Deno.test("what JSON would drop is refused from level 9, and dropped as before below it", () => {
  class Stack extends Array {}
  const symbolKey = { [Symbol("tag")]: 1 };
  const defaults = Object.setPrototypeOf({ size: 1 }, null);
  const refused = [
    ["is an instance of Stack", Stack.of(1)],
    ["has the symbol key Symbol(tag)", symbolKey],
    ["inherits the property size", Object.create(defaults)],
  ];
  for (const length of [0, 2, 5_000]) {
    const arrayWith = (fields) => Object.assign(new Array(length).fill(1), fields);
    refused.push(["has the symbol key Symbol(tag)", arrayWith(symbolKey)]);
    for (const key of ["ann", "slice", "includes", "-1", "0.5", "01", `${2 ** 32 - 1}`]) {
      refused.push([`is an array with the named property ${key}.`, arrayWith({ [key]: 1 })]);
    }
  }
  for (const [text, value] of refused) {
    const [adapter, copy] = [adapterWith([{ value }]), adapterWith([])];
    assertThrows(() => adapter.snapshot(SNAPSHOT_VALUES_LEVEL), Error, `an item.value ${text}`);
    copy.restore(adapter.snapshot(EIGHTH_LEVEL));
    assertEquals(copy.machine.items, [JSON.parse(JSON.stringify({ value }))]);
  }
});

Deno.test("long arrays and the values of another realm are kept", () => {
  const items = [
    new Array(5_000).fill(NaN),
    runInNewContext("({ list: new Array(5000).fill(1) })"),
  ];
  const copy = adapterWith([]);
  copy.restore(adapterWith(items).snapshot());
  assertEquals(copy.machine.items, structuredClone(items));
});

Deno.test("an oversized item is refused before all of it has been read", () => {
  const users = Object.assign([undefined], { [4e9]: "ann" });
  const text = "an item.users is a sparse array with 3999999999 holes";
  assertThrows(() => adapterWith([{ users }]).snapshot(), Error, text);
  for (const part of [undefined, new Array(10), new Uint8Array(100), "x".repeat(100), 1]) {
    let reads = 0;
    const counted = {
      get part() {
        reads += 1;
        return part;
      },
    };
    assertThrows(() => encodeItem(new Array(5_000).fill(counted), 0, 1_000), RangeError, "1000");
    assert(reads <= 1_000, `${reads} reads of ${exactText(part)}`);
  }
});

Deno.test("an item that has exactly the limit's size is accepted", () => {
  for (const item of [...drawItems(1, false), ...drawItems(2, false), new Array(9)]) {
    const { text, patches } = encodeItem(item, 0, Infinity);
    assertEquals(encodeItem(item, 0, Buffer.byteLength(text + patches)), { text, patches });
  }
});

Deno.test("the refusal of bytes suggests base64 for a command, and is unchanged for a result", async () => {
  const members = new VirtualMembers(1, "a", () => new Tasks(), { bootstrap: true });
  const node = await members.start("a");
  for (const bytes of [Buffer.of(1), Uint8Array.of(1), new ArrayBuffer(1)]) {
    await failure(node.propose({ bytes }), "invalid_argument", "in base64");
  }
  assert(!(await node.propose(new Date(0)).catch(({ message }) => message)).includes("base64"));
  assertEquals(
    assertThrows(() => toText(Buffer.of(1), "the result")).message,
    "the result is an instance of Buffer. Use plain objects, arrays, strings, numbers, booleans and null",
  );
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
