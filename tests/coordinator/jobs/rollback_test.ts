/** These tests start the workers of one release of an application after those of another. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { QUEUE_SETTINGS } from "../../../lib/client/queues/base_queue.ts";
import { command as groupCommand } from "../../../cmd/group.ts";
import { Prng } from "../../../lib/base/prng.ts";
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
  { rate: { limit: 1, periodMs: 1_000 }, concurrency: 2 },
];
const WITH_DATA = {
  steps: true,
  workflow: true,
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

/** The names of a history's topics differ between queues. */
async function settingsOf(world: World, name = "mail") {
  const { history, ...others } = (await world.settle(world.client.jobs(name).describe())).settings;
  return { ...others, history: history ? { ...history, topic: "", logTopic: "" } : null };
}

Deno.test("every setting is either reset or known to hold data", () => {
  const covered = [...RELEASES, WITH_DATA, { resetOmitted: true }].flatMap(Object.keys);
  assertEquals(new Set(covered), new Set(QUEUE_SETTINGS));
});

async function overridesOf(world: World, name = "mail") {
  const { overrides } = await world.settle(world.client.jobs(name).describe());
  return overrides.map(({ setting, value, declared }) => `${setting}: ${value}, not ${declared}`);
}

Deno.test("after any other release, a declaration has the settings of a new queue", async () => {
  const world = await World.start(1, ONE_SERVER);
  for (const [at, release] of RELEASES.entries()) {
    await deploy(world, release, `new-${at}`);
    for (const other of RELEASES) {
      await deploy(world, other);
      assertEquals(await deploy(world, release), []);
      assertEquals(await settingsOf(world), await settingsOf(world, `new-${at}`));
      assertEquals(await overridesOf(world), []);
    }
  }
});

/** The first value of each setting is its default. */
const CHOICES = {
  retries: [12, 0, 3],
  leaseMs: [30_000, 5_000, 9_000],
  timeoutMs: [3_600_000, 0, 5_000],
  rate: [null, { limit: 1, periodMs: 1_000 }, { limit: 9, periodMs: 1_000 }],
  concurrency: [null, 1, 2],
  ordered: [false, true],
};

Deno.test("each setting has the value of its last change, by an operator or by the code", async () => {
  const world = await World.start(1, ONE_SERVER);
  for (let seed = 1; seed <= 6; seed += 1) {
    const [random, name] = [new Prng(seed), `seed-${seed}`];
    const pick = (values) => values[Math.floor(random.next() * values.length)];
    const draw = (from: number) =>
      Object.fromEntries(
        Object.entries(CHOICES).filter(() => random.next() < 0.4)
          .map(([setting, values]) => [setting, pick(values.slice(from))]),
      );
    const defaults = Object.fromEntries(Object.entries(CHOICES).map(([one, all]) => [one, all[0]]));
    const releases = [draw(1), draw(1), draw(1)];
    let [code, expected] = [defaults, defaults];
    await deploy(world, {}, name);
    for (let step = 0; step < 25; step += 1) {
      const action = pick(["deploy", "deploy", "override", "override", "add", "reset"]);
      const [release, changes] = [pick(releases), draw(0)];
      const group = world.client.jobs(name);
      if (action === "add") await world.settle(world.client.queue(name, release).add(1));
      else if (action === "deploy") {
        await deploy(world, release, name);
        const next = { ...defaults, ...release };
        const changed = Object.entries(next).filter(([one, value]) => value !== code[one]);
        [code, expected] = [next, { ...expected, ...Object.fromEntries(changed) }];
      } else {
        await world.settle(group.configure({ ...changes, resetOmitted: action === "reset" }));
        expected = { ...action === "reset" ? code : expected, ...changes };
      }
      const { settings, overrides } = await world.settle(group.describe());
      const context = `seed ${seed}, step ${step}: ${action}`;
      assertEquals(settings, { ...settings, ...expected }, context);
      const overridden = Object.keys(code).filter((one) => code[one] !== expected[one]);
      assertEquals(overrides.length, overridden.length, context);
    }
  }
});

Deno.test("the settings that hold data and a pause outlast a release that omits them", async () => {
  const world = await World.start(1, ONE_SERVER);
  await deploy(world, WITH_DATA);
  const before = await settingsOf(world);
  const mail = world.client.queue("mail");
  await deploy(world, { concurrency: 2 });
  await world.settle(mail.pause());
  await deploy(world, {});
  assertEquals(await settingsOf(world), { ...before, concurrency: 0 });
  assertEquals(await overridesOf(world), []);
  await world.settle(mail.resume());
  assertEquals(await settingsOf(world), before);
  await deploy(world, { concurrency: 2 });
  await world.settle(mail.configure({ concurrency: 0 }));
  await deploy(world, {});
  assertEquals((await settingsOf(world)).concurrency, 0);
});

