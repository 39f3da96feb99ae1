/** These tests check what `--record` writes, and that benchmarks leave nothing behind. */

import { assertEquals, assertRejects } from "@std/assert";
import { measure } from "../../lib/cli/bench/measurement.ts";
import { RecordFile } from "../../lib/cli/apps/deno_record_file.ts";
import { RecordedAtmClient, RecordedKvClient } from "../../lib/cli/apps/recorded_clients.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { checkHistory } from "../../lib/verify/check/linearizability.ts";
import { readHistory } from "../../lib/verify/check/history.ts";
import type { ModelName } from "../../lib/verify/check/models/models.ts";
import { base64Language, language } from "../../lib/apps/kv/client.ts";
import { Bank, bankLine } from "../apps/bank/bank.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { Store } from "../apps/kv/store.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { temporaryFile } from "../support/surroundings.ts";

async function inFile(model: ModelName, test: (path: string) => Promise<void>) {
  const path = temporaryFile("history.jsonl");
  await test(path);
  const { operations } = readHistory(Deno.readTextFileSync(path));
  assertEquals(checkHistory(operations, model).verdict, "linearizable");
  return operations.map(({ f, key, input, outcome, output, error }) => {
    return [f, key, input, outcome, output, error];
  });
}

/**
 * A backend that responds immediately. While `lost` is true, its responses to commands are lost.
 */
class DirectBackend {
  lost = false;
  readonly requests = 0;

  constructor(private readonly served: Pick<Store | Bank, "applyBytes" | "machine">) {}

  command(command: Uint8Array): Promise<Packable> {
    const response = this.served.applyBytes(command);
    if (!this.lost) return Promise.resolve(response);
    return Promise.reject(new TrilogError("connection_closed", "Cannot reach it: closed"));
  }

  query(query: Uint8Array): Promise<Packable> {
    return Promise.resolve(this.served.machine.query(query));
  }
}

const clock = new VirtualClock();
let made = 0;
const unique = () => `u${made += 1}`;

/**
 * Returns the history that a key-value client records during `test`, which sends it command lines,
 * optionally in base64.
 */
function recordKvHistory(
  test: (ask: ManagerCall, backend: DirectBackend, path: string) => Promise<void>,
) {
  return inFile("kv", async (path) => {
    const backend = new DirectBackend(new Store());
    const file = new RecordFile(path, "kv");
    const client = new RecordedKvClient({ backend: backend as never, clock, unique }, file);
    const ask: ManagerCall = (line, base64 = false) => {
      const parsed = (base64 ? base64Language : language).line(line);
      if (!parsed?.ok || parsed.request.op === "watch") throw new Error(line);
      return clock.settle(client.run(parsed.request));
    };
    await test(ask, backend, path);
    file.close();
  });
}

type ManagerCall = (line: string, base64?: boolean) => ReturnType<RecordedKvClient["run"]>;

Deno.test("a recording key-value client writes its operations in the checker's format", async () => {
  const recorded = await recordKvHistory(async (ask) => {
    const lines = ["set k v", "get k", "get none", "cas k w x", "cas k --absent x"];
    for (const line of [...lines, "delete k", "delete k", "cas k --absent v", "list"]) {
      await ask(line);
    }
  });
  assertEquals(recorded, [
    ["set", "k", "v", "ok", null, null],
    ["get", "k", null, "ok", "v", null],
    ["get", "none", null, "ok", null, null],
    ["cas", "k", ["w", "x"], "fail", null, null],
    ["cas", "k", [null, "x"], "fail", null, null],
    ["delete", "k", null, "ok", true, null],
    ["delete", "k", null, "ok", false, null],
    ["cas", "k", [null, "v"], "ok", null, null],
  ]);
});

Deno.test("binary data is recorded as base64, distinct from any text", async () => {
  const recorded = await recordKvHistory(async (ask) => {
    await ask("set aw== /w==", true);
    await ask("set l base64:/w==");
  });
  assertEquals(recorded.map(([, key, value]) => [key, value]), [
    ["k", "base64:/w=="],
    ["l", "base64:YmFzZTY0Oi93PT0="],
  ]);
});

Deno.test("a lost response and a user-supplied request id are recorded as unknown outcomes", async () => {
  const recorded = await recordKvHistory(async (ask, backend, path) => {
    backend.lost = true;
    await ask("set k v");
    backend.lost = false;
    await ask("set k w --request-id mine");
    await ask("set k x");
    await ask("set k w --request-id mine");
    await ask("get k");
    const names = readHistory(Deno.readTextFileSync(path)).operations.map(({ process }) => process);
    assertEquals(new Set(names).size, 4, "a client whose request may be open gets no other one");
  });
  assertEquals(recorded.map(([, , value, outcome, output]) => [value, outcome, output]), [
    ["v", "unknown", null],
    ["w", "unknown", null],
    ["x", "ok", null],
    ["w", "unknown", null],
    [null, "ok", "x"],
  ]);
});

Deno.test("a key with a time to live is refused while recording", async () => {
  await recordKvHistory(async (ask) => {
    const outcome = await ask("set k v --ttl 5s");
    assertEquals(outcome.ok ? null : outcome.failure.code, "invalid_argument");
    assertEquals((await ask("get k")).ok, false);
  });
});

Deno.test("recording bank clients share a file, in chronological order", async () => {
  const recorded = await inFile("bank", async (path) => {
    const backend = new DirectBackend(new Bank());
    const files = [new RecordFile(path, "atm"), new RecordFile(path, "atm")];
    const [one, other] = files.map((file) =>
      new RecordedAtmClient({ backend: backend as never, clock, unique }, file)
    );
    await bankLine(one, "deposit a 5");
    await Promise.all([bankLine(other, "deposit b 1"), bankLine(one, "withdraw a 9")]);
    await Promise.all([bankLine(other, "balance b"), bankLine(one, "transfer a b 2.5")]);
    await bankLine(other, "balance none");
    await bankLine(other, "accounts");
    for (const file of files) file.close();
  });
  assertEquals(recorded.slice(0, 1), [["deposit", "a", "5.00", "ok", { balance: "5.00" }, null]]);
  assertEquals(recorded.at(-1), ["balance", "none", null, "fail", null, "no_such_account"]);
});

Deno.test("a benchmark starts no operation after a failure or an abort, and waits for those in flight", async () => {
  let begun = 0;
  let ended = 0;
  const operation = async (number: number) => {
    begun += 1;
    await undefined;
    ended += 1;
    if (number === 4) throw new TrilogError("unavailable", "Cannot do it");
  };
  const calm = new AbortController();
  const work = { messages: 100, inFlight: 3 };
  await assertRejects(() => measure(work, calm.signal, operation), TrilogError, "Cannot do it");
  assertEquals([begun < 10, ended], [true, begun]);
  calm.abort();
  const before = begun;
  await assertRejects(() => measure(work, calm.signal, operation), TrilogError, "interrupted");
  assertEquals(begun, before);
});
