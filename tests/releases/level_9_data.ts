/**
 * This module creates and queries the data of a server that has started on a copy, and uses the other
 * features of level 9. `make.ts` stores that data for a release, and `stored_checks.ts` lets the jobs
 * finish with a later build.
 *
 * The evicted keys of a store are in the generated logs of `level_9_logs.ts` instead.
 */

import { assert, assertEquals, assertGreater, assertLess, assertRejects } from "@std/assert";
import { rangeOf } from "../../lib/protocol/topics/epoch_offsets.ts";
import { eventually, jsonLines, sleep } from "../../tools/harness/harness.ts";
import type { Run } from "./server_data.ts";
import { FIFTY_YEARS_MS, KEPT, reaches, withClient } from "./stored_jobs.ts";

const THIS_LIBRARY = import.meta.resolve("trilog/client");
/** The third page moves the first two to the disk, the fourth is uploaded, and the last stays small. */
const PAGES = [200_000, 200_000, 200_000, 1_200_000, 10].map((length, at) => {
  return `page ${at} é `.repeat(length).slice(0, length);
});
const AGENTS = ["before the copy", "after the copy"];
const SMALL_BATCHES = 100;
const HISTORY_PASS_MS = 700;
/** The backup has the first notes, and the server finishes the others after it. */
const NOTES = { beforeBackup: ["a", "b", "c"], afterBackup: ["d", "e", "f", "g"] };

function workflowsOf(client) {
  const workflow = (name: string, options = {}) =>
    client.workflow(name, { ...KEPT, version: 1, history: false, ...options });
  return {
    agents: workflow("agents"),
    carts: workflow("carts"),
    sites: workflow("sites", { leaseMs: 600_000 }),
    notes: workflow("notes", { history: { keepMs: FIFTY_YEARS_MS } }),
  };
}

/** It returns which pages are those of `pages`, which a later build cannot produce again. */
function agentHandler(pages: readonly string[]) {
  return async (job) => {
    const read: string[] = [];
    for (const at of PAGES.keys()) read.push(await job.step(`page ${at}`, () => pages[at]));
    await job.waitFor("go");
    return read.map((page, at) => page === PAGES[at]);
  };
}

async function closeCart(job): Promise<unknown> {
  const payment = await job.waitFor("paid", { timeoutMs: 1, refuseLate: true });
  await job.waitFor("archived");
  return payment;
}

/** Leaves a waiting job with large values, and messages in batches so small that a backup merges them. */
async function addAgentAndClicks(client, work, id: string): Promise<void> {
  const { agents } = workflowsOf(client);
  const agent = await agents.add(null, { id });
  work(agents, agentHandler(PAGES));
  await reaches(agent, "suspended");
  const producer = client.producer({ lingerMs: 0 });
  for (let at = 0; at < SMALL_BATCHES; at += 1) await producer.send("clicks", { value: `${at}` });
  await producer.stop();
}

/** Unlike the job of a library's worker, a job that was taken over HTTP outlasts its connection. */
async function replaceRunningJob(sites, address: string): Promise<void> {
  const post = async (action: string, fields: object) => {
    const request = { method: "POST", body: JSON.stringify({ ...fields, version: 1 }) };
    const response = await fetch(`http://${address}/topics/sites/groups/sites/${action}`, request);
    const answer = await response.json();
    assert(response.ok, JSON.stringify(answer));
    return answer;
  };
  await sites.add("old", { id: "site" });
  const { job } = await eventually("a job", async () => (await post("take", {})).jobs[0]);
  await post("step", { job, name: "build", value: 1 });
  await sites.cancel({ id: "site" });
  await sites.add("new", { id: "site" });
  await awaitedJobOf(sites);
}

function awaitedJobOf(sites): Promise<string> {
  return eventually("a job that awaits a cancelled one", async () => {
    return (await sites.list()).jobs.find(({ obstacle }) => obstacle?.awaits)?.obstacle.awaits;
  });
}

