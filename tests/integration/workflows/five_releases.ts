/**
 * This module takes a saga, a subscription and a loop of tool calls through five releases, a rollback
 * and kills, with real processes. After each release it compares all effects with an exact list.
 * The jobs `old`, `mid` and `new` begin in the releases 1, 2 and 3.
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Harness, RunningProcess } from "../../../tools/harness/harness.ts";
import { PATIENCE_MS, Shop } from "./shop.ts";

/** The commands of the application in one language. */
export interface Application {
  readonly worker: readonly string[];
  readonly replay: readonly string[];
}

const WORKFLOWS = ["orders", "plans", "agents"];

class Team {
  private worker: RunningProcess | null = null;
  private release = 0;
  private signalCount = 0;
  /** The number of calls that the provider should have received for each effect. */
  private readonly expected = new Map<string, number>();

  constructor(
    private readonly harness: Harness,
    readonly shop: Shop,
    private readonly application: Application,
  ) {}

  private variables(release: number): string[] {
    const { address, providerUrl } = this.shop;
    return [`ADDRESS=${address}`, `PROVIDER=${providerUrl}`, `RELEASE=${release}`];
  }

  /** Returns the error that a replay of the unfinished jobs prints, or null if it passes. */
  async replay(release: number, ...variables: string[]): Promise<string | null> {
    const words = [...this.variables(release), ...variables, ...this.application.replay];
    const { code, stderr } = await this.harness.runWith("env", words);
    return code === 0 ? null : stderr;
  }

  async deploy(release: number): Promise<void> {
    await this.worker?.terminate();
    this.release = release;
    await this.startWorker();
  }

  private async startWorker(): Promise<void> {
    const words = [...this.variables(this.release), ...this.application.worker];
    this.worker = this.harness.startCommand("env", ...words);
    await this.worker.line("stderr", /queue removals is ready/, { timeoutMs: PATIENCE_MS });
  }

  /** Kills the worker while it waits for the provider's responses to these effects. */
  async killDuring(effects: string[], cause: () => Promise<void>, meanwhile = async () => {}) {
    const held = this.shop.hold(effects);
    await cause();
    await held.reached();
    await this.worker!.kill();
    await meanwhile();
    await this.startWorker();
    for (const effect of effects) this.expected.set(effect, 1);
  }

  job(workflow: string, id: string) {
    return this.shop.client.workflow(workflow, { version: this.release }).job({ id });
  }

  async begin(id: string): Promise<void> {
    for (const name of WORKFLOWS) {
      const data = name === "plans" ? { customer: id, month: 1 } : id;
      await this.shop.client.workflow(name, { version: this.release }).add(data, { id });
    }
  }

  /** Sends a signal twice, as the sender of a webhook may. */
  async signal(workflow: string, id: string, name: string, value?: unknown): Promise<void> {
    const options = { id: `webhook ${this.signalCount += 1}` };
    await this.job(workflow, id).signal(name, value, options);
    await this.job(workflow, id).signal(name, value, options)
      .catch((error) => assertEquals(error.code, "job_finished"));
  }

  reaches(state: string, workflow: string, id: string): Promise<unknown> {
    const job = this.job(workflow, id);
    const hasReached = async () => (await job.status()).state === state;
    return this.shop.until(`${workflow} ${id} to be ${state}`, hasReached);
  }

  /** Waits until these effects are made and no job runs, and asserts that there are no others. */
  async expect(...lists: string[]): Promise<void> {
    const { shop, expected } = this;
    for (const effect of lists.flatMap((list) => list.split(", "))) {
      expected.set(effect, (expected.get(effect) ?? 0) + 1);
    }
    await shop.until(`the effects ${lists}`, async () => {
      if ([...expected].some(([effect, calls]) => (shop.calls.get(effect) ?? 0) < calls)) {
        return false;
      }
      const counts = await Promise.all(WORKFLOWS.map((name) => shop.client.queue(name).counts()));
      return counts.every(({ ready, running }) => ready + running === 0);
    });
    assertEquals(shop.calls, expected);
    assertEquals(shop.effects.sort(), [...expected.keys()].sort());
  }
}

