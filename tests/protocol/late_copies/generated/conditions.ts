/** This module runs the cases under each of the conditions in which a copy may arrive. */

import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { levelMethod } from "../../../../lib/manager/cluster_level.ts";
import { HIGHEST_LEVEL } from "../../../../lib/base/levels.ts";
import { limits } from "../../../../lib/base/limits.ts";
import type { Effect } from "../../../../lib/base/requests/effects.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import {
  MAX_OUTCOME_BYTES,
  storeOutcomeMethod,
} from "../../../../lib/protocol/request_outcomes.ts";
import { VirtualCluster } from "../../../support/virtual_cluster.ts";
import type { Case } from "./cases.ts";
import { type Copy, nameOf, type Release, Stage } from "./stage.ts";

type Disturbance = (stage: Stage) => Promise<void>;

export interface Condition extends Release {
  readonly includes: (one: Case, effect: Effect) => boolean;
  readonly servers?: number;
  readonly level?: number;
  readonly hasUsers?: true;
  readonly isInVain?: true;
  /** Sends each change again as a new request, to prove that its case would notice it. */
  readonly hasControl?: true;
  readonly beforeChanges?: Disturbance;
  /** The disk is full during the retries, and has room again for the reversals. */
  readonly isDiskFull?: true;
  readonly beforeCopies?: Disturbance;
}

/** These fields change as time passes. */
const VOLATILE = /^(started_at|oldest|now|last_seen|idle|workers|age|ttl|expires_in)|_in_seconds$/;

export function textOfView(view: unknown): string {
  return JSON.stringify([view], (key, value) => VOLATILE.test(key) ? undefined : value, 1);
}

export async function restartFromSnapshots(stage: Stage): Promise<void> {
  const replicas = stage.servers.flatMap((server) => server.replicas());
  const indexes = replicas.map(({ appliedIndex }) => appliedIndex);
  for (const replica of replicas) {
    replica.checkpoints.begin(replica.machine, replica["applied"].meta);
  }
  const isSaved = () =>
    replicas.every(({ checkpoints }, at) =>
      checkpoints.list().some(({ last }) => last.index >= indexes[at])
    );
  while (!isSaved()) await stage.sleep(500);
  await restart(stage);
}

/** The servers return with the newest build. */
export async function restart(stage: Stage): Promise<void> {
  for (const server of stage.servers) {
    server.stop("kill");
    server.maxLevel = HIGHEST_LEVEL;
    await stage.sleep(stage.servers.length > 0 ? 2_000 : 0);
    server.start();
    await stage.sleep(3_000);
  }
}

export async function upgrade(stage: Stage): Promise<void> {
  await restart(stage);
  await stage.client.managers.request(levelMethod, { raise: true, deadlineMs: 9_000 }, 10_000);
  await stage.sleep(5_000);
}

/** Waits until the coordinators may evict their outcomes, and displaces them. */
export async function evict(stage: Stage): Promise<void> {
  await stage.sleep(limits.minRequestMemoryMs + 5_000);
  await floodOutcomes(stage);
}

export async function floodOutcomes(stage: Stage): Promise<void> {
  const outcome = new Uint8Array(MAX_OUTCOME_BYTES - 256);
  for (let count = 0; count < 4 * protocol.COORDINATOR_PARTITIONS; count += 1) {
    const request = { user: "", routeId: stage.newId(), isRetry: true, outcome };
    await stage.client.partitionRequest(
      protocol.COORDINATOR_TOPIC,
      count % protocol.COORDINATOR_PARTITIONS,
      storeOutcomeMethod,
      request,
      { deadlineMs: 9_000 },
    );
  }
}

async function fillDisks(stage: Stage): Promise<void> {
  await stage.send("POST /topics", "", { name: "filler" });
  const add = () =>
    stage.send("POST /topics/{topic}/messages", "filler", { text: "m".repeat(200_000) });
  // A broker reserves space for deletions only once it stores enough.
  while (!stage.servers[0].hasSpareFile) await Promise.all([add(), stage.sleep(100)]);
  await stage.sleep(2_000);
  for (const { disk } of stage.servers) disk.fill(0);
  await stage.sleep(2_000);
  await assertRejects(add, Error, "disk_full");
}

async function stall(stage: Stage): Promise<void> {
  for (const { process } of stage.servers) process.pause();
  await stage.sleep(1_200);
  for (const { process } of stage.servers) process.resume();
}

