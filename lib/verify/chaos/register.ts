/**
 * This module runs the register workload. Clients at every node read, write and compare-and-set
 * keys of `trilog kv`. Each key is replaced by a new one after a while, because the linearizability
 * checker searches the operations on each key separately.
 */

import type { Prng } from "../../base/prng.ts";
import type { OpenOperation } from "../../apps/history/recorder.ts";
import { counted } from "../../base/text/units.ts";
import type { Request } from "./clients.ts";
import { GroupServers } from "./group_servers.ts";
import type { RunContext, Workload } from "./workload.ts";

const ACTIVE_KEYS = 3;
/** The number of operations on a key before a new key replaces it. */
const OPERATIONS_PER_KEY = 200;

/**
 * Generates random requests, and remembers the value that was last read or written for each key.
 */
class RequestGenerator {
  private requestCount = 0;
  private writeCount = 0;
  private readonly latestValues = new Map<string, string>();

  constructor(private readonly random: Prng) {}

  next(): Request {
    const { random } = this;
    this.requestCount += 1;
    const generation = Math.floor(this.requestCount / (ACTIVE_KEYS * OPERATIONS_PER_KEY));
    const key = `r${random.between(1, ACTIVE_KEYS)}.${generation}`;
    const draw = random.next();
    if (draw < 0.45) return this.read(key);
    const next = String(this.writeCount += 1);
    const old = this.latestValues.get(key) ?? null;
    return draw < 0.7 ? this.write(key, next) : this.compareAndSet(key, old, next);
  }

  /** Returns a read request for every key that has been used. */
  all(): readonly Request[] {
    return [...this.latestValues.keys()].map((key) => this.read(key));
  }

  private read(key: string): Request {
    return {
      line: `get ${key}`,
      f: "read",
      key,
      value: null,
      answer: ({ value }) => {
        this.latestValues.set(key, value);
        return value;
      },
      refusals: { no_such_key: (operation) => operation.ok(null) },
    };
  }

  private write(key: string, value: string): Request {
    const answer = () => {
      this.latestValues.set(key, value);
      return value;
    };
    return { line: `set ${key} ${value}`, f: "write", key, value, answer };
  }

  private compareAndSet(key: string, old: string | null, next: string): Request {
    const recordMismatch = (operation: OpenOperation) => operation.ok(false);
    const answer = () => {
      this.latestValues.set(key, next);
      return true;
    };
    return {
      line: `cas ${key} ${old ?? "--absent"} ${next}`,
      f: "cas",
      key,
      value: [old, next],
      answer,
      refusals: {
        value_differs: recordMismatch,
        no_such_key: recordMismatch,
        key_exists: recordMismatch,
      },
    };
  }
}

export async function startRegister(context: RunContext): Promise<Workload> {
  const { random, history } = context;
  const servers = await GroupServers.start(context, "kv");
  const generator = new RequestGenerator(random);
  for (const [at, terminal] of servers.terminals.entries()) {
    servers.addClient(`client${at + 1}`, terminal, () => generator.next());
  }
  return servers.workload("reader", () => generator.all(), () => {
    const succeeded = history.events.filter(({ type }) => type === "ok");
    const reads = succeeded.filter(({ f }) => f === "read").length;
    const work = `${counted(reads, "read")}, ${counted(succeeded.length - reads, "write")}`;
    return { claim: "every read saw the latest write", work, lines: [] };
  });
}
