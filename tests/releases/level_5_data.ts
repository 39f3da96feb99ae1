/**
 * This module creates and queries the data of a server that uses the features of level 5. `make.ts`
 * stores that data for a release, and `stored_checks.ts` lets the jobs continue with a later build.
 * The server has replaced a lost one, and was restored from that server's routine backup.
 *
 * Searches, filters by key, complete lists, the directory of topics and `--max-delay` are requests
 * that store nothing, so they are only used here. Time steps and evictions take an hour or a full
 * memory to occur, so `make.ts` stores them in the generated logs of `level_5_logs.ts` instead.
 */

import { assert, assertEquals } from "@std/assert";
import { Client } from "trilog/client";
import { SENT_HEADER } from "../../lib/protocol/jobs/job_messages.ts";
import { createTopicMethod, originMethod } from "../../lib/protocol/mod.ts";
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

const HISTORY = { keepMs: FIFTY_YEARS_MS, keepBytes: 2 ** 30 };
const PER_KEY = { concurrency: 2, rate: { limit: 100, periodMs: 1_000 } };
const REQUEST_MS = 30_000;
/** The flags of a backup that the cluster keeps track of. */
export const ROUTINE_BACKUP = ["--routine", "--max-delay", "10s"];

/** Sends a request for which the library has no method. */
async function askManagers(address: string, method, request: object) {
  const client = await Client.connect({ bootstrap: [address] });
  try {
    return await client.managers.request(method, request, REQUEST_MS);
  } finally {
    client.close();
  }
}

/** Fails with `topic_exists` if it is repeated after the managers have forgotten its id. */
function createTopicOnce(address: string, name: string) {
  const settings = { retentionBytes: 0, retentionMs: 0 };
  const request = { requestId: `create-${name}`, name, partitions: 1, settings };
  return askManagers(address, createTopicMethod, request);
}

async function callHook(job): Promise<string> {
  job.log("calling", job.data);
  await job.step("sign", () => "signature");
  if (job.attempt === 1) throw withoutStack(new Error("status 503"));
  return `${job.data} called`;
}

/** The id of a job says what it does. */
function importHandler(client) {
  const parts = client.queue("parts", WITH_STEPS);
  const unserved = client.queue("unserved", WITH_STEPS);
  return async (job) => {
    if (job.id === "saves") {
      await job.step("announce", ({ send }) => send("imported", { rows: 1 }));
      const messages = [{ topic: "ledger", value: "row" }];
      const page = await withCursors(job, async () => {
        if (job.saved("page") === undefined) await job.save("page", 1, { messages });
        return job.saved("page");
      });
      await job.sleepUntil("rest", Date.UTC(2080, 0));
      return page;
    }
    const hasDeadChild = job.id.endsWith("cancelled");
    const child = (hasDeadChild ? parts : unserved).child(1, { id: `child that ${job.id}` });
    const options = job.id === "times out" ? { timeoutMs: FIFTY_YEARS_MS } : {};
    const [{ state }] = await job.children("parts", [child], options);
    if (hasDeadChild) await job.waitFor("approved");
    return state;
  };
}

/** Leaves a backup routine, and a history that began after the first result of its queue. */
export async function fillLostServer(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["cluster", "backups", "--every", "87600h"]));
  await withClient(library, address, async (client, work) => {
    const hooks = client.queue("hooks", { ...WITH_STEPS, backoffMs: 10 });
    work(hooks, (job) => job.id === "early" ? "early called" : callHook(job));
    await (await hooks.add("early", { id: "early" })).result();
    const history = ["--history", "hooks.history", "--keep-history", `${FIFTY_YEARS_MS}ms`];
    await run(["group", "set", "hooks", ...history]);
  });
}