/** One case under one condition. */
class Trial {
  private copy!: Copy;
  private fields = {};
  /** A call whose outcome is unknown may still take effect, so its copy is not judged. */
  isAnswered = true;

  constructor(
    private readonly stage: Stage,
    readonly one: Case,
    private readonly condition: Condition,
    private readonly name: string,
  ) {}

  async prepare(): Promise<void> {
    const { stage, one, name, condition } = this;
    await (condition.isInVain ? one.inVain![0] : one.prepare)?.(stage, name);
  }

  async change(): Promise<void> {
    const { stage, one, name, condition } = this;
    stage.fields.set(name, this.fields = { ...await one.fields(stage, name) });
    const { copy, outcome } = await stage.hold(one.operation, name, this.fields, condition);
    this.copy = copy;
    if (!condition.isInVain && !one.isRefused) assertEquals(outcome, "done");
    // Coordinators store even those refusals that the client reports as unknown.
    const isOfManagers = nameOf(one.operation).startsWith("manager.");
    this.isAnswered = !(condition.isInVain && isOfManagers && outcome === "outcome_unknown");
    if (!condition.isDiskFull) await this.reverse();
  }

  async reverse(): Promise<void> {
    const { stage, one, name, condition } = this;
    await (condition.isInVain ? one.inVain![1] : one.reverse)?.(stage, name);
  }

  async release(): Promise<void> {
    const { stage, one, name, condition } = this;
    if (one.isShared) await this.reverse();
    const before = await this.view();
    if (condition.isAbandoned) await stall(stage);
    const outcome = await this.copy();
    await stage.sleep(condition.isAbandoned ? 300 : 30);
    assertEquals(await this.view(), before, `the copy (${outcome}) has changed something`);
    if (condition.keepsAge) assertEquals(outcome, "request_expired");
    else if (condition.isAbandoned) assertNotEquals(outcome, "done");
    else if (!condition.isInVain && !one.inertBecause) assertEquals(outcome, "done");
    if (!condition.hasControl || one.inertBecause) return;
    await stage.send(one.operation, name, this.fields);
    await stage.sleep(30);
    assert(
      await this.view() !== before,
      `the case does not notice a new request in ${before.replace(/\s+/g, " ")}`,
    );
  }

  private async view(): Promise<string> {
    return textOfView(await this.one.observe(this.stage, this.name));
  }
}

/** Runs the cases in one cluster, and returns their failures. */
export async function failuresUnder(condition: Condition, cases: readonly Case[], seed: number) {
  const { servers = 1, level, hasUsers } = condition;
  const options = {
    retentionEveryMs: 5_000,
    managers: 0,
    brokers: servers,
    racks: 1,
    growth: { initialMembers: servers },
    hasOracles: false,
    ...condition.isDiskFull && { managerSpareBytes: 1024 * 1024 },
  };
  const time = await VirtualCluster.start(seed, options, level);
  const stage = new Stage(time);
  const met = [
    undefined,
    hasUsers ? "users" : "no users",
    servers > 3 && "servers",
    level === undefined && "the highest level",
  ];
  const trials = new Set(
    cases.filter(({ needs }) => met.includes(needs))
      .map((one, at) => new Trial(stage, one, condition, `case${at}`)),
  );
  const failures: string[] = [];
  const forEach = async (phase: "prepare" | "change" | "reverse" | "release") => {
    for (const trial of trials) {
      await trial[phase]().catch(({ message }) => {
        failures.push(`${nameOf(trial.one.operation)}, ${phase}: ${message}`);
        trials.delete(trial);
      });
      if (!trial.isAnswered) trials.delete(trial);
    }
  };
  const run = async () => {
    await stage.sleep(servers * 2_000);
    if (hasUsers) await stage.requireLogins();
    await stage.send(protocol.createCoordinatorTopicMethod, "", { topics: [] });
    await forEach("prepare");
    await condition.beforeChanges?.(stage);
    if (condition.isDiskFull) await fillDisks(stage);
    await forEach("change");
    if (condition.isDiskFull) {
      for (const { disk } of stage.servers) disk.setCapacity(null);
      await stage.sleep(5_000);
      await forEach("reverse");
    }
    await condition.beforeCopies?.(stage);
    await stage.sleep(2_000);
    await forEach("release");
  };
  await time.settle(run(), 900_000);
  return trials.size > 0 ? failures : [...failures, "no copy has been judged"];
}
