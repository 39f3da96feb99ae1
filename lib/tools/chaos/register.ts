/**
 * Registers under faults: keys of `trilog kv` that clients at every node read, write and compare. A
 * key is left for a new one after a while: each is checked by itself.
 */

import type { Prng } from "../../base/prng.ts";
import type { OpenOperation } from "../check/recorder.ts";
import { counted } from "../cli/units.ts";
import type { Request } from "./asking.ts";
import { GroupServers } from "./group_servers.ts";
import type { Scene, Workload } from "./workload.ts";

const SLOTS = 3;
/** Operations on a key before the next takes its place. */
const OPERATIONS_PER_KEY = 200;

/** Chooses what to ask; keeps the value that was last seen or written under each key. */
class Choices {
  private asked = 0;
  private written = 0;
  private readonly latest = new Map<string, string>();

  constructor(private readonly random: Prng) {}

  next(): Request {
    const { random } = this;
    this.asked += 1;
    const generation = Math.floor(this.asked / (SLOTS * OPERATIONS_PER_KEY));
    const key = `r${random.between(1, SLOTS)}.${generation}`;
    const chosen = random.next();
    if (chosen < 0.45) return this.read(key);
    const next = String(this.written += 1);
    const old = this.latest.get(key) ?? null;
    return chosen < 0.7 ? this.write(key, next) : this.compareAndSet(key, old, next);
  }

  /** A read of every key that there ever was. */
  all(): readonly Request[] {
    return [...this.latest.keys()].map((key) => this.read(key));
  }

  private read(key: string): Request {
    return {
      line: `get ${key}`,
      f: "read",
      key,
      value: null,
      answer: ({ value }) => {
        this.latest.set(key, value);
        return value;
      },
      refusals: { no_such_key: (open) => open.ok(null) },
    };
  }

  private write(key: string, value: string): Request {
    const answer = () => {
      this.latest.set(key, value);
      return value;
    };
    return { line: `set ${key} ${value}`, f: "write", key, value, answer };
  }

  private compareAndSet(key: string, old: string | null, next: string): Request {
    const differs = (open: OpenOperation) => open.ok(false);
    const answer = () => {
      this.latest.set(key, next);
      return true;
    };
    return {
      line: `cas ${key} ${old ?? "--absent"} ${next}`,
      f: "cas",
      key,
      value: [old, next],
      answer,
      refusals: { value_differs: differs, no_such_key: differs, key_exists: differs },
    };
  }
}

export async function startRegister(scene: Scene): Promise<Workload> {
  const { random, history } = scene;
  const servers = await GroupServers.start(scene, "kv");
  const choices = new Choices(random);
  for (const [at, terminal] of servers.terminals.entries()) {
    servers.addClient(`client${at + 1}`, terminal, () => choices.next());
  }
  return servers.workload("reader", () => choices.all(), () => {
    const done = history.events.filter(({ type }) => type === "ok");
    const reads = done.filter(({ f }) => f === "read").length;
    const work = `${counted(reads, "read")}, ${counted(done.length - reads, "write")}`;
    return { claim: "every read saw the latest write", work, lines: [] };
  });
}
