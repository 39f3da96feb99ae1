/** This module implements `trilog group set`, `pause` and `resume`, which configure work groups. */

import type { JobGroupOptions } from "../../client/jobs/job_types.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { type QueueFlags, queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, printResult } from "../../terminal/terminal.ts";
import { backoffOf } from "../shared/backoff_flag.ts";
import { withGroupClient } from "../job/group_client.ts";
import { featureFlags, featureOptionsOf, requireNoFeatureConflict } from "./feature_flags.ts";
import { concurrencyOf, conflict, rateOf } from "./setting_values.ts";
import { settingsLines } from "./work_view.ts";
import { lookUpQueueKind } from "../../client/queues/queue_lookup.ts";
import { groupLabel, queueKindOf } from "../../protocol/jobs/queue_terms.ts";

export const setFlags = {
  topic: { type: "names", help: "topics to add to the group", completion: "topic" },
  from: {
    type: "choice",
    choices: ["earliest", "latest"],
    help: "where the group starts in a new topic (default for a new group: earliest)",
  },
  timeout: { type: "duration", help: "fail an attempt that runs longer than this; 0 for no limit" },
  rate: {
    type: "string",
    placeholder: "N/TIME",
    help: 'start at most N jobs within this time, such as 100/1s, or "unlimited"',
  },
  concurrency: {
    type: "string",
    placeholder: "N",
    help: 'run at most N jobs at a time, or "unlimited"; 0 pauses the group',
  },
  retries: { type: "integer", min: 0, help: "number of retries after the first attempt" },
  backoff: {
    type: "string",
    placeholder: "TIME..TIME",
    help: "delay before the first retry, and the maximum delay",
  },
  lease: {
    type: "duration",
    help: "how long a worker may miss heartbeats before its jobs go to others",
  },
  deadLetters: {
    type: "name",
    help: "existing topic to which dead jobs are copied",
    completion: "topic",
  },
  clearDeadLetters: { type: "boolean", help: "stop copying dead jobs to a topic" },
  keepDead: {
    type: "duration",
    help: "how long a job stays listed after it was copied to the dead-letter topic",
  },
  keepResults: { type: "duration", help: "how long the results of jobs are stored; 0 stores none" },
  ordered: { type: "boolean", help: "run jobs with the same key one at a time, in order" },
  unordered: { type: "boolean", help: "run jobs regardless of their keys" },
  steps: {
    type: "boolean",
    help: "let the jobs of a group that is no queue store steps, wait and send messages",
  },
  workflow: { type: "boolean", help: "the same as --steps" },
  outcomes: {
    type: "name",
    help: "existing topic that gets a message when a job ends",
    completion: "topic",
  },
  clearOutcomes: { type: "boolean", help: "stop sending the outcomes of jobs to a topic" },
  ...featureFlags,
  resetOmitted: {
    type: "boolean",
    help: "return the settings that are not given to what the queue's code declares",
  },
  ...queueFlags,
} as const;

type SetFlags = FlagValues<typeof setFlags>;

export function setGroup(
  { flags, args: { group }, ...output }: Invocation<SetFlags, RequiredArgs<"group">>,
): Promise<number> {
  const options = optionsOf(flags);
  requireNoFeatureConflict(flags);
  return withGroupClient(flags, group, async (client) => {
    const { created, omitted } = await client.jobs(group).override(
      { ...options, ...await featureOptionsOf(flags, client.jobs(group)) },
      { onWarning: (warning) => printError(output.terminal, `warning: ${warning}`) },
    );
    const { topics, settings, overrides = [], isPaused } = await client.jobs(group).describe();
    const source = topics.length === 0 ? "has no topics yet" : `consumes ${topics.join(", ")}`;
    const title = `${created ? "created" : "changed"} ${groupLabel(group, topics, "work group")}` +
      (queueKindOf(group, topics) === "queue" ? "" : `, which ${source}`);
    const reset = flags.resetOmitted
      ? omitted.map(({ setting, value }) => `${setting} ${value}`)
      : [];
    const object = {
      group,
      created,
      topics,
      settings,
      overrides,
      isPaused,
      ...flags.resetOmitted && { reset },
    };
    await printResult(output, object, [
      title,
      ...reset.map((text) => `reset: ${text}`),
      ...settingsLines(group, topics, settings, overrides),
    ]);
    if (flags.keepDead !== undefined && settings.deadLetters === null) {
      await output.terminal.flush();
      printError(
        output.terminal,
        "warning: --keep-dead has no effect until you set --dead-letters. Without that topic, " +
          "dead jobs stay until you retry or cancel them",
      );
    }
    return 0;
  });
}

/** Returns the implementation of `trilog group pause` or `trilog group resume`. */
export function changePause(action: "pause" | "resume") {
  return ({ flags, args: { group }, ...output }: Invocation<QueueFlags, RequiredArgs<"group">>) =>
    withGroupClient(flags, group, async (client) => {
      await client.jobs(group)[action]();
      const object = { group, isPaused: action === "pause" };
      const kind = await lookUpQueueKind(client, group) ?? "work group";
      await printResult(output, object, `${action}d ${kind} ${group}`);
      return 0;
    });
}

function optionsOf(flags: SetFlags): JobGroupOptions {
  const { rate, concurrency, backoff, ordered, unordered, deadLetters, clearDeadLetters } = flags;
  if (ordered && unordered) throw conflict("--ordered", "--unordered");
  if (deadLetters !== undefined && clearDeadLetters) {
    throw conflict("--dead-letters", "--clear-dead-letters");
  }
  const { outcomes, clearOutcomes } = flags;
  if (outcomes !== undefined && clearOutcomes) throw conflict("--outcomes", "--clear-outcomes");
  const [backoffMs, longestBackoffMs] = backoff === undefined ? [] : backoffOf(backoff);
  return {
    topics: flags.topic,
    from: flags.from,
    resetOmitted: flags.resetOmitted,
    retries: flags.retries,
    backoffMs,
    longestBackoffMs,
    leaseMs: flags.lease,
    deadLetters: clearDeadLetters ? null : deadLetters,
    ordered: ordered || unordered ? ordered : undefined,
    timeoutMs: flags.timeout,
    rate: rate === undefined ? undefined : rateOf("--rate", rate),
    concurrency: concurrency === undefined
      ? undefined
      : concurrencyOf("--concurrency", concurrency),
    keepDeadMs: flags.keepDead,
    keepResultsMs: flags.keepResults,
    steps: flags.steps || flags.workflow || undefined,
    outcomes: clearOutcomes ? null : outcomes,
  };
}
