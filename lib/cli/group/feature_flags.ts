/**
 * This module turns the flags of `trilog group set` into the settings `perKey`, `debounce` and
 * `history`. Each is replaced as a whole, so the parts without a flag are read from the group first.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { THIS_GROUP } from "../../protocol/nouns.ts";
import { defaultLongestWait } from "../../client/jobs/feature_options.ts";
import type { JobGroup } from "../../client/jobs/job_group.ts";
import type { JobFeatureOptions, JobGroupSettings } from "../../client/jobs/job_types.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { concurrencyOf, conflict, rateOf } from "./setting_values.ts";

export const featureFlags = {
  fair: { type: "boolean", help: "let the keys of jobs take turns" },
  keyConcurrency: {
    type: "string",
    placeholder: "N",
    help: 'run at most N jobs of each key at a time, or "unlimited"',
  },
  keyRate: {
    type: "string",
    placeholder: "N/TIME",
    help: 'start at most N jobs of each key within this time, or "unlimited"',
  },
  noFair: { type: "boolean", help: "remove the fairness and the limits for each key" },
  debounce: {
    type: "duration",
    help: "run only the last job of a key, once no newer one has arrived for this long",
  },
  longestWait: {
    type: "duration",
    help: "the longest delay of a debounced job; by default, ten times --debounce",
  },
  noDebounce: { type: "boolean", help: "stop debouncing, and end the order that it has implied" },
  history: {
    type: "name",
    help: "topic that keeps finished jobs; it and TOPIC.logs are created if missing",
    completion: "topic",
  },
  keepHistory: { type: "duration", help: "the retention time of the history's topics" },
  historySize: { type: "size", min: 1, help: "the retention size of the history's topics" },
  historyInputs: {
    type: "choice",
    choices: ["keep", "omit"],
    help: "what a history does with inputs",
  },
  clearHistory: { type: "boolean", help: "stop adding to the history; its topics remain" },
} as const;

type Flags = FlagValues<typeof featureFlags> & { readonly resetOmitted?: boolean };
type Current = Pick<JobGroupSettings, keyof JobFeatureOptions>;

/** For each flag that removes a setting, the flags that change it. */
const CHANGING_FLAGS = {
  noFair: ["fair", "keyConcurrency", "keyRate"],
  noDebounce: ["debounce", "longestWait"],
  clearHistory: ["history", "keepHistory", "historySize", "historyInputs"],
} as const;
type RemovingFlag = keyof typeof CHANGING_FLAGS;
const REMOVING_FLAGS = Object.keys(CHANGING_FLAGS) as RemovingFlag[];

/** Throws a usage error for the mistakes that are known without the group. */
export function requireNoFeatureConflict(flags: Flags): void {
  const spelled = (name: string) => `--${name.replace(/[A-Z]/g, "-$&").toLowerCase()}`;
  for (const removing of REMOVING_FLAGS) {
    const changing = changingFlag(flags, removing);
    if (changing && flags[removing]) throw conflict(spelled(changing), spelled(removing));
  }
  perKeyOf(flags, {});
}

export async function featureOptionsOf(flags: Flags, group: JobGroup): Promise<JobFeatureOptions> {
  const needsGroup = REMOVING_FLAGS.some((removing) => changingFlag(flags, removing));
  const current = needsGroup ? await currentSettings(group) : {};
  const kept = flags.resetOmitted ? {} : current;
  return {
    perKey: perKeyOf(flags, kept),
    debounce: debounceOf(flags, kept),
    history: historyOf(flags, current),
  };
}

function changingFlag(flags: Flags, removing: RemovingFlag): string | undefined {
  return CHANGING_FLAGS[removing].find((name) =>
    flags[name] !== undefined && flags[name] !== false
  );
}

async function currentSettings(group: JobGroup): Promise<Current> {
  try {
    return (await group.describe()).settings;
  } catch (thrown) {
    // The change that follows is refused too, and its error names the permission that it needs.
    if (["no_such_group", "not_authorized"].includes(toTrilogError(thrown).code)) return {};
    throw thrown;
  }
}

function perKeyOf(flags: Flags, { perKey }: Current): JobFeatureOptions["perKey"] {
  const { fair, keyConcurrency, keyRate } = flags;
  if (!changingFlag(flags, "noFair")) return flags.noFair ? null : undefined;
  const concurrency = keyConcurrency === undefined
    ? perKey?.concurrency
    : concurrencyOf("--key-concurrency", keyConcurrency);
  if (concurrency === 0) throw unusable("--key-concurrency 0", "it must be at least 1");
  const rate = keyRate === undefined ? perKey?.rate : rateOf("--key-rate", keyRate);
  // Removing a limit that a group does not have must not make it fair.
  return fair || perKey || concurrency || rate ? { fair: true, concurrency, rate } : undefined;
}

function debounceOf(flags: Flags, { debounce }: Current): JobFeatureOptions["debounce"] {
  if (!changingFlag(flags, "noDebounce")) return flags.noDebounce ? null : undefined;
  const quietMs = flags.debounce ?? debounce?.quietMs;
  if (quietMs === undefined) {
    throw unusable("--longest-wait", sentence`the ${THIS_GROUP} is not debounced. Add --debounce`);
  }
  // A default that stayed behind would refuse a longer quiet time, or leave a burst no room.
  const isDefault = !debounce || debounce.longestMs === defaultLongestWait(debounce.quietMs);
  return { quietMs, longestMs: flags.longestWait ?? (isDefault ? undefined : debounce.longestMs) };
}

function historyOf(flags: Flags, { history }: Current): JobFeatureOptions["history"] {
  if (!changingFlag(flags, "clearHistory")) return flags.clearHistory ? null : undefined;
  const topic = flags.history ?? history?.topic;
  if (topic === undefined) {
    throw unusable("the flags of a history", sentence`the ${THIS_GROUP} has none. Add --history`);
  }
  if (flags.keepHistory === 0) throw unusable("--keep-history 0", "it must be longer than 0");
  const { historyInputs } = flags;
  return {
    topic,
    logTopic: topic === history?.topic ? history.logTopic : undefined,
    inputs: historyInputs === undefined ? history?.inputs : historyInputs === "keep",
    keepMs: flags.keepHistory,
    keepBytes: flags.historySize,
  };
}

function unusable(what: string, reason: Text): TrilogError {
  return new TrilogError("usage", sentence`Cannot use ${what}: ${reason}`);
}
