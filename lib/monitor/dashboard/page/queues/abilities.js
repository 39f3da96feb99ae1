// A queue's features and the user's permissions decide which buttons its views offer.

import { useResponse } from "../shared/requests.js";

const POLL_INTERVAL_MS = 5_000;

export const abilitiesPath = (group) => `/dashboard/queue?${new URLSearchParams({ group })}`;

/**
 * Returns the features of a queue, and what the user may do in it. If that cannot be read, the
 * buttons for jobs are offered anyway, because the server checks each action.
 */
export function useAbilities({ group, topics }) {
  const { answer, failure } = useResponse(abilitiesPath(group), POLL_INTERVAL_MS);
  const isAssumed = failure !== null;
  const { hasSteps = false, hasLogs = false, mayConsume = isAssumed, mayProduce } = answer ?? {};
  const sendableTopics = topics.filter((topic) => mayProduce?.includes(topic) ?? isAssumed);
  const { ownTopics = null, limits = null, hiddenHistory = null } = answer ?? {};
  const missingGrant = answer === null ? null : mayConsume ? hiddenHistory : topics.join(", ");
  // This sentence replaces every claim that a finished job's details were not kept.
  const denial = missingGrant &&
    `Reading the details of finished jobs needs the consume permission for ${missingGrant}.`;
  return { hasSteps, hasLogs, mayConsume, sendableTopics, ownTopics, limits, denial };
}