async function finishNotes(client, work, ids: readonly string[]): Promise<void> {
  const { notes } = workflowsOf(client);
  work(notes, ({ data }) => data);
  for (const id of ids) {
    await (await notes.add(id, { id })).result();
    // Only the second append after a read permits a deferral, so each note gets its own pass.
    await sleep(HISTORY_PASS_MS);
  }
}

/** Fills a server that is then stopped and marked as a copy. */
export async function fillOriginal(run: Run, library: string, address: string): Promise<void> {
  const retention = ["--retention-time", `${FIFTY_YEARS_MS}ms`];
  await eventually("the server", () => run(["topic", "create", "clicks", ...retention]));
  await withClient(library, address, (client, work) => addAgentAndClicks(client, work, AGENTS[0]));
  await run(["kv"], "set before copy\n");
}

export async function fillLevel9(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["kv"], "set after copy\n"));
  await withClient(library, address, async (client, work) => {
    const { carts, sites } = workflowsOf(client);
    await addAgentAndClicks(client, work, AGENTS[1]);
    const cart = await carts.add(null, { id: "cart" });
    work(carts, closeCart);
    await eventually("a closed wait", async () => (await cart.timeline()).steps.length === 2);
    await replaceRunningJob(sites, address);
    await finishNotes(client, work, NOTES.beforeBackup);
  });
}

/** Leaves deferred entries of a history, so the server must be killed within their deferral. */
export function deferHistory(library: string, address: string): Promise<void> {
  return withClient(
    library,
    address,
    (client, work) => finishNotes(client, work, NOTES.afterBackup),
  );
}

/** `records` is what `trilog inspect` prints for the history of the killed server. */
export function assertHistoryIsDeferred(records: string): void {
  const counts = records.matchAll(/: (\d+) messages?$/gm).map(([, count]) => Number(count));
  const appended = counts.reduce((sum, count) => sum + count);
  assertLess(appended, Object.values(NOTES).flat().length, "the kill came after the deferral");
}

/** It must not read the history, because that would append the deferred entries. */
export async function answersOfLevel9(run: Run, address: string): Promise<object> {
  const clicks = jsonLines(await run(["consume", "clicks", "--json"]));
  assertEquals(clicks.length, 2 * SMALL_BATCHES);
  assertGreater(rangeOf(clicks.at(-1).offset), 0, "the server has not jumped");
  return {
    clicks: clicks.map(({ offset, value }) => `${offset} ${value}`),
    keys: jsonLines(await run(["kv", "--json"], "list\n"))[0].entries,
    jobs: await withClient(THIS_LIBRARY, address, async (client) => {
      const { agents, carts } = workflowsOf(client);
      const lists = await Promise.all([agents.list(), carts.list()]);
      return lists.flatMap(({ jobs }) => jobs.map(({ id, state }) => `${id}: ${state}`));
    }),
  };
}

/** Asserts that all jobs finish by the rules of level 9, and that the history lacks no entry. */
export function assertLevel9Continues(address: string, isRestored: boolean): Promise<void> {
  return withClient(THIS_LIBRARY, address, async (client, work) => {
    const { agents, carts, sites, notes } = workflowsOf(client);
    work(agents, agentHandler([]));
    for (const agent of AGENTS.map((id) => agents.job({ id }))) {
      await agent.signal("go");
      assertEquals(await agent.result(), PAGES.map(() => true));
    }

    const cart = carts.job({ id: "cart" });
    assertEquals((await assertRejects(() => cart.signal("paid"))).code, "job_finished");
    work(carts, closeCart);
    await cart.signal("archived");
    assertEquals(await cart.result(), null);

    const built: string[] = [];
    work(sites, ({ data }) => void built.push(data));
    // A restored job has no worker, so its cancellation ends by itself.
    if (!isRestored) await sites.cancel(await awaitedJobOf(sites), { force: true });
    await sites.job({ id: "site" }).result();
    assertEquals(built, ["new"]);

    const { jobs, omissions } = await notes.search({});
    const finished = [...NOTES.beforeBackup, ...isRestored ? [] : NOTES.afterBackup];
    assertEquals(jobs.map(({ id }) => id).toSorted(), finished);
    // A restore reports the time since its backup as a gap.
    assertEquals(omissions.length, isRestored ? 1 : 0);
  });
}