async function firstReleases(team: Team): Promise<void> {
  await team.deploy(1);
  await team.begin("old");
  await team.signal("agents", "old", "prompt");
  await team.expect("reserve old, charge old", "bill old 1", "create old, tool old 1");

  assertEquals(await team.replay(2), null);
  await team.deploy(2);
  await team.begin("mid");
  await team.expect(
    "reserve mid, screen mid, charge mid",
    "bill mid 1, report mid 1",
    "create mid",
  );
  await team.killDuring(["bill old 2", "tool old 2", "tool mid 1"], async () => {
    await team.signal("plans", "old", "renew");
    await team.signal("agents", "old", "prompt");
    await team.signal("agents", "mid", "prompt");
  });
  await team.expect("bill old 2, report old 2", "tool old 2", "audit mid 1, tool mid 1");
}

async function releaseAndRollback(team: Team): Promise<void> {
  await team.deploy(3);
  await team.begin("new");
  await team.signal("orders", "mid", "cancelled");
  await team.signal("plans", "mid", "renew");
  await team.signal("agents", "new", "prompt");
  await team.expect(
    "reserve new, screen new, charge new, refund mid",
    "bill new 1, report new 1, bill mid 2, report mid 2",
    "create new, tool new 1, audit new 1",
  );

  // Release 2 would ship the refunded order, and bill the renamed payment again.
  assertStringIncludes(await team.replay(2) ?? "", "version 3 of the workflow has already run it");
  await team.deploy(2);
  for (const words of ["orders mid settled", "plans mid renew", "agents new prompt"]) {
    const [workflow, id, name] = words.split(" ");
    await team.signal(workflow, id, name);
    await team.reaches("delayed", workflow, id);
  }
  await team.signal("plans", "old", "renew");
  await team.signal("agents", "old", "prompt");
  await team.expect("bill old 3, report old 3", "tool old 3");
}

async function correctedRelease(team: Team): Promise<void> {
  assertEquals(await team.replay(4), null);
  await team.deploy(4);
  await team.reaches("done", "orders", "mid");
  await team.expect("bill mid 3, report mid 3", "tool new 2, audit new 2");
  await team.killDuring(["ship old", "report new 2", "audit mid 2"], async () => {
    await team.signal("orders", "old", "approved");
    await team.signal("plans", "new", "renew");
    await team.signal("agents", "mid", "prompt");
  }, () => team.shop.crashServer());
  await team.expect("ship old", "bill new 2, report new 2", "audit mid 2, tool mid 2");
}

async function lastRelease(team: Team): Promise<void> {
  assertMatch(await team.replay(5, "CARELESS=1") ?? "", /job\.waive\(.screen.\)/);
  await team.deploy(5);
  await team.signal("orders", "new", "approved");
  await team.signal("plans", "old", "renew");
  await team.expect("ship new", "bill old 4");

  const agents = team.shop.client.queue("agents");
  const tool = team.shop.hold(["tool new 3"]);
  await team.signal("agents", "new", "prompt");
  await tool.reached();
  await agents.cancel({ id: "new" });
  await agents.cancel({ id: "mid" });
  await team.signal("agents", "old", "prompt", "end");
  const { calls } = team.shop;
  await team.shop.until("two removals", () => calls.has("remove mid") && calls.has("remove old"));
  assertEquals(calls.has("remove new"), false);
  tool.release();
  await team.expect("tool new 3, remove new", "remove mid", "remove old");

  for (const id of ["old", "mid", "new"]) {
    await team.signal("plans", id, "stop");
    for (const workflow of ["plans", "orders"]) await team.reaches("done", workflow, id);
  }
  await team.reaches("cancelled", "agents", "new");
  await team.expect();
}

export async function checkFiveReleases(harness: Harness, application: Application): Promise<void> {
  const team = new Team(harness, await new Shop(harness).start(), application);
  await firstReleases(team);
  await releaseAndRollback(team);
  await correctedRelease(team);
  await lastRelease(team);
}
