/**
 * This module runs the store workload. Clients of the library and of the HTTP API get, set and delete
 * the same keys in the store of `trilog server` processes, mostly with conditions on revisions.
 */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { counted } from "../../base/text/units.ts";
import type { Value } from "../../apps/history/values.ts";
import { QueueServers } from "./queue_servers.ts";
import {
  httpCall,
  libraryCall,
  type StoreCall,
  type StoreRequest,
  type StoreResult,
} from "./store_clients.ts";
import { type RunContext, Workers, type Workload } from "./workload.ts";

const CLIENTS_PER_INTERFACE = 3;
const ACTIVE_KEYS = 3;
/** New keys replace the old ones after this many operations, which keeps each search short. */
const OPERATIONS_PER_GENERATION = 600;
/** The short timeouts end during a failover, so that writes are repeated with their ids. */
const TIMEOUTS_MS = [200, 1_000, 4_000];
const SETUP_TIMEOUT_MS = 30_000;
const RETRY_DELAY_MS = 50;
/** Each write that is abandoned with an unknown outcome doubles the checker's search space. */
const MAX_ABANDONED = 5;
const ABANDON_PROBABILITY = 0.05;
const MAX_ATTEMPTS = 200;

type Interface = "library" | "http";

export async function startStore(context: RunContext): Promise<Workload> {
  const { fleet, random } = context;
  const servers = await QueueServers.startCombined(context);
  await servers.client.kv.revision({ timeoutMs: SETUP_TIMEOUT_MS });
  await servers.waitUntilHealthy();
  const operations = new StoreOperations(context);
  const clients = Array.from({ length: CLIENTS_PER_INTERFACE }, () => servers.newClient());
  const http = httpCall(() => random.pick(fleet.servers).address);
  const workers = new Workers();
  for (const [at, { kv }] of clients.entries()) {
    workers.start(() => operations.runNext("library", at + 1, libraryCall(kv)));
    workers.start(() => operations.runNext("http", at + 1, http));
  }
  return {
    leaders: () => servers.storeLeader(),
    cluster: servers,
    waitUntilHealthy: () => servers.waitUntilHealthy(),
    check: () => workers.check(),
    close: () => [servers.client, ...clients].forEach((client) => client.close()),
    async finish() {
      await servers.waitUntilHealthy();
      await workers.stop();
      await operations.readAll(libraryCall(servers.client.kv));
      return operations.summary();
    },
  };
}

class StoreOperations {
  private count = 0;
  private abandonedCount = 0;
  private repeatedCount = 0;
  private readonly answered = { library: 0, http: 0 };
  private readonly conditions = { held: 0, failed: 0 };
  /** The revision that a client last saw for each key. */
  private readonly revisions = new Map<string, number>();

  constructor(private readonly context: RunContext) {}

  async runNext(kind: Interface, number: number, call: StoreCall): Promise<void> {
    const { random } = this.context;
    await sleep(systemClock, random.between(0, 30));
    if (await this.record(`${kind}${number}`, call, this.nextRequest())) this.answered[kind] += 1;
  }

  /** Reads every key once more, so that the history reveals a write that was lost. */
  async readAll(call: StoreCall): Promise<void> {
    for (const key of this.revisions.keys()) {
      const operation = this.context.history.invoke({ process: "reader", f: "get", key });
      operation.ok(await call({ f: "get", key }, "", SETUP_TIMEOUT_MS));
    }
  }

  summary() {
    const { answered: { library, http }, conditions: { held, failed } } = this;
    if (Math.min(library, http) === 0) {
      const reason = `no request through ${http === 0 ? "HTTP" : "the library"} was answered`;
      throw new TrilogError("unavailable", `Cannot count this run: ${reason}`);
    }
    return {
      claim: "every read and every condition saw the latest write",
      work: `${counted(library, "library call")}, ${counted(http, "HTTP request")}`,
      lines: [
        `${counted(held, "condition")} on a revision held, and ${failed} did not`,
        `${counted(this.repeatedCount, "write")} with an unknown outcome had to be repeated`,
      ],
    };
  }

  private nextRequest(): StoreRequest {
    const { random } = this.context;
    const generation = Math.floor(this.count / OPERATIONS_PER_GENERATION);
    const key = `chaos/${generation}/${random.between(1, ACTIVE_KEYS)}`;
    const revision = this.revisions.get(key) ?? 0;
    this.revisions.set(key, revision);
    const f = random.pick(["get", "get", "get", "set", "set", "set", "delete"] as const);
    if (f === "get") return { f, key };
    const condition = random.chance(0.7) ? { ifRevision: revision } : {};
    return { f, key, ...condition, ...f === "set" && { value: `v${this.count}` } };
  }

  /**
   * Records all attempts of a request as one operation, and returns whether it was answered. Each
   * abandoned write changes the process names, because a process has one operation in flight.
   */
  private async record(client: string, call: StoreCall, request: StoreRequest): Promise<boolean> {
    const { history, random } = this.context;
    const { f, key, ...input } = request;
    const requestId = `chaos-${this.count += 1}`;
    const process = this.abandonedCount === 0 ? client : `${client}+${this.abandonedCount}`;
    const operation = history.invoke({
      process,
      f,
      key,
      value: f === "get" ? null : input as Value,
    });
    for (let attempt = 1, isInDoubt = false;; attempt += 1) {
      try {
        const result = await call(request, requestId, random.pick(TIMEOUTS_MS));
        operation.ok(result);
        this.noteResult(request, result);
        return true;
      } catch (thrown) {
        const { code, retryable, outcomeUnknown } = toTrilogError(thrown);
        if (code === "revision_differs") {
          operation.fail();
          this.conditions.failed += 1;
          return true;
        }
        if (!retryable) throw thrown;
        isInDoubt ||= outcomeUnknown && f !== "get";
        if (!isInDoubt) {
          operation.fail(code);
          return false;
        }
        const mayAbandon = this.abandonedCount < MAX_ABANDONED &&
          random.chance(ABANDON_PROBABILITY);
        if (mayAbandon || attempt === MAX_ATTEMPTS) {
          operation.info(code);
          this.abandonedCount += 1;
          return false;
        }
        if (attempt === 1) this.repeatedCount += 1;
        await sleep(systemClock, RETRY_DELAY_MS);
      }
    }
  }

  private noteResult({ key, ifRevision }: StoreRequest, result: StoreResult): void {
    if (ifRevision !== undefined) this.conditions.held += 1;
    const revision = typeof result === "object" ? result?.revision : result;
    this.revisions.set(key, typeof revision === "number" ? revision : 0);
  }
}
