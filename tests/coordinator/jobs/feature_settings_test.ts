/** These tests set, change and remove the settings `perKey`, `debounce` and `history`. */

import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { featureOptionsOf } from "../../../lib/cli/group/feature_flags.ts";
import { settingsLines } from "../../../lib/cli/group/work_view.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { settingsRequestOf } from "../../../lib/client/jobs/job_group_options.ts";
import { TrilogError } from "../../../lib/client/mod.ts";
import {
  addUserMethod,
  configureWorkMethod,
  describeWorkMethod,
} from "../../../lib/protocol/mod.ts";
import { PASSWORD, World } from "../../support/backup_world.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";

const DAY_MS = 86_400_000;
const PER_KEY = { fair: true, concurrency: 2, rate: { limit: 10, periodMs: 1_000 } } as const;
const HISTORY = { topic: "mail.history", logTopic: "mail.history.logs", inputs: true };

async function featuresOf(world: World, group = "mail") {
  const { settings } = await world.settle(world.client.jobs(group).describe());
  const { perKey, debounce, history } = settings;
  return JSON.parse(JSON.stringify({ perKey, debounce, history }));
}

async function topicsOf(world: World) {
  return (await world.settle(world.client.listTopics()))
    .map(({ name, retentionMs, retentionBytes }) => [name, retentionMs / DAY_MS, retentionBytes]);
}

async function refusal(world: World, call: Promise<unknown>): Promise<string> {
  const { code, message } = await assertRejects(() => world.settle(call), TrilogError);
  return `${code} ${message}`;
}

async function startWorker(world: World, options: object): Promise<void> {
  const worker = world.client.queue("mail", options).process(() => {});
  await world.settle(worker.ready);
  await world.settle(worker.stop());
}

Deno.test("a release that omits a setting keeps only the history, and null removes it", async () => {
  const world = await World.start(1);
  await startWorker(world, { perKey: PER_KEY, history: true });
  const history = { ...HISTORY, keepMs: 7 * DAY_MS, keepBytes: 2 ** 30 };
  await startWorker(world, { retries: 3 });
  assertEquals(await featuresOf(world), { history });
  await startWorker(world, { perKey: PER_KEY });
  const mail = world.client.queue("mail", { perKey: null, history: false });
  await world.settle(mail.configure((await world.settle(mail.describe())).settings));
  assertEquals(await featuresOf(world), { perKey: PER_KEY, history });
  await startWorker(world, { perKey: { concurrency: 1 } });
  assertEquals((await featuresOf(world)).perKey, { fair: true, concurrency: 1, rate: null });
  await startWorker(world, { perKey: null, history: false, debounce: { quietMs: 500 } });
  assertEquals(await featuresOf(world), { debounce: { quietMs: 500, longestMs: 5_000 } });
  assertEquals((await world.settle(mail.describe())).settings.ordered, true);
});

Deno.test("the order ends with the debouncing, unless it was asked for", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const [on, off] = [{ debounce: { quietMs: 500 } }, { debounce: null }];
  const isOrderedAfter = async (one: World, ...releases: object[]) => {
    for (const options of releases) await startWorker(one, options);
    return (await one.settle(one.client.jobs("mail").describe())).settings.ordered;
  };
  assertEquals(await isOrderedAfter(world, {}, on, on, { ...on, retries: 3 }), true);
  const restored = await World.restored(await world.backUp());
  assertEquals(await isOrderedAfter(restored, off), false);
  assertEquals(await isOrderedAfter(world, { ...off, perKey: { fair: true } }), false);
  assertEquals(
    await isOrderedAfter(world, { ...on, perKey: null }, { ...on, ordered: true }, {
      ...off,
      ordered: true,
    }),
    true,
  );
  assertEquals(await isOrderedAfter(world, on, off), false);
});

