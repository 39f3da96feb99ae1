/**
 * This module handles DescribeClientQuotas and AlterClientQuotas (KIP-546). trilog has no quotas,
 * so it lists none and refuses to set one.
 */

import type { Handlers } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";

const ENTITY_TYPES: readonly string[] = ["user", "client-id", "ip"];
const MatchType = { exact: 0, default: 1, specified: 2 } as const;

export const quotaHandlers: Handlers = {
  DescribeClientQuotas({ components }) {
    const errorCode = filterErrorCode(components);
    if (errorCode === kafkaError.none) return { errorCode, entries: [] };
    return { errorCode, errorMessage: "Cannot list quotas: the filter is invalid", entries: null };
  },
  AlterClientQuotas: ({ entries }) => ({
    entries: entries.map(({ entity, ops }) => {
      const types = entity.map(({ entityType }) => entityType);
      const isValid = types.length > 0 && types.every((type) => ENTITY_TYPES.includes(type)) &&
        mayCombine(types);
      // Removing a quota succeeds, because no quota exists.
      if (isValid && ops.every(({ remove }) => remove)) {
        return { errorCode: kafkaError.none, entity };
      }
      const errorMessage = "Cannot set a quota: trilog does not support client quotas";
      return { errorCode: kafkaError.invalidRequest, errorMessage, entity };
    }),
  }),
};

/** Returns whether entity types may occur together. An address is never combined with another. */
function mayCombine(types: readonly string[]): boolean {
  return new Set(types).size === types.length && (types.length < 2 || !types.includes("ip"));
}

function filterErrorCode(components: KafkaRequest<"DescribeClientQuotas">["components"]): number {
  const types = new Set<string>();
  for (const { entityType, matchType, match } of components) {
    if (entityType === "" || types.has(entityType)) return kafkaError.invalidRequest;
    if (!ENTITY_TYPES.includes(entityType)) return kafkaError.unsupportedVersion;
    const isValid = Object.values<number>(MatchType).includes(matchType) &&
      (matchType === MatchType.exact) === (match !== null);
    if (!isValid) return kafkaError.invalidRequest;
    types.add(entityType);
  }
  return mayCombine([...types]) ? kafkaError.none : kafkaError.invalidRequest;
}
