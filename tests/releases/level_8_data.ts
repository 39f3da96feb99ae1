/**
 * This module creates and queries the data of a server that uses the features of level 8. `make.ts`
 * stores that data for a release, and `stored_checks.ts` lets the jobs finish with a later build.
 *
 * Leader racks and refused requests are stored in the generated logs of `level_8_logs.ts` instead.
 */

import { assertEquals, assertLess } from "@std/assert";
import { expandGlobSync } from "@std/fs";
import { eventually, jsonLines } from "../../tools/harness/harness.ts";
import type { Run } from "./server_data.ts";
import { FIFTY_YEARS_MS, KEPT, reaches, withClient, withoutStack } from "./stored_jobs.ts";

const THIS_LIBRARY = import.meta.resolve("trilog/client");
const PLANS = ["restarted", "cancelled", "cleaned", "held"];
/** A partition's index moves into a history file after about half as many messages. */
const MAX_OLD_MESSAGES = 120_000;
/** Earlier levels refuse a step's value of this length. */
const LARGE_VALUE = "x".repeat(200_000);

export const LEVEL_8_BACKUP = ["--with-data", "--without-messages", "noise"];

function workflowsOf(client, version: number) {
  const options = { ...KEPT, keepDeadMs: FIFTY_YEARS_MS, history: { keepMs: FIFTY_YEARS_MS } };
  const workflow = (name: string) => client.workflow(name, { ...options, version });
  return { plans: workflow("plans"), removals: workflow("removals") };
}

/** The data of a plan is its id and its month. It returns its version and what it has stored. */
function planHandler(removals, fail: () => void) {
  return async (job) => {
    const [id, month] = job.data;
    if (month === 1) {
      await job.step("plan removal", (step) => step.sendAtEnd(removals, id, { ifDead: true }));
    }
    if (id === "cleaned") fail();
    const { length } = await job.step("contract", () => LARGE_VALUE);
    const { value } = await job.waitFor("paid");
    if (id === "restarted" && month === 1) await job.restart([id, 2]);
    return [job.version, month, length, value];
  };
}

async function fillPlans(library: string, address: string): Promise<void> {
  const { PermanentError } = await import(library);
  const fail = () => {
    throw withoutStack(new PermanentError("refused"));
  };
  await withClient(library, address, async (client, work) => {
    const { plans, removals } = workflowsOf(client, 1);
    const [restarted, cancelled, cleaned, held] = await plans.addMany(
      PLANS.map((id) => ({ data: [id, 1], id })),
    );
    await removals.add("nothing");
    await restarted.signal("paid", "first", { id: "invoice" });
    work(plans, planHandler(removals, fail));
    await eventually("a restart", async () => (await restarted.timeline()).lifetime?.restarts > 0);
    for (const job of [restarted, cancelled, held]) await reaches(job, "suspended");
    await reaches(cleaned, "dead");
  });
  await withClient(library, address, async (client, work) => {
    const { plans } = workflowsOf(client, 1);
    work(plans, (job) => job.step("renamed", () => {}));
    await plans.job({ id: "held" }).signal("paid", "before the hold");
    await eventually(
      "a hold",
      async () => (await plans.list()).jobs.some(({ obstacle }) => obstacle?.kind === "held"),
    );
  });
}

/** Sends batches of one and of two messages in turn, until the directory `data` has a history file. */
async function fillHistory(client, data: string): Promise<void> {
  const producer = client.producer({ lingerMs: 0 });
  let sent = 0;
  const send = () => producer.send("old", { value: `${sent++ % 10}` });
  while (expandGlobSync("**/*.history", { root: data }).next().done) {
    assertLess(sent, MAX_OLD_MESSAGES, "no partition has a history file");
    for (let round = 0; round < 1_000; round += 1) {
      await send();
      await Promise.all([send(), send()]);
    }
  }
  // A later checkpoint, which names the file, needs a new segment.
  for (let round = 0; round < 1_000; round += 1) await send();
  await producer.stop();
}

export async function fillLevel8(
  run: Run,
  library: string,
  address: string,
  data: string,
): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "noise"]));
  await run(["produce", "noise"], "omitted\n");
  await run(["topic", "create", "old", "--retention-time", `${FIFTY_YEARS_MS}ms`]);
  await fillPlans(library, address);
  await withClient(library, address, (client) => fillHistory(client, data));
}

export async function answersOfLevel8(run: Run, address: string): Promise<object> {
  const lifetimes = await withClient(THIS_LIBRARY, address, (client) => {
    const { plans } = workflowsOf(client, 1);
    return Promise.all(PLANS.map(async (id) => (await plans.job({ id }).timeline()).lifetime));
  });
  const jobs = jsonLines(await run(["job", "list", "plans", "--json"]));
  const old = (await run(["consume", "old"])).trimEnd().split("\n");
  assertEquals(old.findIndex((value, offset) => value !== `${offset % 10}`), -1);
  return { lifetimes, ids: jobs.map(({ id }) => id), oldMessages: old.length };
}

/** Asserts that version 2 finishes the plans, and that each sends its message at the end once. */
export async function assertLevel8Continues(
  run: Run,
  address: string,
  isRestored: boolean,
): Promise<void> {
  assertEquals(await run(["consume", "noise"]), isRestored ? "" : "omitted\n");
  await withClient(THIS_LIBRARY, address, async (client, work) => {
    const { plans, removals } = workflowsOf(client, 2);
    const [restarted, , cleaned, held] = PLANS.map((id) => plans.job({ id }));
    await restarted.signal("paid", "a repetition", { id: "invoice" });
    await restarted.signal("paid", "second");
    await plans.cancel({ id: "cancelled" });
    await plans.retry({ state: "dead" });
    await plans.retry({ state: "delayed" });
    assertEquals((await cleaned.status()).state, "dead");
    const removed: string[] = [];
    work(removals, ({ data }) => void removed.push(data));
    work(plans, planHandler(removals, () => {}));
    assertEquals(await Promise.all([restarted.result(), held.result()]), [
      [1, 2, LARGE_VALUE.length, "second"],
      [1, 1, LARGE_VALUE.length, "before the hold"],
    ]);
    await eventually("all removals", async () => {
      return removed.length > PLANS.length && (await removals.list()).jobs.length === 0;
    });
    assertEquals(removed.toSorted(), [...PLANS, "nothing"].toSorted());
  });
}
