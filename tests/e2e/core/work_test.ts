/**
 * These tests check work groups, in which workers run a command for each message, while workers and
 * servers are killed.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { eventually, type Harness, processes } from "../../../tools/harness/harness.ts";
import { asText, numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";

/**
 * Returns a command that appends a line to a file for each job that it completes. If its worker is
 * killed, the command may receive no job.
 */
function recordingCommand(harness: Harness) {
  const file = harness.temporaryPath("done");
  Deno.writeTextFileSync(file, "");
  const lines = () => Deno.readTextFileSync(file).split("\n").slice(0, -1);
  const script = (rest: string) =>
    `read -r line; [ "$line" ] || exit 1; ${rest}; echo "$line" >> ${file}`;
  return { command: (rest: string) => ["sh", "-c", script(rest)], lines };
}

processes.test("every job is done while workers, brokers and managers are killed (-9)", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 2);
  const expected = numberedLines(0, 400);
  await cluster.runOk(["produce", "t"], asText(expected));
  const { command, lines } = recordingCommand(harness);
  const flags = ["--group", "g", "--parallel", "4", "--lease", "2s", "--backoff", "100ms"];
  const managers = ["--bootstrap", cluster.bootstrap];
  const hire = () => harness.start("work", "t", ...flags, ...managers, "--", ...command("true"));
  const workers = [hire(), hire(), hire()];
  const progress = (count: number) =>
    eventually(`${count} jobs to be done`, () => lines().length >= count);
  await progress(50);
  await workers[0].kill();
  await progress(100);
  const [broker] = cluster.brokers;
  await broker.process.kill();
  workers.push(hire());
  await progress(200);
  cluster.restart(broker);
  const manager = await cluster.leadingManager();
  await manager.process.kill();
  await cluster.ready();
  for (const other of cluster.brokers.slice(1)) {
    await other.process.kill();
    cluster.restart(other);
    await cluster.ready();
  }
  await eventually("all jobs to be done", () => new Set(lines()).size === 400);
  assertEquals([...new Set(lines())].sort(), [...expected].sort());
  // Only jobs that were held by killed workers may run twice.
  assert(lines().length < 500, `${lines().length} commands for 400 jobs`);
  // A command writes its line before its worker acknowledges the job, and that worker may have been
  // killed.
  await eventually("all jobs to be finished", async () => {
    const { lanes } = await cluster.json("group", "describe", "g");
    const left = lanes.map(({ open, dead }: { open: number; dead: number }) => open + dead);
    return left.join() === "0,0";
  });
});

processes.test("a job that fails is retried, and is then copied to the dead-letter topic", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness);
  for (const topic of ["t", "dead"]) await cluster.runOk(["topic", "create", topic]);
  await cluster.runOk(["produce", "t"], "good\nbad\nbusy\nhopeless\n");
  const { command, lines } = recordingCommand(harness);
  const verdict = 'case "$line" in bad) exit 1;; hopeless) exit 9;; esac';
  const summary = await harness.run([
    ...["work", "t", "--group", "g", "--retries", "2", "--backoff", "50ms"],
    ...["--reject-status", "9", "--dead-letters", "dead", "--max", "6", "--parallel", "4"],
    ...["--json", "--bootstrap", cluster.bootstrap, "--", ...command(verdict)],
  ]);
  assertEquals(summary.code, 0, summary.stderr);
  assertEquals(JSON.parse(summary.stdout), { done: 2, failed: 3, "put back": 0, "given up": 1 });
  assertStringIncludes(summary.stderr, "job t/0/1: attempt 3 ended with status 1");
  assertEquals(lines().sort(), ["busy", "good"]);
  const dead = await eventually("both copies", async () => {
    const copies = (await cluster.runOk(["consume", "dead", "--json"])).split("\n").slice(0, -1);
    return copies.length === 2 ? copies.map((line) => JSON.parse(line)) : null;
  });
  assertEquals(dead.map(({ value }) => value).sort(), ["bad", "hopeless"]);
  const lane = async () => (await cluster.json("group", "describe", "g")).lanes[0];
  await eventually("no dead job to be left", async () => (await lane()).dead === 0);
  const refused = await cluster.run(["consume", "t", "--group", "g"]);
  assert(refused.code !== 0 && refused.stderr.includes("trilog work"), refused.stderr);
  // No consumer group of that name was left behind.
  assertEquals((await cluster.runOk(["group", "list"])).match(/^g /gm)?.length, 1);
  await cluster.runOk(["group", "reset", "g", "--topic", "t", "--to", "2"]);
  const once = ["t", "--group", "g", "--max", "1", "--parallel", "4", "--", "cat"];
  const { stdout } = await harness.run(["work", "--bootstrap", cluster.bootstrap, ...once]);
  assertEquals([stdout.trim(), (await lane()).open], ["busy", 1]);
});

processes.test("over HTTP a job is taken, renewed and finished, and an unfinished job is redelivered", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "one\ntwo\n");
  const ask = async (act: string, fields: object) => {
    const body = JSON.stringify(fields);
    const headers = { "content-type": "application/json" };
    const url = `http://${cluster.bootstrap}/topics/t/groups/g/${act}`;
    const answer = await fetch(url, { method: "POST", headers, body });
    return await answer.json();
  };
  const take = (max: number) =>
    eventually("jobs", async () => {
      const { jobs = [] } = await ask("take", { max, wait_seconds: 2 });
      return jobs.length > 0 ? jobs : null;
    });
  const jobs = await take(2);
  assertEquals(jobs.map(({ message }: { message: string }) => message), ["one", "two"]);
  assertEquals((await ask("renew", { job: jobs[0].job })).status, "success");
  assertEquals((await ask("done", { job: jobs[0].job })).status, "success");
  assertEquals((await ask("retry", { job: jobs[1].job, pause_seconds: 0 })).status, "success");
  assertEquals((await ask("renew", { job: jobs[1].job })).code, "fenced");
  await eventually("metrics of the job that is open", async () => {
    const text = await (await fetch(`http://${cluster.bootstrap}/metrics`)).text();
    const isShown = /^trilog_work_open_jobs\{.*group="g".*\} 1$/m.test(text);
    return isShown && text.includes("trilog_work_oldest_seconds{");
  });
  const [again] = await take(1);
  assertEquals([again.message, again.attempt], ["two", 2]);
  await ask("reject", { job: again.job });
  const { from, to, tries } = await cluster.json("group", "dead", "g");
  assertEquals([from, to, tries], [1, 2, 2]);
});
