/**
 * MACHINE. Commands about brokers: which belong to the cluster, under which identity, and which are
 * dead.
 *
 * A broker without its disk registers its name with a new identity. The old one must have been
 * silent for two heartbeat intervals at the same address, else for `--takeover-after` (one minute),
 * within one leader's term: two processes with one `--id` do not replace each other in turns.
 */

import * as t from "../../base/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { serverFields } from "../protocol/method.ts";
import { nodeNumbers } from "../protocol/mod.ts";
import { change, command, decidedChange } from "./command.ts";
import { withoutReplica } from "./reports.ts";
import { type Broker, type MetadataState, sortedValues } from "./state.ts";

/** The cluster's name; throws `unavailable` before it has one. */
export function foundedCluster(
  { clusterId }: Pick<MetadataState, "clusterId">,
  act: string,
): string {
  if (clusterId !== "") return clusterId;
  throw new TrilogError("unavailable", `Cannot ${act}: the cluster is being founded`);
}

/** Proposed by the first leader: fixes the id that brokers adopt. The first one stays. */
export const initialise = change({
  name: "cluster.initialise",
  fields: t.record({ clusterId: t.token }),
  apply(state, { clusterId }) {
    if (state.clusterId !== "" && state.clusterId !== clusterId) {
      throw new TrilogError(
        "wrong_cluster",
        `Cannot initialise cluster ${clusterId}: it is cluster ${state.clusterId} already`,
      );
    }
    if (state.clusterId === "") {
      state.clusterId = clusterId;
      state.touch(true);
    }
  },
});

const registerFields = t.record({
  ...serverFields,
  rack: t.label,
  server: t.since(2, t.label, ""),
  publicAddress: t.since(THIRD_LEVEL, t.label, ""),
});
export type RegisterFields = t.Decoded<typeof registerFields>;

/**
 * A broker starts: new, restarted, moved to another address, or under a new identity since its
 * disk was lost. In the last case the new identity takes the old one's place in every placement,
 * and the old one is never admitted again.
 */
export const registerBroker = change({
  name: "brokers.register",
  fields: registerFields,
  apply: (state, fields, { timeMs }) => admitBroker(state, fields, timeMs),
});

/**
 * The same for a new identity, after the leader has found the present one silent for long enough. It
 * is void where another identity has the name by then.
 */
export const replaceBroker = decidedChange({
  name: "brokers.replace",
  fields: t.record({
    ...serverFields,
    rack: t.label,
    silent: t.token,
    server: t.since(2, t.label, ""),
    publicAddress: t.since(THIRD_LEVEL, t.label, ""),
  }),
  apply(state, { silent, ...fields }, { timeMs }) {
    if (state.brokers.get(fields.id)?.replicaId === silent) admitBroker(state, fields, timeMs);
  },
});

function admitBroker(state: MetadataState, fields: RegisterFields, timeMs: number): void {
  refuseForeignIdentity(state, fields);
  const known = state.brokers.get(fields.id);
  const replaced = known !== undefined && known.replicaId !== fields.replicaId;
  const moved = known?.address !== fields.address || known.rack !== fields.rack ||
    known.server !== fields.server || known.publicAddress !== fields.publicAddress;
  if (known?.alive === true && !replaced && !moved) return;
  state.touch(replaced || moved);
  state.setBroker({
    ...fields,
    registeredAtMs: known?.registeredAtMs ?? timeMs,
    alive: true,
    aliveSinceMs: known?.alive === true ? known.aliveSinceMs : timeMs,
    superseded: replaced ? [...known.superseded, known.replicaId] : known?.superseded ?? [],
  });
  if (replaced) replaceIdentity(state, known, fields.replicaId);
}

function refuseForeignIdentity(state: MetadataState, { id, replicaId }: RegisterFields): void {
  const refusal = (code: ErrorCode, reason: string) =>
    new TrilogError(code, `Cannot register broker ${id}: ${reason}`);
  if (state.removed.has(replicaId)) {
    const advice = "With an empty data directory it returns as a new one";
    throw refusal("superseded", `identity ${replicaId} was removed from the cluster. ${advice}`);
  }
  for (const broker of state.sortedBrokers()) {
    if (broker.superseded.includes(replicaId)) {
      throw refusal("superseded", `identity ${replicaId} was replaced by ${broker.replicaId}`);
    }
    if (broker.replicaId === replicaId && broker.id !== id) {
      throw refusal("invalid_argument", `its data directory belongs to broker ${broker.id}`);
    }
  }
}

function replaceIdentity(state: MetadataState, old: Broker, successor: string): void {
  const replace = (id: string) => id === old.replicaId ? successor : id;
  for (const before of state.sortedTopics().flatMap(({ partitions }) => partitions)) {
    if (!before.placed.includes(old.replicaId)) continue;
    const wanted = before.replicas.includes(old.replicaId);
    const partition = withoutReplica(before, old.replicaId);
    state.setPartition({
      ...partition,
      replicas: partition.replicas.map(replace),
      placedVersion: wanted ? state.placementVersion : partition.placedVersion,
      placed: wanted ? [...partition.placed, successor] : partition.placed,
      leader: partition.leader === old.replicaId ? null : partition.leader,
    });
  }
  state.removeTombstonesOf(old.replicaId);
}

/** The leader's judgement on which brokers can be reached. */
export const declare = decidedChange({
  name: "brokers.declare",
  fields: t.record({
    /** Replica ids; those of unknown brokers are passed over. */
    dead: t.list(t.token),
    alive: t.list(t.token),
  }),
  apply(state, fields, { timeMs }) {
    const before = state.version;
    const set = (replicaIds: readonly string[], alive: boolean) => {
      for (const replicaId of replicaIds) {
        const broker = state.brokerOf(replicaId);
        if (broker === undefined || broker.alive === alive) continue;
        if (state.version === before) state.touch(false);
        state.setBroker({ ...broker, alive, aliveSinceMs: timeMs });
      }
    };
    set(fields.dead, false);
    set(fields.alive, true);
  },
});

/**
 * Gives a number to each registered broker that has none, for protocols that identify servers by one.
 * A name keeps its number for good, also if its broker was removed and returns.
 */
export const numberNodes = command({
  name: "nodes.number",
  fields: t.record({}),
  answer: nodeNumbers,
  apply(state) {
    for (const { id } of state.sortedBrokers()) {
      if (state.nodeNumbers.has(id)) continue;
      state.nodeNumbers.set(id, { id, number: state.nextNumber("node") });
    }
    return { nodes: sortedValues(state.nodeNumbers) };
  },
});
