/** This test follows jobs of a shell worker on the command line and as server-sent events. */

import { assertEquals, assertMatch } from "@std/assert";
import { eventually, processes } from "../../../tools/harness/harness.ts";

const SCRIPT = `read -r input
case $input in
  slow) echo 'trilog-progress: {"percent": 40}' >&2; until [ -e "$1" ]; do sleep 0.05; done ;;
  large) head -c 200000 /dev/zero | tr '\\0' x; exit ;;
  broken) echo 'no such file' >&2; echo 'trilog-progress: 1' >&2; exit 3 ;;
  background) sleep 5 2>/dev/null & ;;
esac
echo "$input $TRILOG_LAST_ATTEMPT \${#TRILOG_IDEMPOTENCY_KEY}"`;

processes.test("a command's output becomes the result of its job, which job wait prints", async (harness) => {
  const server = harness.start(
    "server",
    "--data",
    harness.temporaryDirectory(),
    "--listen",
    "127.0.0.1:0",
    "--json",
  );
  const { address } = JSON.parse((await server.line("stdout", /./)).text);
  const at = ["--bootstrap", address];
  const run = (words: string[], stdin = "") => harness.run([...words, ...at], stdin);
  const wait = (id: string, ...flags: string[]) => run(["job", "wait", "g", "--id", id, ...flags]);
  await eventually("a topic", () => harness.runOk(["topic", "create", "t", "--until-done", ...at]));
  const set = await run([
    "group",
    "set",
    "g",
    "--topic",
    "t",
    "--keep-results",
    "1h",
    "--retries",
    "0",
  ]);
  assertMatch(set.stdout, /results kept for 1h/);
  const lines = ["slow", "large", "broken", "background"].map((id) =>
    `${JSON.stringify({ id, text: id })}\n`
  );
  await run(["produce", "t", "--input", "jobs"], lines.join(""));
  const gate = harness.temporaryPath("gate");
  const worker = harness.start(
    "work",
    "t",
    "--group",
    "g",
    "--max",
    "4",
    "--result",
    "text",
    ...at,
    "--",
    "sh",
    "-c",
    SCRIPT,
    "sh",
    gate,
  );

  const url = `http://${address}/groups/g/job/stream?id=slow`;
  const seen = [];
  for await (const chunk of (await fetch(url)).body.pipeThrough(new TextDecoderStream())) {
    seen.push(...[...chunk.matchAll(/^data: (.*)$/gm)].map(([, data]) => JSON.parse(data)));
    if (seen.at(-1).progress?.percent === 40) await Deno.writeTextFile(gate, "");
  }
  assertEquals([seen.at(-1).state, seen.at(-1).result], ["done", "slow 1 32\n"]);
  assertEquals((await fetch(url, { headers: { "last-event-id": "ended" } })).status, 204);

  assertEquals((await wait("background", "--progress")).stdout, "background 1 32\n");
  assertMatch((await wait("large")).stderr, /more than 65536 bytes.*job_failed/s);
  assertMatch((await wait("broken")).stderr, /status 3: no such file/);
  assertMatch((await wait("unknown")).stderr, /no_such_job/);
  assertMatch(
    (await run(["job", "show", "g", "--id", "slow"])).stdout,
    /is done.*result:\n {2}slow 1 32/s,
  );
  assertMatch(
    (await run(["job", "results", "g"])).stdout,
    /t\/0\/3 +done .* background .*\nt\/0\/0 /,
  );
  await worker.line("stdout", /^x{200000}background 1 32$/);
});
