/** These tests check what a cancellation does to ids, and filters for errors that are not stored. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/client/mod.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { restoreFailuresMethod } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";

async function scenario(test) {
  const world = await World.start(1);
  await world.createTopic("mail");
  const { client } = world;
  const jobs = client.jobs("senders");
  await world.settle(jobs.configure({ topics: ["mail"], retries: 0 }));
  const enqueue = (id, delayMs = 3_600_000) => client.enqueue("mail", id, { id, delayMs });
  const isInUse = async (id) => (await enqueue(id)).duplicate;
  const warnings = [];
  const onWarning = (warning) => warnings.push(warning);
  await world.settle(test({ client, jobs, enqueue, isInUse, warnings, onWarning }));
}

Deno.test("a cancellation that finds a finished job frees its id only on request", () =>
  scenario(async ({ client, jobs, enqueue, isInUse }) => {
    await enqueue("payout", 0);
    const { promise, resolve } = Promise.withResolvers();
    const worker = client.process("mail", { group: "senders" }, resolve);
    await promise;
    await worker.stop();
    for (const options of [{}, { freeId: true }]) {
      assertEquals([await jobs.cancel({ id: "payout" }, options), await isInUse("payout")], [
        0,
        true,
      ]);
    }
    for (
      const [job, options] of [
        ["mail/0/0", { freeFinishedId: true }],
        [{ id: "payout" }, { freeFinishedId: true, freeId: false }],
        [{ id: "payout" }, { freeID: true }],
        [{ state: "dead" }, { includeMissingErrors: true }],
      ]
    ) await assertRejects(() => jobs.cancel(job, options), TrilogError);
    assertEquals(await jobs.cancel({ id: "payout" }, { freeFinishedId: true }), 0);
    assertEquals(await isInUse("payout"), false);
  }));

Deno.test("every way to choose jobs can keep or free the id, and frees it by default", () =>
  scenario(async ({ jobs, enqueue, isInUse }) => {
    for (const by of ["id", "address", "filter"]) {
      for (const freeId of [undefined, true, false]) {
        const id = `${by} ${freeId}`;
        const { address } = await enqueue(id);
        const selection = { id: { id }, address, filter: { state: "delayed" } }[by];
        assertEquals(await jobs.cancel(selection, { freeId }), 1);
        assertEquals(await isInUse(id), freeId === false, id);
        await jobs.cancel({ topic: "mail" });
      }
    }
    const ids = Array.from({ length: 120 }, (_, at) => `many ${at}`);
    await Promise.all(ids.map((id) => enqueue(id)));
    assertEquals(await jobs.cancel({ topic: "mail" }, { freeId: true }), 120);
    assertEquals(await Promise.all(ids.map(isInUse)), ids.map(() => false));
  }));

Deno.test("a cancellation warns about each other group that has not finished the job", () =>
  scenario(async ({ client, jobs, enqueue, warnings, onWarning }) => {
    await client.jobs("auditors").configure({ topics: ["mail"] });
    const { address } = await enqueue("a");
    await jobs.cancel({ id: "a" }, { onWarning });
    await client.jobs("auditors").cancel(address, { onWarning });
    assertEquals(warnings, [
      "Group auditors has not finished this job and may still run it, in addition to any new job " +
      "with the same id. To prevent that, cancel it in that group too",
    ]);
  }));

/** Stores more than 16 MiB of errors for 450 delayed jobs, which evicts all earlier errors. */
async function fillFailureLog(client, jobs) {
  const options = { delayMs: 3_600_000 };
  const sent = await Promise.all(
    Array.from({ length: 450 }, () => client.enqueue("mail", "", options)),
  );
  const offsets = sent.map(({ address }) => Number(address.split("/")[2]));
  await jobs.counts();
  while (offsets.length > 0) {
    const texts = [""];
    const text = (offset) => texts.push(`${offset} ${texts.length} `.padEnd(2_000, "x")) - 1;
    const records = offsets.splice(0, 10).flatMap((offset) =>
      Array.from({ length: 10 }, (_, at) => (
        { offset, attempt: at + 1, atMs: 0, worker: 0, message: text(offset), stack: text(offset) }
      ))
    );
    const request = { group: "senders", topic: "mail", partition: 0, page: { texts, records } };
    await callCoordinatorOf(client, "senders", restoreFailuresMethod, request, 5_000);
  }
}

Deno.test("a filter for an error reports the jobs whose errors were evicted, or includes them", () =>
  scenario(async ({ client, jobs, warnings, onWarning }) => {
    const fail = async (...errors) => {
      for (const error of errors) await client.enqueue("mail", error);
      const { promise, resolve } = Promise.withResolvers();
      const worker = client.process("mail", { group: "senders" }, ({ value }) => {
        if (errors.pop() && errors.length === 0) resolve();
        throw new Error(new TextDecoder().decode(value));
      });
      await promise;
      await worker.stop();
    };
    await fail("timeout 1", "timeout 2", "timeout 3");
    await fillFailureLog(client, jobs);
    await fail("timeout 4", "declined");
    client.warn = onWarning;
    await jobs.list({ error: "timeout" });
    assertEquals(await jobs.retry({ error: "timeout" }), 1);
    assertEquals(warnings.map((text) => text.split(",")[0]), [
      "3 failed jobs may match but were not listed",
      "3 failed jobs may match but were not retried",
    ]);
    assertEquals(await jobs.retry({ error: "timeout" }, { includeMissingErrors: true }), 3);
    assertEquals((await jobs.counts()).dead, 1);
  }));

Deno.test("a filter by error matches the name and the message, and the stack only on request", () =>
  scenario(async ({ client, jobs }) => {
    const errors = {
      database: ["Error", "Database timeout", "at query"],
      vat: ["RangeError", "Invalid VAT number", "at Timeout._onTimeout"],
      step: ["In step timeout: TypeError", "No total", "at sum"],
    };
    for (const kind of Object.keys(errors)) await client.enqueue("mail", kind);
    const worker = client.process("mail", { group: "senders" }, ({ value }) => {
      const [name, message, frame] = errors[new TextDecoder().decode(value)];
      throw Object.assign(new Error(message), { stack: `${name}: ${message}\n    ${frame}` });
    });
    while ((await jobs.counts()).dead < 3);
    await worker.stop();
    const found = async (filter) =>
      (await jobs.list(filter)).jobs.map(({ errors }) => errors[0].message.split(" ")[0]);
    assertEquals(await found({ error: "timeout" }), ["Database"]);
    assertEquals(await found({ error: "rangeerror: invalid" }), ["Invalid"]);
    assertEquals(await found({ error: "TypeError" }), ["No"]);
    assertEquals(await found({ stack: "_ontimeout" }), ["Invalid"]);
    assertEquals(await found({ stack: "_ontimeout", error: "Database" }), []);
    assertEquals(await jobs.cancel({ error: "timeout" }), 1);
    assertEquals(await jobs.cancel({ stack: "at sum" }), 1);
  }));

Deno.test("a cancellation frees the ids of the jobs whose errors were evicted", () =>
  scenario(async ({ client, jobs, enqueue, isInUse }) => {
    const fail = async (id) => {
      await enqueue(id, 0);
      const worker = client.work("mail", { group: "senders" });
      await (await worker.next()).reject({ error: id });
      await worker.stop();
    };
    await fail("evicted");
    await fillFailureLog(client, jobs);
    await fail("declined");
    assertEquals(await jobs.cancel({ error: "timeout" }, { includeMissingErrors: true }), 1);
    assertEquals([await isInUse("evicted"), await isInUse("declined")], [false, true]);
  }));
