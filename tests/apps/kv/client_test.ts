import { assert, assertEquals } from "@std/assert";
import { always, Line } from "../line.ts";
import { textOf } from "../../../lib/base/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { type KvBackend, KvClient, kvRepl } from "../../../lib/apps/kv/client.ts";
import type { WatchedChange } from "../../../lib/apps/kv/commands/watch.ts";
import type { Repl } from "../../../lib/tools/cli/repl.ts";
import { STATUS } from "../../consensus/node/node_status.ts";
import { Store } from "./store.ts";

class Seat {
  readonly store = new Store();
  readonly line = new Line(kvApp, this.store);
  readonly clock = this.line.clock;
  /** The revisions after which changes were asked for, and the changes that were shown. */
  readonly watches: number[] = [];
  readonly seen: string[] = [];
  readonly repl: Repl;

  constructor() {
    // It does not wait for changes: it is asked again and again.
    const watch: KvBackend["watch"] = (prefix, after, timeoutMs) => {
      this.watches.push(after);
      const question = kvApp.encodeQuestion({ op: "changes", prefix, after });
      return this.line.query(question, false, timeoutMs);
    };
    const backend = Object.assign(this.line, { watch });
    const client = new KvClient({ backend, clock: this.clock, unique: () => "u1" });
    const show = ({ revision, kind, key }: WatchedChange) => {
      this.seen.push(`${revision} ${kind} ${textOf(key)}`);
    };
    this.repl = kvRepl({ client, base64: false, show, signal: new AbortController().signal });
  }

  /** What a typed line brings, as JSON. */
  // deno-lint-ignore no-explicit-any
  async type(line: string): Promise<any> {
    const startMs = this.clock.monotonicMs();
    const reply = await this.clock.settle(this.repl.line(line));
    assert(this.clock.monotonicMs() - startMs <= limits.answerMs, line);
    const shown = reply!.show("json");
    return shown === null ? null : JSON.parse(shown as string);
  }
}

Deno.test("commands reach the store and return as results", async () => {
  const seat = new Seat();
  assertEquals(await seat.type("set a 1"), { ok: true, op: "set", key: "a", revision: 1 });
  assertEquals((await seat.type("get a")).value, "1");
  assertEquals((await seat.type("cas a 9 2")).code, "value_differs");
  assertEquals((await seat.type("cas a 1 2")).revision, 2);
  assertEquals((await seat.type("cas a --absent 2")).code, "key_exists");
  assertEquals((await seat.type("delete a")).existed, true);
  assertEquals((await seat.type("get a")).code, "no_such_key");
  assertEquals((await seat.type("status")).id, STATUS.name);
  assertEquals((await seat.type("members")).members.length, STATUS.members.length);
  assertEquals((await seat.type("member remove k3")).state, "removed");
});

Deno.test("a list of several pages is one list", async () => {
  const seat = new Seat();
  for (let at = 0; at < 5; at += 1) seat.store.set(`k${at}`, "v".repeat(500_000));
  const { entries } = await seat.type("list k");
  assertEquals(entries.map(({ key }: { key: string }) => key), ["k0", "k1", "k2", "k3", "k4"]);
});

Deno.test("a lost answer is asked for again and the change made once", async () => {
  const seat = new Seat();
  const refusals = [{ before: "unavailable" }, { before: "not_leader" }] as const;
  seat.line.commandFates = [{ after: "connection_closed" }, ...refusals];
  assertEquals(await seat.type("set a 1"), { ok: true, op: "set", key: "a", revision: 1 });
  assertEquals(seat.store.machine.revision, 1);
});

Deno.test("unavailable is said only where certainly nothing was changed", async () => {
  const never = always({ before: "unavailable" });
  const seat = new Seat();
  seat.line.commandFates = [...never];
  const certain = await seat.type("set a 1");
  assertEquals([certain.code, certain.leader], ["unavailable", "h:9"]);
  seat.line.commandFates = [{ after: "deadline_exceeded" }, ...never];
  const unknown = await seat.type("set a 1");
  assertEquals(unknown.code, "outcome_unknown");
  seat.line.commandFates = [];
  const repeated = await seat.type(`set a 1 --request-id ${unknown.requestId}`);
  assertEquals([repeated.revision, seat.store.machine.revision], [1, 1]);
  // Under an id of the user's own an earlier call may have taken effect.
  seat.line.commandFates = [...never];
  assertEquals((await seat.type("delete a --request-id mine")).code, "outcome_unknown");
});

Deno.test("a watcher gets what comes after its revision, again and again, until it has enough", async () => {
  const seat = new Seat();
  seat.store.set("a1", "x");
  seat.store.set("b1", "y");
  seat.line.queryFates = [{ before: "unavailable" }, { after: "connection_closed" }];
  seat.store.set("a2", "z");
  assertEquals(await seat.type("watch a --after 0 --max 2"), null);
  assertEquals(seat.seen, ["1 set a1", "3 set a2"]);
  assertEquals(seat.watches, [0, 0, 0]);
  assertEquals(await seat.type("watch a --max 0"), null);
});

Deno.test("a watcher without a revision begins now", async () => {
  const seat = new Seat();
  seat.store.set("a1", "x");
  const watching = seat.repl.line("watch --max 1");
  seat.clock.after(50, () => seat.store.set("a2", "y"));
  const reply = await seat.clock.settle(watching);
  assertEquals([reply!.code, seat.seen], [null, ["2 set a2"]]);
});

Deno.test("changes that are forgotten end the watching with an error", async () => {
  const seat = new Seat();
  const value = "v".repeat(1_000_000);
  for (let at = 0; at < 20; at += 1) seat.store.set("a", value);
  assertEquals((await seat.type("watch --after 1")).code, "changes_forgotten");
  assertEquals(seat.store.get("a"), value);
});
