/**
 * These tests check that histories are parsed in all three formats, and that malformed input is
 * refused.
 */

import { assertEquals } from "@std/assert";
import { type Operation, readHistory } from "../../../lib/verify/check/history.ts";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import { canonicalText } from "../../../lib/apps/history/values.ts";
import { throwsWith } from "../../support/refusals.ts";

/** Returns the fields of an operation that all formats share. */
function commonFields({ process, f, key, input, outcome, output, error }: Operation) {
  return [process, f, key, input, outcome, output, error];
}

/** Returns the expected operations. `reason` is the error of the failed compare-and-set. */
const expected = (reason: string | null) => [
  ["0", "write", null, 1, "ok", 1, null],
  ["1", "read", null, null, "ok", 1, null],
  ["2", "cas", null, [1, 2], "fail", null, reason],
  ["0", "cas", null, [1, 3], "unknown", null, "timed-out"],
  ["1", "read", null, null, "unknown", null, null],
];

const JSON_LINES = `
{"process":0,"type":"invoke","f":"write","value":1,"time":1}
{"process":"1","type":"invoke","f":"read","value":null,"time":1.5}
{"process":0,"type":"ok","f":"write","value":1,"time":2}
{"process":1,"type":"ok","f":"read","value":1,"time":2}
{"process":2,"type":"invoke","f":"cas","value":[1,2],"time":3}
{"process":2,"type":"fail","f":"cas","value":[1,2],"time":4}
{"process":0,"type":"invoke","f":"cas","value":[1,3],"time":5}
{"process":0,"type":"info","f":"cas","error":"timed-out","time":6}
{"process":1,"type":"invoke","f":"read"}
`;

const JEPSEN_LOG = `INFO  jepsen.util - 0 :invoke :write 1
INFO  jepsen.util - 1\t:invoke\t:read\tnil
INFO  jepsen.util - 0 :ok :write 1
INFO  jepsen.core - something else
INFO  jepsen.util - :nemesis :info :start nil
INFO  jepsen.util - 1 :ok :read 1
INFO  jepsen.util - 2 :invoke :cas [1 2]
INFO  jepsen.util - 2 :fail :cas [1 2]
INFO  jepsen.util - 0 :invoke :cas [1 3]
INFO  jepsen.util - 0 :info :cas :timed-out
INFO  jepsen.util - 1 :invoke :read nil
`;

const JEPSEN_MAPS = `{:process 0, :type :invoke, :f :write, :value 1, :time 1000000}
{:process 1, :type :invoke, :f :read, :value nil, :time 1500000}
{:process 0, :type :ok, :f :write, :value 1, :time 2000000}
{:process :nemesis, :type :info, :f :start, :value nil}
{:process 1, :type :ok, :f :read, :value 1, :time 2000000}
{:process 2, :type :invoke, :f :cas, :value [1 2], :time 3000000}
{:process 2, :type :fail, :f :cas, :value [1 2], :time 4000000}
#jepsen.history.Op{:process 0, :type :invoke, :f :cas, :value [1 3], :index 7}
{:process 0, :type :info, :f :cas, :value [1 3], :error :timed-out}
{:process 1, :type :invoke, :f :read}
`;

const FORMS = { "json": JSON_LINES, "jepsen-log": JEPSEN_LOG, "jepsen-maps": JEPSEN_MAPS };

for (const [form, text] of Object.entries(FORMS)) {
  Deno.test(`the form ${form} is detected and read`, () => {
    const history = readHistory(text);
    assertEquals(history.form, form);
    // Only in trilog's format does a failure without an error mean that the comparison failed.
    const reason = form === "json" ? null : "no reason given";
    assertEquals(history.operations.map(commonFields), expected(reason));
  });
}

Deno.test("times are milliseconds, except in Jepsen's maps, which use nanoseconds", () => {
  const timesOf = (text: string) =>
    readHistory(text).operations.slice(0, 2).map((one) => [one.calledMs, one.returnedMs]);
  assertEquals(timesOf(JSON_LINES), [[1, 2], [1.5, 2]]);
  assertEquals(timesOf(JEPSEN_MAPS), timesOf(JSON_LINES));
  assertEquals(timesOf(JEPSEN_LOG), [[null, null], [null, null]]);
});

Deno.test("positions count events, and an operation with an unknown outcome never returns", () => {
  const { operations } = readHistory(JEPSEN_LOG);
  const positions = operations.map((one) => [one.number, one.calledAt, one.returnedAt]);
  assertEquals(positions, [[0, 0, 2], [1, 1, 3], [2, 4, 5], [3, 6, null], [4, 8, null]]);
});

