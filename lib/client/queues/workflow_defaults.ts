/** This module gives a queue or a subscription the defaults of a workflow. */

import { TrilogError } from "../../base/errors.ts";
import type { WorkSettings } from "../../protocol/mod.ts";
import { WORKFLOW_TIMEOUT_MS } from "../jobs/omitted_settings.ts";
import { integerOption, requireKnownOptions } from "../options.ts";
import type { QueueSettings } from "./queue_types.ts";

const INPUT_GRACE_MS = 3_600_000;

type Options = QueueSettings & {
  readonly invalidInputGraceMs?: number | undefined;
  readonly version?: number | undefined;
};

/** Returns the options with which `workflow` declares a queue or a subscription. */
export function asWorkflow<Given extends Options>(options: Given): Given {
  if (typeof options !== "object" || options === null) requireKnownOptions(options, ["retries"]);
  if (options.workflow === false) throw refusal("workflow");
  return { ...options, workflow: true };
}

/** Adds the defaults of a workflow that do not depend on its stored settings. */
export function withWorkflowDefaults<Given extends Options>(options: Given): Given {
  if (options.version !== undefined) requireValidVersion(options.version, options);
  if (options.workflow !== true) return options;
  if (options.steps === false) throw refusal("steps");
  const { steps = true, resetOmitted = true, invalidInputGraceMs = INPUT_GRACE_MS } = options;
  return { ...options, steps, resetOmitted, invalidInputGraceMs };
}

/** Returns the defaults of a workflow that replace its `current` settings, or the lack of them. */
export function storedWorkflowDefaults(
  { workflow, timeoutMs, history, resetOmitted }: QueueSettings,
  current: WorkSettings | null,
): Pick<QueueSettings, "timeoutMs" | "history"> {
  if (workflow !== true) return {};
  const keepsTimeout = !resetOmitted &&
    ![undefined, 0, WORKFLOW_TIMEOUT_MS].includes(current?.timeoutMs);
  return {
    ...timeoutMs === undefined && !keepsTimeout && { timeoutMs: WORKFLOW_TIMEOUT_MS },
    ...history === undefined && !current?.history && { history: true },
  };
}

function requireValidVersion(version: number, { workflow }: Options): void {
  integerOption("version", version, 1);
  if (workflow === true) return;
  const reason = "only a workflow has one. Use client.workflow or event.workflow";
  throw new TrilogError("invalid_argument", `Cannot use option version: ${reason}`);
}

function refusal(option: string): TrilogError {
  const reason = "a workflow cannot switch it off. Omit the option, or declare a plain queue or " +
    "subscription instead";
  return new TrilogError("invalid_argument", `Cannot use option ${option}: ${reason}`);
}
