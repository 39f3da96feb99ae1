/** These tests check that workers store the log lines of jobs, and that logging never harms a job. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { runJobs } from "../../../../lib/cli/work/job_command.ts";
import { utf8Length } from "../../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { Client } from "../../../../lib/client/client.ts";
import { parseJobAddress } from "../../../../lib/protocol/jobs/job_address.ts";
import { LogLimit } from "../../../../lib/client/logs/log_limit.ts";
import { readJobLines } from "../../../../lib/client/logs/log_reader.ts";
import { LogWriter, MAX_UNSENT_BYTES } from "../../../../lib/client/logs/log_writer.ts";
import { runJob } from "../../../../lib/client/testing/mod.ts";
import { ClientProcess } from "../../../../lib/verify/sim/deployment/clients.ts";
import { World } from "../../../support/backup_world.ts";
import { RestWorld, SEND, WORK } from "../../../gateways/http/rest_world.ts";
import { schema, smallScenario as scenario } from "../results/scenario.ts";

async function linesOf(client, address: string, group = "q") {
  const job = parseJobAddress(address);
  await client.latestMetadata();
  const { raftGroupId } = (await client.topic(job.topic)).partitions[job.partition];
  const period = { enqueuedAtMs: null, endedAtMs: null, groupCreatedAtMs: 0 };
  const topic = `${group}.history.logs`;
  return await readJobLines(client, topic, { ...job, group, raftGroupId, ...period });
}

async function keepHistory(client, group: string) {
  for (const suffix of ["history", "history.logs"]) await client.createTopic(`${group}.${suffix}`);
  await client.jobs(group).configure({ history: true });
}

const textsOf = async (client, address = "q/0/0") =>
  (await linesOf(client, address)).map(({ text }) => text);

const offlineQueue = (options = {}) =>
  Client.unconnected({ bootstrap: ["a:1"] }).queue("q", options);

Deno.test("the lines of each attempt are readable within a second, while the job runs", () =>
  scenario(async ({ client, wait, printed }) => {
    const queue = client.queue("q", { history: true, backoffMs: 0 });
    const worker = queue.process(async (job) => {
      job.log("calling", job.data);
      if (job.attempt === 1) throw new Error("refused");
      await wait(20_000);
    }, { concurrency: 2, onError: (error, job) => job.log(error.message) });
    await worker.ready;
    const jobs = await queue.addMany([{ data: { order: 1 } }, { data: { order: 2 } }]);
    await wait(1_000);
    assertEquals((await linesOf(client, "q/0/1")).map(({ attempt, text }) => [attempt, text]), [
      [1, "calling { order: 2 }"],
      [1, "refused"],
      [2, "calling { order: 2 }"],
    ]);
    assertEquals([(await jobs[1].status()).state, printed], ["running", []]);
    await worker.stop();
  }));

Deno.test("a job that is released for its invalid input has the reason in its log", () =>
  scenario(async ({ client, wait }) => {
    const worker = client.queue("q", { input: schema(() => undefined) }).process(() => {});
    await worker.ready;
    await client.queue("q").add(1);
    await wait(3_000);
    assertMatch((await textsOf(client))[0], /^\[Released .* input is invalid: .* is wrong\]$/);
    await worker.stop();
  }));

Deno.test("any value can be logged, and each line is well-formed and at most 2 KiB", async () => {
  const cycle = { name: "a" };
  Object.assign(cycle, { self: cycle });
  const hostile = new Error("x");
  for (const name of ["stack", "message", "name"]) {
    Object.defineProperty(hostile, name, { get: () => Symbol() + "" });
  }
  const { state, logs } = await runJob(offlineQueue(), (job) => {
    job.log(cycle, 2n ** 70n, undefined, Symbol("s"));
    job.log("100%s \ud800 <b>", "\x1b[2J");
    job.log("a\r\n\nb\n");
    job.log("€".repeat(1_000));
    job.log();
    job.log(hostile);
    job.log(new Error("outer", { cause: new Error("inner") }));
  }, 1);
  assertEquals(state, "done");
  assertMatch(
    logs[0],
    /name: .a., self: \[Circular.* 1180591620717411303424n undefined Symbol\(s\)/,
  );
  assertEquals(logs.slice(1, 5), ["100%s \ufffd <b> \x1b[2J", "a", "", "b"]);
  assertEquals(logs.slice(5, 7), [`${"€".repeat(681)}…`, ""]);
  assertMatch(logs.slice(8).join("\n"), /Error: outer\n[^]*Error: inner/);
});

Deno.test("an attempt keeps its first 48 KiB and its last 16 KiB, and counts the rest", async () => {
  const lineOf = (number: number) => String(number).padStart(1_008);
  const numbered = (from: number, to: number) =>
    Array.from({ length: to - from }, (_, at) => lineOf(from + at));
  const { logs } = await runJob(offlineQueue(), (job) => {
    for (const line of numbered(0, 1_000)) job.log(line);
  }, 1);
  assertEquals(logs, [
    ...numbered(0, 48),
    "[This attempt has logged 48 KiB. Its last 16 KiB follow when it ends.]",
    "[936 lines omitted.]",
    ...numbered(984, 1_000),
  ]);
});

Deno.test("a replayed handler repeats no line that precedes a stored step or a wait", () =>
  scenario(async ({ client }) => {
    let hasFailed = false;
    const handler = async (job) => {
      job.log("start");
      await job.sleep("first", 1_000);
      job.log("woke");
      await job.step("a", () => job.log("in a"));
      job.log("after a");
      await job.step("b", () => {
        job.log("in b");
        if (!hasFailed && (hasFailed = true)) throw new Error("once");
      });
      job.log("after b");
      await job.sleep("second", 1_000);
      job.log("end");
    };
    const expected = "start, woke, in a, after a, in b, after a, in b, after b, end".split(", ");
    const queue = client.queue("q", { history: true, steps: true });
    const worker = queue.process(handler);
    await (await queue.add(1)).result();
    await worker.stop();
    assertEquals(await textsOf(client), expected);
  }));

Deno.test("a handler that no longer calls a stored step loses no line", async () => {
  const queue = offlineQueue({ steps: true, retries: 0 });
  const steps = { removed: 1 };
  const failed = await runJob(
    queue,
    (job) => {
      job.log("why");
      throw new Error("broken");
    },
    1,
    { steps },
  );
  const stepped = await runJob(
    queue,
    async (job) => {
      job.log("before");
      await job.step("new", () => job.log("inside"));
    },
    1,
    { steps },
  );
  assertEquals([failed.logs, stepped.logs], [["why"], ["before", "inside"]]);
});

Deno.test("a stored step that a rollback has removed delays no line after the job's wait", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, steps: true });
    const finish = Promise.withResolvers<void>();
    let runs = 0;
    const worker = queue.process(async (job) => {
      if ((runs += 1) === 1) await job.step("removed", () => 1);
      else job.waive("removed");
      job.log("before");
      await job.sleep("rest", 1_000);
      job.log("after");
      await finish.promise;
    });
    await queue.add(1);
    await wait(5_000);
    const texts = await textsOf(client);
    finish.resolve();
    await worker.stop();
    assertEquals(texts, ["before", "after"]);
  }));

Deno.test("a worker prints lines until a history is set, and survives the loss of its topic", () =>
  scenario(async ({ client, wait }) => {
    const printed: string[] = [];
    console.error = (...parts) => printed.push(parts.at(-1));
    const queue = client.queue("q", { history: false });
    const worker = queue.process((job) => job.log("line\x07", job.data));
    const run = async (data: number) => void await (await queue.add(data)).result();
    await run(0);
    await keepHistory(client, "q");
    await run(1);
    await wait(1_000);
    assertEquals(printed, ["q/0/0: line\\u{7} 0"]);
    assertEquals(await textsOf(client, "q/0/1"), ["line\x07 1"]);

    await client.deleteTopic("q.history.logs");
    for (const data of [2, 3]) await run(data).then(() => wait(5_000));
    await worker.stop();
    assertEquals(printed.length, 2);
    assertStringIncludes(printed[1], "Cannot store log lines in topic q.history.logs");
    assertEquals(await textsOf(client, "q/0/1"), []);
  }));

Deno.test("a client that is closed still sends its lines, and a recreated queue has its own", () =>
  scenario(async ({ client, world: { cluster }, wait }) => {
    const options = { history: { topic: "q.history" } };
    for (const name of ["first", "second"]) {
      const own = new ClientProcess(cluster.deployment, name, cluster.random.fork()).client;
      await client.queue("q", options).add(name);
      await new Promise<void>((resolve) =>
        own.queue("q", options).process((job) => {
          job.log(job.data);
          job.log("x".repeat(1_000).concat("\n").repeat(100), "last");
          own.close();
          resolve();
          return new Promise(() => {});
        })
      );
      await wait(35_000);
      const texts = await textsOf(client);
      assertEquals([texts[0], texts.at(-1)], [name, " last"]);
      assertEquals(texts.filter((text) => text === " last").length, 1);
      await client.deleteTopic("q", { acceptLoss: true });
      await client.jobs("q").delete();
    }
  }));

Deno.test("during an outage, a client keeps a bounded number of lines, and says what it has dropped", () =>
  scenario(async ({ client }) => {
    const outage = Promise.withResolvers();
    let sentBytes = 0;
    let lastBatch = new Uint8Array();
    const warnings: string[] = [];
    const writer = new LogWriter({
      clock: client.clock,
      newRequestId: client.newRequestId,
      topic: () => outage.promise,
      partitionRequest(_topic, _partition, _method, { batch }) {
        sentBytes += (lastBatch = batch).length;
      },
    }, (line) => warnings.push(line));
    const line = { atMs: 1, attempt: 1, text: "x".repeat(2_000) };
    const outputs = Array.from({ length: 500 }, (_, at) => writer.open("t", `job ${at}`));
    for (const output of outputs) for (let at = 0; at < 20; at += 1) output.add(line);
    outage.resolve({ partitions: [{}] });
    await writer.flush();
    assert(sentBytes > MAX_UNSENT_BYTES / 2 && sentBytes < MAX_UNSENT_BYTES, `${sentBytes}`);
    outputs.at(-1)!.end();
    await writer.flush();
    assertStringIncludes(new TextDecoder().decode(lastBatch), "[20 lines could not be stored.]");
    assertEquals(warnings.length, 1);
  }));

Deno.test("a command's standard error is logged without its progress, and once for a batch", () =>
  scenario(async ({ client }) => {
    await client.queue("q", { history: true }).addMany([{ data: 1 }, { data: 2 }]);
    const start = ({ onErrorLine }) => {
      for (const line of ["one", "trilog-progress: 50", "two"]) onErrorLine(line);
      return { exited: Promise.resolve({ status: 0, signal: null }) };
    };
    const worker = client.work("q", { group: "q" });
    await runJobs(await worker.nextBatch(2), { launcher: { start }, command: ["c"], lines: true });
    await worker.stop();
    assertEquals([await textsOf(client), await textsOf(client, "q/0/1")], [
      ["one", "two"],
      ["[This attempt ran in a batch, whose lines are in the log of q/0/0.]"],
    ]);
  }));

Deno.test("an HTTP worker stores lines once, also after the outcome of its job", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const { client } = world.cluster.program;
    const log = (fields: object) => world.ask(`POST ${WORK}/log`, fields);
    await world.ok("PUT /groups/senders", { topics: ["mail"], keep_results_seconds: 600 });
    assertEquals((await log({ address: "mail/0/0", attempt: 1, lines: ["a"] })).stored, false);
    await keepHistory(client, "senders");
    await world.ok(SEND, { text: "a" });
    const taken = await world.ok(`POST ${WORK}/take`, { wait_seconds: 3 });
    const [{ job, address, attempt }] = taken.jobs;
    await world.ok(`POST ${WORK}/done`, { job });
    const lines = ["a\nb\ud800", { text: "early", time_ms: 5 }, "c".repeat(5_000)];
    for (const _ of [1, 2]) await log({ jobs: [{ address, attempt, lines }], request_id: "r" });
    const texts = (await linesOf(client, address, "senders")).map(({ text }) => text);
    assertEquals([taken.keeps_logs, texts.slice(0, 3)], [true, ["early", "a", "b\ufffd"]]);
    assertEquals([texts.length, utf8Length(texts[3])], [4, 2_048]);
    for (const wrong of [{ address: "other/0/0", attempt, lines }, { address, lines }]) {
      assertEquals((await log(wrong)).http, 400);
    }
  }));

Deno.test("a request with many tiny lines lets the event loop turn, and keeps both ends of each log", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const { client } = world.cluster.program;
    await world.ok("PUT /groups/senders", { topics: ["mail"], keep_results_seconds: 600 });
    await keepHistory(client, "senders");
    const linesByTime = new Map<number, number>();
    const { add } = LogLimit.prototype;
    using _ = { [Symbol.dispose]: () => LogLimit.prototype.add = add };
    LogLimit.prototype.add = function (line) {
      linesByTime.set(world.cluster.nowMs, (linesByTime.get(world.cluster.nowMs) ?? 0) + 1);
      add.call(this, line);
    };
    const texts = [".\n".repeat(60_000), ...Array(15).fill("\n".repeat(3_000))];
    const jobs = texts.map((text, at) => ({
      address: `mail/0/${at}`,
      attempt: 1,
      lines: ["first", text, "last"],
    }));
    await world.ok(`POST ${WORK}/log`, { jobs });
    assert(Math.max(...linesByTime.values()) < 25_000);
    for (const [offset, count] of [[0, 3_855], [15, 3_002]]) {
      const lines = await linesOf(client, `mail/0/${offset}`, "senders");
      assertEquals([lines[0].text, lines.at(-1).text, lines.length], ["first", "last", count]);
    }
  }));

Deno.test("the history of a job that has just failed or begun a wait has its last lines", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, steps: true, backoffMs: 60_000 });
    const worker = queue.process(async (job) => {
      job.log(job.data);
      if (job.data === "delayed") throw new Error("refused");
      await job.waitFor("approved");
    }, { onError() {} });
    for (const state of ["delayed", "suspended"]) {
      const job = await queue.add(state);
      while ((await job.status()).state !== state) await wait(10);
      assertEquals((await job.history()).lines.map(({ text }) => text), [state]);
    }
    await worker.stop();
  }));

Deno.test("closing a client aborts the job of a busy worker long before its next renewal", () =>
  scenario(async ({ client, wait }) => {
    const [queue, started] = [client.queue("q"), Promise.withResolvers()];
    queue.process(({ signal }) => new Promise(() => started.resolve(signal)), { prefetch: 0 });
    await queue.add(1);
    const signal = await started.promise;
    await wait(1_000);
    client.close();
    await wait(200);
    assertStringIncludes(signal.reason.message, "its client was closed");
  }));

Deno.test("a restored job keeps its lines, and gets none of an earlier job at its address", async () => {
  const fail = async (world: World, text: string) => {
    const queue = world.client.queue("q", { history: true, retries: 0 });
    const worker = queue.process((job) => {
      job.log(text);
      job.log("q q/0/0 is only mentioned by", job.address);
      throw new Error("failed");
    }, { onError() {} });
    await world.settle(worker.ready);
    await world.settle(sleep(world.client.clock, 2_000));
    await world.settle(worker.stop());
  };
  const source = await World.start(1, { managers: 1, brokers: 1 });
  for (const text of ["deleted", "before"]) {
    if (text === "before") {
      await source.settle(source.client.deleteTopic("q", { acceptLoss: true }));
      await source.settle(source.client.jobs("q").delete());
    }
    const queue = source.client.queue("q", { history: true, retries: 0 });
    await source.settle(queue.addMany([{ data: 1 }, { data: 2 }]));
    await fail(source, text);
  }
  const file = await source.backUp();
  const world = await World.start(2, { managers: 1, brokers: 1 });
  // The clock of a simulated server may be five seconds behind.
  await world.settle(
    sleep(world.client.clock, source.client.clock.wallMs() - world.client.clock.wallMs() + 6_000),
  );
  await world.settle(world.startRestore(file).done);
  await world.settle(world.client.queue("q").retry("q/0/0"));
  await fail(world, "after");
  const { lines } = await world.settle(world.client.queue("q").job("q/0/0").history());
  const mention = "q q/0/0 is only mentioned by q/0/0";
  assertEquals(lines.map(({ text }) => text), ["before", mention, "after", mention]);
});
