/**
 * This module creates and queries the data of one `trilog server` that uses the features of level
 * 2, which are compaction, transactions, work groups and users. `make.ts` stores that data for a
 * release, and `stored_checks.ts` runs the same queries against a later build.
 */

import { join } from "@std/path";
import { eventually, sleep } from "../../tools/harness/harness.ts";

export const SERVER_TOKEN = "the-token-of-the-stored-server";
export const STORED_USER = { name: "shop", password: "the-password-of-shop" } as const;

/** Runs a command against the server as the holder of its token, and returns its output. */
export type Run = (words: readonly string[], input?: string) => Promise<string>;

const jsonLines = (text: string) => text.trimEnd().split("\n").map((line) => JSON.parse(line));

export async function fillServer(run: Run, library: string, address: string): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "prices", "--compact"]));
  for (const name of ["orders", "paid", "mail"]) await run(["topic", "create", name]);
  await fillCompactedTopic(run);
  await run(["produce", "orders"], "1\n2\n3\n4\n");
  await run(["produce", "mail"], "done\nrejected\ndone\n");
  await run(["produce", "mail", "--delay", "87600h"], "delayed\n");
  const worker = ["work", "mail", "--group", "senders", "--reject-status", "1", "--idle", "2s"];
  await run([...worker, "--", "grep", "-q", "done"]);
  await runTransactions(library, address);
}

async function fillCompactedTopic(run: Run): Promise<void> {
  const values = (round: number) =>
    Array.from({ length: 100 }, (_, key) => `k${key}:${round} ${"z".repeat(80)}\n`).join("");
  for (let round = 1; round <= 10; round += 1) {
    await run(["produce", "prices", "--key-separator", ":"], values(round));
  }
  await eventually("a compaction", async () => {
    return jsonLines(await run(["consume", "prices", "--json"])).length < 1_000;
  }, 120_000);
}

/** Commits two transactions with consumer offsets, and aborts one between them. */
async function runTransactions(library: string, address: string): Promise<void> {
  const { Client } = await import(library);
  const client = await Client.connect({ bootstrap: [address], token: SERVER_TOKEN });
  const consumer = client.consumer("paying", ["orders"], { autoCommit: false });
  const messages = consumer[Symbol.asyncIterator]();
  const pay = async (value: string, isAborted: boolean) => {
    if (!isAborted) await messages.next();
    // deno-lint-ignore no-explicit-any
    await client.transaction(async (transaction: any) => {
      await transaction.produce("paid", { value });
      if (!isAborted) return;
      // The library sends only full batches before the commit, and this one must reach the log.
      for (const size of [70_000, 1]) {
        await transaction.produce("paid", { value: "x".repeat(size) });
      }
      await sleep(1_000);
      throw new Error("This transaction is aborted on purpose.");
    }, { id: "payer", ...isAborted ? {} : { consumer } });
  };
  await pay("first", false);
  await pay("aborted", true).catch(() => {});
  await pay("second", false);
  await consumer.stop();
  client.close();
}

/** Returns the server's responses about its data, without the parts that change over time. */
export async function answersOfServer(run: Run): Promise<Record<string, unknown>> {
  const ask = async (...words: string[]) => jsonLines(await run([...words, "--json"]));
  const [{ lanes: [jobs], settings }] = await ask("group", "describe", "senders");
  const [{ partitions: [paying] }] = await ask("group", "describe", "paying");
  const { open, delayed, dead, finished } = jobs;
  const prices = await ask("consume", "prices");
  return {
    prices: Object.fromEntries(prices.map(({ key, offset }) => [key, offset])),
    paid: (await ask("consume", "paid")).map(({ offset, value }) => [offset, value]),
    committed: paying.committed,
    jobs: { open, delayed, dead, finished, retries: settings.retries },
    dead: await ask("group", "dead", "senders"),
    users: await run(["user", "list"]),
  };
}

/** Writes a file that only its owner can read, and returns its path. */
export function secretFile(folder: string, name: string, text: string): string {
  Deno.writeTextFileSync(join(folder, name), text, { mode: 0o600 });
  return join(folder, name);
}
