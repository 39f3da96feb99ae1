/** These tests check the key-value client against a backend that fails on demand. */

import { assert, assertEquals } from "@std/assert";
import { always, FakeBackend } from "../fake_backend.ts";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { type KvBackend, KvClient, kvRepl } from "../../../lib/apps/kv/client.ts";
import type { WatchedChange } from "../../../lib/apps/kv/commands/watch.ts";
import { clusterOf } from "../../../lib/cli/kv/kv.ts";
import { bootstrapFlags } from "../../../lib/terminal/common_flags.ts";
import type { Repl } from "../../../lib/terminal/repl.ts";
import { STATUS } from "../../consensus/node/node_status.ts";
import { Store } from "./store.ts";

class Terminal {
  readonly store = new Store();
  readonly line = new FakeBackend(kvApp, this.store);
  readonly clock = this.line.clock;
  /** The revisions after which changes were requested, and the changes that were shown. */
  readonly watches: number[] = [];
  readonly seen: string[] = [];
  readonly repl: Repl;

  readonly warnings: string[] = [];

  constructor(timeoutMs?: number) {
    // This backend does not wait for changes, so the client polls it.
    const watch: KvBackend["watch"] = (prefix, after, timeoutMs) => {
      this.watches.push(after);
      const query = kvApp.encodeQuery({ op: "changes", prefix, after });
      return this.line.query(query, false, timeoutMs);
    };
    const backend = Object.assign(this.line, { watch });
    const client = new KvClient({ backend, clock: this.clock, unique: () => "u1", timeoutMs });
    const show = ({ revision, kind, key }: WatchedChange) => {
      this.seen.push(`${revision} ${kind} ${textOf(key)}`);
    };
    const warn = (line: string) => this.warnings.push(line);
    this.repl = kvRepl({ client, base64: false, show, warn, signal: new AbortController().signal });
  }

  /** Runs a command line and returns its JSON output. */
  // deno-lint-ignore no-explicit-any
  async type(line: string): Promise<any> {
    const startMs = this.clock.monotonicMs();
    const reply = await this.clock.settle(this.repl.line(line));
    assert(this.clock.monotonicMs() - startMs <= limits.responseMs, line);
    const shown = reply!.show("json");
    return shown === null ? null : JSON.parse(shown as string);
  }
}

Deno.test("commands reach the store and return as results", async () => {
  const terminal = new Terminal();
  assertEquals(await terminal.type("set a 1"), { ok: true, op: "set", key: "a", revision: 1 });
  assertEquals((await terminal.type("get a")).value, "1");
  assertEquals((await terminal.type("cas a 9 2")).code, "value_differs");
  assertEquals((await terminal.type("cas a 1 2")).revision, 2);
  assertEquals((await terminal.type("cas a --absent 2")).code, "key_exists");
  assertEquals((await terminal.type("delete a")).existed, true);
  assertEquals((await terminal.type("get a")).code, "no_such_key");
  assertEquals((await terminal.type("status")).id, STATUS.name);
  assertEquals((await terminal.type("members")).members.length, STATUS.members.length);
  assertEquals((await terminal.type("member remove k3")).state, "removed");
});

Deno.test("the pages of a list are combined", async () => {
  const terminal = new Terminal();
  for (let at = 0; at < 5; at += 1) terminal.store.set(`k${at}`, "v".repeat(500_000));
  const { entries } = await terminal.type("list k");
  assertEquals(entries.map(({ key }: { key: string }) => key), ["k0", "k1", "k2", "k3", "k4"]);
});

Deno.test("a list of several pages shows one state of the store", async () => {
  const terminal = new Terminal();
  for (let at = 0; at < 5; at += 1) terminal.store.set(`k${at}`, "v".repeat(500_000));
  const query = terminal.line.query.bind(terminal.line);
  let queries = 0;
  terminal.line.query = (...words) => {
    if ((queries += 1) === 2) { for (const key of ["k0", "k4"]) terminal.store.set(key, "new"); }
    return query(...words);
  };
  const { entries } = await terminal.type("list k");
  assertEquals([entries.length, entries[0].value === "new", entries[4].value], [5, true, "new"]);
});

