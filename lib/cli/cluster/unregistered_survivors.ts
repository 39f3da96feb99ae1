/**
 * This module keeps `trilog cluster recover` from discarding replicas that still exist. A recovery
 * considers only live brokers, but a broker also counts as dead while it runs without reaching the
 * managers. Its replicas may then hold acknowledged messages that all others lack.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import type { CallServer } from "../../monitor/explain/collect_evidence.ts";
import { OLD_MANAGER_REMEDY } from "../../monitor/explain/remedies/former_servers.ts";
import { identitiesIn } from "../../monitor/explain/findings/identities.ts";
import type { TopicPartition } from "../../client/consumer/consumer_options.ts";
import { type ClusterStatus, metricsMethod } from "../../protocol/mod.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";

const IDENTITY_QUERY_MS = 3_000;

/** Throws if a dead broker with a replica of one of the partitions answers under its old identity. */
export async function requireNoUnregisteredSurvivor(
  { brokers, partitions }: Pick<ClusterStatus, "brokers" | "partitions">,
  topicPartitions: readonly TopicPartition[],
  callServer: CallServer,
): Promise<void> {
  const labels = new Set(topicPartitions.map(partitionLabel));
  const holders = new Set(
    partitions.filter((status) => labels.has(partitionLabel(status)))
      .flatMap(({ replicas, voters }) => [...replicas, ...voters]),
  );
  const dead = brokers.filter(({ alive, replicaId }) => !alive && holders.has(replicaId));
  const identities = await Promise.all(
    dead.map(({ address }) =>
      callServer(address, metricsMethod, { asker: "explain" }, IDENTITY_QUERY_MS).then(
        ({ families }) => identitiesIn(families).broker,
        ignoreBecause("a lost broker does not answer", undefined),
      )
    ),
  );
  const names = dead.filter(({ replicaId }, at) => identities[at] === replicaId)
    .map(({ id }) => id).sort();
  if (names.length === 0) return;
  const [state, each] = names.length === 1
    ? ["counts as dead but still runs with its data", names[0]]
    : ["count as dead but still run with their data", "each"];
  throw new TrilogError(
    "invalid_argument",
    `Cannot recover partitions: ${listed(names)} ${state}, which the recovery would discard. ` +
      `If \`trilog recover\` was run on another server, stop ${each}, ${OLD_MANAGER_REMEDY}. ` +
      "Otherwise check its connection to the managers. Repeat this command when the status " +
      "shows it as alive, or stop it to give up its data",
  );
}
