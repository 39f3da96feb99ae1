/** These tests run `trilog work --url` on virtual time, with a simulated endpoint. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { command } from "../../cmd/work.ts";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { DenoEndpoint } from "../../lib/cli/work/deno_endpoint.ts";
import { endpointSettingsOf } from "../../lib/cli/work/endpoint_flags.ts";
import { JobPoster } from "../../lib/cli/work/job_poster.ts";
import { retryAfterMs } from "../../lib/cli/work/retry_after.ts";
import { StopSignal } from "../../lib/cli/work/stop_signal.ts";
import { webhookRequestOf } from "../../lib/cli/work/webhook_request.ts";
import { runWorker } from "../../lib/cli/work/work.ts";
import { parseCommand } from "../../lib/terminal/parse.ts";
import { exitStatus } from "../../lib/terminal/program.ts";
import { HandlerWorld } from "../coordinator/jobs/handler_world.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";

const secretFile = join(temporaryDirectory(), "secret");
Deno.writeTextFileSync(secretFile, `whsec_${"a".repeat(32)}\r\n\n`, { mode: 0o600 });
const URL_FLAGS = `--url http://127.0.0.1/ --secret-file ${secretFile}`;

function flagsOf(text: string) {
  return parseCommand(command, `jobs --group g ${text}`.trim().split(/ +/), () => undefined).flags;
}

/** `answer` gets the number of the request. If it returns nothing, the endpoint hangs. */
function startWork(world: HandlerWorld, text: string, answer) {
  const flags = flagsOf(`${URL_FLAGS} ${text}`);
  const timesMs: number[] = [];
  const post = (_, __, signal) =>
    new Promise((resolve, reject) => {
      const response = answer(timesMs.push(world.clock.monotonicMs()) - 1);
      signal.addEventListener("abort", () => reject(signal.reason));
      if (response === undefined) return;
      if (response instanceof Error) return reject(response);
      const [status, headers = {}, body = ""] = response;
      resolve({ status, headers: new Headers(headers), body: utf8(body) });
    });
  const client = {
    clock: world.clock,
    work: (_, options) => world.worker(options),
    trouble: null,
  };
  const interruption = new AbortController();
  const terminal = new FakeTerminal();
  const poster = new JobPoster(
    world.clock,
    { post },
    endpointSettingsOf(flags, []),
    new StopSignal(world.clock, interruption.signal),
    () => {},
  );
  const invocation = { flags, args: { topic: "jobs" }, terminal, signal: interruption.signal };
  return { timesMs, terminal, interruption, ended: runWorker(invocation, client, poster) };
}

const outcomesOf = (world: HandlerWorld) =>
  world.results.map(({ outcome, delayMs, error }) => [outcome, delayMs, error?.message]);

Deno.test("the status of a response decides the outcome of its job", async () => {
  const world = new HandlerWorld(5);
  const answers = [[204], [500, { "retry-after": "90" }, "no database\nmore"], [422], [302], [429]];
  await world.settle(
    startWork(world, "--max 5 --reject-status 422 --backoff 1h..1h", (at) => answers[at]).ended,
  );
  assertEquals(outcomesOf(world), [
    ["done", null, undefined],
    ["retry", 90_000, "The endpoint responded with status 500: no database"],
    ["reject", null, "The endpoint responded with status 422"],
    ["retry", null, "The endpoint responded with status 302 (redirects are not followed)"],
    ["retry", null, "The endpoint responded with status 429"],
  ]);
});

Deno.test("Retry-After of a busy endpoint holds back every request, and costs no attempt", async () => {
  const world = new HandlerWorld(1);
  const answer = (at) => at === 0 ? [503, { "retry-after": "8" }] : [200];
  const { timesMs, terminal, ended } = startWork(world, "--parallel 3 --idle 2s", answer);
  await world.until("the first request", () => timesMs.length === 1);
  await world.run(500);
  for (let at = 0; at < 3; at += 1) world.produce(0);
  await world.settle(ended, 20_000);
  assert(timesMs[1] - timesMs[0] >= 8_000);
  assertEquals([outcomesOf(world)[0], terminal.stderr], [
    ["release", 8_000, undefined],
    "4 jobs done, 1 released\n",
  ]);
});

