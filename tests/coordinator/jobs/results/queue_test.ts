/** These tests check the queue object: its creation, its validators, and what its worker reports. */

import { AsyncLocalStorage } from "node:async_hooks";
import { assert, assertEquals, assertMatch, assertNotEquals, assertThrows } from "@std/assert";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { PermanentError, TrilogError } from "../../../../lib/client/mod.ts";
import { beforeRequests } from "../../../support/backup_world.ts";
import { SecuredCluster } from "../../../protocol/access/secured_cluster.ts";
import { failure, scenario, schema, smallScenario } from "./scenario.ts";

const HOUR_MS = 3_600_000;

Deno.test("a queue is created on first use, and only a worker or configure changes its settings", () =>
  scenario(async ({ client }) => {
    const settings = async () => {
      const { retries, keepResultsMs } = (await client.jobs("mail").describe()).settings;
      return [retries, keepResultsMs];
    };
    const job = await client.queue("mail", { retries: 3 }).add("hello", { headers: { to: "a" } });
    assertEquals(JSON.stringify(job), '{"address":"mail/0/0","duplicate":false}');
    assertEquals((await client.listTopics()).map(({ name, untilDone }) => [name, untilDone]), [
      ["mail", true],
      ["mail.history", false],
      ["mail.history.logs", false],
    ]);
    await client.queue("mail", { retries: 9, keepResultsMs: 5 }).add("older deployment");
    assertEquals(await settings(), [3, HOUR_MS]);
    const queue = client.queue("mail", { retries: 4 });
    await queue.configure({ keepResultsMs: 2 * HOUR_MS });
    const worker = queue.process(({ data, headers }) => [data, headers.to]);
    await worker.ready;
    assertEquals(await settings(), [4, 2 * HOUR_MS]);
    assertEquals(await job.result(), ["hello", "a"]);
    await failure(queue.delete(), "group_not_empty");
    await worker.stop();
    assertEquals([await queue.delete(), await client.listTopics()], [true, []]);
    assertEquals((await queue.add(1)).address, "mail/0/0");
    await failure(job.result(), "no_such_job");
    assertThrows(() => client.queue("mail", { retry: 1 }), Error, "it is unknown");
  }));

Deno.test("validators refuse input in add, make invalid jobs dead, and convert values", () =>
  scenario(async ({ client, printed }) => {
    const input = schema((value) => typeof value?.n === "number" ? value.n : undefined);
    const output = schema((value) => value > 0 ? `#${value}` : undefined);
    const queue = client.queue("double", { input, output, invalidInputGraceMs: 0 });
    await failure(queue.add({ n: "1" }), "invalid_argument", "n: is wrong");
    await failure(queue.addMany([{ data: { n: 1 } }, { data: {} }]), "invalid_argument", "index 1");
    await failure(queue.schedules.set("s", { cron: "@daily", data: {} }), "invalid_argument");
    const worker = queue.process(({ data }) => 2 * data);
    const [good, badOutput] = await queue.addMany([{ data: { n: 2 } }, { data: { n: -1 } }]);
    assertEquals([good.address, await good.result()], ["double/0/0", "#4"]);
    await failure(badOutput.result(), "job_failed", "Cannot store the result of the job: n:");
    const { address } = await client.enqueue("double", { n: null });
    const { attempts } = await failure(queue.job(address).result(), "job_failed", "input");
    assertEquals(attempts, 1);
    await queue.schedules.set("s", { cron: "@daily", data: { n: 5 } });
    assertEquals(await queue.job((await queue.schedules.runNow("s")).address).result(), "#10");
    await worker.stop();
    assertEquals(printed.length, 2);
    assertMatch(
      printed[1],
      /^trilog: Job double\/0\/2 failed in attempt 1 and will not be retried/,
    );
  }));

Deno.test("calls in the form of BullMQ are refused with advice, and store nothing", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("mail");
    const named = queue.add("welcome", { id: "ann" }, { delay: 5 });
    await failure(named, "invalid_argument", "Call queue.add(input, options)");
    await failure(queue.add("welcome", { to: "ann" }), "invalid_argument", "a job has no name");
    const job = await queue.add({ id: "ann" }, { id: "ann" });
    assertEquals([job.address, job.duplicate], ["mail/0/0", false]);
    assertThrows(() => queue.job("ann"), TrilogError, "use { id }");
    await failure(queue.cancel("ann"), "invalid_argument", "use { id }");
    await failure(job.result(100), "invalid_argument", "The options are timeoutMs, signal");
  }));

