/** These tests check that the operations of clients are recorded and can be read back. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { operationsOf, readHistory } from "../../../lib/verify/check/history.ts";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import { HistoryRecorder } from "../../../lib/apps/history/recorder.ts";

/** Returns a clock that advances by one millisecond at every reading. */
function tickingClock() {
  let nowMs = 0;
  return { monotonicMs: () => nowMs += 1 };
}

Deno.test("a recorder writes JSON lines with process, type, f, key, value, time and error", () => {
  const recorder = new HistoryRecorder(tickingClock());
  const first = recorder.invoke({ process: 1, f: "set", key: "k", value: "v" });
  const second = recorder.invoke({ process: "b", f: "get", key: "k" });
  first.ok();
  second.ok("v");
  recorder.invoke({ process: 1, f: "cas", key: "k", value: ["x", "y"] }).fail();
  recorder.invoke({ process: 1, f: "set", key: "k", value: "w" }).info("connection_closed");
  assertEquals(recorder.jsonLines().trimEnd().split("\n"), [
    '{"process":"1","type":"invoke","f":"set","key":"k","value":"v","time":1}',
    '{"process":"b","type":"invoke","f":"get","key":"k","value":null,"time":2}',
    '{"process":"1","type":"ok","f":"set","key":"k","value":null,"time":3}',
    '{"process":"b","type":"ok","f":"get","key":"k","value":"v","time":4}',
    '{"process":"1","type":"invoke","f":"cas","key":"k","value":["x","y"],"time":5}',
    '{"process":"1","type":"fail","f":"cas","key":"k","value":null,"time":6}',
    '{"process":"1","type":"invoke","f":"set","key":"k","value":"w","time":7}',
    '{"process":"1","type":"info","f":"set","key":"k","value":null,"time":8,' +
    '"error":"connection_closed"}',
  ]);
});

Deno.test("a recorded history reads back unchanged and can be checked", () => {
  const recorder = new HistoryRecorder(tickingClock());
  recorder.invoke({ process: 1, f: "set", key: "k", value: "v" }).ok();
  recorder.invoke({ process: 2, f: "get", key: "k" }).ok("v");
  recorder.invoke({ process: 1, f: "set", key: "k", value: "w" }).fail("unavailable");
  const operations = operationsOf(recorder.events);
  assertEquals(readHistory(recorder.jsonLines()).operations, operations);
  assertEquals(checkHistory(operations, "kv").verdict, "linearizable");
});

Deno.test("the error of a recorded call determines whether it is failed or unknown", async () => {
  const recorder = new HistoryRecorder(tickingClock());
  const call = (process: string, run: () => Promise<string>) =>
    recorder.record({ process, f: "get", key: "k" }, run);
  const failing = (error: Error) => () => Promise.reject(error);
  assertEquals(await call("a", () => Promise.resolve("v")), "v");
  const unavailable = new TrilogError("unavailable", "Cannot get k: no leader");
  const unknown = new TrilogError("deadline_exceeded", "Cannot get k: no answer in time");
  await assertRejects(() => call("b", failing(unavailable)), TrilogError, "no leader");
  await assertRejects(() => call("c", failing(unknown)), TrilogError, "in time");
  await assertRejects(() => call("d", failing(new Error("a bug"))), Error, "a bug");
  const outcomes = operationsOf(recorder.events).map(({ outcome, error }) => [outcome, error]);
  assertEquals(outcomes, [
    ["ok", null],
    ["fail", "unavailable"],
    ["unknown", "deadline_exceeded"],
    ["unknown", "internal"],
  ]);
});
