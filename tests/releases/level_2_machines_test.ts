/**
 * At level 2 this build's state machines must behave exactly as those of the release of that level,
 * because both run in one cluster during an upgrade. Simulated clusters run at level 2, and each
 * state machine has a twin from the release's sources that receives the same entries and snapshots.
 */

import { assert, assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { HIGHEST_LEVEL, SECOND_LEVEL } from "../../lib/base/levels.ts";
import { pack } from "../../lib/base/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { GroupMachine } from "../../lib/queue/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/queue/metadata/machine.ts";
import { PartitionMachine } from "../../lib/queue/partition/machine.ts";
import { deploymentScheduleOf } from "../../lib/verify/sim/deployment/faults.ts";
import {
  type DeploymentOptions,
  deploymentOptionsOf,
} from "../../lib/verify/sim/deployment/options.ts";
import {
  DeploymentSimulation,
  MICROTASK_TURNS,
} from "../../lib/verify/sim/deployment/simulation.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";
import { hasSources, LEVEL_2_RELEASE, sourcesOf } from "./builds.ts";

const MACHINES = [
  [GroupMachine, "queue/groups/machine.ts"],
  [MetadataMachine, "queue/metadata/machine.ts"],
  [PartitionMachine, "queue/partition/machine.ts"],
] as const;

/** The release calls `applyEmptied` by another name. */
type ReleasedMachine = StateMachine & { passOver(context: ApplyContext): void };

const SNAPSHOT_EVERY = 20;

/** Pairs every state machine with a twin from the release, until this object is disposed. */
class Twins {
  /** Differences are collected because a replica would catch an error of its state machine. */
  readonly differences: string[] = [];
  readonly compared = new Map<string, number>();
  private readonly originals: (() => void)[] = [];

  static async start(): Promise<Twins> {
    const twins = new Twins();
    const lib = toFileUrl(join(await sourcesOf(LEVEL_2_RELEASE), "lib")).href;
    for (const [{ name, prototype }, file] of MACHINES) {
      const { [name]: Released } = await import(`${lib}/${file}`);
      twins.attachTwin(name, prototype, () => new Released());
    }
    return twins;
  }

  private attachTwin(name: string, prototype: StateMachine, newTwin: () => StateMachine): void {
    const twins = new WeakMap<StateMachine, StateMachine>();
    const twinOf = (machine: StateMachine) => twins.getOrInsertComputed(machine, newTwin);
    const { apply, applyEmptied, restore } = prototype;
    const compare = this.compare.bind(this, name);
    this.originals.push(() => Object.assign(prototype, { apply, applyEmptied, restore }));
    prototype.apply = function (command, context) {
      const answer = apply.call(this, command, context);
      const twin = twinOf(this);
      compare(context, "answer", pack(answer), pack(twin.apply(command, context)));
      compare(context, "checksum", this.checksum!(context.level), twin.checksum!(context.level));
      if (context.index % SNAPSHOT_EVERY === 0) {
        compare(context, "snapshot", this.snapshot(context.level), twin.snapshot(context.level));
      }
      return answer;
    };
    prototype.restore = function (snapshot) {
      restore.call(this, snapshot);
      twinOf(this).restore(snapshot);
    };
    if (applyEmptied === undefined) return;
    prototype.applyEmptied = function (context) {
      applyEmptied.call(this, context);
      (twinOf(this) as ReleasedMachine).passOver(context);
    };
  }

  private compare(
    name: string,
    at: ApplyContext,
    what: string,
    current: unknown,
    old: unknown,
  ): void {
    this.compared.set(name, (this.compared.get(name) ?? 0) + 1);
    if (String(current) !== String(old)) this.differences.push(`${name}: ${what} at ${at.index}`);
  }

  [Symbol.dispose](): void {
    for (const putBack of this.originals) putBack();
  }
}

async function run(seed: number, overrides: Partial<DeploymentOptions>): Promise<void> {
  const drawn = deploymentOptionsOf(seed, { faultsMs: 10_000, hasOtherClients: true });
  const kinds = [...new Set([...drawn.kinds, "worker" as const])];
  const options = deploymentOptionsOf(seed, { ...drawn, kinds, ...overrides });
  const faults = deploymentScheduleOf(seed, options);
  await new DeploymentSimulation(seed, options, faults, new Scheduler(MICROTASK_TURNS)).run();
}

Deno.test(
  `at feature level 2 the state machines return and store the same as those of ${LEVEL_2_RELEASE}`,
  {
    ignore: !hasSources(LEVEL_2_RELEASE),
  },
  async () => {
    using twins = await Twins.start();
    for (const seed of [1, 2, 3, 4]) {
      await run(seed, { isUpgraded: false, newLevel: SECOND_LEVEL, copiers: 1 + seed % 2 });
      assertEquals(twins.differences.slice(0, 5), [], `seed ${seed}`);
    }
    for (const [{ name }] of MACHINES) assert(twins.compared.get(name)! > 1_000, name);
  },
);

Deno.test("simulated clusters upgrade from feature level 2 under faults, transactions and jobs", async () => {
  for (const seed of [5, 6, 7, 8]) {
    await run(seed, {
      isUpgraded: true,
      oldLevel: SECOND_LEVEL,
      newLevel: HIGHEST_LEVEL,
      copiers: 2,
    });
  }
});
