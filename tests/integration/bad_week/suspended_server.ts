/**
 * This module holds the event in which a server is suspended while an operator makes changes and then
 * reverses them. The first attempts wait in its sockets, and must undo nothing when it resumes.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { nowMs, sleep } from "../../../tools/harness/harness.ts";
import { type Machine, PORT } from "./machines.ts";
import { AS_USER } from "./operator.ts";

/** The groups of several queues have their coordinators on different servers. */
const LIBRARY_QUEUES = ["mail", "invoices", "refunds", "reports"];
/** One caller closes its first connections. The other leaves them open, as a proxy might. */
const HTTP_QUEUES = ["closed", "held"];
/** A call that takes this long has waited for the suspended server. */
const REPEATED_MS = 500;
/** The server has read its sockets well within this time. */
const LATE_MS = 5_000;
const DAY_MS = 86_400_000;
const CRON = "0 3 1 1 *";

/** Each change has its call of the library, its HTTP request, and the call that reverses it. */
const changesOf = (name: string) => [
  {
    call: (client) => client.jobs(name).pause(),
    request: ["POST", `/groups/${name}/pause`],
    reverse: (client) => client.jobs(name).resume(),
  },
  {
    call: (client) => client.jobs(name).configure({ retries: 0 }),
    request: ["PUT", `/groups/${name}`, { retries: 0 }],
    reverse: (client) => client.jobs(name).configure({ retries: 7 }),
  },
  {
    call: (client) => client.alterTopic(name, { retentionMs: DAY_MS }),
    request: ["PATCH", `/topics/${name}`, { retention_seconds: DAY_MS / 1_000 }],
    reverse: (client) => client.alterTopic(name, { retentionMs: 30 * DAY_MS }),
  },
  {
    call: (client) => client.schedules(name).delete("yearly"),
    request: ["DELETE", `/topics/${name}/schedules/yearly`],
    reverse: (client) => client.schedules(name).set("yearly", { cron: CRON }),
  },
  {
    call: (client) => client.deleteTopic(`${name}.drafts`),
    request: ["DELETE", `/topics?name=${name}.drafts`],
    reverse: (client) => client.createTopic(`${name}.drafts`),
  },
];

const CHANGED = { isPaused: true, retries: 0, days: 1, schedules: 0, hasDrafts: false };
const REVERSED = { isPaused: false, retries: 7, days: 30, schedules: 1, hasDrafts: true };

export async function suspendedServer({ site, machines, shop, operator, afterwards }) {
  await operator.untilSettled();
  const names = [...LIBRARY_QUEUES, ...HTTP_QUEUES];
  const client = shop.newRootClient();
  afterwards.defer(() => client.close());
  const requireAll = async (state) =>
    assertEquals(await statesOf(client, names), names.map((name) => ({ name, ...state })));
  const reverseAll = () => Promise.all(names.flatMap(changesOf).map((one) => one.reverse(client)));
  for (const name of names) {
    await client.createTopic(name);
    await client.jobs(name).configure({ topics: [name] });
  }
  await reverseAll();
  const machine = await managersLeader(site, machines);
  const other = machines.find((one) => one !== machine);
  const callers = await Promise.all(
    HTTP_QUEUES.flatMap((name) => changesOf(name).map(({ request }) => [name, request]))
      .map(([name, request]) => httpCaller(site, machine, request, name === "held", afterwards)),
  );

  const [lateBefore, frozenMs] = [await lateRequests(site, machine), nowMs()];
  machine.freeze();
  const calls = LIBRARY_QUEUES.flatMap(changesOf).map(({ call }) => call(client).then(nowMs));
  const [endsMs] = await Promise.all([
    Promise.all(calls),
    ...callers.map((caller) => caller.change(other, operator)),
  ]);
  const repeated = endsMs.filter((endMs) => endMs - frozenMs >= REPEATED_MS).length;
  assert(repeated > 0, "no call of the library has waited for the suspended server");
  await requireAll(CHANGED);
  await reverseAll();
  await requireAll(REVERSED);

  const advice = await operator.diagnose(["server_unresponsive", "server_down"], machine.id);
  await operator.run(advice.command("kill -CONT"));
  const seconds = Math.round((nowMs() - frozenMs) / 1_000);
  const answers = (await Promise.all(callers.map((caller) => caller.lateAnswer()))).filter(Boolean);
  await operator.untilSettled();
  await sleep(LATE_MS);
  await requireAll(REVERSED);
  const late = await lateRequests(site, machine) - lateBefore;
  assert(late + answers.length > 0, "the resumed server has seen no late request");
  // `explain` would report the queues, which have no workers.
  const topics = names.flatMap((name) => [name, `${name}.drafts`]);
  await Promise.all(topics.map((topic) => client.deleteTopic(topic, { acceptLoss: true })));
  return `${machine.id} is suspended for ${seconds} s; ${calls.length + callers.length} changes ` +
    `are reversed, of which ${repeated + callers.length} had waited for it; it then answers ` +
    `${answers.length} late copies, counts ${late}, and undoes none`;
}

