/** This program of library_package_test.ts checks the library's spans with the real SDK. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import process from "node:process";
import * as api from "@opentelemetry/api";
import * as sdk from "@opentelemetry/sdk-trace-node";
import { Client, PermanentError } from "trilog-client";

const exporter = new sdk.InMemorySpanExporter();
const connection = {
  bootstrap: [process.env.BOOTSTRAP],
  tlsCa: readFileSync("tls/ca.pem", "utf8"),
};
// An application may create its client before it registers the SDK.
const client = await Client.connect({ ...connection, openTelemetry: api });
const processor = new sdk.SimpleSpanProcessor(exporter);
new sdk.NodeTracerProvider({ spanProcessors: [processor] }).register();
const complaints = [];
const complain = (message) => complaints.push(message);
api.diag.setLogger({ error: complain, warn: complain }, api.DiagLogLevel.WARN);

const workers = [];
const named = (name) => exporter.getFinishedSpans().filter((span) => span.name === name);
const idOf = (span) => span.spanContext().spanId;
const outcomeOf = ({ attributes, status }) => [
  attributes["messaging.trilog.outcome"],
  attributes["error.type"],
  status.code,
];

function inSpan(name, run) {
  return api.trace.getTracer("test").startActiveSpan(name, async (span) => {
    try {
      return await run();
    } finally {
      span.end();
    }
  });
}

function withBaggage(value, run) {
  const baggage = api.propagation.createBaggage({ tenant: { value } });
  return api.context.with(api.propagation.setBaggage(api.context.active(), baggage), run);
}

function queueWith(name, handler, settings = {}) {
  const queue = client.queue(name, { steps: true, backoffMs: 1, ...settings });
  // The span in which a worker starts must not become the parent of its jobs.
  inSpan("start", () => workers.push(queue.process(handler, { concurrency: 100, onError() {} })));
  return queue;
}

/** Returns the path from the root of each span in the trace of a span, sorted. */
function pathsIn(name) {
  const { traceId } = named(name)[0].spanContext();
  const spans = exporter.getFinishedSpans().filter((one) => one.spanContext().traceId === traceId);
  const pathOf = (span) => {
    const parent = spans.find((one) => idOf(one) === span.parentSpanContext?.spanId);
    return parent === undefined ? span.name : `${pathOf(parent)} > ${span.name}`;
  };
  return spans.map(pathOf).sort();
}

async function checkWholeTrace() {
  const tenant = () => api.propagation.getActiveBaggage()?.getEntry("tenant").value;
  const parts = queueWith("parts", tenant);
  const received = {};
  received.promise = new Promise((resolve) => received.resolve = resolve);
  await queueWith("notes", () => received.resolve()).counts();
  const orders = queueWith("orders", async (job) => {
    await job.step("charge", () => {
      if (job.attempt === 1) throw new RangeError("busy");
      return inSpan("query", () => job.send("notes", 1));
    });
    return (await job.children("all", [parts.child(1)]))[0].result;
  });
  const job = await withBaggage("ann", () => inSpan("request", () => orders.add(1, { id: "a" })));
  assert.equal(await job.result(), "ann");
  await received.promise;
  await new Promise((resolve) => setImmediate(resolve));
  const run = "request > send orders > process orders";
  assert.deepEqual(pathsIn("request"), [
    "request",
    "request > send orders",
    ...[run, run, run],
    `${run} > create parts`,
    `${run} > create parts > process parts`,
    ...[`${run} > step charge`, `${run} > step charge`],
    `${run} > step charge > query`,
    `${run} > step charge > query > create notes`,
    `${run} > step charge > query > create notes > process notes`,
  ]);
  return job;
}

