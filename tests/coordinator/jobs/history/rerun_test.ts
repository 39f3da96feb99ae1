/** These tests check running finished jobs again, one at a time and by a filter. */

import { assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { command as jobCommand } from "../../../../cmd/job.ts";
import { rerunJobs } from "../../../../lib/client/rerun/bulk_rerun.ts";
import { parseCommand, resolveCommand } from "../../../../lib/terminal/parse.ts";
import { FakeTerminal } from "../../../terminal/fake_terminal.ts";
import { RestWorld, SEND, WORK } from "../../../gateways/http/rest_world.ts";
import { failure, smallScenario as scenario } from "../results/scenario.ts";

const reasonsOf = ({ leftOut }) =>
  leftOut.map(({ reason, count, addresses }) => [reason, count, ...addresses]).sort();

Deno.test("a rerun has the input, key and headers of its original, but not its delay or expiry", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, retries: 0 });
    const seen = [];
    const worker = queue.process((job) => {
      seen.push(job);
      if (job.data === "bad") throw new Error("refused");
      return job.data;
    }, { onError() {} });
    const options = { key: "k", headers: { h: "1" }, delayMs: 500, expiresInMs: 1e9 };
    await (await queue.add({ order: 42 }, { id: "a", ...options })).result();
    await wait(1_000);
    const rerun = await queue.rerun("q/0/0", { tag: "t" });
    assertEquals([await rerun.result(), rerun.address], [{ order: 42 }, "q/0/1"]);
    assertEquals([seen[1].id, seen[1].key, seen[1].headers], ["a~rerun-t", "k", { h: "1" }]);
    assertEquals(seen[1].job.headers.map(({ key }) => key), [
      "h",
      "trilog-only-group",
      "trilog-rerun-of",
      "trilog-id",
    ]);
    assertNotEquals(seen[1].idempotencyKey, seen[0].idempotencyKey);
    const again = await queue.rerun({ id: "a" }, { tag: "t" });
    assertEquals([again.address, again.duplicate], ["q/0/1", true]);

    await (await queue.rerun(rerun.address)).result();
    assertMatch(seen[2].id, /^a~rerun-[0-9a-f]{12}$/);
    for (const [data, id] of [["bad", undefined], ["long", "é".repeat(256)]]) {
      const job = await queue.add(data, { id });
      await job.result().catch(() => {});
      await (await queue.rerun(job.address, { tag: "t" })).result().catch(() => {});
    }
    assertEquals(seen[4].id, "q/0/3~rerun-t");
    assertMatch(seen[6].id, /^é{128}~[0-9a-f]{32}~rerun-t$/);
    await worker.stop();
  }));

Deno.test("the rerun of a message without a value has none either", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, retries: 0 });
    const worker = queue.process(() => {}, { onError() {} });
    await worker.ready;
    const producer = client.producer();
    await producer.send("q", { key: "k", value: null });
    await Promise.all([producer.stop(), wait(1_000)]);
    const { address } = await queue.rerun("q/0/0");
    assertEquals((await queue.search({ address })).jobs.map(({ value }) => value), [null]);
    await worker.stop();
  }));

Deno.test("a rerun with a key stays in the partition that its producer has chosen", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, ordered: true, partitions: 3 });
    const worker = queue.process(() => {});
    await worker.ready;
    const producer = client.producer();
    for (const partition of [0, 1, 2]) {
      await producer.send("q", { key: "k", value: "1", partition });
    }
    await Promise.all([producer.stop(), wait(2_000)]);
    assertEquals((await queue.rerun({ state: "done" })).added, 3);
    for (const partition of [0, 1, 2]) {
      assertEquals((await queue.rerun(`q/${partition}/0`)).address, `q/${partition}/2`);
    }
    await worker.stop();
  }));

Deno.test("a job or a group that cannot be run again is refused, and nothing is added", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true });
    const worker = queue.process(() => {});
    await queue.add("x".repeat(300_000));
    await queue.add("later", { delayMs: 1e9 });
    await queue.cancel((await queue.add("never", { delayMs: 1e9 })).address);
    await (await queue.add("fine")).result();
    await wait(2_000);
    const refused = (jobs, text: string, options?) =>
      failure(queue.rerun(jobs, options), "invalid_argument", text);
    await refused("q/0/0", "only a part of its input");
    await refused("q/0/1", "it is still delayed");
    await refused("q/0/3", "a tag has", { tag: "a b" });
    await refused({ idPrefix: "" }, "the filter is empty");
    await refused({ idPrefix: "", state: "done" }, "the id prefix is empty");
    await refused({ text: "", state: "done" }, "the text is empty");
    for (const name of ["address", "idPrefix", "key", "state", "text", "until"]) {
      await refused({ since: 0, [name]: undefined }, `the condition ${name} is undefined`);
    }
    await refused({ stat: "done" }, "stat");
    await failure(queue.rerun({ id: "nothing" }), "no_such_job");
    const report = await queue.rerun({ since: 0 });
    assertEquals([report.added, ...reasonsOf(report)], [
      1,
      ["cancelled_or_expired", 1, "q/0/2"],
      ["shortened_input", 1, "q/0/0"],
      ["unfinished", 1, "q/0/1"],
    ]);
    await worker.stop();
    assertEquals(await client.offset("q", 0, "latest"), 5);
    const debounced = client.queue("d", { history: true, debounce: { quietMs: 0 } });
    await failure(debounced.rerun({ state: "done" }), "invalid_argument", "debounced");
  }));

