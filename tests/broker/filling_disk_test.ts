/**
 * These tests fill disks in random ways, and check the margin and the advice (see `stories.ts`).
 * `DISK_STORIES=5000` runs more seeds.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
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

Deno.test("a core on another device has its own margin and its own finding", async () => {
  const { server, margins } = await startUnevenCores(String);
  assert(margins()[0] < 60 && margins()[1] > 190, String(margins()));
  assertEquals(explainServerMetrics(server.evidence()).map(({ subject }) => subject), [
    "s1",
    "s1-2",
  ]);
});