function checkConventions({ address }) {
  const [[send], runs] = [named("send orders"), named("process orders")];
  const common = (operation) => ({
    "messaging.system": "trilog",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": "orders",
    "messaging.destination.partition.id": "0",
    "messaging.message.id": address,
    "messaging.trilog.job.id": "a",
  });
  assert.deepEqual(send.attributes, { ...common("send"), "messaging.trilog.duplicate": false });
  assert.deepEqual(runs[1].attributes, {
    ...common("process"),
    "messaging.consumer.group.name": "orders",
    "messaging.trilog.attempt": 2,
    "messaging.trilog.outcome": "suspended",
  });
  const { PRODUCER, CONSUMER, INTERNAL } = api.SpanKind;
  const kinds = [send, runs[0], named("create parts")[0], named("step charge")[0]];
  assert.deepEqual(kinds.map(({ kind }) => kind), [PRODUCER, CONSUMER, PRODUCER, INTERNAL]);
  assert.deepEqual(runs[0].links.map(({ context }) => context.spanId), [idOf(send)]);
  const { ERROR, UNSET } = api.SpanStatusCode;
  assert.deepEqual(runs.map(outcomeOf), [
    ["failed", "RangeError", ERROR],
    ["suspended", undefined, UNSET],
    ["done", undefined, UNSET],
  ]);
  assert.match(runs[0].events[0].attributes["exception.stacktrace"], /^RangeError: busy\n +at /);
}

async function checkEndings() {
  let releases = 0;
  const handlers = {
    hanging: () => new Promise(() => {}),
    rejected: () => Promise.reject(new PermanentError("hopeless")),
    released: (job) => releases++ === 0 ? job.release({ in: 0 }) : null,
    async cancelled(job) {
      const aborted = new Promise((resolve) => job.signal.addEventListener("abort", resolve));
      await client.queue("cancelled").cancel(job.address);
      await aborted;
    },
  };
  await Promise.all(
    Object.entries(handlers).map(async ([name, handler]) => {
      const limits = { hanging: { timeoutMs: 1_000 }, cancelled: { leaseMs: 3_000 } }[name];
      const job = await queueWith(name, handler, { retries: 0, ...limits }).add(1);
      await job.result().catch(() => {});
      while (named(`process ${name}`).length === 0) await new Promise((end) => setTimeout(end, 20));
    }),
  );
  assert.deepEqual(Object.keys(handlers).map((name) => outcomeOf(named(`process ${name}`)[0])), [
    ["dead", "deadline_exceeded", 2],
    ["dead", "PermanentError", 2],
    ["released", undefined, 0],
    ["interrupted", "fenced", 2],
  ]);
}

async function checkHeaders() {
  const echo = queueWith("echo", (job) => job.headers);
  const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  const given = [{ traceparent }, [{ key: "own", value: "1" }], { traceparent: "invalid" }];
  const jobs = await echo.addMany(given.map((headers) => ({ data: 1, headers })));
  const [batch] = named("send echo");
  assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), [
    { traceparent },
    { own: "1", traceparent: `00-${batch.spanContext().traceId}-${idOf(batch)}-01` },
    { traceparent: "invalid" },
  ]);
  assert.equal(batch.attributes["messaging.batch.message_count"], 3);
  assert.deepEqual(batch.links.map(({ context }) => context.spanId), ["b".repeat(16)]);
  await client.enqueue("echo", 1, { headers: { traceparent } });
  assert.equal(named("send echo")[1].kind, api.SpanKind.CLIENT);

  for (const options of [null, { headers: 1 }, { headers: [null] }, { delay: 1 }]) {
    await assert.rejects(echo.add(1, options), { code: "invalid_argument" });
  }
  assert.equal(named("send echo").at(-1).attributes["error.type"], "invalid_argument");
  const count = named("send echo").length;
  const plain = await Client.connect(connection);
  const job = await inSpan("untraced", () => plain.queue("echo").add(1));
  assert.deepEqual(await job.result(), {});
  plain.close();
  assert.equal(named("send echo").length, count);
  const [run] = named("process echo")
    .filter(({ attributes }) => attributes["messaging.message.id"] === job.address);
  assert.equal(run.parentSpanContext, undefined);
}

checkConventions(await checkWholeTrace());
await Promise.all([checkEndings(), checkHeaders()]);
await Promise.all(workers.map((worker) => worker.stop({ graceMs: 0 })));
client.close();
assert.deepEqual(complaints, []);
