/**
 * This module creates and queries the data of servers that use the features of level 7. `make.ts`
 * stores that data for a release, and `stored_checks.ts` lets the jobs finish with a later build.
 *
 * Five replicas and returning moves need several servers, so `make.ts` stores them in the generated
 * logs of `level_7_logs.ts` instead.
 */

import { assert, assertEquals, assertGreater } from "@std/assert";
import { emptyDirSync, expandGlobSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, jsonLines, sleep } from "../../tools/harness/harness.ts";
import type { Run } from "./server_data.ts";
import { FIFTY_YEARS_MS, KEPT, reaches, withClient, withoutStack } from "./stored_jobs.ts";

const THIS_LIBRARY = import.meta.resolve("trilog/client");
/** An id with this lifetime is still known in a later test only if it is held. */
const BRIEF_MS = 1_000;
const TRIPS = ["compensated", "repaired", "replaced", "parent"];
const NUMBERS = Array.from({ length: 20 }, (_, at) => at);

function workflowsOf(client) {
  const options = { ...KEPT, keepDeadMs: FIFTY_YEARS_MS, history: { keepMs: FIFTY_YEARS_MS } };
  return { trips: client.workflow("trips", options), visas: client.workflow("visas", options) };
}

/** The data of each trip is its id. */
function addTrips(trips) {
  return trips.addMany(TRIPS.map((id) => ({ data: id, id, uniqueForMs: BRIEF_MS })));
}

/** Each trip returns which `build` has booked its flight, what became of its stay, and its payment. */
function tripHandler(visas, build: string, bookHotel: () => string) {
  const stay = async (job) => {
    if (job.data === "parent") {
      return (await job.children("visa", [visas.child(1, { id: "visa" })]))[0].state;
    }
    try {
      return await job.step("hotel", bookHotel);
    } catch (error) {
      if (job.data !== "compensated") throw withoutStack(error);
      return `${error.step}: ${error.message}, ${error.mayHaveSucceeded}`;
    }
  };
  return async (job) => {
    const flight = await job.step("flight", () => build);
    return [flight, await stay(job), (await job.waitFor("paid")).value];
  };
}

/** The server merges the messages of concurrent HTTP requests. The even numbers have ids. */
function postNumbers(address: string, numbers = NUMBERS): Promise<boolean[]> {
  return Promise.all(numbers.map(async (json) => {
    const id = json % 2 === 0 && { id: `${json}`, unique_for_seconds: FIFTY_YEARS_MS / 1_000 };
    const request = { method: "POST", body: JSON.stringify({ json, ...id }) };
    const response = await fetch(`http://${address}/topics/merged/messages`, request);
    const answer = await response.json();
    assert(response.ok, JSON.stringify(answer));
    return answer.duplicate;
  }));
}

async function assertNumbersFinish(queue, work): Promise<void> {
  const seen: number[] = [];
  work(queue, ({ data }) => void seen.push(data));
  await eventually("all jobs", async () => {
    return seen.length >= NUMBERS.length && (await queue.list()).jobs.length === 0;
  });
  assertEquals(seen.toSorted((a, b) => a - b), NUMBERS);
}

export async function fillLevel7(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "merged", "--until-done"]));
  await run(["group", "set", "merged", "--topic", "merged"]);
  // A partition merges nothing until it has the cluster's level, for which a job with an id waits.
  await postNumbers(address, [0]);
  await postNumbers(address);
  await run(["cluster", "replicas", "3"]);
  const { PermanentError } = await import(library);
  const refuse = () => {
    throw withoutStack(new PermanentError("refused"));
  };
  await withClient(library, address, async (client, work) => {
    const { trips, visas } = workflowsOf(client);
    const [compensated, repaired, replaced, parent] = await addTrips(trips);
    await replaced.signal("paid", "before the rerun");
    work(visas, refuse);
    work(trips, tripHandler(visas, "release", refuse));
    for (const job of [repaired, replaced]) await reaches(job, "dead");
    for (const job of [compensated, parent]) {
      await eventually("a wait", async () => (await job.timeline()).steps.at(-1).name === "paid");
      await reaches(job, "suspended");
    }
  });
  await eventually(
    "a rerun",
    () => run(["job", "rerun", "trips", "--id", "replaced", "--tag", "a"]),
  );
  await sleep(2 * BRIEF_MS);
}

export async function answersOfLevel7(run: Run, address: string): Promise<object> {
  const ask = async (...words: string[]) => jsonLines(await run(["job", ...words, "--json"]));
  const { steps } = await withClient(THIS_LIBRARY, address, (client) => {
    return workflowsOf(client).trips.job({ id: "compensated" }).timeline();
  });
  return {
    trips: await ask("list", "trips"),
    originals: await ask("results", "trips"),
    children: await ask("list", "visas"),
    timeline: JSON.parse(JSON.stringify(steps)),
  };
}

/** Asserts that all jobs finish by the rules of level 7, and that a held id is then released. */
export async function assertLevel7Continues(run: Run, address: string): Promise<void> {
  await withClient(THIS_LIBRARY, address, async (client, work) => {
    const { trips, visas } = workflowsOf(client);
    assertEquals((await addTrips(trips)).map(({ duplicate }) => duplicate), TRIPS.map(() => true));
    await run(["job", "retry", "visas", "--state", "dead", "--skip-reported"]);
    assertEquals((await visas.job({ id: "visa" }).status()).state, "dead");

    await trips.retry({ id: "repaired" });
    for (const id of TRIPS) if (id !== "replaced") await trips.job({ id }).signal("paid", "now");
    work(trips, tripHandler(visas, "later build", () => "booked"));
    assertEquals(await Promise.all(TRIPS.map((id) => trips.job({ id }).result())), [
      ["release", "hotel: refused, false", "now"],
      ["release", "booked", "now"],
      ["later build", "booked", "before the rerun"],
      ["release", "dead", "now"],
    ]);
    await assertNumbersFinish(client.queue("merged"), work);
    assertEquals(await postNumbers(address), NUMBERS.map((number) => number % 2 === 0));
    await eventually("a free id", async () => !(await trips.add("", { id: "replaced" })).duplicate);
  });
}

/** Adds jobs to replicas that share a creation record. Kill the server before it syncs their files. */
export async function fillNewReplicas(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "logs"]));
  await withClient(library, address, (client) => {
    const jobs = NUMBERS.map((data) => ({ data, key: `${data}` }));
    return client.queue("created", { partitions: 8 }).addMany(jobs);
  });
}

/** Removes the files that only a creation record has made durable, as a power failure may. */
export function loseUnsyncedFiles(data: string): void {
  const markers = [...expandGlobSync("**/creations/*.unsynced", { root: data })];
  assertGreater(markers.length, 0, "no replica depends on a creation record");
  for (const { path, name } of markers) {
    emptyDirSync(join(path, "../../groups", name.split(".")[0]));
  }
}

export function assertNewReplicasContinue(address: string): Promise<void> {
  return withClient(THIS_LIBRARY, address, (client, work) => {
    return assertNumbersFinish(client.queue("created"), work);
  });
}