Deno.test("Ctrl-C ends a pause, and status 410 stops the worker", async () => {
  const world = new HandlerWorld(3);
  const paused = startWork(world, "", () => [429, { "retry-after": "600" }]);
  await world.until("the first request", () => paused.timesMs.length === 1);
  paused.interruption.abort();
  assertEquals(await world.settle(paused.ended, 2_000), 130);
  const gone = startWork(world, "", () => [410]);
  await assertRejects(() => world.settle(gone.ended), TrilogError, "wants no more requests");
  assertEquals([gone.timesMs.length, world.results.at(-1).outcome], [1, "retry"]);
});

Deno.test("a request ends at its own timeout or at that of the group, and its attempt fails", async () => {
  for (const [flags, text] of [["--request-timeout 1s", "within 1s"], ["", "timeout of 2s"]]) {
    const world = new HandlerWorld(1);
    world.overrides = { timeoutMs: 2_000 };
    await world.settle(startWork(world, `--max 1 ${flags}`, () => {}).ended, 3_000);
    assertEquals(
      world.results.map(({ outcome, error }) => [outcome, error.message.endsWith(text)]),
      [["retry", true]],
    );
  }
});

Deno.test("a response is stored by its type or by --result, if the group keeps results", async () => {
  const json = [200, { "content-type": "application/problem+json" }, "[1]"];
  const cases = [
    [true, "", json, "done", "[1]"],
    [true, "", [200, {}, "[1]"], "done", '"[1]"'],
    [true, "--result none", json, "done", null],
    [true, "--result json", [200, {}, "ok"], "reject", null],
    [false, "--result json", [200, {}, "ok"], "done", null],
  ];
  for (const [keepsResults, flags, answer, ...expected] of cases) {
    const world = new HandlerWorld(1);
    world.overrides = { keepsResults };
    await world.settle(startWork(world, `--max 1 ${flags}`, () => answer).ended);
    assertEquals([world.results[0].outcome, world.results[0].completion?.value ?? null], expected);
  }
});

Deno.test("Retry-After is a number of seconds or a date, within bounds", () => {
  const nowMs = Date.UTC(2030, 0, 6, 8, 0, 0);
  const cases = [
    [{ "retry-after": "0" }, 1_000],
    [{ "retry-after": "9".repeat(400) }, 3_600_000],
    [{ "retry-after": "Sun, 06 Jan 2030 08:02:00 GMT" }, 120_000],
    [{ "retry-after": "Sunday, 06-Jan-30 08:02:00 GMT" }, 120_000],
    [{ "retry-after": "Sun Jan  6 08:02:00 2030" }, 120_000],
    [
      { "retry-after": "Sun, 06 Jan 2030 07:00:30 GMT", date: "Sun, 06 Jan 2030 07:00:00 GMT" },
      30_000,
    ],
    ...["-5", "1.5", "soon", ""].map((value) => [{ "retry-after": value }, null]),
  ];
  for (const [headers, delayMs] of cases) {
    assertEquals(retryAfterMs(new Headers(headers), nowMs), delayMs);
  }
});

Deno.test("a value travels as exact JSON, as text or as base64, and a job sets no HTTP header", () => {
  const cases = [
    [utf8("\uFEFF[12345678901234567890]"), '"json","data":[12345678901234567890]}'],
    [utf8('1,"attempt":9'), '"text","data":"1,\\"attempt\\":9"}'],
    [Uint8Array.of(255, 0), '"base64","data":"/wA="}'],
    [null, '"json","data":null}'],
  ];
  for (const [value, ending] of cases) {
    const job = { value, key: null, timestampMs: 0, headers: [{ key: "host", value: utf8("a") }] };
    const { body, headers } = webhookRequestOf(job, [], 0);
    assert(textOf(body).endsWith(ending), textOf(body));
    assertEquals([JSON.parse(textOf(body)).headers, headers.host], [{ host: "a" }, undefined]);
  }
});

