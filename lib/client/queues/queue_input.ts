/** This module converts the input of a job or the data of an event to its message. */

import type { Deadline } from "../connection/deadline.ts";
import { jsonOf, parsedJson, validated } from "../jobs/job_json.ts";
import type { ValueOptions } from "../values/value_options.ts";
import type { StandardSchema } from "./standard_schema.ts";

/** Returns the JSON text of a valid input. An input of `undefined` is an empty message. */
export async function encodeInput<Input, Data>(
  data: unknown,
  options: ValueOptions & { readonly input?: StandardSchema<Input, Data> | undefined },
  action: string,
): Promise<string> {
  const text = jsonOf(data, "the job", undefined, options);
  if (options.input !== undefined) {
    await validated(options.input, parsedJson(text, options), action);
  }
  return text ?? "";
}

/** Like {@link encodeInput}, but gives up on an asynchronous validator at the caller's deadline. */
export function encodeInputWithin(
  deadline: Deadline | undefined,
  ...[data, options, action]: Parameters<typeof encodeInput>
): Promise<string> {
  const encode = () => encodeInput(data, options, action);
  if (deadline === undefined || options.input === undefined) return encode();
  return deadline.race(encode, () => "the validator of the input has not finished");
}
