/** A message leaves at the next wait or save exactly once, with a server and with `runJob`. */

import { assertEquals, assertMatch } from "@std/assert";
import { NINTH_LEVEL } from "../../../lib/base/stored_levels.ts";
import { Client } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { scenario, smallScenario } from "../jobs/results/scenario.ts";
import { addWithoutVersion } from "./earlier_release.ts";
import { messagesIn, untilState } from "./observations.ts";
import { RawWorker } from "./raw_worker.ts";

const QUIET = { onError() {} };
const SETTINGS = { retries: 3, backoffMs: 10 };
const unconnected = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });

async function ask(job) {
  job.send("out", "request");
  await job.waitFor("approved");
  job.send("out", "receipt");
}

function failOnce(job): void {
  if (job.attempt === 1) throw new Error("connection timeout");
}

async function importRows(job, send) {
  for (let row = job.saved("row") ?? 0; row < 4; row += 1) {
    send("out", `row ${row}`);
    if (row === 2) failOnce(job);
    await job.save("row", row + 1);
  }
}

const ROWS = ["row 0", "row 1", "row 2", "row 3"];
const CASES = {
  "messages around waits and retries": [["a", "a", "b"], async (job) => {
    job.send("out", "a");
    await job.sleep("first", 100);
    await job.step("flaky", () => failOnce(job));
    job.send("out", "a");
    await job.waitFor("poll", { timeoutMs: 0 });
    await job.sleep("second", 100);
    job.send("out", "b");
  }],
  "a message that follows the call of a wait": [["a", "b"], async (job) => {
    const branch = job.step("slow", () => 1).then(() => job.send("out", "b"));
    const wait = job.sleep("nap", 100);
    job.send("out", "a");
    await Promise.all([wait, branch]);
    await job.sleep("again", 100);
  }],
  "messages before a wait and a restart": [["a", "b"], async (job) => {
    if (job.restarts > 0) return;
    job.send("out", "a");
    await job.sleep("nap", 100);
    job.send("out", "b");
    await job.restart(1);
  }],
  "messages between saves": [[...ROWS, "begun"], (job) =>
    job.step("import", ({ send }) => {
      send("out", "begun");
      return importRows(job, send);
    })],
  "messages before the save of a cursor that is changed in place": [
    ROWS.slice(0, 3),
    (job) =>
      job.step("import", async ({ send }) => {
        const position = job.saved("position") ?? { row: 0 };
        if (position.row === 3) return;
        send("out", `row ${position.row++}`);
        await job.save("position", position);
        throw new Error("connection timeout");
      }),
  ],
  "messages before a save whose cursor is never read": [
    ["a"],
    (job) =>
      job.step("import", async () => {
        job.send("out", "a");
        await job.save("progress", 1);
        failOnce(job);
      }),
  ],
};

for (const [name, [expected, handler]] of Object.entries(CASES)) {
  Deno.test(`each is sent once: ${name}`, async () => {
    const { state, messages } = await runJob(unconnected.queue("q", SETTINGS), handler, 0);
    assertEquals([state, messages.map(({ value }) => value)], ["done", expected]);
    await smallScenario(async ({ client, wait }) => {
      await client.createTopic("out", { partitions: 1 });
      const queue = client.queue("q", SETTINGS);
      const worker = queue.process(handler, QUIET);
      await (await queue.add(0)).result();
      await wait(1_000);
      assertEquals(await messagesIn(client, "out"), expected);
      await worker.stop();
    });
  });
}

/** Runs `ask` until it waits, and returns its job with what it has sent by then. */
async function asked({ client, wait }) {
  await client.createTopic("out", { partitions: 1 });
  const queue = client.queue("q", SETTINGS);
  const [worker, job] = [queue.process(ask), await queue.add(0)];
  await untilState(job, "suspended");
  await worker.stop();
  await wait(1_000);
  await job.signal("approved");
  return { queue, job, sent: await messagesIn(client, "out") };
}

async function finished({ client, wait }, queue, job, handler) {
  const worker = queue.process(handler, QUIET);
  await job.result();
  await wait(1_000);
  await worker.stop();
  return await messagesIn(client, "out");
}

Deno.test("a request leaves before its approval, and no worker that would repeat it gets the job", () =>
  smallScenario(async (context) => {
    const { queue, job, sent } = await asked(context);
    assertEquals(sent, ["request"]);
    const older = new RawWorker(context.client, "q", { version: 1, knowsLibraryEntries: false });
    assertEquals((await older.poll()).jobs, []);
    assertMatch((await older.poll(1, 0)).warning, /sent messages before a wait/);
    assertEquals(await finished(context, queue, job, ask), ["request", "receipt"]);
  }));

Deno.test("a waiver in the place of a removed wait does not repeat its messages", () =>
  smallScenario(async (context) => {
    const { queue, job } = await asked(context);
    const withoutWait = (job) => {
      job.send("out", "request");
      job.waive("approved");
      job.send("out", "receipt");
    };
    assertEquals(await finished(context, queue, job, withoutWait), ["request", "receipt"]);
  }));

Deno.test("a cluster that cannot keep older workers away sends the messages at the end", () =>
  scenario(
    async (context) => {
      const { queue, job, sent } = await asked(context);
      assertEquals(sent, []);
      assertEquals(await finished(context, queue, job, ask), ["request", "receipt"]);
    },
    NINTH_LEVEL,
    { managers: 1, brokers: 1 },
  ));

Deno.test("a job of version 0 may save outside steps, and sends each message once", () =>
  smallScenario(async (context) => {
    await context.client.createTopic("out", { partitions: 1 });
    const queue = context.client.queue("q", SETTINGS);
    const [job] = await addWithoutVersion(context.client, queue, [0]);
    const handler = async (job) => {
      await importRows(job, (topic, value) => job.send(topic, value));
      job.saved("phase");
      job.send("out", "imported");
      await job.save("phase", "imported");
      await job.sleep("nap", 100);
    };
    assertEquals(await finished(context, queue, job, handler), [...ROWS, "imported"]);
  }));
