/**
 * This module creates and queries the data of a server that uses the features of level 3. `make.ts`
 * stores that data for a release, and `stored_checks.ts` queries it with a later build. The
 * responses must stay the same for years, so the SQS queues hold no messages, which would expire.
 */

import { assertEquals } from "@std/assert";
import { eventually, jsonLines } from "../../tools/harness/harness.ts";
import { callSqs } from "../../tools/harness/sqs_client.ts";
import type { Run } from "./server_data.ts";

const TEN_YEARS = "87600h";
const LARGE_MESSAGE = `${"0123456789".repeat(250_000)}\n`;
const QUEUE = "orders.fifo";
const QUEUE_ATTRIBUTES = {
  FifoQueue: "true",
  ContentBasedDeduplication: "true",
  VisibilityTimeout: "77",
};

export async function fillLevel3(run: Run, address: string): Promise<void> {
  await eventually("the server", () => run(["topic", "create", "mail", "--until-done"]));
  await fillJobs(run);
  await run(["topic", "create", "reports"]);
  const cron = ["--cron", "0 3 29 2 *", "--zone", "Europe/Berlin"];
  await run(["schedule", "set", "reports", "leap", ...cron, "--value", "{}", "--header", "a=b"]);
  await run(["topic", "create", "scans", "--max-message-bytes", "4MiB"]);
  await run(["produce", "scans"], LARGE_MESSAGE);
  // These writes fill several segments, so that the store writes a checkpoint.
  const sets = Array.from({ length: 400 }, (_, at) => `set k${at % 5} ${at}${"v".repeat(100)}\n`);
  await run(["kv"], `${sets.join("")}delete k0\nset long lives --ttl ${TEN_YEARS}\n`);
  const queue = { QueueName: QUEUE, Attributes: QUEUE_ATTRIBUTES, tags: { team: "shop" } };
  await callSqs(address, "CreateQueue", queue);
}

/** Leaves a paused group with a dead job, a delayed job and two ready jobs. */
async function fillJobs(run: Run): Promise<void> {
  const limits = ["--retries", "0", "--timeout", "5m", "--rate", "500/1s", "--concurrency", "7"];
  await run(["group", "set", "senders", "--topic", "mail", ...limits]);
  await run(["produce", "mail", "--id", "reminder", "--delay", TEN_YEARS], "delayed\n");
  await run(["produce", "mail"], `fails\n${"done\n".repeat(300)}`);
  await run(["work", "mail", "--group", "senders", "--idle", "2s", "--", "grep", "-q", "done"]);
  await run(["group", "pause", "senders"]);
  for (const priority of ["low", "high"]) {
    await run(["produce", "mail", "--priority", priority], `${priority}\n`);
  }
}

export async function answersOfLevel3(run: Run, address: string): Promise<object> {
  const ask = async (...words: string[]) => jsonLines(await run([...words, "--json"]));
  const [{ settings, isPaused }] = await ask("group", "describe", "senders");
  const [{ nextAtMs: _next, lastAtMs: _last, problem: _clockJump, ...schedule }] = await ask(
    "schedule",
    "list",
    "reports",
  );
  const [{ entries }] = jsonLines(await run(["kv", "--json"], "list\n"));
  const queue = await callSqs(address, "GetQueueUrl", { QueueName: QUEUE });
  const AttributeNames = Object.keys(QUEUE_ATTRIBUTES);
  return {
    group: { settings, isPaused },
    jobs: await ask("job", "list", "senders"),
    schedule,
    entries,
    queue: await callSqs(address, "GetQueueAttributes", { ...queue, AttributeNames }),
    tags: await callSqs(address, "ListQueueTags", queue),
  };
}

/** Asserts that a job id is remembered. That holds for a data directory, but not for a backup. */
export async function assertJobIdIsKnown(run: Run): Promise<void> {
  const again = JSON.parse(await run(["produce", "mail", "--id", "reminder", "--json"], "again\n"));
  assertEquals([again.duplicate, again.address], [true, "mail/0/0"]);
}

/** Asserts that the large message is whole, and that the SQS queue works. */
export async function assertLevel3Continues(run: Run, address: string): Promise<void> {
  assertEquals(await run(["consume", "scans"]) === LARGE_MESSAGE, true, "the large message");
  const queue = await callSqs(address, "GetQueueUrl", { QueueName: QUEUE });
  await callSqs(address, "SendMessage", { ...queue, MessageBody: "tea", MessageGroupId: "g" });
  const { Messages } = await callSqs(address, "ReceiveMessage", { ...queue, WaitTimeSeconds: 20 });
  assertEquals(Messages[0].Body, "tea");
}
