/** This module runs `application.ts` against a real server, and counts the effects of its steps. */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import {
  eventually,
  type Harness,
  ROOT,
  type RunningProcess,
  sleep,
} from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

export const WORKFLOWS = ["saga", "dunning", "approval", "fanout", "campaign", "webhook"];
/** The jobs of a killed worker wait for the default lease of 30 seconds. */
export const PATIENCE_MS = 120_000;
const ID_LIFETIME_MS = 200;

/** The effects of one job, by its workflow and the first word of its input. */
export const EFFECTS = {
  "saga fine": ["reserve", "charge", "ship"],
  "saga flaky": ["reserve", "charge", "ship"],
  "saga refused": ["reserve", "charge", "refund", "release"],
  "saga down": ["reserve", "charge", "ask support"],
  "dunning late": ["remind 1", "remind 2", "remind 3", "collect 4"],
  "approval large": ["notify", "pay out", "close ticket"],
  "fanout basket": ["quote a", "quote b", "quote c", "credit 1"],
  "campaign spring": Array.from({ length: 40 }, (_, person) => `mail ${person}`),
  "webhook paid": ["book"],
};

/** Returns the status with which the provider refuses a call, or null. */
function refusalOf(effect: string, calls: number): number | null {
  if (/^ship (refused|patient) |^pack .* fragile$/.test(effect)) return 422;
  if (/^ship down |^collect [123] /.test(effect)) return 503;
  return /^ship flaky |^quote b /.test(effect) && calls === 1 ? 503 : null;
}

export class Shop {
  readonly calls = new Map<string, number>();
  /** The keys with which each effect was made. The provider makes it once for each key. */
  private readonly keys = new Map<string, Set<string>>();
  /** The effects whose first response is held back, each with the promise that releases it. */
  private readonly held = new Map<string, Promise<void>>();
  private readonly servers: Servers;
  private server: RunningProcess;
  providerUrl: string;
  client: Client;

  constructor(private readonly harness: Harness) {
    this.servers = new Servers(harness);
  }

  get address(): string {
    return this.servers.addresses[0];
  }

  /** Each effect that was made, once for each of its keys. */
  get effects(): string[] {
    return [...this.keys].flatMap(([effect, keys]) => Array.from(keys, () => effect));
  }

  async start(): Promise<this> {
    const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
    const stop = new AbortController();
    const provider = Deno.serve({ ...options, signal: stop.signal }, (one) => this.provide(one));
    this.providerUrl = `http://127.0.0.1:${provider.addr.port}/`;
    this.server = await this.servers.started(1);
    this.client = await Client.connect({ bootstrap: [this.address] }, 60_000);
    this.harness.defer(() => {
      this.client.close();
      stop.abort();
    });
    return this;
  }

  private async provide(request: Request): Promise<Response> {
    const { effect, key } = await request.json();
    const calls = (this.calls.get(effect) ?? 0) + 1;
    this.calls.set(effect, calls);
    const status = refusalOf(effect, calls);
    if (status === null) this.keys.set(effect, new Set(this.keys.get(effect)).add(key));
    if (calls === 1) await this.held.get(effect);
    return new Response(`status ${status ?? 200}`, { status: status ?? 200 });
  }

  async worker(release = "good", sources = ROOT): Promise<RunningProcess> {
    const worker = this.harness.startCommand(
      ...[Deno.execPath(), "run", "-A", "--no-check", join(import.meta.dirname!, "application.ts")],
      toFileUrl(join(sources, "lib/client/mod.ts")).href,
      ...[this.address, this.providerUrl, release],
    );
    await worker.line("stdout", /^ready$/, { timeoutMs: PATIENCE_MS });
    return worker;
  }

  async crashServer(): Promise<void> {
    await this.server.kill();
    this.server = await this.servers.started(1);
  }

  run(...words: string[]): Promise<string> {
    return this.harness.runOk([...words, "--bootstrap", this.address]);
  }

  until(what: string, isDone: () => unknown): Promise<unknown> {
    return eventually(what, isDone, PATIENCE_MS);
  }

  /** Holds the responses back. Its `reached` resolves once a worker waits for each of them. */
  hold(effects: readonly string[]) {
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const effect of effects) this.held.set(effect, promise);
    this.harness.defer(resolve);
    const reached = () =>
      this.until("the calls", () => effects.every((one) => this.calls.has(one)));
    return { reached, release: resolve };
  }

  add(workflow: string, input: string) {
    // The short lifetime stands for the hour after which a sender repeats its webhook.
    return this.client.queue(workflow).add(input, { id: input, uniqueForMs: ID_LIFETIME_MS });
  }

  /** Adds a job of each kind, with inputs that end in `round`. */
  async addAll(round: string, kinds = Object.keys(EFFECTS)) {
    const jobs = new Map();
    for (const kind of kinds) {
      const [workflow, input] = kind.split(" ");
      jobs.set(kind, await this.add(workflow, `${input} ${round}`));
    }
    return jobs;
  }

  /** Delivers the webhook again after its id's lifetime, and sends the signals that jobs wait for. */
  async decide(round: string, jobs): Promise<void> {
    await sleep(5 * ID_LIFETIME_MS);
    assertEquals((await this.add("webhook", `paid ${round}`)).duplicate, true);
    for (const kind of ["approval large", "webhook paid"]) {
      await jobs.get(kind).signal("decision", "yes");
    }
  }

  /** Waits for the jobs, and asserts that exactly their effects were made, each once. */
  async assertEffects(round: string, jobs, exceptions = {}): Promise<void> {
    await Promise.all(Array.from(jobs.values(), (job) => job.result({ timeoutMs: PATIENCE_MS })));
    const expected = [...jobs.keys()].flatMap((kind) =>
      [...exceptions[kind] ?? EFFECTS[kind], "confirm"]
        .map((name) => `${name} ${kind.split(" ")[1]} ${round}`)
    );
    if (jobs.has("fanout basket")) expected.push(`pack basket ${round} book`);
    assertEquals(this.effects.filter((one) => one.includes(` ${round}`)).sort(), expected.sort());
  }

  /** Asserts that the provider got a call again only after a 503 with a retry, or for `repeated`. */
  assertCalls(round: string, repeated: readonly string[] = []): void {
    const retried = ["ship flaky", "ship down", "quote b basket"].map((one) => `${one} ${round}`);
    const calls = [...this.calls].filter(([effect]) => effect.includes(` ${round}`));
    const expectedOf = (effect) => [...retried, ...repeated].includes(effect) ? 2 : 1;
    assertEquals(calls.filter(([effect, count]) => count !== expectedOf(effect)), []);
  }
}
