/** This module implements `trilog job signal`. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { describeInvalidJson } from "../../base/encoding/json.ts";
import { visible } from "../../base/text/visible.ts";
import type { Client } from "../../client/client.ts";
import type { JobReference } from "../../client/jobs/job_types.ts";
import { readTimelinePages, sendSignal } from "../../client/workflows/job_signals.ts";
import { targetOf } from "../../client/jobs/job_status_reader.ts";
import { exceededLimitOf, MAX_RESULT_BYTES } from "../../protocol/mod.ts";
import { WAKE_SIGNAL } from "../../protocol/jobs/job_steps.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, printResult } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import { idFlag, type JobArgs, referenceOf } from "./job_arguments.ts";

export const signalFlags = {
  name: { type: "string", required: true, placeholder: "NAME", help: "name of the signal" },
  value: { type: "string", placeholder: "JSON", help: "value that the job receives with it" },
  signalId: {
    type: "string",
    placeholder: "ID",
    help: "ignore a repetition of the signal with this id",
  },
  ...idFlag,
  ...queueFlags,
} as const;

export function signalJob(
  { flags, args, ...output }: Invocation<FlagValues<typeof signalFlags>, JobArgs>,
): Promise<number> {
  const { group } = args;
  const { name, value = null, signalId = null } = flags;
  const reference = referenceOf("signal", args, flags.id);
  if (value !== null) requireJson(value);
  return withGroupClient(flags, args.group, async (client) => {
    const signal = { name, value, signalId, requestId: client.newRequestId() };
    const stored = await sendSignal(client, group, targetOf(reference), signal);
    const job = args.address ?? visible(flags.id!);
    const text = stored
      ? `sent signal ${visible(name)} to job ${job}`
      : `sent nothing: job ${job} has a signal ${visible(name)} that it has not consumed yet`;
    await printResult(output, { group, name, stored }, text);
    if (stored && name !== WAKE_SIGNAL) {
      const hint = await hintAboutName(client, group, reference, name)
        .catch(ignoreBecause("the signal is sent, and the sender may not read timelines", null));
      if (hint !== null) printError(output.terminal, hint);
    }
    return 0;
  });
}

/** A signal may arrive before its wait, so a misspelt name cannot be refused. */
async function hintAboutName(
  client: Client,
  group: string,
  reference: JobReference,
  name: string,
): Promise<string | null> {
  const { job } = await client.jobs(group).statusReader(reference).read();
  if (job === null) return null;
  const { steps, signals } = await readTimelinePages(client, group, job);
  const awaited = steps.findLast((step) => step.endedAtMs === null && step.signals)?.signals;
  if (!awaited || awaited.includes(name) || !signals.some((one) => one.name === name)) return null;
  return `warning: the job is waiting for ${awaited.map((one) => visible(one)).join(" or ")}. ` +
    `It keeps ${visible(name)} until a later wait accepts that name`;
}

/** The value is sent as it was typed, so that its numbers keep their digits. */
function requireJson(text: string): void {
  try {
    JSON.parse(text);
  } catch {
    const advice = `Put a text in double quotes, as in --value '"yes"'`;
    throw new TrilogError(
      "usage",
      `Cannot use --value: it is ${describeInvalidJson(text)}. ${advice}`,
    );
  }
  const reason = exceededLimitOf(text, MAX_RESULT_BYTES);
  if (reason) throw new TrilogError("value_too_large", `Cannot send the signal: ${reason}`);
}