Deno.test("a request whose response was lost is retried and applied once", async () => {
  const terminal = new Terminal();
  const refusals = [{ before: "unavailable" }, { before: "not_leader" }] as const;
  terminal.line.commandOutcomes = [{ after: "connection_closed" }, ...refusals];
  assertEquals(await terminal.type("set a 1"), { ok: true, op: "set", key: "a", revision: 1 });
  assertEquals(terminal.store.machine.revision, 1);
});

Deno.test("a full disk is reported as such", async () => {
  const terminal = new Terminal();
  terminal.line.commandOutcomes = always({ before: "disk_full" });
  assertEquals((await terminal.type("set a 1")).code, "disk_full");
});

Deno.test("without words or flags, the command is a client of the default servers", () => {
  const defaults = bootstrapFlags.bootstrap.default.split(",");
  assertEquals(clusterOf({ flags: {}, rawFlags: {}, words: [] }), defaults);
  assertEquals(clusterOf({ flags: { id: "k1" }, rawFlags: { id: "k1" }, words: [] }), undefined);
});

Deno.test("unavailable is reported only if nothing was changed", async () => {
  const never = always({ before: "unavailable" });
  const terminal = new Terminal();
  terminal.line.commandOutcomes = [...never];
  const certain = await terminal.type("set a 1");
  assertEquals([certain.code, certain.leader], ["unavailable", "h:9"]);
  terminal.line.commandOutcomes = [{ after: "deadline_exceeded" }, ...never];
  const unknown = await terminal.type("set a 1");
  assertEquals(unknown.code, "outcome_unknown");
  terminal.line.commandOutcomes = [];
  const repeated = await terminal.type(`set a 1 --request-id ${unknown.requestId}`);
  assertEquals([repeated.revision, terminal.store.machine.revision], [1, 1]);
  // With a user-supplied id, an earlier call may have taken effect.
  terminal.line.commandOutcomes = [...never];
  assertEquals((await terminal.type("delete a --request-id mine")).code, "outcome_unknown");
});

Deno.test("a watcher polls for changes after its revision until it reaches its maximum", async () => {
  const terminal = new Terminal();
  terminal.store.set("a1", "x");
  terminal.store.set("b1", "y");
  terminal.line.queryOutcomes = [{ before: "unavailable" }, { after: "connection_closed" }];
  terminal.store.set("a2", "z");
  assertEquals(await terminal.type("watch a --after 0 --max 2"), null);
  assertEquals(terminal.seen, ["1 set a1", "3 set a2"]);
  assertEquals(terminal.watches, [0, 0, 0]);
  assertEquals(await terminal.type("watch a --max 0"), null);
});

Deno.test("a watcher without a revision begins now", async () => {
  const terminal = new Terminal();
  terminal.store.set("a1", "x");
  const watching = terminal.repl.line("watch --max 1");
  terminal.clock.after(50, () => terminal.store.set("a2", "y"));
  const reply = await terminal.clock.settle(watching);
  assertEquals([reply!.code, terminal.seen], [null, ["2 set a2"]]);
});

Deno.test("a watch fails if its changes are no longer retained", async () => {
  const terminal = new Terminal();
  const value = "v".repeat(1_000_000);
  for (let at = 0; at < 20; at += 1) terminal.store.set("a", value);
  assertEquals((await terminal.type("watch --after 1")).code, "changes_forgotten");
  assertEquals(terminal.store.get("a"), value);
});

Deno.test("a watch polls even if a slow start has used up the timeout", async () => {
  for (const timeoutMs of [-1_000, 0, 400]) {
    const terminal = new Terminal(timeoutMs);
    terminal.store.set("a1", "x");
    assertEquals(await terminal.type("watch --after 0 --max 1"), null);
    assertEquals([terminal.seen, terminal.warnings], [["1 set a1"], []]);
  }
});

Deno.test("a watch reports an outage once, and its end", async () => {
  const terminal = new Terminal();
  terminal.store.set("a1", "x");
  terminal.line.queryOutcomes = always({ before: "unavailable" }).slice(0, 100);
  await terminal.clock.settle(terminal.repl.line("watch --after 0 --max 1"));
  const [outage, ...later] = terminal.warnings;
  assert(outage.endsWith("; the watch keeps trying"), outage);
  assertEquals([later, terminal.seen], [["the watch continues"], ["1 set a1"]]);
});
