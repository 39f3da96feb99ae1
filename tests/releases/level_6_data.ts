/**
 * This module creates and queries the data of a server that uses the features of level 6. `make.ts`
 * stores that data for a release, and `stored_checks.ts` lets the jobs continue with a later build.
 * The server was closed until the backup of a lost one was restored.
 *
 * Orphans, passed rate counters and conflicting changes of options need several servers, so
 * `make.ts` stores them in the generated logs of `level_6_logs.ts` instead.
 */

import { assert, assertEquals } from "@std/assert";
import { rangeOf } from "../../lib/protocol/topics/epoch_offsets.ts";
import { eventually, jsonLines } from "../../tools/harness/harness.ts";
import type { Run } from "./server_data.ts";
import {
  assertBillKeepsKey,
  bill,
  billWaits,
  FIFTY_YEARS_MS,
  KEPT,
  reaches,
  WITH_STEPS,
  withClient,
  withCursors,
  withoutStack,
} from "./stored_jobs.ts";

const THIS_LIBRARY = import.meta.resolve("trilog/client");
const BATCH_IDS = ["first", "second", "third"];

function queuesOf(client) {
  const queue = (name: string) => client.queue(name, { ...WITH_STEPS, keepDeadMs: FIFTY_YEARS_MS });
  return { orders: queue("orders"), parts: queue("parts"), bills: queue("bills") };
}

function addMails(client, ids: readonly string[]) {
  const jobs = ids.map((id) => ({ data: id, id, uniqueForMs: FIFTY_YEARS_MS }));
  return client.queue("mail", KEPT).addMany(jobs);
}

function orderHandler({ parts, bills }) {
  return async (job) => {
    if (job.id === "repaired") {
      await withCursors(job, async () => {
        if (job.saved("page") !== undefined) return;
        await job.save("page", 1, { messages: [{ topic: bills, value: 1 }] });
      });
    }
    const child = parts.child(1, { id: `${job.id} part` });
    const [{ state }] = await job.children("parts", [child], { repairable: true });
    return state;
  };
}

export async function leaveJobId(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "logs"]));
  await withClient(library, address, (client) => addMails(client, ["restored"]));
}

export async function fillLevel6(
  run: Run,
  library: string,
  address: string,
  lostBackup: string,
): Promise<void> {
  await eventually("the restore", () => run(["cluster", "restore", lostBackup]));
  const { PermanentError } = await import(library);
  await withClient(library, address, async (client, work) => {
    await addMails(client, BATCH_IDS);
    const { orders, parts, bills } = queuesOf(client);
    work(bills, bill);
    work(orders, orderHandler({ parts, bills }));
    work(parts, (job) => {
      if (job.id.endsWith("fixed")) return "in stock";
      throw withoutStack(new PermanentError("out of stock"));
    });
    for (const id of ["repaired", "abandoned"]) {
      await reaches(await orders.add(1, { id }), "suspended");
      await reaches(parts.job({ id: `${id} part` }), "dead");
    }
    await billWaits(bills);
    const original = await parts.add(1, { id: "spare", uniqueForMs: FIFTY_YEARS_MS });
    await reaches(original, "dead");
    await run(["job", "rerun", "parts", "--id", "spare", "--tag", "fixed"]);
    await reaches(original, "cancelled");
    await parts.job({ id: "spare" }).result();
  });
}

export async function answersOfLevel6(run: Run, address: string): Promise<object> {
  const ask = async (...words: string[]) => jsonLines(await run(["job", ...words, "--json"]));
  const { steps } = await withClient(THIS_LIBRARY, address, (client) => {
    return queuesOf(client).orders.job({ id: "repaired" }).timeline();
  });
  return {
    mails: await ask("list", "mail"),
    parents: await ask("list", "orders"),
    children: await ask("list", "parts"),
    results: await ask("results", "parts"),
    sent: await ask("list", "bills"),
    timeline: JSON.parse(JSON.stringify(steps)),
  };
}

/** Asserts that ids, ranges of offsets, keys and waiting parents follow the rules of level 6. */
export async function assertLevel6Continues(address: string, isRestored: boolean): Promise<void> {
  await withClient(THIS_LIBRARY, address, async (client, work) => {
    const mails = await addMails(client, ["restored", ...BATCH_IDS, "new"]);
    assertEquals(mails.map(({ duplicate }) => duplicate), [true, true, true, true, false]);
    const inNewQueue = await client.queue("later").add(1);
    const [stored, added, created] = [mails[1], mails[4], inNewQueue]
      .map((job) => rangeOf(Number(job.address.split("/")[2])));
    assert(stored > 0 && (isRestored ? added > stored : added === stored), `${stored}, ${added}`);
    assertEquals(created, added);

    const { orders, parts, bills } = queuesOf(client);
    assertEquals(await parts.job({ id: "spare" }).result(), "in stock");
    await assertBillKeepsKey(bills, work);
    work(orders, orderHandler({ parts, bills }));
    work(parts, () => {});
    await parts.retry({ id: "repaired part" });
    await parts.cancel({ id: "abandoned part" });
    assertEquals(await orders.job({ id: "repaired" }).result(), "done");
    assertEquals(await orders.job({ id: "abandoned" }).result(), "cancelled");
  });
}
