/** This module declares the operator's changes to the servers of a cluster and to their addresses. */

import { ignoreBecause } from "../../../../base/async/ignored_failures.ts";
import { limits } from "../../../../base/limits.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import type { MemberChange } from "../../../../consensus/node/protocol.ts";
import {
  changeManagersMethod,
  MANAGER_LIST_PROPAGATION_MS,
} from "../../../../manager/change_managers.ts";
import { clusterStatusMethod, removeBrokerMethod } from "../../../../protocol/mod.ts";
import { type Machine, METADATA_GROUP } from "../../deployment/machine.ts";
import { ServerMachine } from "../../deployment/servers.ts";
import { drawDuration, drawTarget, targetText } from "../faults/machines.ts";
import { machineNamesOf, type Setting } from "../plan.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { command, RETRY_DELAY_MS } from "./commands.ts";
import { cancelDraining, setDraining } from "./placement.ts";

/** The removal of a drained broker is attempted this often. It succeeds once the broker is empty. */
const RETIRE_ATTEMPTS = 20;
const RETIRE_DELAY_MS = 500;
const MANAGER_CHANGE_MS = 2_000;

/** Returns the number of servers that a cluster lacks at its start. */
export function missingServers({ cluster: { brokers, growth } }: Setting): number {
  return brokers - (growth?.initialMembers ?? brokers);
}

/** A server with a lasting fault must stay, so that `explain` can name it. */
function mayLeave({ lastingFault }: MixWorld, { name, lifecycle }: Machine): boolean {
  return lifecycle === "member" && !lastingFault?.servers.includes(name);
}

const join = sharedAction({
  role: "operator",
  summary: "a new broker or server joins the cluster",
  atLeast: missingServers,
  appliesTo: (setting) => setting.cluster.spares + missingServers(setting) > 0,
  draw: () => ({}),
  describe: () => "a new server joins the cluster",
  run(_, world) {
    const spare = world.deployment.brokers.find(({ lifecycle }) => lifecycle === "spare");
    if (spare === undefined) return false;
    spare.lifecycle = "member";
    spare.start();
    world.during("join", spare.name, 0);
    return spare.name;
  },
});

/** The broker's process exits when the managers notify it of its removal. */
async function retireBroker(world: MixWorld, machine: Machine): Promise<string> {
  const { name: broker } = machine;
  machine.lifecycle = "leaving";
  await setDraining(world, broker, true);
  for (let attempt = 0; attempt < RETIRE_ATTEMPTS; attempt += 1) {
    await world.sleep(RETIRE_DELAY_MS);
    const { outcome, error } = await command(world, "retire", broker, removeBrokerMethod, {
      broker,
    });
    if (outcome === "done" || error!.code === "no_such_broker") return `${broker} is removed`;
  }
  await cancelDraining(world, broker);
  return `${broker} does not become empty`;
}

const retire = sharedAction({
  role: "operator",
  summary: "a broker is drained, and removed once it is empty",
  atMost: 2,
  appliesTo: ({ cluster: { growth, brokers, spares } }) =>
    growth === null && brokers + spares > limits.partitionReplicas,
  draw: (random) => ({ number: random.below(60) }),
  describe: () => "the operator drains a broker, and removes it",
  run({ number }, world) {
    const brokers = world.memberBrokers;
    const machine = brokers[number % brokers.length];
    if (brokers.length <= limits.partitionReplicas || !mayLeave(world, machine)) return false;
    return world.throughout("retire", machine.name, () => retireBroker(world, machine));
  },
});