Deno.test("with resetOmitted: false, a setting that has disappeared stays", async () => {
  const world = await World.start(1, ONE_SERVER);
  await deploy(world, { retries: 1, timeoutMs: 5_000 });
  assertEquals(await deploy(world, { retries: 2, resetOmitted: false }), []);
  const { retries, timeoutMs } = await settingsOf(world);
  assertEquals([retries, timeoutMs, await overridesOf(world)], [2, 5_000, []]);
});

Deno.test("a change of the code replaces the overrides that cannot be combined with it", async () => {
  const world = await World.start(1, ONE_SERVER);
  const [perKey, debounce] = [{ fair: true }, { quietMs: 1_000 }];
  const cases = [
    [{ perKey }, { ordered: true }],
    [{ perKey }, { debounce }],
    [{ debounce, ordered: true }, { perKey }],
    [{ backoffMs: 9_000 }, { longestBackoffMs: 2_000 }],
    [{ history: false, keepResultsMs: 0 }, { history: true }],
    [{ history: true, keepResultsMs: 3_600_000 }, { keepResultsMs: 1_000 }, { keepResultsMs: 0 }],
  ];
  for (const [at, [override, release, earlier = {}]] of cases.entries()) {
    await deploy(world, earlier, `q${at}`);
    await world.settle(world.client.jobs(`q${at}`).configure(override));
    await deploy(world, release, `q${at}`);
    await deploy(world, release, `new-${at}`);
    assertEquals(await settingsOf(world, `q${at}`), await settingsOf(world, `new-${at}`));
  }
  const { message } = await assertRejects(() => deploy(world, { perKey, ordered: true }));
  assert(message.endsWith("Switch off one of the two settings"), message);
});

Deno.test("a refused change names the command that removes what is in its way", async () => {
  const world = await World.start(1, ONE_SERVER);
  const [perKey, debounce] = [{ fair: true }, { quietMs: 1_000 }];
  const cases = [
    [{ perKey }, { ordered: true }, "--no-fair"],
    [{ debounce }, { perKey }, "--no-debounce"],
    [{ debounce, ordered: true }, { perKey, debounce: null }, "--unordered --no-debounce"],
    [{ backoffMs: 9_000 }, { longestBackoffMs: 2_000 }, "--backoff 1s..10m"],
    [{}, { keepResultsMs: 1_000 }, "--clear-history"],
  ];
  for (const [at, [declared, change, flags]] of cases.entries()) {
    await deploy(world, declared, `q${at}`);
    const { message } = await assertRejects(() =>
      world.settle(world.client.jobs(`q${at}`).configure(change))
    );
    assert(message.endsWith(`run trilog group set q${at} ${flags}`), message);
  }
});

Deno.test("a history keeps its choice of inputs, and the retention that an operator has set", async () => {
  const world = await World.start(1, ONE_SERVER);
  const day = 24 * 3_600_000;
  const historyOf = async () => {
    const { inputs, keepMs } = (await world.settle(world.client.jobs("mail").describe())).settings
      .history;
    return [inputs, keepMs / day];
  };
  await deploy(world, { history: { inputs: false } });
  await deploy(world, { history: { keepMs: day } });
  assertEquals(await historyOf(), [false, 1]);
  await world.settle(world.client.jobs("mail").configure({ history: { keepMs: 3 * day } }));
  await deploy(world, { history: { keepMs: day } });
  assertEquals([await historyOf(), (await overridesOf(world)).length], [[false, 3], 1]);
  await deploy(world, { history: { keepMs: 2 * day } });
  assertEquals([await historyOf(), await overridesOf(world)], [[false, 2], []]);
});

Deno.test("a queue that keeps no results has steps and no history, whoever has created it", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.settle(world.client.queue("created").add(1));
  for (const name of ["mail", "created"]) {
    await deploy(world, { keepResultsMs: 0 }, name);
    const { steps, keepResultsMs, history } = await settingsOf(world, name);
    assertEquals([steps, keepResultsMs, history], [true, 0, null]);
  }
});

Deno.test("a release that keeps no results can be rolled back", async () => {
  const world = await World.start(1, ONE_SERVER);
  for (const [at, release] of [{}, { history: { inputs: false } }].entries()) {
    for (const options of [release, { keepResultsMs: 0 }, release]) {
      await deploy(world, options, `q${at}`);
    }
    const { keepResultsMs, history } = await settingsOf(world, `q${at}`);
    assertEquals([keepResultsMs, history?.inputs], [3_600_000, release.history?.inputs]);
    assertEquals(await overridesOf(world, `q${at}`), []);
  }
});

Deno.test("a history that an operator has removed stays away, and returns without inputs", async () => {
  const world = await World.start(1, ONE_SERVER);
  const release = { history: { keepMs: 3_600_000 } };
  await deploy(world, { history: { inputs: false } });
  await deploy(world, release);
  await world.settle(world.client.jobs("mail").configure({ history: false }));
  await deploy(world, release);
  assertEquals((await settingsOf(world)).history, null);
  await deploy(world, { history: { keepMs: 7_200_000 } });
  assertEquals((await settingsOf(world)).history.inputs, false);
});

