/**
 * A simple HTTP worker sends and receives a large value whole. The gateway then uploads and reads its
 * pieces on behalf of the caller.
 */

import { createHash } from "node:crypto";
import { utf8Length } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import { validJson } from "../../../client/jobs/job_json.ts";
import {
  lostValueError,
  needsUpload,
  ValueTransfers,
} from "../../../client/workflows/value_transfers.ts";
import {
  type Delivery,
  MAX_LARGE_VALUE_BYTES,
  MAX_STEP_VALUE_BYTES,
  type NamedLargeValue,
  readValuesMethod,
  type StepRequest,
  type StepResponse,
  storeStepsMethod,
} from "../../../protocol/mod.ts";
import type { ApiClient } from "../exchange.ts";
import { visible } from "../../../base/text/visible.ts";

/** A response has the values that fit into this size, and at least one. */
const RESPONSE_BYTES = 1024 * 1024;
const RESTART_TIMEOUT_MS = 5_000;

export function fencedError(): TrilogError {
  const reason = "its delivery has ended. Stop working on it, because another worker may have it";
  return new TrilogError("fenced", `Cannot continue the job: ${reason}`);
}

/**
 * Sends a write to its coordinator. The response has a `largeValue` instead of a `value` only if that
 * is the value of this request.
 */
export async function storeWithValue(
  client: ApiClient,
  group: string,
  given: StepRequest,
  deadlineMs: number,
): Promise<StepResponse> {
  const send = async (step: StepRequest) =>
    (await callCoordinatorOf(client, group, storeStepsMethod, { group, steps: [step] }, deadlineMs))
      .steps[0];
  const mayBeLarge = given.knowsLargeValues && given.kind === "step";
  // A value beyond the limit only has to be recognised as such.
  const maxLength = (mayBeLarge ? MAX_LARGE_VALUE_BYTES : MAX_STEP_VALUE_BYTES) + 1;
  const request = { ...given, value: given.value?.slice(0, maxLength).toWellFormed() ?? null };
  let response = mayBeLarge && needsUpload(request) ? null : await send(request);
  if (response === null || (response.error?.code === "upload_needed" && !request.upload)) {
    requireJson(request);
    // With this id, a repeated request continues its upload, or recognises its stored value.
    const id = createHash("sha256").update(request.value!).digest("hex").slice(0, 32);
    response = await new ValueTransfers(client, group).storeUploaded(
      { job: request },
      request,
      id,
      send,
    );
    if (response.largeValue?.id === id) return response;
  }
  return await withStoredValue(client, group, request, response);
}

async function withStoredValue(
  client: ApiClient,
  group: string,
  request: StepRequest,
  response: StepResponse,
): Promise<StepResponse> {
  if (!response.largeValue || response.largeValue.id === request.upload?.id) return response;
  const stored = { name: request.name, ...response.largeValue };
  const [value] = await readLargeValues(client, group, request, [stored]);
  return { ...response, value, largeValue: null };
}

/** No coordinator sees an uploaded value whole. One that is too large is left to make its job dead. */
function requireJson({ name, value }: StepRequest): void {
  if (utf8Length(value!) > MAX_LARGE_VALUE_BYTES || validJson(value, Infinity) !== null) return;
  const reason = "its value is not JSON, or is nested too deeply";
  throw new TrilogError("invalid_argument", `Cannot store step ${visible(name)}: ${reason}`);
}

/** Returns the JSON text of the first of some values. Throws `fenced` or `value_lost`. */
export async function readLargeValues(
  client: ApiClient,
  group: string,
  job: Delivery,
  values: readonly NamedLargeValue[],
): Promise<string[]> {
  if (values.length === 0) {
    const request = { group, job, address: null, values, from: 0, maxBytes: 0 };
    await callCoordinatorOf(client, group, readValuesMethod, request, RESTART_TIMEOUT_MS);
  }
  let totalBytes = 0;
  const fitting = values.filter(({ bytes }, at) =>
    (totalBytes += bytes) <= RESPONSE_BYTES || at === 0
  );
  if (fitting[0]?.bytes > MAX_LARGE_VALUE_BYTES) {
    const reason = `no value has more than ${MAX_LARGE_VALUE_BYTES} bytes`;
    throw new TrilogError("invalid_argument", `Cannot read the values of the job: ${reason}`);
  }
  const { texts, stop } = await new ValueTransfers(client, group).read({ job }, fitting);
  if (stop !== null) throw stop.status === "lost" ? lostValueError(stop.name) : fencedError();
  return fitting.map(({ name }) => {
    const text = validJson(texts.get(name)!, Infinity);
    if (text !== null) return text;
    const reason = "its worker has stored a text that is not JSON, or is nested too deeply";
    throw new TrilogError(
      "value_lost",
      `Cannot read the value of step ${visible(name)}: ${reason}`,
    );
  });
}
