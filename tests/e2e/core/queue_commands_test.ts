/** These tests check the `produce`, `consume` and `topic` commands on real processes. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import {
  assertFails,
  eventually,
  type Harness,
  jsonLines,
  processes,
} from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sharedCluster } from "../shared_cluster.ts";

const test = sharedCluster({ managers: 1 });

/** Runs a shell pipeline in which `trilog` runs the binary against the cluster. */
async function shell(harness: Harness, cluster: QueueCluster, script: string): Promise<number> {
  const full = `trilog() { '${harness.binary}' "$@"; }; set -o pipefail; ${script}`;
  const variable = `TRILOG_BOOTSTRAP=${cluster.bootstrap}`;
  return await harness.startCommand("env", variable, "bash", "-c", full).status();
}

test("input that is piped into produce comes out of consume byte for byte", async ({ harness, cluster }) => {
  const directory = harness.temporaryDirectory();
  const strange = [0x61, 13, 10, 10, 10, 0xff, 0xfe, 0, 0x80, 10, 13, 10, 0xc3, 0x28, 10];
  const samples: Record<string, Uint8Array> = {
    plain: new TextEncoder().encode(Array.from({ length: 5_000 }, (_, at) => `${at}\n`).join("")),
    strange: new Uint8Array(strange),
    open: new TextEncoder().encode("first\nlast without a newline"),
    single: new TextEncoder().encode("x"),
    empty: new Uint8Array(0),
    long: new Uint8Array(1024 * 1024).fill(97).with(700_000, 10),
    largest: new Uint8Array(1024 * 1024).fill(97),
  };
  for (const [name, bytes] of Object.entries(samples)) {
    const [input, output] = [join(directory, name), join(directory, `${name}.out`)];
    Deno.writeFileSync(input, bytes);
    const script = `trilog topic create ${name} >/dev/null && ` +
      `cat ${input} | trilog produce ${name} && trilog consume ${name} > ${output}`;
    assertEquals(await shell(harness, cluster, script), 0, name);
    assertEquals(Deno.readFileSync(output), bytes, name);
  }
});

test("produce warns about lines that end with CR alone, unless it is told to send bytes", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  for (const input of ["lines", "text", "json", "jobs", "bytes"]) {
    const lines = '{"value":"a"}\r{"value":"b"}\r';
    const { stderr } = await cluster.run(["produce", topic, "--input", input], lines);
    assertEquals(stderr.includes("end with CR alone"), input !== "bytes", stderr);
  }
});

test("a line without a trailing newline stays a separate line when more messages follow", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], "a\nb");
  await cluster.runOk(["produce", topic], "c\n");
  assertEquals(await cluster.runOk(["consume", topic]), "a\nb\nc\n");
});

test("consume starts and stops at the positions that its options specify", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], "zero\none\ntwo\n");
  const between = new Date().toISOString();
  await cluster.runOk(["produce", topic], "three\n");
  const consume = (...flags: string[]) => cluster.runOk(["consume", topic, ...flags]);
  assertEquals(await consume("--from", "2"), "two\nthree\n");
  assertEquals(await consume("--from", "latest"), "");
  assertEquals(await consume("--from", between), "three\n");
  assertEquals(await consume("--max", "2"), "zero\none\n");
  assertEquals(await consume("--partition", "0", "--from", "3"), "three\n");
  const [first] = (await consume("--json", "--max", "1")).split("\n");
  const { partition, offset, key, value } = JSON.parse(first);
  assertEquals([partition, offset, key, value], [0, 0, null, "zero"]);
  assert((await consume("--with-metadata", "--max", "1")).startsWith("0\t0\t20"));
});

test("consume --follow prints what arrives and ends on Ctrl-C", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], "old\n");
  const follower = cluster.start("consume", topic, "--follow");
  await follower.line("stdout", /^old$/);
  await cluster.runOk(["produce", topic], "new\n");
  await follower.line("stdout", /^new$/);
  assertEquals(await follower.interrupt(), 130);
});

