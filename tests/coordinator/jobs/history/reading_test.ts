/** These tests read the history of one job, through the library and as `trilog job show` prints it. */

import { assertEquals, assertMatch } from "@std/assert";
import { historyLines, historyObject } from "../../../../lib/cli/job/job_history.ts";
import { PermanentError } from "../../../../lib/client/mod.ts";
import { readJobHistory } from "../../../../lib/client/search/job_history.ts";
import { encodeEntry } from "../../../../lib/protocol/jobs/job_history.ts";
import { failure, smallScenario as scenario } from "../results/scenario.ts";
import { storedHistory } from "./stored_history.ts";

async function handle(job) {
  const total = await job.step("add", () => job.data.order + 1);
  job.log(`attempt ${job.attempt}\u001b[2J`);
  if (job.data.order === 0) throw new PermanentError("no such order");
  if (job.attempt < 3) throw new Error(`failure ${job.attempt}`);
  return total;
}

const OPTIONS = { history: true, steps: true, backoffMs: 10 };

Deno.test("a job's history is complete as soon as its result is, and outlasts its queue's topic", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", OPTIONS);
    const worker = queue.process(handle);
    const job = await queue.add({ order: 42 }, { id: "order-4" });
    const other = await queue.add({ order: 7 }, { id: "order-42" });
    await job.result();
    const history = await job.history();
    const { state, data, result, details, errors, steps, lines } = history;
    assertEquals([state, data, result, details], ["done", { order: 42 }, 43, "kept"]);
    assertEquals(errors.map(({ message }) => message), ["failure 1", "failure 2"]);
    assertEquals(steps.map(({ name, value }) => [name, value]), [["add", 43]]);
    assertEquals(lines.map(({ attempt }) => attempt), [1, 2, 3]);
    await other.result();
    await worker.stop();
    await client.deleteTopic("q", { acceptLoss: true });
    const reused = await queue.add({ order: 1 }, { id: "reused" });
    assertEquals([reused.address, (await reused.history()).id], [job.address, "reused"]);
    assertEquals(await queue.job({ id: "order-4" }).history(), history);
    assertEquals(await job.history(), history);
    await failure(queue.job({ id: "order" }).history(), "no_such_job");

    const stored = await readJobHistory(client, "q", { address: null, id: "order-4" });
    const shown = historyLines(stored, Infinity).join("\n");
    assertMatch(shown, /is done: 3 attempts[^]*43[^]*{"order":42}[^]*step +add[^]*failure 2[^]*#3/);
    assertEquals([shown.includes("\u001b"), historyObject(stored).value], [false, '{"order":42}']);
  }));

Deno.test("a dead job has a history too, and a finished one without a topic says what it lacks", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { ...OPTIONS, history: false });
    const worker = queue.process(handle);
    const [dead, done] = await queue.addMany([{ data: { order: 0 } }, { data: { order: 1 } }]);
    await failure(dead.result(), "job_failed");
    await done.result();
    await worker.stop();
    const outline = (
      { state, details, steps, errors },
    ) => [state, details, steps.length, errors.length];
    assertEquals(outline(await dead.history()), ["dead", "kept", 1, 1]);
    assertEquals(outline(await done.history()), ["done", "missing", 0, 0]);
  }));

Deno.test("a forged entry whose values are not JSON can still be read", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", OPTIONS);
    const worker = queue.process(handle);
    const job = await queue.add({ order: 1 });
    await job.result();
    await Promise.all([job.history(), worker.stop()]);
    const { entries: [entry] } = await storedHistory(client);
    const steps = [{ ...entry.details.steps[0], value: "}" }];
    const summary = { ...entry.summary, id: "forged", offset: 99 };
    const producer = client.producer();
    const details = { ...entry.details, result: "{", steps };
    await producer.send("q.history", encodeEntry({ ...entry, summary, details }));
    await producer.stop();
    const forged = await queue.job({ id: "forged" }).history();
    assertEquals([forged.result, forged.steps[0].value], [undefined, undefined]);
  }));
