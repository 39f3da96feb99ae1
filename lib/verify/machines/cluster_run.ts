/** This module runs a user's machine on three nodes of the simulator that tests the bank. */

import { MachineAdapter, type Response } from "../../apps/library/adapter.ts";
import { decodeCommand, encodeCommand, type StoredCommand } from "../../apps/library/commands.ts";
import type { Machine } from "../../apps/library/machine.ts";
import { reasonOf } from "../../apps/library/user_machine.ts";
import { commandToText } from "../../apps/library/values.ts";
import { EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import type { Prng } from "../../base/prng.ts";
import { scheduleOf } from "../sim/faults.ts";
import { GroupSimulation } from "../sim/groups/group_simulation.ts";
import { SessionSystem } from "../sim/groups/session_system.ts";
import type { Reference } from "../sim/groups/workload.ts";
import { perfectLink } from "../sim/network/network.ts";
import { regularOptionsOf } from "../sim/options.ts";
import { Scheduler } from "../sim/scheduler.ts";
import { SimulationError } from "./failure.ts";
import type { SimulationReport } from "./options.ts";
import type { System } from "../sim/groups/system.ts";
import { unorderedText } from "./observation.ts";

/** Small segments make snapshots frequent. The rest keeps a run short and busy. */
const SETTINGS = {
  nodes: 3,
  groups: 1,
  victims: 1,
  clients: 3,
  link: perfectLink,
  heartbeatMs: 50,
  electionTimeoutMs: 250,
  segmentBytes: 2_048,
  sliceBytes: 64 * 1024,
  journalBytes: 0,
  faultsMs: 5_000,
  faultEveryMs: 400,
  kinds: ["crash", "power", "pause", "partition", "wipe", "transfer"],
} as const;

const STATE_QUERY = Uint8Array.of(1);

/** Only a query reaches the user's machine through the sessions that wrap it. */
class ComparedAdapter extends MachineAdapter {
  override query(query?: Uint8Array): string | null {
    return query === STATE_QUERY
      ? unorderedText(this.machine.snapshot({ version: this.version }))
      : null;
  }

  /**
   * A new cluster has the highest feature level, whatever the simulated group has. A node would skip a
   * snapshot that fails with `machine_failed`, so that error is replaced with one that ends the run.
   */
  override freeze(): Iterable<Uint8Array> {
    const parts = failingTheRun(() => super.freeze(HIGHEST_LEVEL)[Symbol.iterator]());
    const next = () => failingTheRun(() => parts.next());
    return { [Symbol.iterator]: () => ({ next }) };
  }
}

function failingTheRun<T>(call: () => T): T {
  try {
    return call();
  } catch (cause) {
    throw new Error(reasonOf(cause), { cause });
  }
}

const canonicalStateOf: NonNullable<System["canonicalStateOf"]> = (machine) =>
  utf8(`${machine.checksum!()} ${machine.query(STATE_QUERY)}`);

export async function runCluster(
  factory: () => Machine,
  command: (random: Prng) => unknown,
  seed: number,
  version: number,
): Promise<SimulationReport> {
  const adapters: MachineAdapter[] = [];
  const newMachine = () => adapters[adapters.push(new ComparedAdapter(factory)) - 1];
  const draw = (
    random: Prng,
    id: string,
  ): StoredCommand => [version, commandToText(command(random)), id];
  const options = regularOptionsOf(seed, SETTINGS);
  const system = new SessionSystem<StoredCommand, null, Response, MachineAdapter>(options, {
    newMachine,
    newReference: () => replayIn(newMachine(), seed),
    startBackgroundWork() {},
    app: {
      encodeCommand: (stored) => encodeCommand(...stored),
      decodeCommand,
      encodeQuery: () => EMPTY_BYTES,
      decodeResponse: (response) => response as unknown as Response,
    },
    requestIdOf: ([, , id]) => id,
    drawCommand: draw,
    probeCommand: draw,
    drawQuery: () => null,
    probeQuery: null,
  });
  const faults = scheduleOf(seed, options);
  try {
    await new GroupSimulation(
      seed,
      options,
      faults,
      new Scheduler(),
      Object.assign(system, { canonicalStateOf }),
    ).run();
  } catch (thrown) {
    throw thrown instanceof SimulationError
      ? thrown
      : new SimulationError("cluster_failed", seed, null, reasonOf(thrown), thrown);
  } finally {
    for (const adapter of adapters) adapter.dispose();
  }
  return { seed, commands: system.operations.acknowledged, faults: faults.length };
}

/** The clients' results must be those of a machine that applies the log without any fault. */
function replayIn(model: MachineAdapter, seed: number): Reference<StoredCommand, null, Response> {
  const responses = new Map<number, Response>();
  return {
    versions: [0],
    apply(logged) {
      model.onThrow = (thrown) => {
        const command = { sequence: model.sequence, text: logged.command[1]! };
        throw new SimulationError(
          "throws",
          seed,
          command,
          `In the cluster it has thrown: ${reasonOf(thrown)}`,
          thrown,
        );
      };
      responses.set(logged.index, model.apply(encodeCommand(...logged.command), logged));
    },
    checkResponse(index, [, text], response) {
      const expected = responses.get(index);
      return expected === response
        ? null
        : `${text} gave ${response}, but a replay gives ${expected}`;
    },
    // The simulated reads return nothing of the machine.
    isCorrectIn: () => true,
  };
}