Deno.test("unsupported combinations are refused with their reasons, and create no topic", async () => {
  const world = await World.start(1);
  await world.createTopic("mail");
  await world.createTopic("other");
  await world.createTopic("table", { options: { "cleanup.policy": "compact" } });
  await world.settle(world.client.createTopic("queue", { untilDone: true }));
  const before = await topicsOf(world);
  const [perKey, debounce] = [{ fair: true }, { quietMs: 1_000 }];
  const cases: [object, string, string?][] = [
    [{ perKey, ordered: true, history: true }, "an ordered group"],
    [{ perKey, debounce }, "a debounced group runs"],
    [{ perKey }, "an SQS queue", "sqs.mail"],
    [{ debounce }, "an SQS queue", "sqs.mail"],
    [{ perKey: { rate: { limit: 1, periodMs: 3_600_001 } } }, "at most 1h"],
    [{ debounce, ordered: false }, "a debounced group is ordered"],
    [{ debounce: { quietMs: 1_000, longestMs: 999 } }, "shorter than the quiet time"],
    [{ history: { topic: "mail" } }, "its own history"],
    [{ history: { logTopic: "mail" } }, "its own history"],
    [{ history: { topic: "other", logTopic: "other" } }, "separate topics"],
    [{ history: { topic: "other" }, deadLetters: "other" }, "its dead letters"],
    [{ history: { topic: "queue" } }, "is a queue of jobs"],
    [{ history: { topic: "table" } }, "is compacted"],
    [{ history: true, keepResultsMs: 599_999 }, "at least 10m"],
    [{ history: true, deadLetters: "misspelt" }, "no_such_topic"],
  ];
  for (const [options, reason, group = "mail"] of cases) {
    const call = world.client.jobs(group).configure({ topics: ["mail"], ...options });
    assertStringIncludes(await refusal(world, call), reason);
  }
  assertEquals(await topicsOf(world), before);
  for (
    const perKey of [{}, true, { concurency: 1 }, { concurrency: 0 }, { fair: false, rate: {} }]
  ) {
    assertThrows(() => world.client.queue("mail", { perKey } as object), TrilogError, "perKey");
  }
});

Deno.test("a worker's first request cannot contradict the settings of its group", async () => {
  const world = await World.start(1);
  await world.createTopic("mail");
  const cases: [object, string, object, string][] = [
    [{ perKey: { fair: true }, history: true }, "mail", { ordered: true }, "an ordered group"],
    [{ perKey: null, debounce: { quietMs: 1 } }, "mail", { ordered: false }, "is ordered"],
    [{}, "mail.history", {}, "its own history"],
  ];
  for (const [settings, topic, options, reason] of cases) {
    await world.settle(world.client.jobs("mail").configure({ topics: ["mail"], ...settings }));
    const worker = world.client.process(topic, { group: "mail", ...options }, () => {});
    assertStringIncludes(await refusal(world, worker.finished), reason);
  }
});

Deno.test("a history gets its topics and their retention, and is deleted with its queue", async () => {
  const world = await World.start(1);
  const mail = world.client.queue("mail", { history: true });
  await world.settle(mail.add("a"));
  const topicsWith = (
    days: number,
  ) => [["mail", 0, 0], [HISTORY.topic, days, 2 ** 30], [HISTORY.logTopic, days, 2 ** 30]];
  assertEquals(await topicsOf(world), topicsWith(7));
  await world.settle(world.client.queue("mail", { history: { keepMs: DAY_MS } }).add("b"));
  assertEquals(await topicsOf(world), topicsWith(7));
  await startWorker(world, { history: { keepMs: 2 * DAY_MS } });
  await startWorker(world, { history: true });
  assertEquals(await topicsOf(world), topicsWith(2));
  await world.settle(mail.delete());
  assertEquals(await topicsOf(world), []);
  await startWorker(world, { history: { topic: "shared", logTopic: null } });
  await world.settle(mail.delete());
  assertEquals(await topicsOf(world), [["shared", 7, 2 ** 30]]);
});

Deno.test("a retention that an earlier release has stored is neither reported nor applied", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  await startWorker(world, { history: { keepMs: 90 * DAY_MS } });
  const group = world.client.jobs("mail");
  const call = (method, fields) =>
    world.settle(
      callCoordinatorOf(world.client, "mail", method, { group: "mail", ...fields }, 5_000),
    );
  const refused = settingsRequestOf("mail", { history: { keepMs: 1_000 } });
  await call(configureWorkMethod, { ...refused, ifMissing: false, defaultKeepResultsMs: 0 });
  assertEquals((await call(describeWorkMethod, {})).settings.history.keepMs, null);
  assertEquals((await featuresOf(world)).history.keepMs, 90 * DAY_MS);

  await world.settle(world.client.alterTopic(HISTORY.topic, { retentionMs: 30 * DAY_MS }));
  const options = await world.settle(featureOptionsOf({ historySize: 2 ** 31 } as never, group));
  await world.settle(group.configure(options));
  await world.settle(group.configure((await world.settle(group.describe())).settings));
  assertEquals((await topicsOf(world)).slice(1), [[HISTORY.topic, 30, 2 ** 31], [
    HISTORY.logTopic,
    90,
    2 ** 31,
  ]]);
});

Deno.test("a backup restores the settings, or says that it omits them", async () => {
  const world = await World.start(1);
  await startWorker(world, { perKey: PER_KEY, history: { inputs: false, keepMs: DAY_MS } });
  await world.settle(world.client.queue("index", { debounce: { quietMs: 9 } }).add("a"));
  const restored = await World.restored(await world.backUp());
  for (const group of ["mail", "index"]) {
    assertEquals(await featuresOf(restored, group), await featuresOf(world, group));
  }
  assertEquals(await topicsOf(restored), await topicsOf(world));
});

