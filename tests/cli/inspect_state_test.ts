/**
 * These tests check `trilog inspect --at` and `--diff`, which replay logs written by the storage
 * layer.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { bankApp } from "../../lib/apps/bank/application.ts";
import { kvApp } from "../../lib/apps/kv/application.ts";
import { openSessionCommand, sessionCommand } from "../../lib/consensus/node/sessions.ts";
import { type Entry, EntryKind } from "../../lib/consensus/raft/types.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { openDataDirectory } from "../../lib/consensus/storage/directory/identity.ts";
import type { CommandTable } from "../../lib/terminal/program.ts";
import { openLog } from "../consensus/storage/fixtures.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { runCommandLine } from "../terminal/fake_terminal.ts";

const commands: CommandTable = { inspect: () => import("../../cmd/inspect.ts") };

const run = (...words: string[]) => runCommandLine(commands, ...words);

const START_MS = Date.parse("2030-01-31T12:00:00Z");

/**
 * Returns entries that open a session and then deposit the amounts to alice, one entry per second.
 */
function deposits(...amounts: number[]): Entry[] {
  return entriesOf(amounts.map((cents, at) => {
    const requestId = `r${at}`;
    return bankApp.encodeCommand({ op: "deposit", requestId, account: "alice", cents });
  }));
}

/** Returns entries that open a session and then run the commands, one entry per second. */
function entriesOf(commands: readonly Uint8Array[]): Entry[] {
  // A session's id is the index of the entry that opens it.
  const sequenced = commands.map((command, at) => {
    const numbers = { session: 1, sequence: at + 1, lowestUnacknowledged: at + 1 };
    return sessionCommand({ ...numbers, commands: [command] });
  });
  return [openSessionCommand(), ...sequenced].map((data, at) => ({
    index: at + 1,
    term: 1,
    kind: EntryKind.command,
    timeMs: START_MS + at * 1_000,
    data,
  }));
}

/** Creates a data directory, and appends each list of entries to the log of `group` in order. */
function written(group: string, commit: number, ...lists: Entry[][]): string {
  const root = temporaryDirectory();
  const disk = new DenoDisk(root);
  openDataDirectory(disk, { name: "a1", newReplicaId: () => "0123456789abcdef" }).close();
  const log = openLog(disk, { group });
  for (const list of lists) log.append({ term: 1, vote: null, commit }, list);
  log.syncNow();
  log.close();
  return root;
}

Deno.test("--at shows the state at an entry or a time, without replaced or uncommitted entries", async () => {
  const wrong = deposits(100, 999, 999).slice(2);
  const root = written("atm", 4, deposits(100), wrong, deposits(100, 20, 3, 4_000).slice(2));
  const at = async (moment: string) => (await run("inspect", root, "--at", moment)).stdout;
  assertStringIncludes(await at("2"), "account alice: 1.00");
  assertStringIncludes(await at("3"), "account alice: 1.20");
  assertStringIncludes(await at("99"), "atm after entry 4 of term 1, 2030-01-31T12:00:03.000Z");
  assertStringIncludes(await at("99"), "account alice: 1.23");
  assertStringIncludes(await at("99"), "1 more entry is stored");
  assertStringIncludes(await at("2030-01-31T12:00:02Z"), "account alice: 1.20");
  assertEquals((await run("inspect", root, "--at", "noon")).status, 2);
});

Deno.test("--diff compares replicas until their terms diverge, and reports the first entry that differs", async () => {
  const one = written("atm", 4, deposits(100, 20, 3));
  const other = deposits(100, 20, 777).map((entry) =>
    entry.index === 4 ? { ...entry, term: 2 } : entry
  );
  // This replica's stored commit index is behind its last entry.
  const two = written("atm", 1, other);
  const equal = await run("inspect", "--diff", one, two);
  assertEquals(equal.status, 0);
  assertEquals(equal.stdout, "atm: equal up to entry 3 (3 entries and the state after them)\n");
  const third = written("atm", 4, deposits(100, 21, 3));
  const { status, stdout } = await run("inspect", "--diff", one, third);
  assertEquals(status, 1);
  assertStringIncludes(stdout, "atm: entry 3 differs");
  assertStringIncludes(stdout, "deposit 0.20 to alice");
  assertStringIncludes(stdout, "deposit 0.21 to alice");
  assertEquals((await run("inspect", "--diff", one)).status, 2);
});

Deno.test("attack: control characters that a client stored do not reach the operator's terminal", async () => {
  const set = (value: string) => {
    const fields = { key: utf8("k\x1b[2J"), value: utf8(value), ttlMs: null };
    return entriesOf([kvApp.encodeCommand({ op: "set", requestId: "r", ...fields })]);
  };
  const one = written("kv", 2, set("\x1b]0;title\x07\nkey b: 2"));
  const other = written("kv", 2, set("\u009b2J"));
  const state = await run("inspect", one, "--at", "2");
  assertStringIncludes(state.stdout, "  key k\\u{1b}[2J: \\u{1b}]0;title\\u{7}\\u{a}key b: 2\n");
  const difference = await run("inspect", one, "--diff", other);
  // deno-lint-ignore no-control-regex
  assertEquals(/(?!\n)[\x00-\x1f\x7f-\x9f]/.test(state.stdout + difference.stdout), false);
});
