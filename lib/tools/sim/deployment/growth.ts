/**
 * What a seed decides about a deployment of `trilog server` processes: most begin with one server, and
 * the others join it under load and faults.
 */

import { Prng } from "../../../base/prng.ts";
import {
  DEPLOYMENT_FAULT_KINDS,
  type DeploymentFaultKind,
  type DeploymentOptions,
  deploymentOptionsOf,
} from "./options.ts";

const GROWTH_SALT = 0x5e27e;

/** Faults of managers or brokers that are processes of their own. */
const OF_PARTS: readonly DeploymentFaultKind[] = ["retire", "new_manager"];

export const SERVER_FAULT_KINDS = DEPLOYMENT_FAULT_KINDS.filter((kind) => !OF_PARTS.includes(kind));

/** The options of a seed; `overrides` replace single ones. */
export function serverOptionsOf(
  seed: number,
  overrides: Partial<DeploymentOptions> = {},
): DeploymentOptions {
  const random = new Prng(seed ^ GROWTH_SALT);
  const options = deploymentOptionsOf(seed, overrides);
  const brokers = 3;
  const founders = random.chance(0.2) ? brokers : 1;
  const joinsAtMs = Array.from({ length: brokers - founders }, () => random.below(options.faultsMs))
    .sort((left, right) => left - right);
  const mayLose = founders === 1 && options.kinds.includes("wipe");
  const secondIsLostAtMs = mayLose ? random.between(joinsAtMs[0], joinsAtMs[1]) : null;
  return {
    ...options,
    managers: 0,
    brokers,
    spares: random.pick([0, 0, 1]),
    growth: { founders, joinsAtMs, secondIsLostAtMs },
    isUpgraded: false,
    hasOtherClients: true,
    kinds: options.kinds.filter((kind) => SERVER_FAULT_KINDS.includes(kind)),
  };
}