Deno.test("values and keys of maps: strings with escapes, lists, maps, numbers, keywords", () => {
  const read = (value: string) =>
    readHistory(`{:process 0, :type :invoke, :f :put, :key 5, :value ${value}}`).operations[0];
  assertEquals(read('"a \\"b\\" \\\\ \\n, c"').input, 'a "b" \\ \n, c');
  assertEquals(read("[1 -2.5 1e3 7N true false nil]").input, [1, -2.5, 1000, 7, true, false, null]);
  assertEquals(read("{:from 1, :to (2 3)}").input, { from: 1, to: [2, 3] });
  assertEquals(read(":word").input, ":word");
  assertEquals(read("1").key, "5");
});

const first = '{"process":0,"type":"invoke","f":"read"}';

const broken: readonly (readonly [name: string, text: string, message: string])[] = [
  ["an empty file", "\n\n", "it is empty"],
  ["a file of another kind", "hello\n", "the first line is neither"],
  ["a line that is not JSON", `${first}\n\nnonsense`, "line 3: it is not JSON"],
  [
    "lines of JSON that end with commas",
    `${first},\r${first}\r`,
    "line 1: it is not JSON: it has a trailing comma",
  ],
  [
    "an event in a log whose line is of another form",
    "2026-11-21 08:00:00,001{GMT}\tINFO\t[w 0] jepsen.util: 0\t:invoke\t:read\tnil\n" +
    "\x1b[32m2026-11-21 08:00:00,002{GMT}\tINFO\t[w 0] jepsen.util: 0\t:ok\t:read\t7\n",
    "line 2: the event is not of the form",
  ],
  ["a line that is no object", `${first}\n[1]`, "line 2: the event is not a JSON object"],
  ["a missing process", '{"type":"invoke","f":"read"}', "line 1: process is neither"],
  ["an unknown type", '{"process":0,"type":"done","f":"read"}', 'line 1: type is "done", not one'],
  ["a missing function", '{"process":0,"type":"invoke"}', "line 1: f is missing, not a word"],
  ["a time that is no number", `{"process":0,"type":"invoke","f":"r","time":"1"}`, 'time is "1"'],
  [
    "a process with two open operations",
    `${first}\n${first}`,
    "line 2: process 0 invokes read before",
  ],
  [
    "a response without an invocation",
    '{"process":0,"type":"ok","f":"read"}',
    "line 1: process 0 has a response to read without an invocation",
  ],
  [
    "a response to another operation",
    `${first}\n{"process":0,"type":"ok","f":"write"}`,
    "line 2: process 0 invoked read, but the response is to write",
  ],
  [
    "a response for another key",
    `{"process":0,"type":"invoke","f":"get","key":"a"}\n` +
    `{"process":0,"type":"ok","f":"get","key":"b"}`,
    "line 2: process 0 invoked key a, but the response is for key b",
  ],
  ["a map that does not end", "{:process 0, :type", "line 1: } is missing at column 19"],
  ["a string that does not end", '{:process "0', "line 1: a string is not terminated"],
  ["a map with an odd number of forms", "{:process}", "line 1: a map has a key without a value"],
  ["something behind the map", "{:process :n} 5", "line 1: the event is not a map"],
  ["a bracket out of place", "{:process ]}", "line 1: ] is unexpected"],
  [
    "nesting without end",
    `{:process ${"[".repeat(100)}`,
    "line 1: values are nested more than 32 levels deep",
  ],
  [
    "a log line that is cut",
    "INFO  jepsen.util - 0 :invoke :read nil\nINFO  jepsen.util - 0 :ok",
    "line 2: the event is not of the form",
  ],
  ["a vector that does not end", "[{:process :n}\n", "line 2: a value is missing"],
  [
    "comments without end",
    `{:a ${"#_".repeat(20_000)}`,
    "line 1: values are nested more than 32 levels deep",
  ],
  [
    "a log that turns into something else",
    "INFO  jepsen.core - x\nhello",
    "line 2: the event is not of",
  ],
];

for (const [name, text, message] of broken) {
  Deno.test(`${name} is refused with the reason and the line number`, () => {
    throwsWith("malformed", () => readHistory(text), message);
  });
}

/** Returns the verdict that `trilog check` gives for a history. */
function verdictOf(text: string): string {
  return checkHistory(readHistory(text).operations, "register").verdict;
}

const READ_OF_1 = [
  "{:type :invoke, :f :write, :value 1, :process 0, :time 81}",
  "{:type :ok, :f :write, :value 1, :process 0, :time 80, :exception nil}",
  "{:type :invoke, :f :read, :value nil, :process 1}",
  "{:type :ok, :f :read, :value 1, :process 1}",
];

