/** These tests search over HTTP, with the command line, and as users with few permissions. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { command as job } from "../../../../cmd/job.ts";
import { MIN_ITERATIONS } from "../../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../../lib/consensus/net/handshake/scram.ts";
import { conditionsOf } from "../../../../lib/monitor/dashboard/page/search/search_pages.js";
import { addUserMethod } from "../../../../lib/protocol/mod.ts";
import { parseCommand, resolveCommand } from "../../../../lib/terminal/parse.ts";
import { PASSWORD, World } from "../../../support/backup_world.ts";
import { FakeTerminal } from "../../../terminal/fake_terminal.ts";
import { RestWorld, SEND, WORK } from "../../../gateways/http/rest_world.ts";
import { failure, scenario } from "../results/scenario.ts";
import { allPages, runAll, searchOf } from "./pages.ts";

Deno.test("the HTTP API returns pages of jobs, whose values are unchanged", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok("PUT /groups/senders", { topics: ["mail"], keep_results_seconds: 600 });
    await world.ok(SEND, { text: "Grüße", id: "a-1", key: "k" });
    const [{ job }] = await world.take();
    await world.ok(`POST ${WORK}/done`, `{"job":"${job}","result":12345678901234567890}`);
    await world.sleep(2_000);
    await world.ok(SEND, { text: "b", id: "a-2" });
    const first = await world.ok("GET /jobs/search?id_prefix=a-&limit=1");
    assertEquals(first.jobs.map(({ group, id, state }) => [group, id, state]), [[
      "senders",
      "a-2",
      "ready",
    ]]);
    const second = await world.ok("POST /jobs/search", { id_prefix: "a-", after: first.next });
    assertEquals([second.jobs[0].message, second.jobs[0].key, second.next], ["Grüße", "k", null]);
    assertEquals(second.omissions, []);
    const { body } = await world.raw(
      "GET /jobs/search?group=senders&text=GR%C3%9C&since=2001-01-01",
    );
    assertMatch(body, /"result":12345678901234567890/);
    assertEquals(await world.refusal("GET /jobs/search?since=job+1"), "400 invalid_argument");
    assertEquals(await world.refusal("GET /jobs/search?group=none"), "404 no_such_group");
  }));

Deno.test("the dashboard ignores the spacing of JSON", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok("PUT /groups/senders", { topics: ["mail"], keep_results_seconds: 600 });
    const inputs = { a: '{"order":42}', b: '{"order": 42}', c: '{"order": 43}' };
    for (const [id, text] of Object.entries(inputs)) await world.ok(SEND, { id, text });
    const idsOf = async (conditions) =>
      (await world.ok("POST /jobs/search", conditions)).jobs.map(({ id }) => id).sort();
    const exact = { text: '"order":42' };
    const typed = conditionsOf(exact, []);
    assertEquals([await idsOf(exact), await idsOf(typed)], [["a"], ["a", "b"]]);
    for (const _ of Object.keys(inputs)) {
      for (const { job } of await world.take()) await world.ok(`POST ${WORK}/done`, { job });
    }
    const rerun = "POST /groups/senders/rerun";
    assertEquals(await world.refusal(rerun, { ignore_spacing: true }), "400 invalid_argument");
    assertEquals((await world.ok(rerun, typed)).added, ["a", "b"].length);
  }));

async function runSearch({ cluster: { deployment, program } }: World, ...words: string[]) {
  const { clock, random, sockets } = program;
  const environment = {
    TRILOG_BOOTSTRAP: deployment.peers.map(({ address }) => address).join(","),
  };
  const terminal = new FakeTerminal({ environment });
  const resolved = resolveCommand(job, ["search", ...words]);
  const parsed = parseCommand(
    resolved.command,
    resolved.words,
    (name) => terminal.environment(name),
  );
  const runtime = { clock, random, sockets, newRequestId: program.client.newRequestId };
  await resolved.command.run({ ...parsed, flags: { ...parsed.flags, runtime }, terminal });
  return terminal;
}

Deno.test("the command prints no control character of a job, as a table or as JSON", () =>
  scenario(async ({ world, client }) => {
    const text = "a\u001b[2J\u009b2J\u202eb";
    await runAll(
      client.queue("q", { history: true }),
      [{ id: text, key: text, data: text }],
      () => text,
    );
    await client.queue("plain", { history: false, keepResultsMs: 1 }).add(1);
    const table = await runSearch(world, "--since", "2h", "--text", "2j");
    assertMatch(table.stdout, /^GROUP .*\nq +q\/0\/0 +done +1 .*\n$/);
    assertMatch(table.stderr, /warning: Queue plain has no history/);
    const { stdout } = await runSearch(world, "q", "--json");
    const { id, key, value, result } = JSON.parse(stdout);
    assertEquals([id, key, JSON.parse(value), result], [text, text, text, text]);
    assert(
      [..."\u001b\u009b\u202e"].every((control) => !(table.stdout + stdout).includes(control)),
    );
    assertMatch((await runSearch(world, "--limit", "1")).stderr, /add --after [\w-]+\n/);
    await assertRejects(
      () => runSearch(world, "--since", "yesterday"),
      Error,
      "Cannot use --since",
    );
  }));

Deno.test("a search of all queues names those that are unavailable, and one of a queue fails", () =>
  scenario(async ({ world, client, wait }) => {
    for (const name of ["a", "b"]) await runAll(client.queue(name, { history: true }), [name]);
    // A job can finish before the last replica of its history has started.
    await wait(1_000);
    for (const { broker } of world.cluster.deployment.brokers) {
      broker.servedReplica("b.history", 0).isRestoring = () => true;
    }
    const { jobs, omissions } = await client.searchJobs({ idPrefix: "a" });
    assertEquals([jobs.length, omissions.map(({ queue, kind }) => [queue, kind])], [1, [[
      "b",
      "unavailable",
    ]]]);
    await failure(client.queue("b").search(), "unavailable");
    await assertRejects(() => runSearch(world), Error, "jobs may be missing");
  }));

Deno.test("a user finds only what the user may read, also with the cursor of another", async () => {
  const world = await World.start(1);
  for (const name of ["open", "partly", "listed", "secret"]) {
    const queue = world.client.queue(name, { history: true, backoffMs: 1 });
    await world.settle(runAll(queue, ["done"], ({ attempt }) => assert(attempt > 1, "needle")));
    await world.settle(queue.add("needle", { id: "waiting" }));
  }
  await world.cluster.run(1_000);
  const { next: after } = await world.settle(world.client.searchJobs({ text: "needle", limit: 1 }));
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  const grants = {
    root: [["admin", "*"]],
    ann: [["consume", "open*"], ["consume", "partly"], ["inspect", "listed*"]],
  };
  for (const [user, pairs] of Object.entries(grants)) {
    const grants = pairs.map(([right, topics]) => ({ right, topics }));
    await world.ask(addUserMethod, { requestId: user, user, verifiers, grants });
    await world.cluster.run(500);
    world.logIn(user);
  }
  const { client } = world;
  const all = await world.settle(allPages((page) => client.searchJobs(page), { text: "needle" }));
  const namesOf = ({ jobs }) => jobs.map(({ queue, id }) => `${queue} ${id}`).sort();
  assertEquals(namesOf(all), ["open done", "open waiting", "partly waiting"]);
  assertEquals(
    all.omissions.filter(({ kind }) => kind === "not_authorized").map(({ queue }) => queue),
    ["listed", "partly"],
  );
  assert(!JSON.stringify(all).includes("secret"));
  assertEquals(
    namesOf(await world.settle(client.searchJobs({ text: "needle", after }))),
    namesOf(all),
  );
  await world.settle(failure(searchOf(client.jobs("listed"))(), "not_authorized"));
});
