/**
 * PURE. This module reports Kafka's features (KIP-584) in ApiVersions. User interfaces derive the
 * Kafka release from `metadata.version`.
 */

import { FIRST_LEVEL } from "../../../base/stored_levels.ts";
import type { KafkaResponse } from "../messages/mod.ts";

/**
 * The level of each feature. None can be changed. `transaction.version` is absent because clients
 * would then use KIP-890's protocol, which trilog does not offer.
 */
const FEATURES = Object.entries({
  "group.version": 1,
  // This is Kafka's 4.4-IV2.
  "metadata.version": 33,
  "share.version": 1,
});

/**
 * Returns the features of a cluster at a feature level, which also serves as their epoch. At the
 * first level, the cluster does not offer the requests that these features stand for.
 */
export function featuresAt(level: number): Partial<KafkaResponse<"ApiVersions">> {
  if (level <= FIRST_LEVEL) return {};
  return {
    supportedFeatures: FEATURES.map(([name, value]) => ({
      name,
      minVersion: value,
      maxVersion: value,
    })),
    finalizedFeaturesEpoch: level,
    finalizedFeatures: FEATURES.map(([name, value]) => ({
      name,
      minVersionLevel: value,
      maxVersionLevel: value,
    })),
  };
}
