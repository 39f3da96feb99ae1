/** These tests list, retry and cancel the jobs that have a key. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { PermanentError, TrilogError } from "../../../lib/client/mod.ts";
import { listJobsByKey } from "../../../lib/coordinator/jobs/search/key_search.ts";
import { World } from "../../support/backup_world.ts";
import { RestWorld, SEND } from "../../gateways/http/rest_world.ts";

Deno.test("the pages of a key equal a filtered list, in all partitions and for any producer", async () => {
  const world = await World.start(1);
  await world.createTopic("mail", { partitions: 3 });
  const jobs = world.client.jobs("senders");
  await world.settle(jobs.configure({ topics: ["mail"] }));
  const keys = [utf8("a"), utf8("ab"), utf8(""), new Uint8Array([255]), null];
  const producer = world.client.producer();
  const { random } = world.cluster;
  await world.settle(
    Promise.all(
      Array.from(
        { length: 200 },
        (_, at) =>
          producer.send("mail", { key: random.pick(keys), value: `${at}`, partition: at % 3 }),
      ),
    ),
  );
  const all = (await world.settle(jobs.list({ limit: 1_000 }))).jobs;
  for (const key of keys.filter((key) => key !== null)) {
    const expected = all.filter((job) => job.key?.join() === key.join()).map((job) => job.address);
    const listed = [];
    let after: string | null | undefined = undefined;
    while (after !== null) {
      const page = await world.settle(jobs.list({ key, after, limit: 7 }));
      assert(page.jobs.length === 7 || (page.next === null && page.jobs.length > 0));
      listed.push(...page.jobs.map(({ address }) => address));
      after = page.next;
    }
    assertEquals(listed, expected);
    assertEquals(await world.settle(jobs.cancel({ key })), expected.length);
  }
  const left = (await world.settle(jobs.list({ limit: 1_000 }))).jobs;
  assertEquals(left, all.filter(({ key }) => key === null));
});

Deno.test("a cancellation by key includes a backlog that the group has not scanned yet", async () => {
  const world = await World.start(1);
  await world.createTopic("mail");
  const producer = world.client.producer();
  await world.settle(
    Promise.all(
      Array.from(
        { length: 15_000 },
        (_, at) => producer.send("mail", { key: at % 3 === 0 ? "a" : "b", value: "" }),
      ),
    ),
  );
  const jobs = world.client.jobs("senders");
  await world.settle(jobs.configure({ topics: ["mail"] }));
  const warnings: string[] = [];
  const onWarning = (warning: string) => warnings.push(warning);
  assertEquals([await world.settle(jobs.cancel({ key: "a" }, { onWarning })), warnings], [
    5_000,
    [],
  ]);
  assertEquals((await world.settle(jobs.counts())).ready, 10_000);
});

Deno.test("a key combines with a state, an error and the freeing of ids", async () => {
  const world = await World.start(1);
  const mail = world.client.queue<string>("mail", { ordered: true });
  for (const data of ["a timeout", "a refused", "b timeout", "a runs", "a waits"]) {
    await world.settle(mail.add(data, { key: data[0], id: data }));
  }
  const { promise: held, resolve: release } = Promise.withResolvers<void>();
  const worker = mail.process(async ({ data }) => {
    if (data !== "a runs") throw new PermanentError(data);
    await held;
  }, { concurrency: 2, onError: () => {} });
  await world.cluster.run(2_000);
  await world.settle(mail.pause());
  const listed = async (filter: object) =>
    (await world.settle(mail.list(filter))).jobs.map(({ data, state }) => `${data} ${state}`);
  assertEquals(await listed({ key: "a", error: "timeout" }), ["a timeout dead"]);
  assertEquals(await world.settle(mail.retry({ key: "a" })), 2);
  assertEquals(await listed({ state: "dead" }), ["b timeout dead"]);
  const warnings: string[] = [];
  const options = { force: true, onWarning: (warning: string) => warnings.push(warning) };
  assertEquals(await world.settle(mail.cancel({ key: "a" }, options)), 3);
  assertEquals(warnings, [
    "1 running job with this key was not cancelled, because the queue is ordered. Wait until " +
    "the attempt has ended, and cancel again if the job is to be retried",
  ]);
  world.client.warn = options.onWarning;
  assertEquals(await world.settle(mail.cancel({ key: "a" }, { force: true })), 0);
  assertEquals(warnings, [warnings[0], warnings[0]]);
  assertEquals(
    (await world.settle(mail.add("again", { key: "a", id: "a waits" }))).duplicate,
    false,
  );
  const unnamed = mail.cancel({ key: undefined, state: "dead" } as object);
  await assertRejects(() => world.settle(unnamed), TrilogError, "the key is undefined");
  release();
  await world.settle(worker.stop());
});

Deno.test("a search counts the jobs whose keys it cannot read", async () => {
  const job = { state: "waiting", dueAtMs: 0, attempts: 0, priority: "normal" };
  const table = {
    next: 5,
    at: (from: number) => ({ ...job, from, to: from + 1 }),
    list: (from: number, to: number) => [{ ...job, from, to }],
    listIn: (_: unknown, from: number) => from < 5 ? [{ ...job, from, to: 5 }] : [],
  };
  const sharePartition = { topic: "mail", partition: 0, raftGroupId: "id", number: 1, table };
  const group = { sharePartitions: new Map([["id", sharePartition]]) };
  const records = [{ offset: 3, key: utf8("b") }, { offset: 4, key: utf8("a") }];
  const page = await listJobsByKey(
    {
      clock: { monotonicMs: () => 0 },
      messages: { offset: () => 12, readRanges: () => ({ records, readTo: 5 }) },
      current: () => ({ group, nowMs: 1, failures: { of: () => [] } }),
      awaitScan: () => {},
    } as never,
    { key: utf8("a"), state: null, topic: null, error: null, cursor: null, limit: 9 } as never,
  );
  const offsets = page.jobs.map(({ offset }) => offset);
  assertEquals([offsets, page.unreadable, page.unscanned, page.next], [[4], 3, 7, null]);
});

Deno.test("the HTTP API lists keys, and lists and cancels by key", () =>
  RestWorld.run({}, async (world) => {
    await world.ok("PUT /groups/senders", { topics: ["mail"] });
    const messages = ["a", "ü", "a"].map((key, at) => ({ text: `${at}`, key, id: `${at}` }));
    await world.ok(SEND, { messages });
    const listed = async (query: string) =>
      (await world.ok(`GET /groups/senders/jobs?${query}`)).jobs.map(({ id }: never) => id);
    assertEquals([await listed("key=%C3%BC"), await listed("key=a&id=1")], [["1"], []]);
    assertEquals(await world.ok("GET /groups/senders/keys?limit=1"), {
      keys: [{ key: "a", waiting: 2, running: 0 }],
      key_count: 2,
      complete: true,
    });
    const cancel = "POST /groups/senders/jobs/cancel";
    assertEquals(
      await world.refusal(cancel, { key: null, state: "ready" }),
      "400 invalid_argument",
    );
    assertEquals([await world.ok(cancel, { key: "a" }), await listed("")], [{
      count: 2,
      freed_ids: 2,
    }, ["1"]]);
  }));

Deno.test("a cancellation includes the jobs of a recreated topic and of an added partition", async () => {
  const changes = {
    async recreated(world: World, pauseMs: number) {
      await world.settle(world.client.deleteTopic("mail", { acceptLoss: true }));
      await world.cluster.run(pauseMs);
      await world.createTopic("mail", { partitions: 2 });
    },
    added: (world: World) =>
      world.settle(world.client.alterTopic("mail", { partitions: 2, acceptLoss: true })),
  };
  const cases = [["recreated", 0], ["recreated", 20_000], ["added", 0]] as const;
  const calls = [[{ key: "a" }, {}], [{ state: "ready" }, {}], [{ state: "ready" }, {
    freeId: true,
  }]] as const;
  const world = await World.start(1);
  for (const [change, pauseMs] of cases) {
    for (const [at, [filter, options]] of calls.entries()) {
      await world.createTopic("mail", { partitions: 1 });
      const jobs = world.client.jobs(`${change}-${pauseMs}-${at}`);
      await world.settle(jobs.configure({ topics: ["mail"] }));
      await changes[change](world, pauseMs);
      await world.settle(
        world.client.producer().send("mail", { key: "a", value: "", partition: 1 }),
      );
      assertEquals(await world.settle(jobs.cancel(filter, options)), 1, `${change}, call ${at}`);
      await world.settle(world.client.deleteTopic("mail", { acceptLoss: true }));
    }
  }
});
