/**
 * A backup is the way back to the previous release. These tests use real servers of both releases,
 * and compare the files that their commands write.
 */

import { assert, assertEquals } from "@std/assert";
import { crc32 } from "node:zlib";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { readBackup } from "../../lib/cli/backup/backup_file.ts";
import { Client } from "../../lib/client/mod.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { eventually, freeAddress, type Harness, withHarness } from "../../tools/harness/harness.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { buildCurrent, buildReleased, hasSources, PREVIOUS_COMMIT } from "./builds.ts";

const LARGE_VALUE = "v".repeat(400_000);

async function startServer(harness: Harness, build: string, ...flags: string[]): Promise<string> {
  const address = freeAddress();
  const data = harness.temporaryDirectory();
  await harness.startCommand(build, "server", "--listen", address, "--data", data, ...flags)
    .line("stderr", /registered/);
  return address;
}

async function connect(harness: Harness, address: string): Promise<Client> {
  const client = await Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  return client;
}

async function runOk(harness: Harness, build: string, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await harness.runWith(build, words);
  assertEquals(code, 0, stderr);
  return stdout;
}

/** Runs a worker until the job `waits` has stored a large step, and is in a given state. */
async function workUntil(client: Client, state: string): Promise<void> {
  const orders = client.workflow<string, number>("orders", { version: 1, retries: 0 });
  const worker = orders.process(async (job) => {
    if (job.data === "dies") throw new Error("no address");
    if (job.data === "ends") return 1;
    const value = await job.step("load", () => state === "suspended" ? LARGE_VALUE : "ran again");
    await job.waitFor("approved");
    return value.length;
  }, { onError() {}, stopOnSignal: false });
  await eventually(`the job to be ${state}`, async () => {
    const states = ["waits", "dies", "ends"].map(async (id) =>
      (await orders.job({ id }).status())?.state
    );
    assertEquals(await Promise.all(states), [state, "dead", "done"]);
    return true;
  });
  await worker.stop();
}

async function fill(client: Client): Promise<void> {
  const orders = client.workflow("orders", { version: 1, retries: 0 });
  for (const id of ["waits", "dies", "ends"]) await orders.add(id, { id });
  await orders.schedules.set("yearly", { cron: "0 0 29 2 *" });
  await client.kv.set("mode", "on");
  await workUntil(client, "suspended");
  await eventually("the history of the finished job", async () => {
    await orders.job({ id: "ends" }).history();
    return true;
  });
}

/** Returns the parts of a file, without what depends on its time or on the grouping of messages. */
function contentOf(file: string): string[] {
  const shortened = (_: string, value: unknown) =>
    value instanceof Uint8Array ? `${value.length} bytes, CRC ${crc32(value)}` : value;
  return [...readBackup(file)].flatMap((part): unknown[] => {
    // Without a routine, the previous release saves no origins.
    if (part.kind === "origin") return [];
    if (part.kind === "batch") return [...recordsOf(part.bytes)];
    if (part.kind === "ages") return [{ ...part, ages: part.ages.map(({ to }) => to) }];
    return [part.kind === "cluster" ? { ...part, takenAtMs: 0 } : part];
  }).map((item) => JSON.stringify(item, shortened));
}

async function assertRestoresInto(harness: Harness, previous: string, file: string): Promise<void> {
  const address = await startServer(harness, previous);
  await runOk(harness, previous, "cluster", "restore", file, "--bootstrap", address);
  const client = await connect(harness, address);
  const orders = client.workflow("orders", { version: 1, retries: 0 });
  assertEquals((await client.kv.get("mode"))?.text(), "on");
  assertEquals((await orders.schedules.list()).map(({ name }) => name), ["yearly"]);
  await orders.job({ id: "waits" }).signal("approved");
  await workUntil(client, "done");
  assertEquals(await orders.job({ id: "waits" }).result(), LARGE_VALUE.length);
}

const CASES = [
  { level: HIGHEST_LEVEL, serverFlags: [], backupFlags: ["--max-level", `${SERVED_LEVEL}`] },
  { level: SERVED_LEVEL, serverFlags: ["--max-level", `${SERVED_LEVEL}`], backupFlags: [] },
];

for (const { level, serverFlags, backupFlags } of CASES) {
  Deno.test({
    name:
      `a backup of level ${level} restores into the previous release, whose own backup is the same`,
    ignore: !hasSources(PREVIOUS_COMMIT),
    async fn() {
      const directory = temporaryDirectory();
      const previous = await buildReleased(directory, PREVIOUS_COMMIT);
      const present = await buildCurrent(directory, "present");
      await withHarness(async (harness) => {
        const address = await startServer(harness, present, ...serverFlags);
        const cluster = (build: string, ...words: string[]) =>
          runOk(harness, build, "cluster", ...words, "--bootstrap", address);
        assert((await cluster(present, "level")).startsWith(`level ${level};`));
        await fill(await connect(harness, address));
        // The server may release the id of the finished job between the two backups.
        const lowered = await eventually("two equal backups", async () => {
          const [own, older] = ["a", "b"].map((name) => harness.temporaryPath(name));
          await cluster(present, "backup", own, "--with-data", ...backupFlags);
          await cluster(previous, "backup", older, "--with-data");
          assertEquals(contentOf(older), contentOf(own));
          return own;
        });
        await assertRestoresInto(harness, previous, lowered);
      }, present);
    },
  });
}