export async function fillLevel5(
  run: Run,
  library: string,
  address: string,
  lostBackup: string,
): Promise<void> {
  await eventually("the restore", () => run(["cluster", "restore", lostBackup]));
  await createTopicOnce(address, "ledger");
  await withClient(library, address, async (client, work) => {
    const hooks = client.queue("hooks", { ...WITH_STEPS, history: HISTORY });
    work(hooks, callHook);
    await (await hooks.add("shop", { id: "order-42", key: "acme" })).result();
    // These results fill several segments, so that the coordinator writes a checkpoint.
    const fillers = await hooks.addMany(Array(40).fill({ data: "x".repeat(500) }));
    await Promise.all(fillers.map((job) => job.result()));
    await fillKeys(run, client, address);
    await fillFamilies(client, work, (await import(library)).PermanentError);
  });
  await eventually("the cursor's message", async () => await run(["consume", "ledger"]) !== "");
  await run(["group", "reset", "unserved", "--topic", "unserved", "--to", "earliest"]);
}

async function fillKeys(run: Run, client, address: string): Promise<void> {
  const tenants = client.queue("tenants", { ...KEPT, perKey: PER_KEY });
  for (const id of ["acme-1", "acme-2", "globex-1"]) {
    await tenants.add(id, { id, key: id.split("-")[0] });
  }
  const post = async (route: string, fields: object) => {
    const url = `http://${address}/topics/tenants/groups/tenants/${route}`;
    const response = await fetch(url, { method: "POST", body: JSON.stringify(fields) });
    assertEquals(response.status, 200, route);
    return await response.json();
  };
  const identity = { worker: "the-stored-worker", worker_name: "stored", held: [] };
  const { jobs: [{ job }] } = await post("take", { ...identity, sequence: 1, wait_seconds: 20 });
  await post("retry", { job, abandoned: true, error: "its process died" });
  await post("take", { ...identity, sequence: 2, max: 0 });

  const index = client.queue("index", KEPT);
  for (const id of ["backlog-1", "backlog-2"]) await index.add(id, { id, key: "old" });
  // The group remembers the longer quiet time.
  for (const quiet of ["1h", "1ms"]) {
    await run(["group", "set", "index", "--debounce", quiet, "--longest-wait", "1h"]);
  }
  const [first] = await index.addMany(["H", "Hello"].map((id) => ({ data: id, id, key: "new" })));
  await reaches(first, "cancelled");
}

async function fillFamilies(client, work, PermanentError): Promise<void> {
  const bills = client.event("imported").subscription("bill", { ...WITH_STEPS, from: "earliest" });
  const [imports, parts, unserved] = ["imports", "parts", "unserved"]
    .map((name) => client.queue(name, WITH_STEPS));
  await unserved.counts();
  work(bills, bill);
  work(parts, () => Promise.reject(withoutStack(new PermanentError("out of stock"))));
  work(imports, importHandler(client));
  for (const id of ["saves", "times out", "is rescanned", "is cancelled", "will be cancelled"]) {
    await reaches(await imports.add(1, { id }), "suspended");
    if (id === "saves") continue;
    const [queue, state] = id.endsWith("cancelled") ? [parts, "dead"] : [unserved, "ready"];
    await reaches(queue.job({ id: `child that ${id}` }), state);
    if (state !== "dead") continue;
    await eventually("the second wait", async () => {
      return (await imports.job({ id }).timeline()).steps.length === 2;
    });
  }
  await imports.cancel({ id: "is cancelled" });
  await reaches(parts.job({ id: "child that is cancelled" }), "cancelled");
  await billWaits(bills);
}

