/**
 * This module implements the actions that edit the `Policy` attribute of a queue. The policy is
 * stored but never enforced, because the permissions of trilog's users decide what a caller may do.
 */

import type { Action, ActionContext, Input } from "../action.ts";
import { missingParameterError, SqsError } from "../errors.ts";
import { SHAPES } from "../shapes.ts";
import type { Queue } from "./catalog.ts";
import { jsonObjectOf, valueError } from "./parameters.ts";
import { changeQueue, timestampOf } from "./queue_access.ts";
import { normalAttributes } from "./queue_attributes.ts";
import { arnOf } from "./queue_names.ts";
import type { StoredChanges } from "./stored_values.ts";

const MAX_ACTIONS = 7;

type Statement = { readonly Sid?: unknown } | null;

export const addPermission: Action<"AddPermission"> = async (input, context) => {
  const { Label, AWSAccountIds, Actions } = input;
  await changeQueue(context, input.QueueUrl, (queue) => {
    checkPermission(input);
    const statements = statementsOf(queue);
    if (statements.some((statement) => statement?.Sid === Label)) {
      throw valueError("Label", Label, "Already exists");
    }
    const added = {
      Sid: Label,
      Effect: "Allow",
      Principal: { AWS: oneOrAll(AWSAccountIds.map((id) => `arn:aws:iam::${id}:root`)) },
      Action: oneOrAll(Actions.map((action) => `SQS:${action}`)),
      Resource: arnOf(context, queue.name),
    };
    return policyWith(context, queue, [...statements, added]);
  });
};

export const removePermission: Action<"RemovePermission"> = async (input, context) => {
  await changeQueue(context, input.QueueUrl, (queue) => {
    const statements = statementsOf(queue);
    const kept = statements.filter((statement) => statement?.Sid !== input.Label);
    if (kept.length < statements.length) return policyWith(context, queue, kept);
    throw valueError("Label", input.Label, "can't find label");
  });
};

function checkPermission({ Label, AWSAccountIds, Actions }: Input<"AddPermission">): void {
  if (!/^[\w-]{1,80}$/.test(Label)) {
    throw valueError("Label", Label, "Must be 1 to 80 letters, digits, hyphens or underscores");
  }
  if (AWSAccountIds.length === 0) throw missingParameterError("AWSAccountIds");
  if (Actions.length === 0) throw missingParameterError("Actions");
  if (Actions.length > MAX_ACTIONS) {
    const message = `${Actions.length} Actions were found, maximum allowed is ${MAX_ACTIONS}.`;
    throw new SqsError("OverLimit", message);
  }
  const unknown = Actions.find((action) => action !== "*" && !Object.hasOwn(SHAPES, action));
  if (unknown === undefined) return;
  const reason = "Please refer to the appropriate WSDL for a list of valid actions";
  throw valueError("ActionName", `SQS:${unknown}`, reason);
}

function oneOrAll(values: readonly string[]): string | readonly string[] {
  return values.length === 1 ? values[0] : values;
}

/** A policy may hold a single statement instead of a list. */
function statementsOf({ stored }: Queue): Statement[] {
  return [jsonObjectOf(stored.Policy ?? "{}")?.Statement ?? []].flat() as Statement[];
}

function policyWith(context: ActionContext, queue: Queue, Statement: Statement[]): StoredChanges {
  const policy = jsonObjectOf(queue.stored.Policy ?? "null") ??
    { Version: "2008-10-17", Id: `${arnOf(context, queue.name)}/SQSDefaultPolicy` };
  const Policy = Statement.length === 0 ? "" : JSON.stringify({ ...policy, Statement });
  const LastModifiedTimestamp = timestampOf(context);
  return { ...normalAttributes({ Policy }, queue.isFifo), LastModifiedTimestamp };
}
