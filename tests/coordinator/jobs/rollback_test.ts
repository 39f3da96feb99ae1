/** These tests start the workers of one release of an application after those of another. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { QUEUE_SETTINGS } from "../../../lib/client/queues/base_queue.ts";
import { command as groupCommand } from "../../../cmd/group.ts";
import { parseCommand, resolveCommand } from "../../../lib/terminal/parse.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";
import { World } from "../../support/backup_world.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";

const ONE_SERVER = { managers: 1, brokers: 1 };
const RELEASES = [
  {},
  { ordered: true, retries: 0, backoffMs: 3_600_000 },
  { perKey: { concurrency: 3 }, longestBackoffMs: 2_000, leaseMs: 5_000 },
  { debounce: { quietMs: 1_000 }, timeoutMs: 5_000 },
  { rate: { limit: 1, periodMs: 1_000 }, concurrency: 2, earlyDelivery: true },
];
const WITH_DATA = {
  steps: true,
  workflow: true,
  timeoutMs: 0, // A reset would remove the default timeout of a workflow.
  history: true,
  outcomes: "outcomes",
  deadLetters: "dead",
  keepResultsMs: 900_000,
  keepDeadMs: 5_000,
};

/** Starts and stops a worker, and returns what it has logged. */
async function deploy(world: World, options: object, name = "mail"): Promise<string[]> {
  const lines = [];
  Object.defineProperty(world.client, "warn", {
    value: (line) => lines.push(line),
    configurable: true,
  });
  const worker = world.client.queue(name, options).process(() => {});
  worker.finished.catch(() => {});
  await world.settle(worker.ready);
  await world.settle(worker.stop());
  return lines;
}

async function settingsOf(world: World, name = "mail") {
  return (await world.settle(world.client.jobs(name).describe())).settings;
}

Deno.test("every setting is either reset or known to hold data", () => {
  const covered = [...RELEASES, WITH_DATA, { resetOmitted: true }].flatMap(Object.keys);
  assertEquals(new Set(covered), new Set(QUEUE_SETTINGS));
});

Deno.test("after any other release, a complete declaration has the settings of a new queue", async () => {
  const world = await World.start(1, ONE_SERVER);
  for (const [at, release] of RELEASES.entries()) {
    await deploy(world, release, `new-${at}`);
    for (const other of RELEASES) {
      await deploy(world, { ...other, resetOmitted: true });
      const lines = await deploy(world, { ...release, resetOmitted: true });
      assertEquals(await settingsOf(world), await settingsOf(world, `new-${at}`));
      assertEquals(lines.length === 0, other === release || other === RELEASES[0]);
    }
  }
});

Deno.test("a reset keeps data and a pause, and only a worker makes it", async () => {
  const world = await World.start(1, ONE_SERVER);
  await deploy(world, WITH_DATA);
  const before = await settingsOf(world);
  const mail = world.client.queue("mail", { resetOmitted: true });
  await deploy(world, { concurrency: 2 });
  await world.settle(mail.pause());
  await world.settle(mail.add(1));
  assertEquals(await deploy(world, { resetOmitted: true }), [
    "The worker of queue mail has reset an omitted setting: concurrency 2",
  ]);
  assertEquals(await settingsOf(world), { ...before, concurrency: 0 });
  await world.settle(mail.resume());
  assertEquals(await settingsOf(world), before);
  await world.settle(mail.configure({ concurrency: 0 }));
  assertEquals(await deploy(world, { resetOmitted: true }), []);
  assertEquals((await settingsOf(world)).concurrency, 0);
});

Deno.test("a worker names the settings that it omits, and resets them on request", async () => {
  const world = await World.start(1, ONE_SERVER);
  await deploy(world, { retries: 1, timeoutMs: 5_000, ordered: true });
  assertEquals(await deploy(world, { retries: 2 }), [
    "The worker of queue mail runs with settings from the cluster that its program omits: " +
    "timeout 5s, ordered. Declare them in your code, or set the option resetOmitted to restore " +
    "their defaults",
  ]);
  await deploy(world, { resetOmitted: true });
  assertEquals(await deploy(world, {}), []);
});

