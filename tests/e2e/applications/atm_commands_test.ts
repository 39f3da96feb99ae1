/** These tests check the ATM's commands, pipes and exit statuses on real processes. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { TerminalResponse } from "../../../tools/harness/app_cluster.ts";
import { AtmCluster, STABLE_LEADER_FLAGS, threeAtms } from "../../../tools/harness/atm_cluster.ts";
import {
  assertFails,
  freeAddress,
  type Harness,
  jsonLines,
  processes,
} from "../../../tools/harness/harness.ts";

const BAD_AMOUNTS = ["-5", "+5", "1.234", "1e3", "NaN", "99999999999999999999", "''", "5x", "0"];
const BAD_NAMES = ["a/b", "../x", "al\u0007ice", "al\u001b[31mice", "é", "'a b'", "a".repeat(250)];

/** Returns the address and arguments of a single-node bank, without a data directory. */
function singleNodeArgs(): { address: string; words: string[] } {
  const address = freeAddress();
  return { address, words: ["atm", "--id", "a1", "--listen", address, "--peers", `a1=${address}`] };
}

/** Starts a single-node bank and waits until it is serving. */
async function startSingleNode(harness: Harness, data = harness.temporaryPath("a1")) {
  const atm = singleNodeArgs();
  await harness.start(...atm.words, "--data", data, "--serve").line("stderr", /^listening on /);
  return atm;
}

processes.test("the arguments after -- are one command, with the documented JSON and exit statuses", async (harness) => {
  const { address } = await startSingleNode(harness);
  const run = (...words: string[]) =>
    harness.run(["atm", "--connect", address, "--json", "--", ...words]);
  const deposited = await run("deposit", "alice", "100");
  assertEquals(
    deposited.stdout,
    '{"ok":true,"op":"deposit","account":"alice","balance":"100.00"}\n',
  );
  assertEquals([deposited.code, deposited.stderr], [0, ""]);
  await run("deposit", "bob", "1");
  const transferred = await run("transfer", "alice", "bob", "0.01");
  assertEquals(
    transferred.stdout,
    '{"ok":true,"op":"transfer","from":"alice","to":"bob",' +
      '"fromBalance":"99.99","toBalance":"1.01"}\n',
  );
  const refused = await run("withdraw", "bob", "5");
  assertEquals(refused.code, 1);
  const [failure] = jsonLines(refused.stdout);
  assertEquals([failure.ok, failure.op, failure.code], [false, "withdraw", "insufficient_funds"]);
  const unknown = await run("depsit", "bob", "5");
  assertEquals(unknown.code, 2);
  assertEquals(jsonLines(unknown.stdout)[0].code, "unknown_command");
});

processes.test("a command given as arguments without --json prints text, and prints failures on stderr", async (harness) => {
  const { address } = await startSingleNode(harness);
  const run = (...words: string[]) => harness.run(["atm", "--connect", address, "--", ...words]);
  const deposited = await run("deposit", "alice", "2.5");
  assertEquals(deposited, { code: 0, stdout: "alice 2.50\n", stderr: "" });
  const refused = await run("balance", "nobody");
  assertEquals([refused.code, refused.stdout], [1, ""]);
  assertStringIncludes(refused.stderr, "there is no account nobody");
});

processes.test("a terminal without an answer from any ATM exits with 3", async (harness) => {
  const words = ["atm", "--connect", freeAddress(), "--json", "--", "deposit", "alice", "1"];
  const { code, stdout } = await harness.run(words);
  assertEquals(code, 3);
  const [failure] = jsonLines(stdout);
  assertEquals([failure.ok, failure.code], [false, "unavailable"]);
});

processes.test("a pipe gets one line per command, in order, and its status is 0 only if all succeeded", async (harness) => {
  const { address } = await startSingleNode(harness);
  const pipe = (input: string, ...flags: string[]) =>
    harness.run(["atm", "--connect", address, ...flags], input);
  const many = await pipe("deposit alice 0.01\n".repeat(100), "--json");
  assertEquals(many.code, 0);
  assertEquals(
    jsonLines(many.stdout).map(({ balance }) => balance),
    Array.from({ length: 100 }, (_, at) => ((at + 1) / 100).toFixed(2)),
  );

  const mixed = await pipe("balance alice\nwithdraw alice 500\n\nbalance alice\r\n", "--json");
  assertEquals(mixed.code, 1);
  assertEquals(
    jsonLines(mixed.stdout).map(({ ok, op }) => [ok, op]),
    [[true, "balance"], [false, "withdraw"], [true, "balance"]],
  );

  const text = await pipe("accounts\nhelp\nstatus\nhistory alice\nnonsense\nbalance alice");
  assertEquals(text.code, 1);
  assertEquals(text.stdout.trimEnd().split("\n").length, 6, "one line each, the last one too");
  assertMatch(text.stdout, /\nalice 1\.00\n$/);
  assertEquals(await pipe(""), { code: 0, stdout: "", stderr: "" });
  assertEquals((await pipe("quit\ndeposit alice 9\n")).stdout, "bye\n");
  assertEquals((await pipe("\ufeffbalance alice\n")).stdout, "alice 1.00\n");
});