Deno.test("a flag of trilog group set changes only its part of a setting", async () => {
  const world = await World.start(1);
  await world.createTopic("mail");
  const group = world.client.jobs("mail");
  await world.settle(group.configure({ topics: ["mail"], history: false, timeoutMs: 0 }));
  const set = async (flags: object) => {
    const options = await world.settle(featureOptionsOf(flags as never, group));
    await world.settle(group.configure({ topics: ["mail"], ...options }));
    const { settings } = await world.settle(group.describe());
    return settingsLines("mail", ["mail"], settings, []).slice(1);
  };
  assertEquals(await set({ keyRate: "unlimited" }), []);
  await set({ keyRate: "10/1s", history: "old", historyInputs: "omit" });
  assertEquals(await set({ keyConcurrency: "2", keepHistory: DAY_MS }), [
    "for each key: fair turns, concurrency 2, rate 10/1s",
    "history: topic old, log lines in old.logs, without inputs, kept for 1d, up to 1GiB",
  ]);
  await set({ noFair: true, clearHistory: true, debounce: 5_000 });
  assertEquals(await set({ debounce: 60_000 }), ["debounce: quiet time 1m, longest wait 10m"]);
  await set({ longestWait: 60_000 });
  assertEquals(await set({ debounce: 5_000 }), ["debounce: quiet time 5s, longest wait 1m"]);
});

Deno.test("the HTTP API sets, describes and removes the settings", () =>
  RestWorld.run({}, async (world) => {
    const put = async (fields: object) => {
      const { settings } = await world.ok("PUT /groups/senders", { topics: ["mail"], ...fields });
      assertEquals((await world.ok("PUT /groups/senders", settings)).settings, settings);
      return [settings.per_key, settings.debounce, settings.history];
    };
    const history = {
      topic: "senders.history",
      log_topic: null,
      inputs: true,
      keep_bytes: 2 ** 30,
    };
    const given = {
      per_key: { rate: { limit: 3 } },
      history: { log_topic: null, keep_seconds: 60 },
    };
    assertEquals(await put(given), [
      { fair: true, concurrency: null, rate: { limit: 3, period_seconds: 1 } },
      null,
      { ...history, keep_seconds: 60 },
    ]);
    assertEquals((await world.ok("GET /topics/senders.history")).retention_seconds, 60);
    assertEquals(
      await put({ per_key: null, history: null, debounce: { quiet_seconds: 0.5 } }),
      [null, { quiet_seconds: 0.5, longest_seconds: 5 }, null],
    );
  }));

Deno.test("a history needs the permission to produce, and a worker waits for its topics", async () => {
  const world = await World.start(1);
  await world.settle(world.client.createTopic("mail", { untilDone: true }));
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  const grants = {
    admin: [{ right: "admin", topics: "*" }],
    reader: [{ right: "consume", topics: "mail" }],
    worker: [{ right: "consume", topics: "mail" }, { right: "produce", topics: "mail.history*" }],
  } as const;
  for (const [user, granted] of Object.entries(grants)) {
    await world.ask(addUserMethod, { requestId: user, user, verifiers, grants: granted });
    await world.cluster.run(500);
    world.logIn("admin");
  }
  const admin = world.client;
  world.logIn("reader");
  const call = world.client.jobs("mail").configure({ topics: ["mail"], history: true });
  assertStringIncludes(await refusal(world, call), "lacks the produce permission for mail.history");
  world.logIn("worker");
  const worker = world.client.queue("mail", { history: true }).process(() => {});
  await world.cluster.run(3_000);
  assertEquals(await world.settle(admin.jobs("mail").exists()), false);
  for (const topic of [HISTORY.topic, HISTORY.logTopic]) {
    await world.settle(admin.createTopic(topic));
  }
  await world.settle(worker.ready);
  assertEquals((await featuresOf(world)).history.topic, HISTORY.topic);
  await world.settle(worker.stop());

  // A worker that only repeats the setting needs no permission for it, and loses only its lines.
  world.logIn("reader");
  const queue = world.client.queue("mail", { history: true });
  const limited = queue.process((job) => job.log("dropped"));
  await world.settle(limited.ready);
  await world.settle((await world.settle(admin.queue("mail").add(1))).result());
  await world.settle(limited.stop());
  for (const history of [{ inputs: false }, { topic: HISTORY.logTopic, logTopic: null }]) {
    const change = world.client.jobs("mail").configure({ history });
    assertStringIncludes(await refusal(world, change), "lacks the produce permission");
  }
});
