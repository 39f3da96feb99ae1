/**
 * MACHINE. This module defines the commands that register brokers and declare them dead or alive. A
 * broker has a name, chosen by its operator, and an identity (its replica id), which belongs to its
 * data directory.
 *
 * A broker that has lost its disk registers its name with a new identity. This is allowed only
 * after the old identity has missed heartbeats for long enough within one leader's term. The
 * required time is two heartbeat intervals if the address is the same, and otherwise
 * `--takeover-after` (one minute). The wait prevents two processes with the same `--id` from
 * replacing each other repeatedly.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  CLOSED_CLUSTERS_LEVEL,
  COMBINED_SERVERS_LEVEL,
  PUBLIC_ADDRESSES_LEVEL,
} from "../../base/stored_levels.ts";
import { serverFields } from "../../protocol/method.ts";
import { nodeNumbers } from "../../protocol/mod.ts";
import { change, command, leaderChange } from "./command.ts";
import { recordFailure } from "./leader_rack.ts";
import { withoutReplica } from "./reports.ts";
import { type Broker, type MetadataState, sortedValues } from "./state.ts";
import { refusal } from "../../base/refusals/refusal.ts";

/** Returns the cluster id. Throws `unavailable` if the cluster is not initialised yet. */
export function requireClusterId(
  { clusterId }: Pick<MetadataState, "clusterId">,
  action: string,
): string {
  if (clusterId !== "") return clusterId;
  throw new TrilogError("unavailable", `Cannot ${action}: the cluster is still being initialised`);
}

/**
 * Sets the cluster id, which brokers then adopt. The first leader proposes this command, and the id
 * never changes.
 */
export const initialise = change({
  name: "cluster.initialise",
  fields: t.record({ clusterId: t.token, isClosed: t.since(CLOSED_CLUSTERS_LEVEL, t.flag, false) }),
  apply(state, { clusterId, isClosed }) {
    if (state.clusterId !== "" && state.clusterId !== clusterId) {
      throw refusal("other_cluster", { given: clusterId, stored: state.clusterId });
    }
    if (state.clusterId === "") {
      state.clusterId = clusterId;
      state.isClosed = isClosed;
      state.touch(true);
    }
  },
});

const registerFields = t.record({
  ...serverFields,
  rack: t.label,
  server: t.since(COMBINED_SERVERS_LEVEL, t.label, ""),
  publicAddress: t.since(PUBLIC_ADDRESSES_LEVEL, t.label, ""),
});
export type RegisterFields = t.Decoded<typeof registerFields>;

/**
 * Registers a broker that is new, has restarted, has a new address, or has a new identity because
 * its disk was lost. In the last case the new identity replaces the old one in the replica list of
 * every partition, and the old one is never admitted again.
 */
export const registerBroker = change({
  name: "brokers.register",
  fields: registerFields,
  apply: (state, fields, { timeMs }) => admitBroker(state, fields, timeMs),
});

/**
 * Registers a new identity after the leader has found that the identity `silent` has missed
 * heartbeats for long enough. The command has no effect if another identity holds the name by then.
 */
export const replaceBroker = leaderChange({
  name: "brokers.replace",
  fields: t.record({
    ...serverFields,
    rack: t.label,
    silent: t.token,
    server: t.since(COMBINED_SERVERS_LEVEL, t.label, ""),
    publicAddress: t.since(PUBLIC_ADDRESSES_LEVEL, t.label, ""),
  }),
  apply(state, { silent: unresponsiveReplicaId, ...fields }, { timeMs }) {
    if (state.brokers.get(fields.id)?.replicaId === unresponsiveReplicaId) {
      admitBroker(state, fields, timeMs);
    }
  },
});

function admitBroker(state: MetadataState, fields: RegisterFields, timeMs: number): void {
  refuseForeignIdentity(state, fields);
  const existing = state.brokers.get(fields.id);
  // A known broker registers again when it has restarted.
  if (existing !== undefined) recordFailure(state, existing.replicaId);
  const replaced = existing !== undefined && existing.replicaId !== fields.replicaId;
  const moved = existing?.address !== fields.address || existing.rack !== fields.rack ||
    existing.server !== fields.server || existing.publicAddress !== fields.publicAddress;
  if (existing?.alive === true && !replaced && !moved) return;
  state.touch(replaced || moved);
  state.setBroker({
    ...fields,
    registeredAtMs: existing?.registeredAtMs ?? timeMs,
    alive: true,
    aliveSinceMs: existing?.alive === true ? existing.aliveSinceMs : timeMs,
    superseded: replaced
      ? [...existing.superseded, existing.replicaId]
      : existing?.superseded ?? [],
  });
  if (replaced) replaceIdentity(state, existing, fields.replicaId);
}

function refuseForeignIdentity(state: MetadataState, { id, replicaId }: RegisterFields): void {
  if (state.removed.has(replicaId)) {
    throw refusal("identity_removed", { broker: id, identity: replicaId });
  }
  for (const broker of state.sortedBrokers()) {
    if (broker.superseded.includes(replicaId)) {
      const successor = broker.replicaId;
      throw refusal("identity_replaced", { broker: id, identity: replicaId, successor });
    }
    if (broker.replicaId === replicaId && broker.id !== id) {
      throw refusal("identity_of_other_broker", { broker: id, owner: broker.id });
    }
  }
}

function replaceIdentity(state: MetadataState, old: Broker, successor: string): void {
  const replace = (id: string) => id === old.replicaId ? successor : id;
  for (const before of state.sortedTopics().flatMap(({ partitions }) => partitions)) {
    if (!before.placed.includes(old.replicaId)) continue;
    const isAssigned = before.replicas.includes(old.replicaId);
    const partition = withoutReplica(before, old.replicaId);
    state.setPartition({
      ...partition,
      replicas: partition.replicas.map(replace),
      placedVersion: isAssigned ? state.placementVersion : partition.placedVersion,
      placed: isAssigned ? [...partition.placed, successor] : partition.placed,
      leader: partition.leader === old.replicaId ? null : partition.leader,
    });
  }
  state.removeTombstonesOf(old.replicaId);
}

/** Records which brokers the leader considers dead and which alive. */
export const declareLiveness = leaderChange({
  name: "brokers.declare",
  fields: t.record({
    /** The replica ids to declare. Unknown ones are ignored. */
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
    for (const replicaId of fields.dead) recordFailure(state, replicaId);
  },
});

/**
 * Assigns a number to each registered broker that has none, for protocols that identify servers by
 * number. A name keeps its number permanently, even if its broker is removed and later returns.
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