Deno.test("a bulk rerun keeps the order, resumes by its tag, and never repeats its own jobs", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, ordered: true });
    const seen: number[] = [];
    const worker = queue.process((job) => wait(3).then(() => void seen.push(job.data)));
    const numbers = Array.from({ length: 30 }, (_, at) => at);
    const jobs = await queue.addMany(numbers.map((data) => ({ data, id: `o-${data}`, key: "k" })));
    await jobs.at(-1).result();
    // Small periods make it search again for each few jobs, while its earlier reruns finish.
    const rerun = (access, tag: string) =>
      rerunJobs(access, "q", { idPrefix: "o-", state: "done" }, { tag }, 2_000);
    let appends = 0;
    const failing = Object.create(client, {
      partitionRequest: {
        value: (...request) =>
          request[2].name === "broker.append_unique" && (appends += 1) > 3
            ? Promise.reject(new Error("interrupted"))
            : client.partitionRequest(...request),
      },
    });
    await failure(rerun(failing, "t"), "internal", "Repeat the call with the tag t");
    await wait(1_000);
    const first = seen.length - 30;
    const { added, existing, leftOut } = await rerun(client, "t");
    await wait(1_000);
    assertEquals([first > 0, added, existing, leftOut], [true, 30 - first, first, []]);
    assertEquals(seen, [...numbers, ...numbers]);

    const next = await queue.rerun({ idPrefix: "o-" });
    assertEquals([next.added, next.leftOut[0].reason, next.leftOut[0].count], [30, "same_id", 30]);
    await worker.stop();
  }));

Deno.test("the HTTP API runs one job again, or all that match a filter", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const history = { topic: "past" };
    await world.ok("PUT /groups/senders", { topics: ["mail"], keep_results_seconds: 600, history });
    await world.ok(SEND, { messages: [{ text: "one", id: "a" }, { text: "two", id: "ab" }] });
    const [{ job }] = await world.take(1);
    await world.ok(`POST ${WORK}/done`, { job });
    await world.sleep(1_000);
    const route = "POST /groups/senders/rerun";
    assertEquals(await world.ok(route, { id: "a", tag: "t" }), {
      ...{
        tag: "t",
        added: 1,
        existing: 0,
        retired: 0,
        still_dead: [],
        left_out: [],
        omissions: [],
      },
      ...{ address: "mail/0/2", id: "a~senders~rerun-t" },
    });
    const { added, existing, left_out } = await world.ok(route, { id_prefix: "a", tag: "t" });
    assertEquals([added, existing, left_out[0].addresses], [0, 1, ["mail/0/1"]]);
    for (const wrong of [{}, { address: "mail/0/1" }, { id: "a", address: "mail/0/0" }]) {
      assertEquals((await world.ask(route, wrong)).http, 400);
    }
    assertEquals(await world.refusal(route, { address: "mail/0/9" }), "404 no_such_job");
    assertEquals(await world.refusal(route, { id: "a", state: "dead" }), "404 no_such_job");
    const doneWith = async (times) =>
      (await world.ok("POST /jobs/search", { state: "done", ...times })).jobs.length;
    assertEquals([await doneWith({ since: "24h" }), await doneWith({ until: "1h" })], [1, 0]);
    assertEquals([await doneWith({ ended_since: "1h" }), await doneWith({ ended_until: "1h" })], [
      1,
      0,
    ]);
    assertEquals((await world.ask("POST /jobs/search", { since: "soon" })).http, 400);
    const retried = await world.ok("POST /groups/senders/jobs/retry", { id: "a" });
    assertMatch(`${retried.count} ${retried.warnings}`, /^0 No dead, .* this id.*use rerun$/);
  }));