processes.test("bad amounts and names get a clear error and change nothing, not even a log entry", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, STABLE_LEADER_FLAGS);
  const teller = cluster.at("a2");
  await teller.sendOk("deposit alice 10");
  await cluster.waitUntilCaughtUp();
  const { applied } = await teller.sendOk("status");
  for (const amount of BAD_AMOUNTS) {
    for (const line of [`deposit alice ${amount}`, `transfer alice bob ${amount}`]) {
      const { ok, code, message } = await teller.send(line);
      assertEquals([ok, code], [false, "invalid_amount"], line);
      assertStringIncludes(message, "Cannot use amount");
    }
  }
  for (const name of BAD_NAMES) {
    for (const line of [`deposit ${name} 1`, `transfer alice ${name} 1`, `balance ${name}`]) {
      const { ok, code, message } = await teller.send(line);
      assertEquals([ok, code], [false, "invalid_account"], line);
      assert(!/\p{C}/u.test(message), "control characters are shown escaped");
    }
  }
  assertEquals((await teller.send("transfer alice alice 1")).code, "same_account");
  assertEquals((await teller.sendOk("status")).applied, applied);
  await cluster.assertBalances({ alice: "10.00" });
});

threeAtms.test("every ATM refuses the same invalid operations", async (cluster) => {
  await cluster.at("a1").sendOk("deposit alice 10");
  await cluster.at("a2").sendOk("deposit full 90000000000000");
  for (const name of cluster.names) {
    const teller = cluster.at(name);
    assertEquals((await teller.send("withdraw alice 10.01")).code, "insufficient_funds");
    assertEquals((await teller.send("withdraw nobody 1")).code, "no_such_account");
    assertEquals((await teller.send("transfer alice nobody 1")).code, "no_such_account");
    assertEquals((await teller.send("deposit full 0.01")).code, "balance_limit");
    assertEquals((await teller.send("transfer alice full 1")).code, "balance_limit");
  }
  await cluster.assertBalances({ alice: "10.00", full: "90000000000000.00" });
  const { entries } = await cluster.at("a3").sendOk("history alice");
  assertEquals(entries.length, 1);
  assertEquals(entries[0].type, "deposit");
  assert(Math.abs(Date.parse(entries[0].time) - Date.now()) < 60_000);
});

threeAtms.test("a request id makes a retry harmless, at any ATM and after all of them restarted", async (cluster) => {
  const line = "deposit alice 7 --request-id order-66";
  const first = await cluster.at("a1").sendOk(line);
  assertEquals(await cluster.at("a2").sendOk(line), first);
  assertEquals((await cluster.at("a3").send("deposit alice 8 --request-id order-66")).ok, false);
  await cluster.kill(...cluster.names);
  await cluster.restart(...cluster.names);
  assertEquals(await cluster.at("a3").eventually(line), first);
  await cluster.assertBalances({ alice: "7.00" });
});

processes.test("an ATM that reads from a pipe runs its replica, prints the results and exits", async (harness) => {
  const { address, words } = singleNodeArgs();
  words.push("--data", harness.temporaryPath("a1"), "--json");
  const first = await harness.run(words, "deposit alice 5\nbalance alice\n");
  assertEquals(first.code, 0, first.stderr);
  assertEquals(jsonLines(first.stdout).map(({ balance }) => balance), ["5.00", "5.00"]);
  assertStringIncludes(first.stderr, `listening on ${address}\n`);
  const second = await harness.run(words, "withdraw alice 9\nwithdraw alice 1\n");
  assertEquals(second.code, 1);
  assertEquals(jsonLines(second.stdout).map(({ ok }) => ok), [false, true]);
});

threeAtms.test("SIGTERM stops an ATM with status 0, and the others continue at once", async (cluster) => {
  await cluster.at("a1").sendOk("deposit alice 1");
  const leader = await cluster.leader();
  assertEquals(await cluster.process(leader).terminate(), 0);
  const [other] = cluster.others(leader);
  await cluster.at(other).sendOk("deposit alice 1");
  await cluster.restart(leader);
  await cluster.waitUntilCaughtUp();
  await cluster.assertBalances({ alice: "2.00" });
});

