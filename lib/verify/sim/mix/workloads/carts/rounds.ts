/**
 * This module judges each round of the coordinator of `carts`, because no client sees the moment at
 * which a signal is stored or a job is delivered. It does not use the functions that it judges.
 */

import type { RoundObserver } from "../../../../../coordinator/jobs/coordinator.ts";
import type { Round } from "../../../../../coordinator/jobs/dispatch/round.ts";
import type { GroupMachine } from "../../../../../coordinator/machine.ts";
import { DELIVERY_KINDS } from "../../keys/group_view.ts";
import type { MixWorld } from "../../world.ts";
import { CARTS, type Settings } from "./ledger.ts";

/** It must be called before the servers start, and after other workloads have set their observer. */
export function watchRounds(world: MixWorld, { mode }: Settings): void {
  const { deployment } = world;
  const observeOthers = deployment.observeRounds;
  deployment.observeRounds = (server, coordinator, options): RoundObserver => {
    const others = observeOthers(server, coordinator, options);
    const { machine } = options;
    return (round) => {
      const checkOthers = others?.(round);
      const cancelling = mode === "ordered_with_keys" ? null : cancellingIdsOf(machine);
      const delivered = cancelling?.size ? deliveredIn(machine, round) : [];
      return () => {
        checkOthers?.();
        judgeSignals(world, machine);
        for (const { number, offset } of delivered) {
          const id = machine.results.of(CARTS)?.idOf(number, offset)?.id;
          world.judge.require(
            id === undefined || !cancelling!.has(id),
            "No job is delivered while another with its id is being cancelled",
            () => `${id} at offset ${offset}`,
          );
        }
      };
    };
  };
}

function recordsOf(machine: GroupMachine) {
  return machine.sharePartitionsOf(CARTS)
    .flatMap(({ number }) => [...machine.records.of(number)?.records.values() ?? []]);
}

function cancellingIdsOf(machine: GroupMachine): Set<string> {
  return new Set(
    recordsOf(machine).filter(({ lifetime }) => lifetime?.isCancelling).flatMap((record) =>
      machine.results.of(CARTS)?.idOf(record.sharePartition, record.offset)?.id ?? []
    ),
  );
}

function deliveredIn(machine: GroupMachine, { changes }: Round) {
  return machine.sharePartitionsOf(CARTS).flatMap(({ number }) =>
    (changes.sharePartitions.get(number) ?? []).filter(({ kind }) => DELIVERY_KINDS.includes(kind))
      .flatMap(({ from, to }) =>
        Array.from({ length: to - from }, (_, at) => ({ number, offset: from + at }))
      )
  );
}

/** Every wait of a cart has `refuseLate`, accepts every signal, and is the last once it times out. */
function judgeSignals({ judge }: MixWorld, machine: GroupMachine): void {
  for (const { offset, steps, signals } of recordsOf(machine)) {
    const hasTimedOut = steps.some(({ kind, endedAtMs, signal }) =>
      kind === "signal" && endedAtMs !== null && signal === null
    );
    judge.require(
      !hasTimedOut || signals.length === 0,
      "No signal is stored while a wait refuses its name",
      () => `the job at offset ${offset} has ${signals.length}`,
    );
  }
}