Deno.test("the commands run jobs again, and print their lines without control characters", () =>
  scenario(async ({ world: { cluster: { deployment, program } }, client, wait }) => {
    const environment = { TRILOG_BOOTSTRAP: deployment.peers[0].address };
    const run = async (line: string, terminal = new FakeTerminal({ environment })) => {
      const { command, words } = resolveCommand(jobCommand, line.split(" "));
      const parsed = parseCommand(command, words, (name) => terminal.environment(name));
      const { clock, random, sockets } = program;
      const runtime = { clock, random, sockets, newRequestId: program.client.newRequestId };
      await command.run({ ...parsed, flags: { ...parsed.flags, runtime }, terminal });
      return terminal.stdout + terminal.stderr;
    };
    const queue = client.queue("q", { history: true });
    const worker = queue.process((job) => job.log(job.data));
    await queue.add("later", { id: "b", delayMs: 1e9 });
    await (await queue.add("a\x1b[2J\x9b", { id: "a" })).result();
    await wait(1_000);
    assertMatch(await run("logs q --id a"), /^\S+Z {2}#1 {2}a\\u\{1b\}\[2J\\u\{9b\}\n$/);
    assertMatch(await run("logs q q/0/1 --json"), /"text":"a\\u001b\[2J\\u009b"/);
    assertEquals(await run("logs q q/0/0"), "job q/0/0 has no stored log lines\n");
    assertEquals(await run("rerun q q/0/1 --tag t"), "added job q/0/2 with the id a~rerun-t\n");
    assertEquals((await run("rerun q --since 1h --tag t")).split("\n"), [
      "added 0 jobs, and 1 job had been added before",
      "warning: Left out 1 job still waiting or running: q/0/0.",
      "",
    ]);
    const transaction = client.transaction(async (open) => {
      for (const _ of [1, 2]) await open.produce("q", { value: "1".repeat(600_000) });
      await wait(1_000);
      await assertRejects(() => run("show q q/0/3"), Error, "a backlog or an open transaction");
      throw new Error("aborted");
    });
    await assertRejects(() => transaction, Error, "aborted");
    await assertRejects(() => run("retry q q/0/1"), Error, "use trilog job rerun");
    for (const line of ["rerun q", "rerun q q/0/1 --id a"]) {
      await assertRejects(() => run(line), Error, "give either");
    }
    await failure(run("rerun q q/0/1 --state dead"), "no_such_job", "it is done, and not dead");
    await failure(run("rerun q --id a --ended-until 1h"), "no_such_job", "does not meet");
    assertMatch(await run("rerun q --key none"), /if interrupted, resume with --tag/);
    await client.queue("index", { debounce: { quietMs: 1_000 } }).counts();
    const terminal = new FakeTerminal({ environment });
    await failure(run("rerun index --key a", terminal), "invalid_argument", "it is debounced");
    assertEquals(terminal.stderr, "");
    for (const name of ["receipt", "stock"]) await client.event("paid").subscription(name).create();
    const byId = ["logs", "show", "wait", "retry", "cancel", "rerun", "signal --name go"]
      .map((words) => `${words} paid --id a`);
    for (const line of [...byId, "list paid", "search paid", "results paid"]) {
      const { message } = await failure(run(line), "no_such_group");
      assertMatch(message, /is an event.*paid\.receipt.*paid\.stock/, line);
    }
    await failure(run("list typo"), "no_such_group", "it does not exist");
    await worker.stop();
  }));

Deno.test("a job that expired or was cancelled before it ran is found by its input, and runs again", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true });
    await queue.add("Ann", { id: "expired", key: "k", expiresInMs: 100 });
    await queue.add("Bob", { id: "cancelled" });
    await queue.cancel({ id: "cancelled" });
    await wait(2_000);
    const worker = queue.process(({ data }) => data);
    await wait(6_000);
    const { jobs, omissions } = await queue.search({ key: "k", text: "ann" });
    assertEquals([jobs.map(({ state }) => state), omissions], [["expired"], []]);
    assertEquals((await queue.rerun({ since: 0 })).added, 0);
    assertEquals((await queue.rerun({ state: "expired" }, { tag: "t" })).added, 1);
    assertEquals(await queue.job({ id: "expired~rerun-t" }).result(), "Ann");
    assertEquals(await (await queue.rerun({ id: "cancelled" })).result(), "Bob");
    await worker.stop();
  }));

Deno.test("the rerun of a subscription's job reaches no other subscription", () =>
  scenario(async ({ client, wait }) => {
    const paid = client.event("paid");
    const all = [
      paid.subscription("stock", { history: true }),
      paid.subscription("receipt", { history: true, ordered: true, steps: true }),
      paid.subscription("report", { perKey: { concurrency: 1 } }),
    ];
    const [stock, receipt, report] = all;
    const seen = all.map(() => []);
    const workers = all.map((one, at) => one.process(({ id }) => void seen[at].push(id)));
    await paid.publish(42, { id: "a", key: "k" });
    await wait(2_000);
    await (await stock.rerun({ id: "a" }, { tag: "t" })).result();
    assertEquals((await receipt.rerun({ state: "done" }, { tag: "t" })).added, 1);
    await wait(1_000);
    const { added, leftOut } = await stock.rerun({ state: "done" }, { tag: "u" });
    assertEquals([added, leftOut[0].reason], [1, "same_id"]);
    await paid.publish(43, { id: "b", key: "k" });
    await wait(2_000);
    assertEquals(seen, [
      ["a", "a~paid.stock~rerun-t", "a~paid.stock~rerun-u", "b"],
      ["a", "a~paid.receipt~rerun-t", "b"],
      ["a", "b"],
    ]);
    const { completed, ready, lost, unscanned } = await report.counts();
    assertEquals([completed, ready, lost, unscanned], [2, 0, 0, 0]);
    const found = await receipt.search();
    assertEquals([found.jobs.map(({ id }) => id), found.omissions], [seen[1].toReversed(), []]);
    const [{ headers }] = (await stock.search({ idPrefix: "a~" })).jobs;
    await client.queue("copies").add(1, { headers });
    assertEquals((await client.queue("copies").counts()).ready, 1);
    await Promise.all(workers.map((worker) => worker.stop()));
  }));
