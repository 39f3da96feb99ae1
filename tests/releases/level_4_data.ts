/**
 * This module creates and queries the data of a server that uses the features of level 4, which are
 * results, steps, waits, signals, children and the `inspect` permission. `make.ts` stores that data
 * for a release, and `stored_checks.ts` lets the unfinished jobs continue with a later build.
 */

import { assertEquals } from "@std/assert";
import { eventually, jsonLines } from "../../tools/harness/harness.ts";
import { type Run, SERVER_TOKEN, STORED_USER } from "./server_data.ts";
import { FIFTY_YEARS_MS, reaches, withCursors, withoutStack } from "./stored_jobs.ts";

/** The stored jobs, with the states in which the release leaves them. */
const STATES = {
  finishes: "done",
  sleeps: "suspended",
  delegates: "suspended",
  fails: "dead",
  "is cancelled": "cancelled",
};

/** Runs `use` with the two queues, whose workers store `author` in each step that they run. */
async function withWorkers(library: string, address: string, author: string, use): Promise<void> {
  const { Client, PermanentError } = await import(library);
  const client = await Client.connect({ bootstrap: [address], token: SERVER_TOKEN });
  const settings = { steps: true, keepResultsMs: FIFTY_YEARS_MS };
  const orders = client.queue("orders", { ...settings, outcomes: "order-outcomes" });
  const parts = client.queue("parts", settings);
  const workers = [
    orders.process(async (job) => {
      const booked = await job.step("book", () => {
        job.send("ledger", job.data);
        return author;
      });
      const cursor = await withCursors(job, async () => {
        if (job.saved("cursor") === undefined) await job.save("cursor", author);
        return job.saved("cursor");
      });
      const result = { booked, cursor };
      if (job.data === "fails" && author === "release") {
        throw withoutStack(new PermanentError("out of stock"));
      }
      if (job.data === "sleeps" || job.data === "is cancelled") {
        await job.sleep("rest", FIFTY_YEARS_MS);
        return { ...result, approval: (await job.waitFor("approved")).value };
      }
      if (job.data !== "delegates") return result;
      const children = ["quick", "slow"].map((id) => parts.child(id, { id }));
      const outcomes = await job.children("parts", children);
      return { ...result, children: outcomes.map(({ result }) => result) };
    }, { onError: () => {} }),
    parts.process(async (job) => {
      if (job.data === "slow") await job.waitFor("delivered");
      return `${job.data} by ${author}`;
    }),
  ];
  try {
    await use(orders, parts);
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()));
    client.close();
  }
}

/** Adds the jobs. `passwordFile` holds the password of the stored user. */
export async function fillLevel4(
  run: Run,
  library: string,
  address: string,
  passwordFile: string,
): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "ledger"]));
  await withWorkers(library, address, "release", async (orders, parts) => {
    for (const [id, state] of Object.entries(STATES)) {
      const job = await orders.add(id, { id, uniqueForMs: FIFTY_YEARS_MS });
      await reaches(job, state === "cancelled" ? "suspended" : state);
    }
    await run(["job", "cancel", "orders", "--id", "is cancelled"]);
    await orders.job({ id: "sleeps" }).signal("approved", { by: "ann" });
    await reaches(parts.job({ id: "quick" }), "done");
    await reaches(parts.job({ id: "slow" }), "suspended");
    // These results fill several segments, so that the coordinator writes a checkpoint.
    const fillers = await parts.addMany(Array(100).fill({ data: "x".repeat(500) }));
    await Promise.all(fillers.map((job) => job.result()));
  });
  await run(["group", "set", "bookkeepers", "--topic", "ledger"]);
  await run(["user", "add", "root", "--admin", "--new-password-file", passwordFile]);
  await run(["user", "add", STORED_USER.name, "--new-password-file", passwordFile]);
  await run(["grant", STORED_USER.name, "inspect", "orders"]);
}

export async function answersOfLevel4(run: Run): Promise<object> {
  const ask = async (...words: string[]) => jsonLines(await run([...words, "--json"]));
  const settingsOf = async (group: string) => (await ask("group", "describe", group))[0].settings;
  const results = await ask("job", "results", "orders");
  return {
    settings: await Promise.all(["orders", "bookkeepers"].map(settingsOf)),
    jobs: await ask("job", "list", "orders"),
    results,
    users: await run(["user", "list"]),
  };
}

/** Asserts that every unfinished job continues after its stored steps, and sends nothing again. */
export async function assertLevel4Continues(run: Run, address: string): Promise<void> {
  await withWorkers(
    import.meta.resolve("trilog/client"),
    address,
    "later",
    async (orders, parts) => {
      await orders.job({ id: "sleeps" }).signal("trilog-wake");
      await parts.job({ id: "slow" }).signal("delivered");
      await run(["job", "retry", "orders", "--id", "fails"]);
      const resultOf = (id: string) => orders.job({ id }).result();
      const stored = { booked: "release", cursor: "release" };
      assertEquals(await resultOf("finishes"), stored);
      assertEquals(await resultOf("fails"), stored);
      assertEquals(await resultOf("sleeps"), { ...stored, approval: { by: "ann" } });
      const children = ["quick by release", "slow by later"];
      assertEquals(await resultOf("delegates"), { ...stored, children });
      assertEquals((await orders.job({ id: "is cancelled" }).status()).state, "cancelled");
    },
  );
  assertEquals((await run(["consume", "ledger"])).trimEnd().split("\n"), Object.keys(STATES));
}