Deno.test("a refused worker names the command that lets it start", async () => {
  const world = await World.start(1, ONE_SERVER);
  const [perKey, debounce] = [{ fair: true }, { quietMs: 1_000 }];
  const cases = [
    [{ perKey }, { ordered: true }, "--no-fair"],
    [{ debounce }, { perKey }, "--no-debounce"],
    [{ debounce, ordered: true }, { perKey, debounce: null }, "--unordered --no-debounce"],
    [{ backoffMs: 9_000 }, { longestBackoffMs: 2_000 }, "--backoff 1s..10m"],
    [{ history: true, steps: true }, { keepResultsMs: 1_000 }, "--clear-history"],
    [{}, { perKey, ordered: true }, null],
  ];
  for (const [at, [today, yesterday, flags]] of cases.entries()) {
    await deploy(world, today, `q${at}`);
    const { message } = await assertRejects(() => deploy(world, yesterday, `q${at}`));
    assert(message.endsWith(flags ? `run trilog group set q${at} ${flags}` : "settings"), message);
  }
});

Deno.test("the HTTP API resets omitted settings, and lists them", () =>
  RestWorld.run({}, async (world) => {
    const put = (fields: object) =>
      world.ok("PUT /groups/senders", { topics: ["mail"], ...fields });
    const { settings } = await put({ ordered: true });
    await put({ debounce: { quiet_seconds: 1 } });
    const response = await put({ ordered: true, reset_omitted: true });
    assertEquals([response.settings, response.omitted_settings], [settings, ["debounce 1s"]]);
  }));

Deno.test("every way to reset a queue gives it the settings that its starting worker would", async () => {
  const world = await World.start(1, ONE_SERVER);
  const { client, cluster: { deployment, program } } = world;
  const byCommand = (queue) => {
    const environment = { TRILOG_BOOTSTRAP: deployment.peers[0].address };
    const terminal = new FakeTerminal({ environment });
    const { command, words } = resolveCommand(groupCommand, ["set", queue.name, "--reset-omitted"]);
    const parsed = parseCommand(command, words, (name) => terminal.environment(name));
    const { clock, random, sockets } = program;
    const runtime = { clock, random, sockets, newRequestId: client.newRequestId };
    return command.run({ ...parsed, flags: { ...parsed.flags, runtime }, terminal });
  };
  const byLibrary = (queue) => queue.configure({ resetOmitted: true });
  const byGroup = ({ name }) => client.jobs(name).configure({ resetOmitted: true });
  const byPlainQueue = ({ name }) => byLibrary(client.queue(name));
  const byWorkflow = ({ name }) => byLibrary(client.workflow(name));
  for (const workflow of [true, false]) {
    for (const reset of [byCommand, byLibrary, byGroup, byPlainQueue, byWorkflow]) {
      const queue = client.queue(`${reset.name}-${workflow}`, { workflow });
      await deploy(world, { workflow }, queue.name);
      const { settings } = await world.settle(queue.describe());
      await world.settle(queue.configure({ timeoutMs: 5_000, retries: 1 }));
      await world.settle(reset(queue));
      assertEquals((await world.settle(queue.describe())).settings, settings, queue.name);
    }
  }
});

Deno.test("a reset that switches the steps of a workflow off leaves a plain queue", async () => {
  const world = await World.start(1, ONE_SERVER);
  const queue = world.client.workflow("orders");
  await deploy(world, { workflow: true }, queue.name);
  await world.settle(queue.configure({ resetOmitted: true, steps: false }));
  const { workflow, steps, timeoutMs } = (await world.settle(queue.describe())).settings;
  assertEquals([Boolean(workflow), steps, timeoutMs], [false, false, 0]);
});

Deno.test("an operator's reset gives no timeout to a workflow that has none", async () => {
  const world = await World.start(1, ONE_SERVER);
  const queue = world.client.workflow("orders", { timeoutMs: 0, retries: 9 });
  await world.settle(queue.add(1));
  await world.settle(queue.configure({ resetOmitted: true }));
  const { workflow, retries, timeoutMs } = (await world.settle(queue.describe())).settings;
  assertEquals([workflow, retries, timeoutMs], [true, 12, 0]);
});
