/** This module implements the benchmarks of a running key-value store or bank. */

import { AtmClient } from "../../apps/bank/client.ts";
import { KvClient, KvRemoteBackend } from "../../apps/kv/client.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { RemoteBackend } from "../../consensus/node/backends.ts";
import { withCaller } from "../apps/app_command.ts";
import { recordFlag } from "../apps/deno_record_file.ts";
import { RecordedAtmClient, RecordedKvClient } from "../apps/recorded_clients.ts";
import type { Invocation } from "../../terminal/command.ts";
import { securityFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { measure, printBenchResults, type Workload } from "./measurement.ts";

/** The timeout of each operation. A slower response counts as a failure. */
const TIMEOUT_MS = 5_000;
/** The number of distinct keys. Each run uses its own keys. */
export const KEYS = 1_000;
/** The number of distinct accounts. It is small because accounts cannot be deleted. */
export const ACCOUNTS = 16;
/**
 * The maximum number of attempts to empty an account. An attempt can fail because other clients
 * deposit or withdraw concurrently.
 */
const MAX_EMPTYING_ATTEMPTS = 5;
/** A signal that never aborts, so that cleanup also runs after Ctrl-C. */
const UNINTERRUPTED = new AbortController().signal;

export const storeFlags = {
  connect: { type: "addresses", required: true, help: "nodes to connect to" },
  messages: {
    type: "integer",
    min: 1,
    default: "20000",
    help: "number of operations of each kind",
  },
  inFlight: { type: "integer", min: 1, default: "64", help: "number of concurrent operations" },
  record: recordFlag,
  ...securityFlags,
} as const;

type StoreFlags = FlagValues<typeof storeFlags>;

export function measureKv(
  { flags, json, terminal, signal }: Invocation<StoreFlags & { readonly size: number }>,
): Promise<number> {
  return withCaller(flags, { name: "bench", program: "bench" }, async (caller, history) => {
    const backend = new KvRemoteBackend(caller, flags.connect, systemClock);
    const options = { backend, clock: systemClock, unique: randomIdentity, timeoutMs: TIMEOUT_MS };
    const prefix = `bench-${randomIdentity()}-`;
    const keys = Array.from({ length: KEYS }, (_, number) => utf8(`${prefix}${number}`));
    const key = (number: number) => keys[number % KEYS];
    const clients = Array.from({ length: flags.inFlight }, () => {
      return history === null ? new KvClient(options) : new RecordedKvClient(options, history);
    });
    // With `--record`, every set writes a unique value, so that the linearizability checker can
    // distinguish the sets.
    const constantValue = new Uint8Array(flags.size).fill(97);
    const valueOf = (number: number) =>
      history === null ? constantValue : utf8(String(number).padEnd(flags.size, "a"));
    const set = (key: Uint8Array, value: Uint8Array) =>
      ({ op: "set", key, value, ttlMs: null, requestId: null }) as const;
    const deleteAll = () =>
      measure(limitedTo(KEYS, flags), UNINTERRUPTED, async (number, worker) => {
        const request = { op: "delete", key: key(number), requestId: null } as const;
        requireSuccess(await clients[worker].run(request));
      });
    const results = await withCleanup(terminal, `keys ${prefix}*`, deleteAll, async () => {
      const sets = await measure(flags, signal, async (number, worker) => {
        requireSuccess(await clients[worker].run(set(key(number), valueOf(number))));
      });
      const gets = await measure(flags, signal, async (number, worker) => {
        requireSuccess(await clients[worker].run({ op: "get", key: key(number) }));
      });
      return { ...withPrefix("set", sets), ...withPrefix("get", gets) };
    });
    const { size, inFlight } = flags;
    return await printBenchResults({ terminal, json }, { size, inFlight, ...results });
  });
}

export function measureAtm(
  { flags, json, terminal, signal }: Invocation<StoreFlags>,
): Promise<number> {
  return withCaller(flags, { name: "bench", program: "bench" }, async (caller, history) => {
    const backend = new RemoteBackend(caller, flags.connect, systemClock);
    const options = { backend, clock: systemClock, unique: randomIdentity };
    const clients = Array.from({ length: flags.inFlight }, () => {
      return history === null ? new AtmClient(options) : new RecordedAtmClient(options, history);
    });
    // A run with `--record` uses new accounts, because the linearizability checker must see every
    // operation that was ever performed on an account.
    const prefix = history === null ? "bench-" : `bench-${randomIdentity()}-`;
    const account = (number: number) => `${prefix}${number % ACCOUNTS}`;
    const emptyAll = () =>
      measure(limitedTo(ACCOUNTS, flags), UNINTERRUPTED, (number, worker) => {
        return emptyAccount(clients[worker], account(number));
      });
    const results = await withCleanup(terminal, `money in ${prefix}*`, emptyAll, async () => {
      const deposits = await measure(flags, signal, async (number, worker) => {
        const deposit = { op: "deposit", account: account(number), cents: 1 } as const;
        requireSuccess(await clients[worker].run({ ...deposit, requestId: null }));
      });
      // Each account makes as many transfers as it received deposits, so it always has enough
      // money.
      const accountCount = Math.min(flags.messages, ACCOUNTS);
      const transfers = accountCount === 1
        ? {}
        : await measure(flags, signal, async (number, worker) => {
          const [from, to] = [account(number), account((number + 1) % accountCount)];
          const transfer = { op: "transfer", from, to, cents: 1, requestId: null } as const;
          requireSuccess(await clients[worker].run(transfer));
        });
      const balances = await measure(flags, signal, async (number, worker) => {
        requireSuccess(await clients[worker].run({ op: "balance", account: account(number) }));
      });
      return {
        ...withPrefix("deposit", deposits),
        ...withPrefix("transfer", transfers),
        ...withPrefix("balance", balances),
      };
    });
    return await printBenchResults({ terminal, json }, { inFlight: flags.inFlight, ...results });
  });
}

function limitedTo(maxMessages: number, { messages, inFlight }: Workload): Workload {
  return { messages: Math.min(messages, maxMessages), inFlight };
}

/** Withdraws an account's whole balance. Does nothing if the account does not exist. */
async function emptyAccount(client: AtmClient, account: string): Promise<void> {
  for (let attemptsLeft = MAX_EMPTYING_ATTEMPTS; attemptsLeft > 0; attemptsLeft -= 1) {
    const balanceOutcome = await client.run({ op: "balance", account });
    if (!balanceOutcome.ok && balanceOutcome.failure.code === "no_such_account") return;
    requireSuccess(balanceOutcome);
    const cents = balanceOutcome.answer.kind === "balance" ? balanceOutcome.answer.balanceCents : 0;
    if (cents === 0) return;
    const withdrawal = await client.run({ op: "withdraw", account, cents, requestId: null });
    if (withdrawal.ok || withdrawal.failure.code !== "insufficient_funds") {
      requireSuccess(withdrawal);
    }
  }
}

/**
 * Returns the result of `run`, and always calls `clean` afterwards. A failed cleanup only prints a
 * warning, in which `dataDescription` names the data that may remain.
 */
async function withCleanup<T>(
  terminal: Terminal,
  dataDescription: string,
  clean: () => Promise<unknown>,
  run: () => Promise<T>,
): Promise<T> {
  try {
    return await run();
  } finally {
    await clean().catch((thrown) =>
      printError(terminal, `${dataDescription} may remain: ${toTrilogError(thrown).message}`)
    );
  }
}

type Failed = { readonly ok: false; readonly failure: { readonly message: string } };

function requireSuccess<Done extends { readonly ok: true }>(
  outcome: Done | Failed,
): asserts outcome is Done {
  if (!outcome.ok) throw new TrilogError("unavailable", outcome.failure.message);
}

/** Prefixes the name of each result with the name of the operation. */
function withPrefix(operation: string, results: Readonly<Record<string, number>>) {
  const prefixed = (name: string) => `${operation}${name[0].toUpperCase()}${name.slice(1)}`;
  return Object.fromEntries(
    Object.entries(results).map(([name, value]) => [prefixed(name), value]),
  );
}