Deno.test("list and get return each input as it was added, also beside a job that is not JSON", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("mail", { input: schema((value) => value?.to) });
    await queue.add({ to: "ann" }, { id: "ann" });
    for (const value of ["not JSON", "", "null", '{"from":1}']) await client.enqueue("mail", value);
    await queue.job("mail/0/4").status();
    const inputs = (await queue.list()).jobs.map(({ data }) => data);
    assertEquals(inputs, [{ to: "ann" }, undefined, undefined, null, { from: 1 }]);
    assertEquals((await queue.list({ limit: 1 })).next, "mail/0/0");
    assertEquals((await queue.get({ id: "ann" })).data, { to: "ann" });
    assertEquals(await queue.get({ id: "bob" }), null);
  }));

Deno.test("a wait that times out between retries names the last error", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("mail", { backoffMs: HOUR_MS });
    const worker = queue.process(() => Promise.reject(new Error("connection timeout")));
    const waiting = (await queue.add("hello")).result({ timeoutMs: 5_000 });
    await failure(waiting, "deadline_exceeded", "Its last error was: connection timeout");
    await worker.stop();
  }));

Deno.test("addMany returns a handle for each job in order, and recognises repeated ids", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("many", { partitions: 2 });
    const given = Array.from(
      { length: 1_100 },
      (_, n) => ({ data: n, ...n % 100 ? {} : { id: `${n}` } }),
    );
    const jobs = await queue.addMany(given);
    const worker = queue.process(({ data }) => data, { concurrency: 50 });
    for (const at of [0, 1, 100, 999, 1_000, 1_099]) assertEquals(await jobs[at].result(), at);
    const [again] = await queue.addMany([{ data: -1, id: "100" }]);
    assertEquals([again.duplicate, await again.result()], [true, 100]);
    assertEquals(await queue.addMany([]), []);
    await worker.stop();
  }));

Deno.test("a worker reports each failed attempt, and the one that made its job dead", () =>
  scenario(async ({ client, printed }) => {
    await client.createTopic("mail");
    await client.jobs("g").configure({
      topics: ["mail"],
      retries: 1,
      timeoutMs: 500,
      backoffMs: 1,
    });
    const [events, keys] = [[], new Map()];
    const { promise: allDead, resolve } = Promise.withResolvers();
    const worker = client.process("mail", {
      group: "g",
      onError: (error, job) =>
        void events.push(`${job.text()} ${job.isLastAttempt} ${error.message}`),
      onDead: (error, job) => {
        events.push(`${job.text()} dead ${error.message}`);
        if (events.filter((event) => event.includes(" dead ")).length === 3) resolve();
        if (job.text() === "fatal") throw new Error("no pager");
      },
    }, (job) => {
      assertEquals(keys.get(job.address) ?? job.idempotencyKey, job.idempotencyKey);
      keys.set(job.address, job.idempotencyKey);
      if (job.text() === "slow") return new Promise(() => {});
      throw job.text() === "fatal" ? new PermanentError("no") : "text";
    });
    await worker.ready;
    for (const value of ["fatal", "flaky", "slow"]) await client.enqueue("mail", value);
    await allDead;
    await worker.stop({ graceMs: 0 });
    const timeout = "Cannot finish the job: it ran longer than its timeout of 500ms";
    assertEquals(events.sort(), [
      ...[
        "fatal dead no",
        "fatal false no",
        "flaky dead text",
        "flaky false text",
        "flaky true text",
      ],
      ...[`slow dead ${timeout}`, `slow false ${timeout}`, `slow true ${timeout}`],
    ]);
    assertEquals(new Set(keys.values()).size, 3);
    assertEquals(printed, ["trilog: Cannot run onDead for job mail/0/0: no pager"]);
  }));

Deno.test("an idempotency key differs after the topic is created again", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("pay");
    const run = async () => {
      const worker = queue.process(({ address, idempotencyKey }) => [address, idempotencyKey]);
      const result = await (await queue.add("same")).result();
      await worker.stop();
      await queue.delete();
      return result;
    };
    const [first, second] = [await run(), await run()];
    assertEquals(first[0], second[0]);
    assertNotEquals(first[1], second[1]);
  }));

Deno.test("ready rejects if a worker fails or stops first", () =>
  scenario(async ({ client }) => {
    await failure(client.process("missing", { group: "g" }, () => {}).ready, "no_such_topic");
    const worker = client.queue("mail").process(() => {});
    await worker.stop();
    await failure(worker.ready, "cancelled");
  }));

