/**
 * PURE. This module reports Kafka's features (KIP-584) in ApiVersions. User interfaces derive the
 * Kafka release from `metadata.version`.
 */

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

/** Clients ignore features with a lower epoch than they have seen, and 0.10.0 reports 9. */
const FEATURES_EPOCH = 9;

export const FEATURE_FIELDS: Partial<KafkaResponse<"ApiVersions">> = {
  supportedFeatures: FEATURES.map(([name, value]) => ({
    name,
    minVersion: value,
    maxVersion: value,
  })),
  finalizedFeaturesEpoch: FEATURES_EPOCH,
  finalizedFeatures: FEATURES.map(([name, value]) => ({
    name,
    minVersionLevel: value,
    maxVersionLevel: value,
  })),
};
