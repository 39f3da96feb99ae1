/** These tests run brokers on disks that are too small for the messages that they receive. */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { SmallDisk } from "../../../lib/verify/chaos/small_disk.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { skipWithoutMount } from "../../../tools/harness/skipping.ts";

const DISK = "28m";
const LIMIT = "4MiB";
const NAMES = ["b1", "b2", "b3"];

const { test } = skippedIf(skipWithoutMount());

async function mount(harness: Harness, directory: string, size: string): Promise<SmallDisk> {
  Deno.mkdirSync(directory, { recursive: true });
  const disk = await SmallDisk.mount(directory, size);
  if (typeof disk === "string") throw new Error(disk);
  harness.defer(() => disk.unmount());
  return disk;
}

/** Returns the arguments that start a manager and the brokers, and functions that run clients. */
function plan(harness: Harness, dataOf: (name: string) => string) {
  const manager = freeAddress();
  const servers = [
    ["manager", "--id", "m1", "--listen", manager, "--peers", `m1=${manager}`],
    ...NAMES.map((id) => ["broker", "--id", id, "--listen", freeAddress(), "--managers", manager]),
  ].map((words) => [...words, "--data", dataOf(words[2])]);
  const at = ["--bootstrap", manager];
  const run = (words: string[], input = "") => harness.run([...words, ...at], input);
  const done = (words: string[], input = "") => harness.runOk([...words, ...at], input);
  return { servers, run, done };
}

/** Returns `count` messages of about 1 KiB each. */
function messages(count: number): string {
  const line = "x".repeat(1_000);
  return Array.from({ length: count }, (_, at) => `${at} ${line}\n`).join("");
}

test("retention limits free space on full disks, and a server starts with no free space", async (harness) => {
  const root = harness.temporaryDirectory();
  const disks = await Promise.all(NAMES.map((name) => mount(harness, join(root, name), DISK)));
  const { servers, run, done } = plan(harness, (name) => join(root, name, "data"));
  const [, ...brokers] = servers.map((words) => harness.start(...words));
  for (const broker of brokers) await broker.line("stderr", /registered/);
  const create = ["topic", "create", "limited", "--retention-bytes", LIMIT];
  await eventually("a topic is made", () => done(create));
  // Send more than a disk can hold.
  await done(["produce", "limited"], messages(32_000));

  await done(["topic", "create", "unlimited"]);
  await done(["produce", "unlimited"], messages(9_000));
  await eventually("a sound cluster", () => done(["cluster", "status"]));
  // Retention may still free some space, so fill the disks repeatedly.
  await eventually("full disks", async () => {
    for (const disk of disks) disk.fill();
    const refused = await run(["produce", "unlimited", "--timeout", "1s"], messages(500));
    return refused.code !== 0;
  });
  await brokers[1].kill();
  brokers[1] = harness.start(...servers[2]);
  await brokers[1].line("stderr", /registered/);
  // The consumer skips messages that retention deletes in the meantime.
  const served = await done(["consume", "limited", "--on-behind", "earliest"]);
  assert(served.length > 0, "what is there is served");
  await done(["topic", "alter", "unlimited", "--retention-bytes", LIMIT]);
  await done(["produce", "unlimited"], "after\n");
  for (const [at, broker] of brokers.entries()) {
    const name = NAMES[at];
    assert(!broker.exited, `${name} goes on`);
    await broker.kill();
    const { code, stdout } = await harness.run(["verify", join(root, name, "data")]);
    assertEquals([code, stdout], [0, ""], `${name} is sound`);
  }
});

test("a topic can be deleted when all disks are full, even after all servers restart", async (harness) => {
  const root = harness.temporaryDirectory();
  const disk = await mount(harness, root, "40m");
  const { servers, run } = plan(harness, (name) => join(root, name));
  const startAll = () => servers.map((words) => harness.start(...words));
  const running = startAll();
  // A topic that begins on fewer brokers frees too little space for the replicas of the next one.
  for (const broker of running.slice(1)) await broker.line("stderr", /registered/);
  await eventually("a topic is made", async () => (await run(["topic", "create", "t"])).code === 0);
  await run(["produce", "t", "--timeout", "2s"], messages(20_000));
  for (const process of running) await process.kill();
  disk.fill();
  const again = startAll();
  for (const broker of again.slice(1)) await broker.line("stderr", /registered/);
  // Starting a server frees a little space.
  disk.fill();
  const { code, stderr } = await run(["topic", "delete", "t"]);
  assertEquals(code, 0, stderr);
  await eventually("there is room for another topic", async () => {
    await run(["topic", "create", "u"]);
    return (await run(["produce", "u", "--timeout", "2s"], messages(5_000))).code === 0;
  });
});
