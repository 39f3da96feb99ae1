/** This module lists the workloads of the mix, and the actions that belong to no workload. */

import { DAMAGE_FAULTS } from "./faults/damage.ts";
import { HOLDS } from "./faults/holds.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { LOST_MAJORITIES } from "./faults/lost_majorities.ts";
import { MACHINE_FAULTS } from "./faults/machines.ts";
import { OUTAGES } from "./faults/outages.ts";
import { PROGRAM_FAULTS } from "./faults/programs.ts";
import { TIME_FAULTS } from "./faults/time.ts";
import { backup } from "./operator/backups.ts";
import { RESTORES } from "./operator/restores.ts";
import { MEMBER_COMMANDS } from "./operator/members.ts";
import { PLACEMENT_COMMANDS } from "./operator/placement.ts";
import { ACCOUNT_COMMANDS } from "./operator/accounts.ts";
import { SERVER_COMMANDS } from "./operator/servers.ts";
import { TOPIC_COMMANDS } from "./operator/topics.ts";
import type { AnyAction, AnyWorkload } from "./workload.ts";
import { agents } from "./workloads/agents/mod.ts";
import { approvals } from "./workloads/approvals/mod.ts";
import { carts } from "./workloads/carts/mod.ts";
import { earmarks } from "./workloads/earmarks/mod.ts";
import { events } from "./workloads/events/mod.ts";
import { growth } from "./workloads/growth.ts";
import { history } from "./workloads/history/mod.ts";
import { jobs } from "./workloads/jobs/mod.ts";
import { locks } from "./workloads/locks/mod.ts";
import { relay } from "./workloads/relay/mod.ts";
import { repairs } from "./workloads/repairs/mod.ts";
import { replicas } from "./workloads/replicas.ts";
import { reversals } from "./workloads/reversals/mod.ts";
import { room } from "./workloads/room.ts";
import { tenants } from "./workloads/tenants/mod.ts";
import { schedules } from "./workloads/schedules/mod.ts";
import { sqs } from "./workloads/sqs/mod.ts";
import { singletons } from "./workloads/singletons/mod.ts";
import { steps } from "./workloads/steps/mod.ts";
import { store } from "./workloads/store/mod.ts";
import { consumers } from "./workloads/streams/consumers/mod.ts";
import { deleteRecords } from "./workloads/streams/delete_records.ts";
import { disks } from "./workloads/streams/disks/mod.ts";
import { producers } from "./workloads/streams/producers/mod.ts";
import { transactions } from "./workloads/streams/transactions/mod.ts";
import { messages } from "./workloads/streams/messages.ts";
import { traffic } from "./workloads/traffic/mod.ts";
import { versions } from "./workloads/versions/mod.ts";
import { waits } from "./workloads/waits.ts";
import { workflows } from "./workloads/workflows/mod.ts";

/**
 * They plan in this order. A workload that can use the topics of others therefore comes after them,
 * and one that can lower a limit comes first.
 */
export const WORKLOADS: readonly AnyWorkload[] = [
  versions,
  agents,
  store,
  locks,
  sqs,
  tenants,
  messages,
  jobs,
  consumers,
  producers,
  transactions,
  disks,
  steps,
  schedules,
  relay,
  events,
  history,
  traffic,
  waits,
  repairs,
  workflows,
  reversals,
  carts,
  approvals,
  singletons,
  earmarks,
  growth,
  replicas,
  room,
];

export const SHARED_ACTIONS: Readonly<Record<string, AnyAction>> = {
  ...MACHINE_FAULTS,
  ...TIME_FAULTS,
  ...HOLDS,
  ...PROGRAM_FAULTS,
  ...LASTING_FAULTS,
  ...DAMAGE_FAULTS,
  ...LOST_MAJORITIES,
  ...OUTAGES,
  backup,
  ...RESTORES,
  ...MEMBER_COMMANDS,
  ...PLACEMENT_COMMANDS,
  ...TOPIC_COMMANDS,
  ...ACCOUNT_COMMANDS,
  ...SERVER_COMMANDS,
  delete_records: deleteRecords,
};

export interface CatalogEntry {
  readonly kind: string;
  readonly action: AnyAction;
  /** The workload that declares the action, or null if it is shared. */
  readonly workload: AnyWorkload | null;
}

function entriesOf(
  actions: Readonly<Record<string, AnyAction>>,
  workload: AnyWorkload | null,
): CatalogEntry[] {
  return Object.entries(actions).map(([kind, action]) => ({ kind, action, workload }));
}

export const ALL_ACTIONS: readonly CatalogEntry[] = [
  ...entriesOf(SHARED_ACTIONS, null),
  ...WORKLOADS.flatMap((workload) => entriesOf(workload.actions, workload)),
];

/** The actions by kind. A test checks that no two have the same one. */
export const ACTIONS: ReadonlyMap<string, CatalogEntry> = new Map(
  ALL_ACTIONS.map((entry) => [entry.kind, entry]),
);

export function workloadNamed(name: string): AnyWorkload | undefined {
  return WORKLOADS.find((workload) => workload.name === name);
}
