/**
 * These tests fill disks in random ways, and check the margin and the advice (see `stories.ts`).
 * `DISK_STORIES=5000` runs more seeds.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { explainServerMetrics } from "../../lib/monitor/explain/findings/diagnoses.ts";
import { FillingServer, MIB } from "./filling_disk/server.ts";
import { Story } from "./filling_disk/stories.ts";

const SEEDS = Number(Deno.env.get("DISK_STORIES") ?? 100);
const DISK_BYTES = 4_000 * MIB;

Deno.test("however a disk fills, only a runaway topic gets a command that deletes", async () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const story = new Story(seed);
    await story.run().catch((cause) => {
      const { server: { cores }, events } = story;
      throw new Error(`Seed ${seed} with ${cores} cores: ${events.join("; ")}`, { cause });
    });
  }
});

/** The second of two cores stores three quarters of the disk. */
async function startUnevenCores(deviceOf?: (core: number) => string) {
  const server = new FillingServer(DISK_BYTES, 2, deviceOf);
  server.add("orders", 1).bytes = 0.75 * DISK_BYTES;
  server.start();
  await server.settle();
  const margins = () =>
    server.spaces.map(({ decisions }) => Math.round(decisions.current.marginBytes / MIB));
  return { server, margins };
}

Deno.test("the margin of a shared disk follows from all cores, and outlasts a slow start", async () => {
  const { server, margins } = await startUnevenCores();
  assertEquals(margins(), [200, 200]);
  server.write(server.add("logs", 0), server.freeBytes - 210 * MIB, 0);
  server.silentCores.add(1);
  server.start();
  await server.settle();
  assertEquals(margins(), [200, 200]);
  server.silentCores.clear();
  await server.settle();
  assertEquals(margins(), [200, 200]);
  for (const name of ["s1", "s1-2"]) {
    const findings = explainServerMetrics(server.evidence(), name);
    assertEquals(findings.map(({ code, subject }) => [code, subject]), [[
      "disk_refuses_data",
      "s1",
    ]]);
  }
});

Deno.test("a runaway topic is named although its core's last answer arrives late", async () => {
  const { server, margins } = await startUnevenCores();
  const logs = server.add("logs", 1);
  server.delay = () => "response";
  await server.tick(1_000);
  server.write(logs, server.freeBytes - 210 * MIB, 0);
  await server.settle();
  assertEquals(margins(), [200, 200]);
  assertMatch(explainServerMetrics(server.evidence())[0].command, /topic alter logs/);
});

Deno.test("a stored topic is not blamed for files that were written while the server was stopped", async () => {
  const { server } = await startUnevenCores();
  const commandAfterRestart = async () => {
    server.start();
    await server.settle();
    return explainServerMetrics(server.evidence())[0].command;
  };
  server.write(server.add("logs", 0), 100 * MIB, 0);
  await server.settle();
  assertMatch(await commandAfterRestart(), /topic alter logs/);
  server.otherBytes += server.freeBytes - 30 * MIB;
  assertMatch(await commandAfterRestart(), /topic describe orders/);
});

Deno.test("a runaway topic is not cut again after its limit has freed space", async () => {
  const { server } = await startUnevenCores();
  const logs = server.add("logs", 0);
  server.write(logs, server.freeBytes - 100 * MIB, 0);
  await server.settle();
  assertMatch(explainServerMetrics(server.evidence())[0].command, /topic alter logs/);
  server.delete(logs, logs.bytes / 2);
  await server.settle();
  assertMatch(explainServerMetrics(server.evidence())[0].command, /topic describe logs/);
});

Deno.test("a topic that has grown without its producers is named, but not cut", async () => {
  const { server } = await startUnevenCores();
  server.write(server.add("logs", 0), 100 * MIB, 0);
  await server.settle();
  const [{ fact, command }] = explainServerMetrics(
    server.evidence("trilog_disk_growing_topic_info"),
  );
  assertMatch(fact, /logs has taken the most space/);
  assertMatch(command, /topic describe logs/);
});

Deno.test("a runaway topic stays named through its own compaction, and beside a busy one", async () => {
  const { server } = await startUnevenCores();
  const [logs, prices] = [server.add("logs", 0), server.add("prices", 0)];
  const commandAfter = async (change: () => void) => {
    change();
    await server.settle();
    return explainServerMetrics(server.evidence())[0].command;
  };
  assertMatch(await commandAfter(() => server.write(logs, 100 * MIB, 0)), /alter logs/);
  assertMatch(await commandAfter(() => server.rewrite(logs, 100 * MIB)), /alter logs/);
  assertMatch(await commandAfter(() => server.rewrite(prices, 100 * MIB)), /describe orders/);
  assertMatch(await commandAfter(() => server.write(logs, MIB, 0)), /alter logs/);
});

Deno.test("a compacted topic is named if it gains keys, but not if it only updates them", async () => {
  for (const gainsKeys of [false, true]) {
    const server = new FillingServer(DISK_BYTES, 1);
    const keptBytes = 500 * MIB;
    const log = server.add("prices", 0, MIB);
    Object.assign(log, { bytes: keptBytes, compactedBytes: keptBytes });
    server.start();
    await server.settle();
    server.write(log, keptBytes, 0);
    await server.settle();
    server.rewrite(log, gainsKeys ? 2 * keptBytes : keptBytes);
    await server.settle();
    server.delete(log, 2 * keptBytes);
    await server.settle();
    const { grower } = server.spaces[0].decisions.current;
    assertEquals(grower?.topic, gainsKeys ? "prices" : undefined);
  }
});

Deno.test("a busy topic at its limit is not blamed for other files, but for a lifted limit", async () => {
  for (let seed = 1; seed <= SEEDS / 10; seed += 1) {
    const random = new Prng(seed);
    const server = new FillingServer(DISK_BYTES, random.pick([1, 2]));
    const [limitBytes, segmentBytes] = [2_000 * MIB, random.pick([8, 64]) * MIB];
    const log = server.add("steady", server.cores - 1, segmentBytes);
    const tickBytes = segmentBytes * (0.3 + 0.7 * random.next());
    log.bytes = limitBytes;
    server.start();
    const runTraffic = async (hasLimit: boolean) => {
      for (let tick = 0; tick < 5; tick += 1) {
        server.write(log, Math.floor(tickBytes), 0);
        await server.tick(1_000);
      }
      while (hasLimit && log.bytes >= limitBytes + segmentBytes) server.delete(log, segmentBytes);
      await server.settle();
      return server.spaces[0].decisions.current.grower?.topic;
    };
    for (let check = 0; check < 3; check += 1) await runTraffic(true);
    // A new peak counts as growth, so the log reaches its highest one now.
    server.write(log, segmentBytes, 0);
    await runTraffic(true);
    server.otherBytes += 100 * MIB;
    await server.settle();
    for (let check = 0; check < 20; check += 1) {
      server.otherBytes += 10 * MIB;
      assertEquals(await runTraffic(true), undefined, `seed ${seed}`);
    }
    const grownBytes = log.bytes + 500 * MIB;
    while (log.bytes < grownBytes) await runTraffic(false);
    assertEquals(await runTraffic(false), "steady", `seed ${seed}`);
  }
});

Deno.test("a core on another device has its own margin and its own finding", async () => {
  const { server, margins } = await startUnevenCores(String);
  assert(margins()[0] < 60 && margins()[1] > 190, String(margins()));
  assertEquals(explainServerMetrics(server.evidence()).map(({ subject }) => subject), [
    "s1",
    "s1-2",
  ]);
});
