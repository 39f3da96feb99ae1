/**
 * These tests use the client library as a module in another project. integration/packaging/npm_package_test.ts
 * covers npm.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { builtPackage } from "../../../tools/harness/npm_project.ts";
import { type Harness, processes, skippedIf } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

/**
 * A program must exit after it closes its client, whereas a leaked resource would keep it alive for
 * five seconds. The program measures that time itself in ticks of 100 ms, so time during which a
 * busy machine stalls it is not counted.
 */
const TICKS = 'setInterval(() => console.log("tick"), 100).unref();';
const MAX_TICKS = 25;

const PROGRAM = `
import { Client } from "trilog/client";
const client = await Client.connect({ bootstrap: BOOTSTRAP.split(",") });
const producer = client.producer({ compression: "gzip" });
const { offset } = await producer.send("orders", { key: "alice", value: "one apple" });
await producer.stop();
const consumer = client.consumer(GROUP, ["orders"]);
for await (const message of consumer) {
  if (message.offset === offset) break;
}
await consumer.stop();
const lock = await client.lock("report");
const { revision } = await client.kv.set("app/mode", { on: true }, { fence: lock });
for await (const change of client.kv.watch("app/", { after: revision - 1 })) {
  console.log("watched " + change.key + " " + (await client.kv.get(change.key))?.text());
  break;
}
await lock.release();
client.close();
console.log("closed after offset " + offset);
`;

interface Finished {
  readonly code: number;
  readonly output: string;
}

async function run(cwd: string, command: string, ...args: string[]): Promise<Finished> {
  const options = { args, cwd, env: { NO_COLOR: "1" }, stdin: "null" } as const;
  const { code, stdout, stderr } = await new Deno.Command(command, options).output();
  return { code, output: new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr) };
}

function programFor(bootstrap: string, group: string): string {
  return PROGRAM.replace("BOOTSTRAP", JSON.stringify(bootstrap))
    .replace("GROUP", JSON.stringify(group)) + TICKS;
}

function endsWell({ code, output }: Finished): void {
  assertEquals(code, 0, output);
  assertStringIncludes(output, "closed after offset");
  assertStringIncludes(output, 'watched app/mode {"on":true}');
  const ticks = output.match(/^tick$/gm)?.length ?? 0;
  assert(ticks <= MAX_TICKS, `it lingered for ${ticks} ticks`);
}

async function prepared(harness: Harness) {
  const module = join(await builtPackage(harness), "package", "client.js");
  const cluster = await QueueCluster.oneServer(harness);
  await cluster.createTopic("orders");
  const project = harness.temporaryDirectory();
  const write = (name: string, text: string) => Deno.writeTextFileSync(join(project, name), text);
  return { module, cluster, project, write };
}

processes.test("a project in an empty folder uses the library as a module", async (harness) => {
  const { module, cluster, project, write } = await prepared(harness);
  write("deno.json", JSON.stringify({ imports: { "trilog/client": module } }));
  write("main.ts", programFor(cluster.bootstrap, "deno"));
  const checked = await run(project, Deno.execPath(), "check", "main.ts");
  assertEquals(checked.code, 0, checked.output);
  const flags = ["run", "--cached-only", "--allow-net=127.0.0.1", "main.ts"];
  endsWell(await run(project, Deno.execPath(), ...flags));
  write("wrong.ts", programFor(cluster.bootstrap, "deno").replace('"one apple"', "5"));
  const wrong = await run(project, Deno.execPath(), "check", "wrong.ts");
  assertEquals(wrong.code, 1, "a value that is a number does not pass the types");
  assertStringIncludes(wrong.output, "TS2322");

  const jobsProgram = Deno.readTextFileSync(
    join(import.meta.dirname!, "package_jobs_program.ts"),
  );
  write("jobs.ts", `${jobsProgram}console.log(await runJobs("${cluster.bootstrap}"));`);
  const jobs = await run(
    project,
    Deno.execPath(),
    "run",
    "--quiet",
    "--check",
    "--allow-net=127.0.0.1",
    "jobs.ts",
  );
  assertEquals(jobs, { code: 0, output: "ann | no recipient | nightly | true | false\n" });
});

const node = findProgram("node");

skippedIf(node === null).test("Node.js runs the same module", async (harness) => {
  const { module, cluster, project, write } = await prepared(harness);
  write("main.mjs", programFor(cluster.bootstrap, "node").replace("trilog/client", module));
  endsWell(await run(project, node!, "main.mjs"));
});