Deno.test("flags that do not fit are refused, without showing a secret", () => {
  const [short, open] = ["short", "open"].map((name) => `${secretFile}.${name}`);
  Deno.writeTextFileSync(short, "whsec_hush", { mode: 0o600 });
  Deno.copyFileSync(secretFile, open);
  Deno.chmodSync(open, 0o644);
  const cases = [
    ["--url http://127.0.0.1/", "needs --secret-file"],
    [`--secret-file ${secretFile}`, "need --url"],
    ["--reject-status 422", "from 1 to 255"],
    [`${URL_FLAGS} --reject-status 200`, "from 300 to 599"],
    [`${URL_FLAGS} --batch 2`, "one job at a time"],
    [`${URL_FLAGS} --url-ca ${secretFile}`, "not in PEM format"],
    ["--url http://127.0.0.1:10080/hush", "blocks port 10080"],
    ["--url file:///hush", "http:// or https://"],
    ["--url http://ann:hush@127.0.0.1/", "a user or a password"],
    [`--url http://127.0.0.1/ --secret-file ${short}`, "line 1 is not whsec_"],
    ...skipOnWindows("the modes of files")
      ? []
      : [[`--url http://127.0.0.1/ --secret-file ${open}`, "others may read it"]],
  ];
  for (const [flags, text] of cases) {
    const { code, message } = assertThrows(
      () => endpointSettingsOf(flagsOf(flags), []),
      TrilogError,
      text,
    );
    assertEquals([code, message.includes("hush")], ["usage", false]);
  }
  assertThrows(() => endpointSettingsOf(flagsOf(URL_FLAGS), ["cat"]), TrilogError, "not both");
});

Deno.test("a damaged CA certificate is a usage error", () => {
  const begin = "-----BEGIN CERTIFICATE-----\nAAAA\n";
  for (const text of [begin, `${begin}-----END CERTIFICATE-----\n`]) {
    const create = () => new DenoEndpoint(new URL("https://127.0.0.1/"), text);
    assertEquals(assertThrows(create, TrilogError, "Cannot use --url-ca").code, "usage");
  }
});

Deno.test("NO_PROXY=* applies to an endpoint with an IP address", async () => {
  const listen = (status: number) =>
    Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      () => new Response(null, { status }),
    );
  await using target = listen(200);
  await using proxy = listen(202);
  // The runtime reads these variables when the client is created, so no other test sees them.
  const endpointWith = (exceptions: string) => {
    // On Windows, the last two are one variable.
    const names = ["HTTP_PROXY", "no_proxy", "NO_PROXY"];
    const saved = names.map((name) => Deno.env.get(name));
    const assign = (values: (string | undefined)[]) =>
      names.forEach((name, at) =>
        values[at] === undefined ? Deno.env.delete(name) : Deno.env.set(name, values[at])
      );
    assign([`http://127.0.0.1:${proxy.addr.port}`, undefined, exceptions]);
    try {
      return new DenoEndpoint(new URL(`http://127.0.0.1:${target.addr.port}/`), null);
    } finally {
      assign(saved);
    }
  };
  for (const [exceptions, status] of [["other", 202], ["*", 200], ["other, *", 200]] as const) {
    using endpoint = endpointWith(exceptions);
    const request = { headers: {}, body: new Uint8Array() };
    assertEquals((await endpoint.post(request, 100, AbortSignal.any([]))).status, status);
  }
});

Deno.test("a request that fails while the worker is stopped by a signal costs no attempt", async () => {
  for (const answer of [[500], new Error("connection reset")]) {
    const world = new HandlerWorld(1);
    const { ended, interruption } = startWork(world, "--retries 0", () => {
      world.clock.after(20, () => interruption.abort(exitStatus.terminated));
      return answer;
    });
    await world.settle(ended);
    assertEquals(outcomesOf(world), [["release", null, undefined]]);
  }
});