test("keys keep their partition, and produce --json prints the partition and offset of each message", async ({ cluster, topic }) => {
  await cluster.createTopic(topic, 4);
  const lines = Array.from({ length: 40 }, (_, at) => `key${at % 8}:${at}`).join("\n");
  const flags = ["--key-separator", ":", "--compression", "gzip"];
  const printed = await cluster.runOk(["produce", topic, ...flags, "--json"], `${lines}\n`);
  const places = jsonLines(printed);
  assertEquals(places.length, 40);
  assert(new Set(places.map(({ partition }) => partition)).size > 1);
  const seen = new Map<string, number>();
  const records = jsonLines(await cluster.runOk(["consume", topic, "--json"]));
  assertEquals(records.length, 40);
  for (const { key, partition } of records) {
    assertEquals(seen.get(key) ?? partition, partition, `${key} stays on one partition`);
    seen.set(key, partition);
  }
  const ofKey3 = records.filter(({ key }) => key === "key3").map(({ value }) => Number(value));
  assertEquals(ofKey3, [3, 11, 19, 27, 35], "the order of a key is kept");
});

test("headers, templates and the last messages go through produce and consume", async ({ cluster, topic }) => {
  await cluster.createTopic(topic, 2);
  const headers = ["--header", "source=web", "--header", "trace=a=b"];
  await cluster.runOk(["produce", topic, "--key-separator", ":", ...headers], "k:one\n");
  await cluster.runOk(["produce", topic, "--partition", "1"], "two\nthree\n");
  const consume = (...flags: string[]) => cluster.runOk(["consume", topic, ...flags]);
  const lines = (await consume("--format", "%t %k %s [%h]\\n")).split("\n").sort();
  const expected = [" three []", " two []", "k one [source=web,trace=a=b]"];
  assertEquals(lines, ["", ...expected.map((line) => `${topic} ${line}`)]);
  assertEquals(await consume("--last", "2"), "two\nthree\n");
  assertEquals(await consume("--partition", "1", "--from", "-1"), "three\n");
  assertFails(await cluster.run(["consume", topic, "--format", "%q"]), 2, "%q");
});

test("messages are copied unchanged through JSON, whatever their compression", async ({ cluster }) => {
  await cluster.createTopic("from", 2);
  await cluster.createTopic("to", 2);
  const lines = Array.from({ length: 50 }, (_, at) => `key${at}:the value ${at}\n`).join("");
  for (const compression of ["snappy", "lz4"]) {
    const flags = ["--key-separator", ":", "--header", "by=me", "--compression", compression];
    await cluster.runOk(["produce", "from", ...flags], lines);
  }
  const consume = async (topic: string) => {
    const messages = jsonLines(await cluster.runOk(["consume", topic, "--json"]));
    return messages.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
  };
  const sent = await consume("from");
  assertEquals(sent.length, 100);
  assertEquals(new Set(sent.map(({ compression }) => compression)), new Set(["snappy", "lz4"]));
  const copied = [{ value: null, key: "gone", partition: 0 }, ...sent];
  const input = copied.map((message) => `${JSON.stringify(message)}\n`).join("");
  await cluster.runOk(["produce", "to", "--input", "json"], `\ufeff${input}`);
  const [deletion, ...received] = await consume("to");
  assertEquals([deletion.key, deletion.value], ["gone", null]);
  const content = ({ partition, time, key, value, headers }: typeof deletion) =>
    JSON.stringify({ partition, time, key, value, headers });
  assertEquals(received.map(content), sent.map(content));
});

test("produce reports a refused message at once, and reports its progress on Ctrl-C", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  const producer = cluster.start("produce", topic);
  await producer.write("one\ntwo\n");
  await eventually("both messages", async () => {
    return await cluster.runOk(["consume", topic]) === "one\ntwo\n";
  });
  producer.signal("SIGINT");
  await producer.assertExitsWith(130, "2 messages produced");
  const refused = cluster.start("produce", topic);
  await refused.write("three\n");
  await eventually("the third message", async () => {
    return (await cluster.runOk(["consume", topic])).endsWith("three\n");
  });
  await cluster.runOk(["topic", "delete", topic]);
  // Brokers accept messages until they are notified of the deletion.
  await cluster.until("the brokers to have deleted it", ({ tombstones }) => tombstones === 0);
  await refused.write("four\n");
  // The producer must exit although its input stays open and no further line arrives.
  await refused.assertExitsWith(1, "no_such_topic");
  assertStringIncludes(refused.text("stderr"), "1 message produced");
});