/** Returns the responses that a restore of the server's backup gives too. */
export async function answersOfLevel5(run: Run, address: string): Promise<object> {
  const ask = async (...words: string[]) => jsonLines(await run([...words, "--json"]));
  const settingsOf = async (group: string) => (await ask("group", "describe", group))[0].settings;
  const [{ everyMs }] = await ask("cluster", "backups");
  // Retention deletes this job's input at some time.
  const early = await ask("job", "search", "hooks", "--id-prefix", "early");
  const library = import.meta.resolve("trilog/client");
  const timeline = await withClient(library, address, async (client) => {
    const { steps } = await client.queue("imports", WITH_STEPS).job({ id: "times out" }).timeline();
    return JSON.parse(JSON.stringify(steps));
  });
  return {
    everyMs,
    settings: await Promise.all(["hooks", "tenants", "index"].map(settingsOf)),
    keys: await ask("group", "keys", "tenants"),
    jobsOfKey: await ask("job", "list", "tenants", "--key", "acme"),
    superseded: await ask("job", "results", "index"),
    found: await ask("job", "search", "hooks", "--text", "called", "--id-prefix", "order"),
    beforeHistory: early.map(({ address, state, result }) => ({ address, state, result })),
    lines: await ask("job", "logs", "hooks", "--id", "order-42"),
    parents: await ask("job", "list", "imports"),
    children: await ask("job", "list", "parts"),
    timeline,
    sent: await ask("job", "list", "imported.bill"),
  };
}

/** Returns the responses that differ after a restore, because that makes another cluster. */
export async function identityOfLevel5(run: Run, address: string) {
  const { storedAtMs } = JSON.parse(await run(["cluster", "backups", "--json"]));
  return { storedAtMs, origin: await askManagers(address, originMethod, { topic: "hooks" }) };
}

/** Asserts that the managers know an old request. That does not hold for a backup. */
export async function assertRequestIsKnown(address: string): Promise<void> {
  // A new request makes the managers forget those that they need not keep.
  await createTopicOnce(address, "later");
  await createTopicOnce(address, "ledger");
}

/** Asserts that every unfinished job continues by the rules of level 5, and that one can run again. */
export async function assertLevel5Continues(run: Run, address: string): Promise<void> {
  await withClient(import.meta.resolve("trilog/client"), address, async (client, work) => {
    await assertKeysContinue(run, client, work);
    await assertFamiliesContinue(client, work);
    const hooks = client.queue("hooks", WITH_STEPS);
    const { steps, errors } = await hooks.job({ id: "order-42" }).history();
    assertEquals([steps[0].name, errors[0].message], ["sign", "status 503"]);
    work(hooks, (job) => [job.data, job.key]);
    await run(["job", "rerun", "hooks", "--id", "order-42", "--tag", "later"]);
    assertEquals(await hooks.job({ id: "order-42~rerun-later" }).result(), ["shop", "acme"]);
  });
  assertEquals(await run(["consume", "ledger"]), "row\n");
}

async function assertKeysContinue(run: Run, client, work): Promise<void> {
  const waiting = {
    tenants: ["acme-1", "acme-2", "globex-1"],
    index: ["backlog-1", "backlog-2", "Hello"],
  };
  for (const [name, ids] of Object.entries(waiting)) {
    const queue = client.queue(name, KEPT);
    work(queue, (job) => job.data);
    assertEquals(await Promise.all(ids.map((id) => queue.job({ id }).result())), ids);
  }
  await run(["group", "set", "index", "--no-debounce"]);
  const { settings } = JSON.parse(await run(["group", "describe", "index", "--json"]));
  assertEquals(settings.ordered, false, "the order that debouncing has implied");
}

async function assertFamiliesContinue(client, work): Promise<void> {
  const [imports, parts, unserved] = ["imports", "parts", "unserved"]
    .map((name) => client.queue(name, WITH_STEPS));
  work(imports, importHandler(client));
  for (const [id, result] of [["saves", 1], ["times out", "cancelled"]] as const) {
    await imports.job({ id }).signal("trilog-wake");
    assertEquals(await imports.job({ id }).result(), result);
  }
  work(unserved, () => {});
  assertEquals(await imports.job({ id: "is rescanned" }).result(), "done");
  await imports.cancel({ id: "will be cancelled" });
  for (const id of ["is cancelled", "will be cancelled"]) {
    await reaches(parts.job({ id: `child that ${id}` }), "cancelled");
  }
  const [{ headers }] = (await client.jobs("imported.bill").list()).jobs;
  assert(headers.some(({ key }) => key === SENT_HEADER), "the origin of the sent message");
  const bills = client.event("imported").subscription("bill", WITH_STEPS);
  await assertBillKeepsKey(bills, work);
}