async function statesOf(client, names: string[]) {
  const topics = new Map((await client.listTopics()).map((topic) => [topic.name, topic]));
  return await Promise.all(names.map(async (name) => {
    const { isPaused, settings: { retries } } = await client.jobs(name).describe();
    const schedules = (await client.schedules(name).list()).length;
    const days = topics.get(name).retentionMs / DAY_MS;
    return { name, isPaused, retries, days, schedules, hasDrafts: topics.has(`${name}.drafts`) };
  }));
}

/** The library sends every change of a topic to this server. */
async function managersLeader(site, machines: Machine[]): Promise<Machine> {
  const { managers } = JSON.parse(await site.run("trilog cluster status --json", AS_USER));
  const { address } = managers.find(({ role }) => role === "leader");
  return machines.find(({ host }) => address === `${host}:${PORT}`)!;
}

async function lateRequests(site, machine: Machine): Promise<number> {
  using connection = connect(site);
  const metrics = await (await connection.send(machine, ["GET", "/metrics"])).text();
  return metrics.split("\n")
    .filter((line) => line.startsWith("trilog_late_requests_total"))
    .filter((line) => line.includes(`server="${machine.id}"`))
    .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

/** A suspended server completes no handshake, so the caller connects beforehand. */
async function httpCaller(site, machine: Machine, request, isHeld: boolean, afterwards) {
  const connection = afterwards.use(connect(site));
  await (await connection.send(machine, ["GET", "/topics"])).text();
  const headers = { "trilog-request-id": crypto.randomUUID() };
  let first;
  return {
    async change(other: Machine, operator) {
      const signal = AbortSignal.timeout(isHeld ? 120_000 : REPEATED_MS);
      // The server may also close the connection instead of answering.
      first = connection.send(machine, request, { headers, signal })
        .then((response) => response.text()).catch(() => null);
      await sleep(REPEATED_MS);
      await operator.repeat(`an answer to ${request.join(" ")}`, async () => {
        const response = await connection.send(other, request, { headers });
        const text = await response.text();
        assert(response.ok || response.status === 503, `${request.join(" ")}: ${text}`);
        return response.ok;
      });
    },
    lateAnswer: () => first,
  };
}

/** Returns an HTTP client of the operator, which keeps its connections open. */
function connect({ cwd }) {
  const read = (name: string) => Deno.readTextFileSync(join(cwd, name));
  const client = Deno.createHttpClient({ caCerts: [read("tls/ca.pem")] });
  const authorization = `Basic ${btoa(`root:${read("root.password").trim()}`)}`;
  return {
    send: ({ host }: Machine, [method, path, body], { headers = {}, signal = null } = {}) =>
      fetch(`https://${host}:${PORT}${path}`, {
        ...{ client, method, signal, body: body && JSON.stringify(body) },
        headers: { ...headers, authorization },
      }),
    [Symbol.dispose]: () => client.close(),
  };
}
