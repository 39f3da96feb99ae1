/**
 * This module checks that a hold protects each reference that a round proposes. Retention would
 * reveal a missing one only if it asked within those few milliseconds.
 */

import type { RoundObserver } from "../../../../../coordinator/jobs/coordinator.ts";
import type { MixWorld } from "../../world.ts";
import { AGENTS } from "./ledger.ts";

/** It must be called after other workloads have set their observer. */
export function watchHolds({ deployment, judge }: MixWorld): void {
  const observeOthers = deployment.observeRounds;
  deployment.observeRounds = (server, coordinator, options): RoundObserver => {
    const others = observeOthers(server, coordinator, options);
    const own = deployment.coordinatorsOf(AGENTS).find((one) => one.machine === options.machine);
    return (round) => {
      const steps = round.changes.steps.encode();
      const writes = own && steps ? [...steps.writes, ...steps.movedValues ?? []] : [];
      for (const { name, largeValue } of writes) {
        judge.require(
          largeValue === null || largeValue.bounds[0] >= own!.valueHolds.floor,
          "A hold protects a chunk until its reference is committed",
          () => `${name} begins at offset ${largeValue!.bounds[0]}`,
        );
      }
      return others?.(round) ?? (() => {});
    };
  };
}