Deno.test("Jepsen's maps are read with comments, in a vector or a list, on any lines", () => {
  const lines = READ_OF_1.join("\n");
  const texts = [
    `; recorded on monday\r\n\r\n${lines} ; the end`,
    `[${lines}]`,
    `(${READ_OF_1.join(" ")})\n`,
    `; all\n[ ; of them\n#jepsen.history.Op${lines.replaceAll(", ", "\n ")}\n]`,
    `{:process :nemesis, :type :info, :f :cut, :value #{"n1" :n2 \\(}, :x ##NaN}\n#_{:a 1}${lines}`,
  ];
  for (const text of texts) {
    assertEquals(readHistory(text).form, "jepsen-maps");
    assertEquals(readHistory(text).operations.map(({ output }) => output), [1, 1], text);
    assertEquals(verdictOf(text), "linearizable", text);
    const wrong = text.replace(/:value 1(?=,?\s+:process 1)/, ":value 2");
    assertEquals(verdictOf(wrong), "not_linearizable");
  }
});

Deno.test("a current Jepsen log is read despite stack traces, and so is history.txt", () => {
  const events = ["1\t:invoke\t:write\t2", "1\t:ok\t:write\t2", "0\t:invoke\t:read\tnil"];
  const last = "0\t:ok\t:read\t2";
  const logged = [...events, last].map((event) =>
    `2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: ${event}\n`
  );
  const trace = "2021-02-26 23:39:01,301{GMT}\tWARN\t[main] jepsen.core: lost\n" +
    "java.net.SocketException: reset\n\tat jepsen.util 1 :invoke :read nil\n";
  for (const text of [logged.join(trace), `${events.join("\n")}\n${last}\n`]) {
    assertEquals(readHistory(text).form, "jepsen-log");
    assertEquals(readHistory(text).operations.length, 2);
    assertEquals(verdictOf(text), "linearizable");
    assertEquals(verdictOf(text.replace(/2\n$/, "3\n")), "not_linearizable");
  }
});

Deno.test("a failed operation in Jepsen's formats had no effect, regardless of its reason", () => {
  const cas = ["invoke", "fail"].map((type) =>
    `{:type :${type}, :f :cas, :value [1 2], :process 2}`
  );
  assertEquals(verdictOf([...READ_OF_1, ...cas].join("\n")), "linearizable");
  const own = ["invoke", "fail"].map((type) =>
    `{"type":"${type}","f":"cas","value":[null,2],"process":2}`
  );
  assertEquals(verdictOf(own.join("\n")), "not_linearizable");
});

Deno.test("each independent key is a separate register", () => {
  const events = (...lines: string[]) =>
    lines.map((line) => `INFO  jepsen.util - ${line}`).join("\n");
  const text = events(
    "1 :invoke :write [0 2]",
    "1 :ok :write [0 2]",
    '1 :invoke :write ["k" 7]',
    '1 :ok :write ["k" 7]',
    "0 :invoke :read [0 nil]",
    "0 :ok :read [0 2]",
    "0 :invoke :cas [0 [2 3]]",
    "0 :ok :cas [0 [2 3]]",
  );
  const inputs = readHistory(text).operations.map(({ key, input }) => [key, input]);
  assertEquals(inputs, [["0", 2], ["k", 7], ["0", null], ["0", [2, 3]]]);
  assertEquals(verdictOf(text), "linearizable");
  assertEquals(verdictOf(text.replace(":ok :read [0 2]", ":ok :read [0 7]")), "not_linearizable");
  // If the reads are invoked without a key, the pairs are the values of a single register.
  const plain = events("1 :invoke :write [0 2]", "1 :ok :write [0 2]", "0 :invoke :read nil");
  assertEquals(readHistory(plain).operations[0].key, null);
});

Deno.test("integers with 19 digits keep their exact values", () => {
  const history = (read: string) => [
    '{"process":0,"type":"invoke","f":"write","value":1763712000000000001}',
    '{"process":0,"type":"ok","f":"write","value":1763712000000000001}',
    '{"process":0,"type":"invoke","f":"read","value":null}',
    `{"process":0,"type":"ok","f":"read","value":${read}}`,
  ];
  assertEquals(verdictOf(history("1763712000000000001").join("\n")), "linearizable");
  assertEquals(verdictOf(history("1763712000000000002").join("\n")), "not_linearizable");
  assertEquals(verdictOf(`[${history("1763712000000000001").join(",\n")}]`), "linearizable");
  const maps = READ_OF_1.join("\n").replaceAll(":value 1", ":value 1763712000000000001");
  assertEquals(verdictOf(maps), "linearizable");
  assertEquals(verdictOf(maps.replace(/001(?!.*001)/s, "002")), "not_linearizable");
});

Deno.test("a deeply nested value is refused as malformed", () => {
  const deep = "[".repeat(20_000) + "]".repeat(20_000);
  const line = `{"process":0,"type":"invoke","f":"write","value":${deep},"time":1}`;
  throwsWith("malformed", () => canonicalText(JSON.parse(line).value));
});
