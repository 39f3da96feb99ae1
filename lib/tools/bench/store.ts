/** Operations a second of a store or a bank that runs. */

import { AtmClient } from "../../apps/bank/client.ts";
import { KvClient, KvRemoteBackend } from "../../apps/kv/client.ts";
import { utf8 } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { RemoteBackend } from "../../consensus/node/backends.ts";
import { withCaller } from "../applications/app_command.ts";
import { recordFlag } from "../applications/deno_record_file.ts";
import { RecordedAtmClient, RecordedKvClient } from "../applications/recorded_clients.ts";
import type { Invocation } from "../cli/command.ts";
import { securityFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { printError, type Terminal } from "../cli/terminal.ts";
import { measured, printFigures, type Work } from "./figures.ts";

/** Every client stays within this; an answer that takes longer is a failure. */
const TIMEOUT_MS = 5_000;
/** Different keys, all of them of this run. */
export const KEYS = 1_000;
/** Different accounts: few, since accounts cannot be deleted. */
export const ACCOUNTS = 16;
/** Others may deposit or withdraw while an account is emptied. */
const EMPTYING_TRIES = 5;
/** Never aborts: what was put there is taken away after Ctrl-C, too. */
const UNINTERRUPTED = new AbortController().signal;

export const storeFlags = {
  connect: { type: "addresses", required: true, help: "nodes to ask" },
  messages: { type: "integer", min: 1, default: "20000", help: "operations of each kind" },
  inFlight: { type: "integer", min: 1, default: "64", help: "operations at a time" },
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
    // In a recorded run every set has a value of its own, so that the checker can distinguish them.
    const constant = new Uint8Array(flags.size).fill(97);
    const valueOf = (number: number) =>
      history === null ? constant : utf8(String(number).padEnd(flags.size, "a"));
    const set = (key: Uint8Array, value: Uint8Array) =>
      ({ op: "set", key, value, ttlMs: null, requestId: null }) as const;
    const deleteAll = () =>
      measured(firstOf(KEYS, flags), UNINTERRUPTED, async (number, worker) => {
        const request = { op: "delete", key: key(number), requestId: null } as const;
        requireDone(await clients[worker].run(request));
      });
    const figures = await cleaningUp(terminal, `keys ${prefix}*`, deleteAll, async () => {
      const sets = await measured(flags, signal, async (number, worker) => {
        requireDone(await clients[worker].run(set(key(number), valueOf(number))));
      });
      const gets = await measured(flags, signal, async (number, worker) => {
        requireDone(await clients[worker].run({ op: "get", key: key(number) }));
      });
      return { ...named("set", sets), ...named("get", gets) };
    });
    const { size, inFlight } = flags;
    return await printFigures({ terminal, json }, { size, inFlight, ...figures });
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
    // The checker must see every movement of an account from its first on.
    const prefix = history === null ? "bench-" : `bench-${randomIdentity()}-`;
    const account = (number: number) => `${prefix}${number % ACCOUNTS}`;
    const emptyAll = () =>
      measured(firstOf(ACCOUNTS, flags), UNINTERRUPTED, (number, worker) => {
        return emptyAccount(clients[worker], account(number));
      });
    const figures = await cleaningUp(terminal, `money in ${prefix}*`, emptyAll, async () => {
      const deposits = await measured(flags, signal, async (number, worker) => {
        const deposit = { op: "deposit", account: account(number), cents: 1 } as const;
        requireDone(await clients[worker].run({ ...deposit, requestId: null }));
      });
      // Each account gives as often as money came into it: there is always enough.
      const opened = Math.min(flags.messages, ACCOUNTS);
      const transfers = opened === 1
        ? {}
        : await measured(flags, signal, async (number, worker) => {
          const [from, to] = [account(number), account((number + 1) % opened)];
          const transfer = { op: "transfer", from, to, cents: 1, requestId: null } as const;
          requireDone(await clients[worker].run(transfer));
        });
      const balances = await measured(flags, signal, async (number, worker) => {
        requireDone(await clients[worker].run({ op: "balance", account: account(number) }));
      });
      return {
        ...named("deposit", deposits),
        ...named("transfer", transfers),
        ...named("balance", balances),
      };
    });
    return await printFigures({ terminal, json }, { inFlight: flags.inFlight, ...figures });
  });
}

function firstOf(most: number, { messages, inFlight }: Work): Work {
  return { messages: Math.min(messages, most), inFlight };
}

/** Withdraws all that an account holds; one that was never opened is as good as empty. */
async function emptyAccount(client: AtmClient, account: string): Promise<void> {
  for (let left = EMPTYING_TRIES; left > 0; left -= 1) {
    const found = await client.run({ op: "balance", account });
    if (!found.ok && found.failure.code === "no_such_account") return;
    requireDone(found);
    const cents = found.answer.kind === "balance" ? found.answer.balanceCents : 0;
    if (cents === 0) return;
    const taken = await client.run({ op: "withdraw", account, cents, requestId: null });
    if (taken.ok || taken.failure.code !== "insufficient_funds") requireDone(taken);
  }
}

/**
 * What `run` comes to, after `clean` has removed what it left. A cleaning that fails is only
 * reported; `left` says what it was to remove.
 */
async function cleaningUp<T>(
  terminal: Terminal,
  left: string,
  clean: () => Promise<unknown>,
  run: () => Promise<T>,
): Promise<T> {
  try {
    return await run();
  } finally {
    await clean().catch((thrown) =>
      printError(terminal, `${left} may remain: ${toTrilogError(thrown).message}`)
    );
  }
}

type Failed = { readonly ok: false; readonly failure: { readonly message: string } };

function requireDone<Done extends { readonly ok: true }>(
  outcome: Done | Failed,
): asserts outcome is Done {
  if (!outcome.ok) throw new TrilogError("unavailable", outcome.failure.message);
}

/** The figures under names that begin with the operation's. */
function named(operation: string, figures: Readonly<Record<string, number>>) {
  const prefixed = (name: string) => `${operation}${name[0].toUpperCase()}${name.slice(1)}`;
  return Object.fromEntries(
    Object.entries(figures).map(([name, value]) => [prefixed(name), value]),
  );
}