Deno.test("a result that is too large makes its job dead, unless results are not kept", () =>
  scenario(async ({ client }) => {
    const values = {
      largest: "x".repeat(65_534),
      large: "é".repeat(32_768),
      big: 10n ** 400n,
      none: undefined,
    };
    for (const keepResultsMs of [HOUR_MS, 0]) {
      const queue = client.queue(`q${keepResultsMs}`, { keepResultsMs });
      const worker = queue.process(({ data }) => values[data], { onError() {} });
      const [largest, large, big, none] = await queue.addMany(
        Object.keys(values).map((data) => ({ data })),
      );
      if (keepResultsMs === 0) {
        await failure(none.result(), "results_not_kept", "keepResultsMs");
        assertEquals((await Array.fromAsync(big.watch())).at(-1).state, "done");
      } else {
        assertEquals([await largest.result(), await none.result()], [values.largest, undefined]);
        await failure(large.result(), "job_failed", "larger than the limit of 65536 bytes");
        await failure(big.result(), "invalid_argument", "the job is done, but");
      }
      await worker.stop();
    }
  }));

Deno.test("a queue neither takes over nor deletes a group that reads another topic", () =>
  scenario(async ({ client }) => {
    await client.createTopic("orders");
    await client.jobs("mail").configure({ topics: ["orders"] });
    const queue = client.queue("mail", { retries: 1 });
    for (
      const use of [() => queue.add(1), () => queue.process(() => {}).ready, () => queue.delete()]
    ) {
      await failure(use(), "invalid_argument", "reads topic orders");
    }
    const { topics, settings } = await client.jobs("mail").describe();
    assertEquals([topics, settings.retries, settings.keepResultsMs], [["orders"], 12, 0]);
  }));

Deno.test("an unknown outcome of a queue's creation neither ends a worker nor puts a job in doubt", () =>
  scenario(async ({ client }) => {
    let failures = 2;
    beforeRequests({ client }, (method) => {
      if (method.includes("configure") && failures-- > 0) {
        throw new TrilogError("outcome_unknown", "");
      }
    });
    await failure(client.queue("q").add(1), "unavailable");
    const worker = client.queue("q").process(() => {});
    await worker.ready;
    await worker.stop();
  }));

Deno.test("a handler sees only the application's headers, and a cancelled job is not called retried", () =>
  scenario(async ({ client, printed, wait }) => {
    const queue = client.queue("q", { leaseMs: 1_000 });
    const started = Promise.withResolvers();
    const worker = queue.process(({ headers, signal }) => {
      started.resolve(headers);
      return new Promise((_, reject) => signal.addEventListener("abort", () => reject("aborted")));
    });
    const options = { id: "a", priority: "high", delayMs: 1, expiresInMs: 60_000 };
    await queue.add(1, { ...options, headers: { trace: "t" } });
    assertEquals(await started.promise, { trace: "t" });
    await queue.cancel({ id: "a" });
    while (printed.length === 0) await wait(100);
    assertEquals(printed, ['trilog: Job q/0/0 (id "a") was interrupted in attempt 1: aborted']);
    await worker.stop();
  }));

Deno.test("a web server that may not create the group follows its job before a worker has started", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await cluster.addUser("web", "produce orders", "inspect orders");
    const job = await web.client.queue("orders").add(1);
    assertEquals((await job.status()).state, "unscanned");
    const result = job.result();
    const { client } = await cluster.addUser("worker", "consume orders");
    const worker = client.queue("orders", { history: false }).process(() => "ok");
    assertEquals(await result, "ok");
    await worker.stop();
  }));

Deno.test("a user that may not create a queue's topic learns who can, and how", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = await cluster.addUser("web", "produce mail");
    const advice = "needs the admin permission. Run trilog topic create mail --until-done";
    await failure(client.queue("mail").add(1), "no_such_topic", advice);
    const otherTopic = cluster.root.client.queue("orders").configure({ deadLetters: "missing" });
    await failure(otherTopic, "no_such_topic", "missing");
  }));

Deno.test("a worker that waits for its topic goes on waiting until it has its grants too", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = await cluster.addUser("worker", "consume mail");
    const original = console.error;
    console.error = () => {};
    try {
      const worker = client.queue("mail").process(() => "done");
      await sleep(cluster.program.clock, 3_000);
      await cluster.root.client.createTopic("mail", { untilDone: true });
      await sleep(cluster.program.clock, 3_000);
      assertEquals(await (await cluster.root.client.queue("mail").add(1)).result(), "done");
      await worker.stop();
    } finally {
      console.error = original;
    }
  }));

