/** `trilog work` runs simulated commands for the queues of a cluster on virtual time. */

import { assertEquals, assertMatch } from "@std/assert";
import { command } from "../../cmd/work.ts";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { joinGroup, runWork } from "../../lib/cli/work/work.ts";
import { parseCommand } from "../../lib/terminal/parse.ts";
import { failure, scenario, smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { RestWorld } from "../gateways/http/rest_world.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";

/** Works on the topic `mail` until it is idle, and returns the inputs of the commands. */
async function work(client, text: string, takesMs = 1) {
  const { flags } = parseCommand(command, `mail --idle 2s ${text}`.split(" "), () => undefined);
  const inputs: string[] = [];
  const start = ({ input }) => {
    inputs.push(textOf(input));
    const exited = sleep(client.clock, takesMs).then(() => ({ status: 0, signal: null }));
    return { exited, kill() {}, errorOutput: () => "" };
  };
  const [terminal, { signal }] = [new FakeTerminal(), new AbortController()];
  const invocation = { flags, args: { topic: "mail" }, words: ["program"], terminal, signal };
  await joinGroup(invocation, client);
  await runWork(invocation, { client, launcher: { start } });
  return { inputs, stderr: terminal.stderr };
}

async function defaultsOf(client, group: string) {
  const { steps, timeoutMs, keepResultsMs, history } =
    (await client.jobs(group).describe()).settings;
  return [steps, timeoutMs, keepResultsMs, Boolean(history)];
}

for (const level of [9, 10]) {
  const atLevel = (test) => scenario(test, level, { managers: 1, brokers: 1 });

  Deno.test(`a missing queue gets its defaults, and another group none, at level ${level}`, () =>
    atLevel(async ({ client }) => {
      await client.createTopic("mail");
      await client.enqueue("mail", "ann");
      for (const group of ["audit", "mail"]) {
        assertEquals((await work(client, `--group ${group}`)).inputs, ["ann"]);
      }
      assertEquals(await defaultsOf(client, "mail"), [true, 3_600_000, 3_600_000, true]);
      assertEquals(await defaultsOf(client, "audit"), [false, 0, 0, false]);
    }));

  Deno.test(`a job that has begun its steps is left to other workers at level ${level}`, () =>
    RestWorld.run({ brokers: 1, level }, async (world) => {
      const { client } = world.cluster.program;
      const mail = client.queue("mail");
      const begun = await mail.add("begun");
      // An HTTP worker has no version, so only the job's step keeps it from the command.
      const post = (route: string, body) =>
        world.ok(`POST /topics/mail/groups/mail/${route}`, body);
      const { jobs: [{ job }] } = await post("take", { wait_seconds: 3 });
      await post("step", { job, name: "first", value: 1 });
      await post("release", { job });
      await mail.add("new");
      assertEquals((await work(client, "--group mail")).inputs, ['"new"']);
      assertEquals((await mail.list()).jobs.map(({ address }) => address), [begun.address]);
    }));
}

Deno.test("--timeout sets the timeout of a new or an existing group", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("mail");
    const timeoutAfter = async (group: string, flags: string) => {
      await work(client, `--group ${group} ${flags}`.trim());
      return (await client.jobs(group).describe()).settings.timeoutMs;
    };
    assertEquals(await timeoutAfter("audit", "--timeout 1m"), 60_000);
    assertEquals(await defaultsOf(client, "audit"), [false, 60_000, 0, false]);
    assertEquals([await timeoutAfter("mail", "--timeout 0"), await timeoutAfter("mail", "")], [
      0,
      0,
    ]);
    assertEquals(await timeoutAfter("mail", "--timeout 2h"), 7_200_000);
    await client.jobs("mail").configure({ timeoutMs: 5_000 });
    assertEquals(await timeoutAfter("mail", "--timeout 2h"), 5_000);
    assertEquals(await timeoutAfter("mail", "--timeout 0"), 0);
  }));

Deno.test("a second group on a queue's topic needs --from only when it is created", () =>
  smallScenario(async ({ client }) => {
    await client.queue("mail").add("ann");
    const { message } = await failure(work(client, "--group mails"), "invalid_argument");
    assertMatch(message, /mail is a queue.*use the group mail\..*--from/);
    assertEquals((await work(client, "--group mails --from earliest")).inputs, ['"ann"']);
    assertEquals((await work(client, "--group mails")).inputs, []);
  }));

Deno.test("with --batch, a job with a newline becomes dead, and the others run", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("mail");
    for (const value of ["a", "old\nreports", "b"]) await client.enqueue("mail", value);
    const { inputs, stderr } = await work(client, "--group mail --batch 10");
    assertEquals(inputs.join(""), "a\nb\n");
    assertMatch(stderr, /job mail\/0\/1 is dead.*newline[^]*2 jobs done, 1 rejected/);
    assertEquals((await client.jobs("mail").counts()).dead, 1);
  }));

Deno.test("a queue whose topic was deleted with its history gets an empty history again", () =>
  smallScenario(async ({ client, world }) => {
    const all = ["mail", "mail.history", "mail.history.logs"];
    await client.queue("mail").add(1);
    const starts = [
      () => work(client, "--group mail"),
      async () => {
        const worker = world.newProgram().client.queue("mail").process(() => {});
        await worker.ready.then(() => worker.stop());
      },
    ];
    for (const start of starts) {
      for (const topic of all) await client.deleteTopic(topic, { acceptLoss: true });
      await client.createTopic("mail");
      await start();
      assertEquals((await client.listTopics()).map(({ name }) => name), all);
    }
  }));