Deno.test("a worker reports a number of partitions that its topic does not have", async () => {
  const world = await World.start(1, ONE_SERVER);
  await deploy(world, { partitions: 2 });
  assertEquals([await deploy(world, {}), await deploy(world, { partitions: 2 })], [[], []]);
  assertEquals(await deploy(world, { partitions: 3 }), [
    "The worker of queue mail declares 3 partitions, but its topic has 2. " +
    "To add partitions, run trilog topic alter --partitions 3 mail",
  ]);
});

Deno.test("the first request of a bare group's worker undoes no override either", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.settle(world.client.createTopic("mail"));
  const start = async (retries: number) => {
    const worker = world.client.process("mail", { group: "senders", retries }, () => {});
    await world.settle(worker.ready);
    await world.settle(worker.stop());
    return (await settingsOf(world, "senders")).retries;
  };
  await start(1);
  await world.settle(world.client.jobs("senders").configure({ retries: 5, timeoutMs: 9_000 }));
  assertEquals([await start(1), await overridesOf(world, "senders")], [5, ["retries: 5, not 1"]]);
  assertEquals(await start(2), 2);
});

Deno.test("the HTTP API merges a declaration, lists overrides and ends them", () =>
  RestWorld.run({}, async (world) => {
    const put = (fields: object) => world.ok("PUT /groups/mail", { topics: ["mail"], ...fields });
    const { settings } = await put({ declaration: true, ordered: true });
    assertEquals([settings.steps, settings.timeout_seconds], [true, 3_600]);
    await put({ rate: { limit: 2 } });
    const { overrides } = await put({ declaration: true, ordered: true });
    assertEquals(overrides, [{ setting: "rate", value: "2/1s", declared: "none" }]);
    const response = await put({ reset_omitted: true });
    assertEquals([response.settings, response.omitted_settings], [settings, ["rate 2/1s"]]);
  }));

function runCommand({ client, cluster: { deployment, program } }: World, ...line: string[]) {
  const environment = { TRILOG_BOOTSTRAP: deployment.peers[0].address };
  const terminal = new FakeTerminal({ environment });
  const { command, words } = resolveCommand(groupCommand, line);
  const parsed = parseCommand(command, words, (name) => terminal.environment(name));
  const { clock, random, sockets } = program;
  const runtime = { clock, random, sockets, newRequestId: client.newRequestId };
  return command.run({ ...parsed, flags: { ...parsed.flags, runtime }, terminal });
}

Deno.test("every way to reset a queue returns it to its declaration", async () => {
  const world = await World.start(1, ONE_SERVER);
  const byCommand = ({ name }) => runCommand(world, "set", name, "--reset-omitted");
  const byQueue = (queue) => queue.configure({ resetOmitted: true });
  const byGroup = ({ name }) => world.client.jobs(name).configure({ resetOmitted: true });
  for (const reset of [byCommand, byQueue, byGroup]) {
    const queue = world.client.queue(reset.name);
    await deploy(world, { retries: 3 }, queue.name);
    const { settings } = await world.settle(queue.describe());
    await world.settle(queue.configure({ timeoutMs: 5_000, retries: 1 }));
    await world.settle(reset(queue));
    assertEquals((await world.settle(queue.describe())).settings, settings, queue.name);
  }
});

Deno.test("a queue has the same defaults however it is created", async () => {
  const world = await World.start(1, ONE_SERVER);
  const { client } = world;
  await deploy(world, {});
  for (const name of ["group", "command"]) await world.settle(client.createTopic(name));
  await world.settle(client.queue("add").add(1));
  await world.settle(client.jobs("group").configure({ topics: ["group"] }));
  await world.settle(runCommand(world, "set", "command", "--topic", "command"));
  for (const name of ["add", "group", "command"]) {
    assertEquals(await settingsOf(world, name), await settingsOf(world));
  }
  const { steps, timeoutMs, keepResultsMs, history } = await settingsOf(world);
  assertEquals([steps, timeoutMs, keepResultsMs, history.inputs], [
    true,
    3_600_000,
    3_600_000,
    true,
  ]);
});

Deno.test("a queue that was stored without a timeout or a history gets steps, and neither", async () => {
  const world = await World.start(1, ONE_SERVER);
  const { client } = world;
  await world.settle(client.createTopic("mail"));
  const worker = client.process("mail", { group: "mail" }, () => {});
  await world.settle(worker.ready);
  await world.settle(worker.stop());
  await deploy(world, {});
  await deploy(world, { retries: 3 });
  await world.settle(client.jobs("mail").configure({ resetOmitted: true }));
  const { steps, timeoutMs, history } = await settingsOf(world);
  assertEquals([steps, timeoutMs, history, await overridesOf(world)], [true, 0, null, []]);
});