/** Repeats a change of the managers until it has happened. `onAccepted` follows each response. */
async function changeManagers(
  { operator, judge }: MixWorld,
  change: MemberChange,
  onAccepted: () => void = () => {},
): Promise<void> {
  const { managers } = operator.client;
  const { action, name } = change;
  const request = { requestId: `${action}-${name}`, ...change, deadlineMs: MANAGER_CHANGE_MS };
  const timeoutMs = MANAGER_CHANGE_MS + 1_000;
  for (;; await operator.sleep(RETRY_DELAY_MS)) {
    const { outcome, value } = await operator.call(
      { kind: `${action}_manager`, subject: name },
      () => managers.request(changeManagersMethod, request, timeoutMs, timeoutMs),
    );
    if (value === (action === "remove" ? "removed" : "voter")) return;
    if (outcome === "done") onAccepted();
    const status = await managers
      .request(clusterStatusMethod, { consistency: "linearizable" }, MANAGER_CHANGE_MS)
      .catch(ignoreBecause("faults make requests fail", null));
    if (status === null) continue;
    managers.update(status.managers);
    const role = status.managers.find(({ id }) => id === name)?.role;
    const hasHappened = action === "remove"
      ? role === undefined
      : role === "leader" || role === "follower";
    judge.require(
      !hasHappened || outcome !== "refused",
      "A refused call has no effect",
      () => `the request to ${action} the manager ${name} was refused, but the change has happened`,
    );
    if (hasHappened) return;
  }
}

/** Does what `trilog cluster replace-manager` does. */
async function replaceManager(world: MixWorld, old: Machine): Promise<string> {
  const successor = world.deployment.addManager();
  const { name, address } = successor;
  await changeManagers(world, { action: "replace", name, address, replaces: old.name }, () => {
    successor.lifecycle = "member";
    world.clocks.synchronize();
    successor.start();
  });
  await world.sleep(MANAGER_LIST_PROPAGATION_MS);
  old.lifecycle = "leaving";
  await changeManagers(world, { action: "remove", name: old.name, address: null, replaces: null });
  old.lifecycle = "gone";
  if (old.running) old.stop("kill");
  return `${name} replaces ${old.name}`;
}

/**
 * The first machine is never replaced and keeps its address, because clients and brokers that were
 * cut off for a long time find the others through it.
 */
const newManager = sharedAction({
  role: "operator",
  summary: "a manager is replaced by one on a new machine",
  atMost: 1,
  weight: 2,
  appliesTo: ({ cluster }) => cluster.managers > 1,
  draw: (random, { cluster }) => ({ node: random.between(1, cluster.managers - 1) }),
  describe: (fields, setting) => `the operator replaces the manager ${targetText(fields, setting)}`,
  run({ node }, world) {
    const old = world.deployment.machineAt(node);
    return mayLeave(world, old) &&
      world.throughout("new_manager", old.name, () => replaceManager(world, old));
  },
});

/** A manager that has started with an empty disk knows only the addresses in its flags. */
function isJoining(machine: Machine): boolean {
  const nodes = machine.replica(METADATA_GROUP)?.raft.membership.nodes ?? {};
  return machine.running && !(machine.lastIdIn(METADATA_GROUP)! in nodes);
}

/** The operator also updates the `--join` lists for the next start, as the manual requires. */
function changeAddress({ deployment }: MixWorld, machine: Machine): void {
  const former = machine.address;
  machine.changeAddress();
  for (const server of deployment.machines.filter((one) => one instanceof ServerMachine)) {
    server.join = server.join?.map((one) => one === former ? machine.address : one) ?? null;
  }
}

const newAddress = sharedAction({
  role: "operator",
  summary: "a server is killed, and starts again at another address",
  atMost: 2,
  appliesTo: ({ cluster }) => machineNamesOf(cluster).length > 1,
  draw: (random, setting) => ({
    node: Math.max(1, drawTarget(random, setting).node),
    how: random.pick(["kill", "power"] as const),
    forMs: drawDuration(random),
  }),
  describe: (fields, setting) =>
    `${targetText(fields, setting)} is down for ${formatDuration(fields.forMs)}, ` +
    "and returns at another address",
  run({ node, how, forMs }, world) {
    const { deployment, injector } = world;
    const machine = injector.machineOf({ node });
    const [first] = deployment.machines;
    if (!machine.running || machine === first || isJoining(first)) return false;
    changeAddress(world, machine);
    world.crash(machine, how, forMs);
    return machine.name;
  },
});

export const MEMBER_COMMANDS = { join, retire, new_manager: newManager, new_address: newAddress };