processes.test("an invalid start is refused with its reason and exit status", async (harness) => {
  const { address, words } = await startSingleNode(harness);
  const refused = async (status: number, reason: string, ...args: string[]) => {
    const { code, stdout, stderr } = await harness.run(args);
    assertEquals([code, stdout], [status, ""], stderr);
    assertStringIncludes(stderr, reason);
    assertEquals(stderr.trimEnd().split("\n").length, 1, stderr);
  };
  const data = harness.temporaryPath("a1");
  const open = words.map((word) => word === address ? "0.0.0.0:0" : word);
  const stranger = words.map((word) => word === "a1" ? "a9" : word);
  const moved = words.map((word) => word === `a1=${address}` ? "a1=127.0.0.1:1" : word);
  await refused(1, "the address is in use", ...words, "--data", data, "--serve");
  await refused(2, "--token-file", ...open, "--data", data, "--serve");
  await refused(2, "--id is missing", "atm", "--serve");
  await refused(2, "--peers does not include a9", ...stranger, "--data", data);
  await refused(2, "--peers has a1 at 127.0.0.1:1 ", ...moved, "--data", data);
  await refused(2, "so --serve does not apply", "atm", "--connect", address, "--serve");
  await refused(2, "did you mean --connect?", "atm", "--conect", address);
});

processes.test("a data directory serves one process at a time", async (harness) => {
  const data = harness.temporaryPath("a1");
  await startSingleNode(harness, data);
  const second = await harness.run([...singleNodeArgs().words, "--data", data, "--serve"]);
  assertFails(second, 1, "data_directory_locked");
});

processes.test("with a token only clients that have it are served", async (harness) => {
  const directory = harness.temporaryDirectory();
  Deno.writeTextFileSync(`${directory}/token`, "a secret\n", { mode: 0o600 });
  Deno.writeTextFileSync(`${directory}/wrong`, "a guess\n", { mode: 0o600 });
  const cluster = await AtmCluster.start(harness, 3, ["--token-file", `${directory}/token`]);
  const run = (...flags: string[]) => {
    const { address } = cluster.node("a2");
    return harness.run(["atm", "--connect", address, ...flags, "--", "deposit", "alice", "1"]);
  };
  for (const flags of [[], ["--token-file", `${directory}/wrong`]]) {
    assertFails(await run(...flags), 3, "it requires a different token, user or password");
  }
  assertEquals((await run("--token-file", `${directory}/token`)).stdout, "alice 1.00\n");
});

threeAtms.test(
  "--connect with several ATMs goes to the next when one is gone",
  async (cluster, harness) => {
    await cluster.at("a2").sendOk("deposit alice 1");
    await cluster.kill("a1");
    const words = ["atm", "--connect", cluster.addresses(), "--json"];
    const stdout = await harness.runOk(words, "deposit alice 1\nbalance alice\n");
    assertEquals(jsonLines(stdout).map(({ balance }) => balance), ["2.00", "2.00"]);
  },
);

processes.test("bench atm empties its accounts, and its record is a linearizable history", async (harness) => {
  const { address } = await startSingleNode(harness);
  const path = harness.temporaryPath("history.jsonl");
  const words = ["bench", "atm", "--connect", address, "--messages", "100", "--in-flight", "4"];
  await harness.runOk([...words, "--record", path]);
  const listed = await harness.runOk(["atm", "--connect", address, "--json", "--", "accounts"]);
  const [{ accounts }] = jsonLines(listed);
  assertEquals(
    new Set(accounts.map(({ balance }: TerminalResponse) => balance)),
    new Set(["0.00"]),
  );
  await harness.runOk(["check", path, "--model", "bank"]);
});

processes.test("after Ctrl-C, a node and a client have printed every deposit that they made", async (harness) => {
  const data = harness.temporaryPath("a1");
  const { address, words } = singleNodeArgs();
  const interrupt = async (account: string, signal, status: number, ...args: string[]) => {
    const atm = harness.start(...args, "--json");
    await atm.write(`deposit ${account} 1\n`.repeat(3_000));
    await atm.line("stdout", /"balance":"5.00"/);
    assertEquals(await (signal === "SIGINT" ? atm.interrupt() : atm.terminate()), status);
    const report = `trilog: stopped after running line ${atm.lines("stdout").length} of the input`;
    assert(atm.lines("stderr").includes(report), report);
    return JSON.parse(atm.lines("stdout").at(-1)!);
  };
  const ann = await interrupt("ann", "SIGINT", 0, ...words, "--data", data);
  await harness.start(...words, "--data", data, "--serve").line("stderr", /^listening on /);
  const bob = await interrupt("bob", "SIGINT", 130, "atm", "--connect", address);
  const cy = await interrupt("cy", "SIGTERM", 143, "atm", "--connect", address);
  for (const last of [ann, bob, cy]) {
    // A slow machine may miss the time to finish, and then the last line says so.
    if (!last.ok) assertEquals([last.code, typeof last.requestId], ["outcome_unknown", "string"]);
    else {
      const balance = await harness.runOk(["atm", "--connect", address, "balance", last.account]);
      assertEquals(balance, `${last.account} ${last.balance}\n`);
    }
  }
});