test("after Ctrl-C, produce warns while lines are unconfirmed", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  const producer = cluster.start("produce", topic);
  await producer.write("one\n");
  await eventually("the message", async () => await cluster.runOk(["consume", topic]) === "one\n");
  const brokers = cluster.brokers.map(({ process }) => process);
  for (const broker of brokers) broker.signal("SIGSTOP");
  try {
    await producer.write("two\n");
    await producer.line("stderr", /waiting|no response|not respond|no answer/);
    producer.signal("SIGINT");
    await producer.line("stderr", /not confirmed yet/);
    assertEquals(await producer.interrupt(), 130);
  } finally {
    for (const broker of brokers) broker.signal("SIGCONT");
  }
});

test("invalid requests are refused with the documented error codes", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  const refused = async (code: string, status: number, args: string[], input = "x\n") => {
    const result = await cluster.run([...args, "--json"], input);
    assertEquals(result.code, status, result.stderr);
    assertStringIncludes(result.stderr + result.stdout, code);
  };
  await refused("no_such_topic", 1, ["produce", "none"]);
  await refused("no_such_topic", 1, ["consume", "none"]);
  await refused("no_such_partition", 1, ["produce", topic, "--partition", "7"]);
  await refused("no_such_partition", 1, ["consume", topic, "--partition", "7"]);
  await refused("topic_exists", 1, ["topic", "create", topic]);
  await refused("invalid_topic", 1, ["topic", "create", "../x"]);
  await refused("message_too_large", 1, ["produce", topic], "y".repeat(1024 * 1024 + 1));
  const [{ address }] = cluster.brokers;
  await refused("names the source cluster", 1, ["mirror", "--to", address, topic]);
  await refused("usage", 2, ["consume", topic, "--from", "yesterday"]);
  await refused("usage", 2, ["produce", topic, "--compresion", "gzip"]);
});

processes.test("a topic needs three brokers", async (harness) => {
  const cluster = await QueueCluster.started(harness, { brokers: 2 });
  assertFails(await cluster.run(["topic", "create", "t", "--json"]), 1, "not_enough_brokers");
});

processes.test("a manager that waits for the others gives its clients the reason", async (harness) => {
  const peers = "m1=127.0.0.1:0,m2=127.0.0.1:1,m3=127.0.0.1:1";
  const data = harness.temporaryPath("m1");
  const words = ["--id", "m1", "--listen", "127.0.0.1:0", "--peers", peers, "--data", data];
  const manager = harness.start("manager", ...words);
  const { text: line } = await manager.line("stderr", /^listening on /);
  const bootstrap = ["--bootstrap", line.replace("listening on ", "")];
  for (const command of [["cluster", "status"], ["topic", "list"]]) {
    const { code, stderr } = await harness.run([...command, ...bootstrap]);
    assertEquals(code, 3);
    assertStringIncludes(
      stderr,
      "has not joined a cluster yet, waiting for m2 at 127.0.0.1:1 (Connection refused)",
    );
    assertStringIncludes(stderr, "(unavailable)");
  }
});

processes.test("a client that reaches no manager reports that and exits with status 3", async (harness) => {
  const args = ["topic", "list", "--bootstrap", "127.0.0.1:1"];
  const { code, stderr } = await harness.run(args);
  assertEquals(code, 3, stderr);
  const patient = ["produce", "t", "--timeout", "3s", "--bootstrap", "127.0.0.1:1"];
  const produced = await harness.run(patient);
  assertEquals(produced.code, 3);
  const [notice, failure] = produced.stderr.split("\n");
  assertEquals(notice, "waiting for the managers at 127.0.0.1:1");
  assertStringIncludes(failure, "(unavailable)");
});
