/** This module implements `trilog job signal`. */

import { TrilogError } from "../../base/errors.ts";
import { describeInvalidJson } from "../../base/encoding/json.ts";
import { visible } from "../../base/text/visible.ts";
import { sendSignal } from "../../client/workflows/job_signals.ts";
import { targetOf } from "../../client/jobs/job_status_reader.ts";
import { exceededLimitOf, MAX_RESULT_BYTES } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printResult } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import { idFlag, type JobArgs, referenceOf } from "./job_arguments.ts";

export const signalFlags = {
  name: { type: "string", required: true, placeholder: "NAME", help: "name of the signal" },
  value: { type: "string", placeholder: "JSON", help: "value that the job receives with it" },
  signalId: {
    type: "string",
    placeholder: "ID",
    help: "queue the signal behind those of its name, and ignore a repetition of this id",
  },
  ...idFlag,
  ...queueFlags,
} as const;

export function signalJob(
  { flags, args, ...output }: Invocation<FlagValues<typeof signalFlags>, JobArgs>,
): Promise<number> {
  const { group } = args;
  const { name, value = null, signalId = null } = flags;
  const reference = referenceOf("send a signal", args, flags.id);
  if (value !== null) requireJson(value);
  return withGroupClient(flags, args.group, async (client) => {
    const signal = { name, value, signalId, requestId: client.newRequestId() };
    const stored = await sendSignal(client, group, targetOf(reference), signal);
    const job = args.address ?? visible(flags.id!);
    const text = stored
      ? `sent signal ${visible(name)} to job ${job}`
      : `sent nothing: job ${job} has a signal ${visible(name)} that it has not consumed yet`;
    await printResult(output, { group, name, stored }, text);
    return 0;
  });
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