Deno.test("a waiting worker prints the command for each topic that it may not create", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = await cluster.addUser("worker", "consume mail", "produce mail.*");
    const [lines, original] = [[], console.error];
    console.error = (line) => lines.push(line);
    try {
      const history = { keepMs: 36 * HOUR_MS };
      const worker = client.queue("mail", { deadLetters: "mail.dead", history }).process(() => {});
      for (const topic of ["mail", "mail.dead", "mail.history", "mail.history.logs"]) {
        await sleep(cluster.program.clock, 3_000);
        await cluster.root.client.createTopic(topic);
      }
      await worker.ready;
      await worker.stop();
    } finally {
      console.error = original;
    }
    const retention = "--retention-time 36h --retention-bytes 1GiB";
    const logs = `trilog topic create mail.history.logs ${retention}`;
    const waits = lines.filter((line) => line.includes("is waiting for a topic"));
    assertEquals(waits.map((line) => line.split(". If it")[0].split(/\. Run |: /).at(-1)), [
      "trilog topic create mail --until-done",
      "user worker lacks the admin permission for mail.dead",
      `trilog topic create mail.history ${retention} && ${logs}`,
      logs,
    ]);
    assertEquals(lines.filter((line) => line.includes("all that this worker needs")).length, 1);
  }));

Deno.test("a refused worker lists every topic and permission that it needs, and they suffice", () =>
  SecuredCluster.run(async (cluster) => {
    const options = { version: 1, deadLetters: "failed", outcomes: "ended", partitions: 2 };
    const start = ({ client }) => client.workflow("shop", options).process(() => "ok");
    const topics = ["shop", "failed", "ended", "shop.history", "shop.history.logs"];
    for (const topic of topics) await cluster.root.client.createTopic(topic);
    const refused = start(await cluster.addUser("first", "consume shop"));
    const { message } = await failure(refused.finished, "not_authorized", "first lacks the");
    const commands = /`(.*)`/.exec(message)[1].split("; ");
    const retention = "--retention-time 7d --retention-bytes 1GiB";
    assertEquals(commands.slice(0, topics.length), [
      "trilog topic create --until-done --partitions 2 shop",
      "trilog topic create failed",
      "trilog topic create ended",
      `trilog topic create ${retention} shop.history`,
      `trilog topic create ${retention} shop.history.logs`,
    ]);
    assert(message.endsWith("(see docs/jobs/steps.md#permissions)"), message);
    const grants = commands.slice(topics.length).map((line) => line.split("grant USER ")[1]);
    const worker = start(await cluster.addUser("second", ...grants));
    const job = await cluster.root.client.workflow("shop", options).add(1);
    assertEquals(await job.result(), "ok");
    await worker.stop();
  }));

Deno.test("a worker that stops during an outage names the jobs whose outcomes it has not reported", () =>
  scenario(async ({ world, client, printed, wait }) => {
    const [reported, outage] = [[], Promise.withResolvers()];
    let started = 0;
    const handler = () => (started += 1) && outage.promise;
    const onError = (error, job) => reported.push([error.code, job.address]);
    const names = ["heard", "queue", "group", "loop"];
    for (const name of names) await client.queue(name).add(1);
    const workers = [
      client.queue("heard").process(handler, { onError }),
      client.queue("queue").process(handler),
      client.process("group", { group: "group" }, handler),
    ];
    const looping = client.work("loop", { group: "loop" });
    const loop = (async () => {
      for await (const _ of looping) await handler();
    })();
    while (started < names.length) await wait(100);
    for (const broker of world.cluster.deployment.brokers) broker.stop("kill");
    outage.resolve();
    await wait(100);
    await Promise.all([...workers.map((worker) => worker.stop()), looping.stop(), loop]);
    assertEquals(reported, [["outcome_unknown", "heard/0/0"]]);
    const named = printed.map((line) =>
      /^trilog: Cannot report the outcome of job (\w+)/.exec(line)[1]
    );
    assertEquals(named.sort(), ["group", "loop", "queue"]);
  }));

Deno.test("the asynchronous context that a handler enters does not reach the next job", () =>
  smallScenario(async ({ client }) => {
    const user = new AsyncLocalStorage();
    const reports = client.queue("reports");
    const worker = user.run("system", () =>
      reports.process((job) => {
        if (job.data !== null) user.enterWith(job.data);
        return user.getStore();
      }));
    assertEquals(await (await reports.add("ann")).result(), "ann");
    assertEquals(await (await reports.add(null)).result(), "system");
    await worker.stop();
  }));
