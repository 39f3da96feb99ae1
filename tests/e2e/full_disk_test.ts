/** Brokers on disks that are too small for what is sent to them. */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { SmallDisk } from "../../lib/tools/chaos/small_disk.ts";
import { eventually, freePort, type Harness, processes, type Running } from "./harness.ts";

const DISK = "24m";
const LIMIT = "4MiB";
const NAMES = ["b1", "b2", "b3"];

/** A small disk for each broker; null, with a word, where nothing may be mounted. */
async function mountAll(harness: Harness, root: string): Promise<Map<string, SmallDisk> | null> {
  const disks = new Map<string, SmallDisk>();
  for (const name of NAMES) {
    const directory = join(root, name);
    Deno.mkdirSync(directory);
    const disk = await SmallDisk.mount(directory, DISK);
    if (typeof disk === "string") {
      console.log(`not tested: ${disk}`);
      return null;
    }
    harness.defer(() => disk.unmount());
    disks.set(name, disk);
  }
  return disks;
}

/** So many KiB of messages. */
function messages(count: number): string {
  const line = "x".repeat(1_000);
  return Array.from({ length: count }, (_, at) => `${at} ${line}\n`).join("");
}

processes.test("limits make room on full disks, and a server starts where nothing is free", async (harness) => {
  const root = harness.temporaryDirectory();
  const disks = await mountAll(harness, root);
  if (disks === null) return;
  const manager = `127.0.0.1:${freePort()}`;
  harness.start(
    ...["manager", "--id", "m1", "--listen", manager, "--peers", `m1=${manager}`],
    ...["--data", join(root, "m1")],
  );
  const addresses = new Map(NAMES.map((name) => [name, `127.0.0.1:${freePort()}`]));
  const start = (name: string): Running =>
    harness.start(
      ...["broker", "--id", name, "--listen", addresses.get(name)!],
      ...["--data", join(root, name, "data"), "--managers", manager],
    );
  const brokers = new Map(NAMES.map((name) => [name, start(name)]));
  const run = (words: string[], input = "") =>
    harness.run([...words, "--bootstrap", manager], input);
  const done = (words: string[], input = "") =>
    harness.done([...words, "--bootstrap", manager], input);
  await eventually(
    "a topic is made",
    () => done(["topic", "create", "limited", "--retention-bytes", LIMIT]),
  );
  // More than a disk holds.
  await done(["produce", "limited"], messages(30_000));

  await done(["topic", "create", "unlimited"]);
  await done(["produce", "unlimited"], messages(9_000));
  await eventually("a sound cluster", () => done(["cluster", "status"]));
  // Retention may yet make room.
  await eventually("full disks", async () => {
    for (const name of NAMES) disks.get(name)!.fill();
    const refused = await run(["produce", "unlimited", "--timeout", "1s"], messages(500));
    return refused.code !== 0;
  });
  await brokers.get("b2")!.kill();
  brokers.set("b2", start("b2"));
  await brokers.get("b2")!.line("stderr", /registered/);
  // Messages that are dropped meanwhile, to make room, are passed over.
  const served = await done(["consume", "limited", "--on-behind", "earliest"]);
  assert(served.length > 0, "what is there is served");
  await done(["topic", "alter", "unlimited", "--retention-bytes", LIMIT]);
  await done(["produce", "unlimited"], "after\n");
  for (const [name, broker] of brokers) {
    assert(!broker.exited, `${name} goes on`);
    await broker.kill();
    const { code, stdout } = await harness.run(["verify", join(root, name, "data")]);
    assertEquals([code, stdout], [0, ""], `${name} is sound`);
  }
});

processes.test("a topic is deleted although nobody has a free byte, also after a restart of all", async (harness) => {
  const root = harness.temporaryDirectory();
  const disk = await SmallDisk.mount(root, "40m");
  if (typeof disk === "string") return console.log(`not tested: ${disk}`);
  harness.defer(() => disk.unmount());
  const manager = `127.0.0.1:${freePort()}`;
  const servers = [
    ["manager", "--id", "m1", "--listen", manager, "--peers", `m1=${manager}`],
    ...NAMES.map((id) => {
      return ["broker", "--id", id, "--listen", `127.0.0.1:${freePort()}`, "--managers", manager];
    }),
  ].map((words) => [...words, "--data", join(root, words[2])]);
  const startAll = () => servers.map((words) => harness.start(...words));
  const run = (words: string[], input = "") =>
    harness.run([...words, "--bootstrap", manager], input);
  const running = startAll();
  await eventually("a topic is made", async () => (await run(["topic", "create", "t"])).code === 0);
  await run(["produce", "t", "--timeout", "2s"], messages(20_000));
  for (const process of running) await process.kill();
  disk.fill();
  const again = startAll();
  for (const broker of again.slice(1)) await broker.line("stderr", /registered/);
  // A start makes a little room.
  disk.fill();
  const { code, stderr } = await run(["topic", "delete", "t"]);
  assertEquals(code, 0, stderr);
  await eventually("there is room for another topic", async () => {
    await run(["topic", "create", "u"]);
    return (await run(["produce", "u", "--timeout", "2s"], messages(5_000))).code === 0;
  });
});
