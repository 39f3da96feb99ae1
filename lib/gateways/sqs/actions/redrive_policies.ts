/** This module reads the attributes `RedrivePolicy` and `RedriveAllowPolicy`. */

import { nameInArn } from "../../../protocol/sqs/sqs_redrive.ts";
import type { SqsError } from "../errors.ts";
import { jsonObjectOf, quoted, valueError } from "./parameters.ts";

const MAX_RECEIVE_COUNT = 1_000;
const MAX_SOURCE_QUEUES = 10;
const MAX_ARN_CHARACTERS = 512;

export function redrivePolicyError(policy: string, reason: string): SqsError {
  return valueError("RedrivePolicy", policy, reason);
}

function isQueueArn(arn: unknown): boolean {
  return nameInArn(arn) !== null && (arn as string).length <= MAX_ARN_CHARACTERS;
}

/** Validates a policy, and returns it as Amazon does, with the count as a number. */
export function normalRedrivePolicy(policy: string): string {
  const refusal = (reason: string) => redrivePolicyError(policy, reason);
  const fields = jsonObjectOf(policy);
  if (fields === null) throw refusal("Redrive policy is not a valid JSON map");
  for (const name of ["deadLetterTargetArn", "maxReceiveCount"]) {
    if (fields[name] !== undefined) continue;
    throw refusal(`Redrive policy does not contain mandatory attribute: ${name}`);
  }
  const { deadLetterTargetArn, maxReceiveCount: given } = fields;
  if (!isQueueArn(deadLetterTargetArn)) throw refusal("Invalid value for deadLetterTargetArn");
  const count = typeof given === "string" || typeof given === "number" ? String(given) : "";
  if (!/^\d+$/.test(count) || +count < 1 || +count > MAX_RECEIVE_COUNT) {
    const range = `valid values are from 1 to ${MAX_RECEIVE_COUNT} both inclusive`;
    throw refusal(`Invalid value for maxReceiveCount: ${quoted(count)}, ${range}`);
  }
  return JSON.stringify({ deadLetterTargetArn, maxReceiveCount: +count });
}

export function normalAllowPolicy(policy: string): string {
  const refusal = (reason: string) => valueError("RedriveAllowPolicy", policy, reason);
  const { redrivePermission, sourceQueueArns = [] } = jsonObjectOf(policy) ?? {};
  if (!["allowAll", "denyAll", "byQueue"].includes(redrivePermission as string)) {
    throw refusal("redrivePermission must be allowAll, denyAll or byQueue");
  }
  if (!Array.isArray(sourceQueueArns) || !sourceQueueArns.every(isQueueArn)) {
    throw refusal("sourceQueueArns must be a list of queue ARNs");
  }
  const { length } = sourceQueueArns;
  if (redrivePermission !== "byQueue") {
    if (length === 0) return JSON.stringify({ redrivePermission });
    throw refusal("sourceQueueArns can be specified only if redrivePermission is byQueue");
  }
  if (length === 0 || length > MAX_SOURCE_QUEUES) {
    throw refusal(`sourceQueueArns must have 1 to ${MAX_SOURCE_QUEUES} queues`);
  }
  return JSON.stringify({ redrivePermission, sourceQueueArns });
}

/** Returns whether a stored `RedriveAllowPolicy` admits the dead letters of a queue. */
export function admitsSource(policy: string | undefined, source: string): boolean {
  const { redrivePermission, sourceQueueArns } = jsonObjectOf(policy ?? "{}") ?? {};
  if (redrivePermission !== "byQueue") return redrivePermission !== "denyAll";
  return Array.isArray(sourceQueueArns) && sourceQueueArns.some((arn) => nameInArn(arn) === source);
}
