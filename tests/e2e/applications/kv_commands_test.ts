/**
 * These tests check the key-value store's commands, pipes, terminal and exit statuses on real
 * processes.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  assertFails,
  eventually,
  freeAddress,
  processes,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { KvCluster, threeNodes } from "../../../tools/harness/kv_cluster.ts";
import { findScript } from "../../../tools/harness/programs.ts";

const script = findScript();
const withTerminal = skippedIf(script === null);

const KIB = 1_024;
const MIB = KIB * KIB;

processes.test("set, get, delete, cas and list work and return the right exit status", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  const run = async (...words: string[]) => {
    const { code, stdout } = await cluster.run(["k1"], words);
    return [code, stdout];
  };
  assertEquals(await run("get", "color"), [1, ""]);
  assertEquals(await run("set", "color", "blue"), [0, "ok\n"]);
  assertEquals(await run("get", "color"), [0, "blue\n"]);
  assertEquals(await run("cas", "color", "red", "green"), [1, ""]);
  assertEquals(await run("cas", "color", "blue", "grün ☂"), [0, "ok\n"]);
  assertEquals(await run("cas", "color", "--absent", "x"), [1, ""]);
  assertEquals(await run("cas", "size", "--absent", "large one"), [0, "ok\n"]);
  assertEquals(await run("list"), [0, "color grün ☂\nsize large one\n"]);
  assertEquals(await run("list", "si"), [0, "size large one\n"]);
  assertEquals(await run("delete", "color"), [0, "deleted\n"]);
  assertEquals(await run("get", "color"), [1, ""]);
  assertEquals(await run("nonsense"), [2, ""]);
  assertEquals(await run("set", "color"), [2, ""]);
});

processes.test("a get of a missing key prints nothing, and other failures print their reason", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  assertEquals(await cluster.run(["k1"], ["get", "x"]), { code: 1, stdout: "", stderr: "" });
  const { ok, code } = await cluster.send(["k1"], "get", "x");
  assertEquals([ok, code], [false, "no_such_key"]);
  const long = await cluster.run(["k1"], ["set", "k".repeat(4 * KIB + 1), "x"]);
  assertFails(long, 1, "a key has at most 4KiB, not 4097 bytes");
  const words = ["kv", "--connect", freeAddress(), "--timeout", "1s", "--", "get", "x"];
  assertEquals((await harness.run(words)).code, 3);
});

threeNodes.test(
  "a pipe prints the same lines, and large and binary values are returned unchanged",
  async (cluster, harness) => {
    await cluster.leader();
    const { address } = cluster.node("k1");
    const pipe = (input: string, ...flags: string[]) =>
      harness.run(["kv", "--connect", address, ...flags], input);
    const typed = await pipe(
      'set "two words" "a  b"\r\nget "two words"\n\nget none\nquit\nget x\n',
    );
    assertEquals(typed, { code: 1, stdout: "ok\na  b\nbye\n", stderr: "" });
    const fromWindows = await pipe('\ufeffget none\nget "two words"\n');
    assertEquals([fromWindows.stdout, fromWindows.stderr], ["a  b\n", ""]);
    const largest = "v".repeat(MIB);
    const large = await pipe(`set large ${largest}\nget large\nset large ${largest}v\n`);
    const [ok, value, refused] = large.stdout.split("\n");
    assertEquals([ok, value === largest, large.code], ["ok", true, 1]);
    assertMatch(refused, /^error value_too_large: .*at most 1MiB/);
    const after = await pipe(`set large ${"v".repeat(3 * MIB)}\nget "two words"\n`);
    assertEquals([after.code, after.stderr], [1, ""]);
    assertMatch(after.stdout, /^error message_too_large: Cannot read line 1: .*\na {2}b\n$/);
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte).toBase64();
    const binary = await pipe(
      `set ${btoa("\0\xff")} ${bytes}\nget ${btoa("\0\xff")}\n`,
      "--base64",
    );
    assertEquals([binary.code, binary.stdout], [0, `ok\n${bytes}\n`]);
    const shown = await pipe("list \0\n", "--json");
    const [entry] = JSON.parse(shown.stdout).entries;
    assertEquals([entry.keyBase64, entry.valueBase64], [btoa("\0\xff"), bytes]);
    assertEquals((await pipe("set a ###\n", "--base64")).code, 1);
  },
);

threeNodes.test("a key with a time to live expires on every node", async (cluster) => {
  await cluster.leader();
  await cluster.sendOk(cluster.names, "set", "short", "x", "--ttl", "6s");
  await cluster.sendOk(cluster.names, "set", "long", "x", "--ttl", "1h");
  assertEquals((await cluster.sendOk(["k2"], "get", "short")).value, "x");
  for (const name of cluster.names) {
    const keys = async () => (await cluster.sendOk([name], "list")).entries.length;
    await eventually("the end of the key", async () => await keys() === 1);
  }
  assert("expiresAt" in await cluster.sendOk(["k3"], "get", "long"));
});

threeNodes.test(
  "a watcher sees every change of its prefix in order, even across a leader change",
  async (cluster, harness) => {
    const leader = await cluster.leader();
    const { revision } = await cluster.sendOk(cluster.names, "set", "a0", "before");
    const addresses = cluster.addresses();
    const words = ["kv", "--connect", addresses, "--json", "--", "watch", "a"];
    const watcher = harness.start(...words, "--after", String(revision), "--max", "7");
    await cluster.sendOk(cluster.names, "set", "a1", "x");
    await cluster.sendOk(cluster.names, "set", "b", "not mine");
    await cluster.sendOk(cluster.names, "delete", "a0");
    await watcher.line("stdout", /"delete"/);
    await cluster.kill(leader);
    const others = cluster.others(leader);
    for (const key of ["a2", "a3", "a4"]) await cluster.eventually(others, "set", key, "y");
    await cluster.eventually(others, "set", "a5", "z", "--ttl", "100ms");
    await watcher.line("stdout", /"expire"/);
    assertEquals(await watcher.status(), 0);
    const seen = watcher.lines("stdout").map((line) => JSON.parse(line));
    assertEquals(seen.map(({ type, key }) => `${type} ${key}`), [
      ...["set a1", "delete a0", "set a2", "set a3", "set a4", "set a5", "expire a5"],
    ]);
    const revisions = seen.map(({ revision }) => revision);
    assertEquals(revisions, [...revisions].sort((left, right) => left - right));
  },
);

withTerminal.test("an interactive client prints its results, and exits on Ctrl-D", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  const words = `${harness.binary} kv --connect ${cluster.node("k1").address}`;
  const terminal = harness.startCommand(script!, "-qefc", words, "/dev/null");
  await eventually("the prompt", () => terminal.text("stdout").includes("kv> "));
  await terminal.write("set a 1\r");
  await eventually("the result", () => /\bok\b/.test(terminal.text("stdout")));
  await terminal.write("get a\r");
  // Before the next prompt, the terminal is not in raw mode and would handle Ctrl-D itself.
  await eventually("the value", () => /^1\r?\n.*kv> /ms.test(terminal.text("stdout")));
  await terminal.write("\x04");
  assertEquals(await terminal.status(), 0);
});

processes.test("incompatible flags are a usage error", async (harness) => {
  const node = ["kv", "--id", "k1", "--listen", "127.0.0.1:0", "--peers", "k1=127.0.0.1:6001"];
  const server = [...node, "--data", harness.temporaryPath("k1")];
  const refused = async (expected: string, ...words: string[]) =>
    assertFails(await harness.run(words), 2, expected);
  await refused("--id and --peers are missing", "kv", "--listen", "127.0.0.1:0");
  await refused("--lease needs --reads lease", ...server, "--lease", "1s");
  await refused(
    "at least twice --raft-heartbeat",
    ...server,
    "--reads",
    "lease",
    "--lease",
    "60ms",
  );
  await refused("--base64 applies only to clients", ...server, "--base64");
  await refused("so --id does not apply", "kv", "--connect", "127.0.0.1:1", "--id", "k1");
  await refused("--timeout must be at least", "kv", "--connect", "127.0.0.1:1", "--timeout", "1ms");
});

withTerminal.test("a value cannot inject control sequences into a terminal", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  const { address } = cluster.node("k1");
  await cluster.sendOk(["k1"], "set", "a", "\x1b[31mred");
  const words = `${harness.binary} kv --connect ${address} -- get a`;
  const terminal = harness.startCommand(script!, "-qefc", words, "/dev/null");
  assertEquals(await terminal.status(), 0);
  assertEquals(terminal.text("stdout").trimEnd(), "\\u{1b}[31mred");
  const piped = await cluster.run(["k1"], ["get", "a"]);
  assertEquals(piped.stdout, "\x1b[31mred\n");
});
