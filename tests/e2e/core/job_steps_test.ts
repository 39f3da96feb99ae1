/** This test follows a job with steps through `trilog group`, `trilog job` and `trilog work`. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually, processes } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../http_client.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const LARGE_NUMBER = "12345678901234567890";

processes.test("the command line shows a job's timeline, signals it, and runs its children", async (harness) => {
  const servers = new Servers(harness);
  await servers.started(1, "--max-job-records", "2MiB");
  const [address] = servers.addresses;
  const run = (line: string, ...rest: string[]) =>
    harness.runOk([...line.split(" "), "--bootstrap", address, ...rest]);
  const api = new RetryingClient([address]);
  const call = (verb: string, fields: object) =>
    api.sendWithRetries(`POST /topics/orders/groups/orders/${verb}`, fields);
  const take = async () => (await call("take", { wait_seconds: 20 })).jobs[0].job;
  for (const name of ["orders", "parts", "ended"]) {
    await api.sendWithRetries("POST /topics", { name });
  }
  await api.sendWithRetries("PUT /groups/parts", { topics: ["parts"], steps: true });
  assertStringIncludes(
    await run("group set orders --topic orders --steps --outcomes ended --backoff 1ms..1ms"),
    "outcomes: ended",
  );
  await api.sendWithRetries("POST /topics/orders/messages", { text: "1", id: "order-1" });
  await call("retry", { job: await take(), error: "no luck\u001b[31m" });
  const pack = { name: "pack", children: ["a", "b"].map((text) => ({ topic: "parts", text })) };
  let job = await take();
  await call("step", { job, name: "charge\u202e", value: JSON.rawJSON(LARGE_NUMBER) });
  await call("wait", { job, ...pack });
  await eventually("the children", async () => {
    return (await api.sendWithRetries("GET /groups/parts")).counts.ready === 2;
  });
  assertStringIncludes(await run("job show parts parts/0/1"), "orders/0/0 of queue orders");
  await run("work parts --group parts --max 1", "--", "echo", "by command");
  await using endpoint = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => Response.json("by URL"),
  );
  const secret = harness.temporaryPath("secret");
  Deno.writeTextFileSync(secret, `whsec_${btoa("a secret for the requests of a test")}`, {
    mode: 0o600,
  });
  const url = `http://127.0.0.1:${endpoint.addr.port}/`;
  await run("work parts --group parts --max 1", "--url", url, "--secret-file", secret);
  const review = { name: "review", signals: ["yes", "no"] };
  job = await take();
  await call("wait", { job, ...pack });
  await call("wait", { job, ...review });

  assertMatch(await run("job list orders --state suspended"), /orders\/0\/0 +suspended/);
  assertMatch(await run("group describe orders"), /0 running, 1 suspended, 0 dead.*SUSPENDED/s);
  assertMatch(await run("why orders/0/0"), /suspended$/m);
  const early = "job signal orders --id order-1 --name early";
  const sent = await harness.run([...early.split(" "), "--bootstrap", address]);
  assertEquals(sent.stdout, 'sent signal "early" to job "order-1"\n');
  assertStringIncludes(sent.stderr, 'the job is waiting for "yes" or "no". It keeps "early"');
  assertEquals(JSON.parse(await run(early, "--json")).stored, true);
  // Any new signal makes the job run again, because its handler may now wait for that name.
  job = await take();
  await call("wait", { job, ...review });
  const shown = await run("job show orders orders/0/0");
  for (
    const line of [
      /x +failure +attempt 1 +no luck\\u\{1b\}/,
      /= +step +charge\\u\{202e\} +12345678901234567890 \(attempt 2\)/,
      /- +children +pack +2 done/,
      /> +wait +review +waits for yes or no/,
      /\* +signal +early +not consumed yet/,
      /parts +parts\/0\/0 +done +"by command.*\n +parts +parts\/0\/1 +done +"by URL"/,
    ]
  ) assertMatch(shown, line);
  const json = await run("job show orders --id order-1 --json");
  assertStringIncludes(json, `"value":${LARGE_NUMBER}`);
  assertEquals(JSON.parse(json).timeline.steps[1].children[1].result, "by URL");
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  assertMatch(metrics, /^trilog_jobs_records_limit_bytes\{.*"orders"\} 2097152$/m);

  const signal = "job signal orders orders/0/0 --name yes";
  await assertFails(run(signal, "--value", "ann"), "Cannot use --value: it is not JSON");
  await run(signal, "--value", '{"by":"ann"}');
  job = await take();
  assertEquals((await call("wait", { job, ...review })).value, {
    name: "yes",
    value: { by: "ann" },
  });
  await call("done", { job });
  await assertFails(run(signal), "it is finished");
});

async function assertFails(output: Promise<string>, text: string): Promise<void> {
  assertStringIncludes(await output.then(() => "", (error) => error.message), text);
}
