/** This module validates the attributes of queues, and supplies their defaults. */

import { limits } from "../../../base/limits.ts";
import { SqsError } from "../errors.ts";
import { isValidText, jsonObjectOf, quoted } from "./parameters.ts";
import { normalAllowPolicy, normalRedrivePolicy } from "./redrive_policies.ts";
import type { StoredChanges, StoredValues } from "./stored_values.ts";

export const MAX_DELAY_SECONDS = 900;
export const MAX_VISIBILITY_SECONDS = 43_200;
export const MAX_WAIT_SECONDS = 20;
export const DEFAULT_RETENTION_SECONDS = 345_600;
export const MAX_POLICY_CHARACTERS = 20_480;
const MAX_KEY_ID_CHARACTERS = 2_048;
const DEFAULT_KEY_REUSE = "300";

interface Rule {
  /** Returns the value in the form in which it is stored, or null if it is invalid. */
  readonly normal: (value: string) => string | null;
  readonly initial?: string;
  /** Whether an empty value removes the attribute. */
  readonly isRemovable?: boolean;
  readonly isFifoOnly?: boolean;
}

const integer = (min: number, max: number) => (value: string) =>
  /^\d{1,10}$/.test(value) && +value >= min && +value <= max ? String(+value) : null;
const oneOf = (...words: string[]) => (value: string) => words.includes(value) ? value : null;
const flag = (value: string) => oneOf("true", "false")(value.toLowerCase());
const text = (max: number) => (value: string) =>
  value.length <= max && isValidText(value) ? value : null;
const policy = (value: string) => jsonObjectOf(value) && text(MAX_POLICY_CHARACTERS)(value);

const RULES = new Map(Object.entries<Rule>({
  DelaySeconds: { normal: integer(0, MAX_DELAY_SECONDS), initial: "0" },
  MaximumMessageSize: {
    normal: integer(1_024, limits.messageBytes),
    initial: String(limits.messageBytes),
  },
  MessageRetentionPeriod: { normal: integer(60, 1_209_600) },
  ReceiveMessageWaitTimeSeconds: { normal: integer(0, MAX_WAIT_SECONDS), initial: "0" },
  VisibilityTimeout: { normal: integer(0, MAX_VISIBILITY_SECONDS), initial: "30" },
  Policy: { normal: policy, isRemovable: true },
  RedrivePolicy: { normal: normalRedrivePolicy, isRemovable: true },
  RedriveAllowPolicy: { normal: normalAllowPolicy, isRemovable: true },
  KmsMasterKeyId: { normal: text(MAX_KEY_ID_CHARACTERS), isRemovable: true },
  KmsDataKeyReusePeriodSeconds: { normal: integer(60, 86_400), initial: DEFAULT_KEY_REUSE },
  SqsManagedSseEnabled: { normal: flag, initial: "true" },
  FifoQueue: { normal: flag, initial: "true", isFifoOnly: true },
  ContentBasedDeduplication: { normal: flag, initial: "false", isFifoOnly: true },
  DeduplicationScope: {
    normal: oneOf("queue", "messageGroup"),
    initial: "queue",
    isFifoOnly: true,
  },
  FifoThroughputLimit: {
    normal: oneOf("perQueue", "perMessageGroupId"),
    initial: "perQueue",
    isFifoOnly: true,
  },
}));

export function isSettable(name: string): boolean {
  return RULES.has(name);
}

export function unknownAttributeError(name: string): SqsError {
  return new SqsError("InvalidAttributeName", `Unknown Attribute ${quoted(name)}.`);
}

export function invalidValueError(name: string, reason?: string): SqsError {
  const suffix = reason === undefined ? "" : ` Reason: ${reason}.`;
  return new SqsError("InvalidAttributeValue", `Invalid value for the parameter ${name}.${suffix}`);
}

/** Returns the settable attributes of a queue, with defaults for those that are not stored. */
export function withDefaults(stored: StoredValues, isFifo: boolean): StoredValues {
  const rules = [...RULES].filter(([, { isFifoOnly }]) => isFifo || !isFifoOnly);
  return Object.fromEntries(rules.map(([name, { initial }]) => [name, stored[name] ?? initial]));
}

/** Returns the attributes as Amazon reports them. */
export function reportedAttributes(attributes: StoredValues): StoredValues {
  const isReuseHidden = attributes.KmsMasterKeyId === undefined &&
    attributes.KmsDataKeyReusePeriodSeconds === DEFAULT_KEY_REUSE;
  return isReuseHidden ? { ...attributes, KmsDataKeyReusePeriodSeconds: undefined } : attributes;
}

/** Validates each attribute of a request, and returns the values to store. */
export function normalAttributes(
  given: Readonly<Record<string, string>>,
  isFifo: boolean,
): StoredChanges {
  const changes: Record<string, string | null> = {};
  for (const [name, value] of Object.entries(given)) {
    const rule = RULES.get(name);
    if (rule === undefined) throw unknownAttributeError(name);
    if (rule.isFifoOnly && !isFifo) throw fifoOnlyError(name);
    const isRemoved = rule.isRemovable && value === "";
    changes[name] = isRemoved ? null : rule.normal(value);
    if (!isRemoved && changes[name] === null) throw invalidValueError(name);
  }
  if (changes.FifoQueue === "false") {
    throw invalidValueError("FifoQueue", "Modifying queue type is not supported");
  }
  return changes;
}

function fifoOnlyError(name: string): SqsError {
  if (name === "FifoQueue" || name === "ContentBasedDeduplication") {
    return unknownAttributeError(name);
  }
  const message = `You can specify the ${name} only when FifoQueue is set to true.`;
  return new SqsError("InvalidAttributeName", message);
}

/**
 * Checks the attributes that depend on each other, and returns `changes` with any changes that they
 * imply. Enabling one kind of encryption disables the other kind.
 */
export function consistentChanges(changes: StoredChanges, current: StoredValues): StoredChanges {
  const { FifoThroughputLimit, DeduplicationScope } = { ...current, ...changes };
  if (FifoThroughputLimit === "perMessageGroupId" && DeduplicationScope !== "messageGroup") {
    const reason = "To set it to perMessageGroupId, DeduplicationScope must be messageGroup";
    throw invalidValueError("FifoThroughputLimit", reason);
  }
  const isManaged = changes.SqsManagedSseEnabled === "true";
  if (!changes.KmsMasterKeyId) return isManaged ? { ...changes, KmsMasterKeyId: null } : changes;
  if (!isManaged) return { ...changes, SqsManagedSseEnabled: "false" };
  throw new SqsError(
    "InvalidAttributeName",
    "You can use one type of server-side encryption (SSE) at one time. You can either enable " +
      "KMS SSE or SQS SSE.",
  );
}
