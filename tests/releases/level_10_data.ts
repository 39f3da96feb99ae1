/**
 * This module creates and queries the data of a server that uses the features of level 10. `make.ts`
 * stores that data for a release, and `stored_checks.ts` lets the jobs finish with a later build.
 */

import { assertEquals } from "@std/assert";
import { eventually, jsonLines, sleep } from "../../tools/harness/harness.ts";
import type { Run } from "./server_data.ts";
import { KEPT, reaches, withClient } from "./stored_jobs.ts";

const THIS_LIBRARY = import.meta.resolve("trilog/client");

function queuesOf(client) {
  const queue = (name: string, options = {}) =>
    client.queue(name, { ...KEPT, history: false, ...options });
  const paid = client.event("paid");
  return {
    chats: queue("chats"),
    builds: queue("builds"),
    receipts: queue("receipts"),
    texts: queue("texts", { retries: 2, perKey: { rate: { limit: 1, periodMs: 1_000 } } }),
    paid,
    stock: paid.subscription("stock", { ...KEPT, history: false }),
  };
}

/** Sends a message with an id before its first wait, and then reads two queued signals. */
function chatHandler(receipts) {
  return async (job) => {
    job.send(receipts, "opened", { id: "receipt" });
    await job.waitFor("open");
    const read = (name: string) => job.waitFor(name, { signals: ["line"] });
    return [(await read("first")).value, (await read("second")).value];
  };
}

async function build(job): Promise<string> {
  if (job.data === "old") await job.waitFor("go");
  return job.data;
}

export async function fillLevel10(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["cluster", "leader-rack", "--off"]));
  await withClient(library, address, async (client, work) => {
    const { chats, builds, receipts, texts, paid, stock } = queuesOf(client);
    await receipts.configure({});
    work(chats, chatHandler(receipts));
    work(builds, build);
    work(texts, () => "sent");
    // A job gets an earmark only if a worker is already waiting.
    await sleep(1_000);
    const chat = await chats.add(null, { id: "chat" });
    await reaches(chat, "suspended");
    for (const line of ["hello", "bye"]) await chat.signal("line", line);
    await reaches(await builds.add("old", { id: "site" }), "suspended");
    await builds.add("new", { id: "site", singleton: "follow" });
    await (await texts.add(null, { key: "ann" })).result();
    await texts.schedules.set("tenant:ann", { everyMs: 90_000, data: null });
    await texts.schedules.pause("tenant:ann");
    await texts.configure({ retries: 5 });
    await stock.configure({});
    await paid.publish(1, { id: "order" });
  });
}

export async function answersOfLevel10(run: Run, address: string): Promise<object> {
  const { isLeaderRackOff } = JSON.parse(await run(["cluster", "status", "--json"]));
  const schedules = jsonLines(await run(["schedule", "list", "texts", "--json"]));
  return {
    isLeaderRackOff,
    schedules: schedules.map(({ name, everyMs, isPaused }) => ({ name, everyMs, isPaused })),
    jobs: await withClient(THIS_LIBRARY, address, async (client) => {
      const { chats, builds, receipts, stock } = queuesOf(client);
      const lists = await Promise.all([chats, builds, receipts, stock].map((one) => one.list()));
      return lists.map(({ jobs }) => jobs.map(({ id }) => id));
    }),
  };
}

/** Asserts that all jobs finish by the rules of level 10. */
export function assertLevel10Continues(address: string): Promise<void> {
  return withClient(THIS_LIBRARY, address, async (client, work) => {
    const { chats, builds, receipts, texts, paid } = queuesOf(client);
    work(chats, chatHandler(receipts));
    const chat = chats.job({ id: "chat" });
    await chat.signal("open");
    assertEquals(await chat.result(), ["hello", "bye"]);
    assertEquals((await receipts.add("again", { id: "receipt" })).duplicate, true);
    assertEquals((await receipts.list()).jobs.length, 1);

    const built: string[] = [];
    work(builds, async (job) => void built.push(await build(job)));
    const [old] = (await builds.list({ state: "suspended" })).jobs;
    await builds.job(old.address).signal("go");
    await builds.job({ id: "site" }).result();
    assertEquals(built, ["old", "new"]);

    work(texts, () => "sent");
    await (await texts.add(null, { key: "ann" })).result();
    assertEquals((await texts.describe()).settings.retries, 5, "the override has ended");
    assertEquals((await paid.publish(1, { id: "order" })).duplicate, true);
  });
}
