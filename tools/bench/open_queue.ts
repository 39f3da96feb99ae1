/** This module has the forms in which a benchmark opens a queue whose jobs have steps. */

import type { Client, Queue } from "../../lib/client/mod.ts";

export type OpenQueue = <Input, Result>(client: Client, name: string) => Queue<Input, Result>;

/**
 * Each release gets the newest form that it has: a workflow with a version, one without, or a queue with
 * steps. None has a history, so that they compare.
 */
export const openWorkflow: OpenQueue = (client, name) => {
  if (client.workflow === undefined) return client.queue(name, { steps: true });
  const hasVersions = "versions" in client.jobs(name);
  return client.workflow(name, { history: false, ...hasVersions && { version: 1 } });
};

/** This is the form that the production page sets up, which has a history. */
export const openDefaultWorkflow: OpenQueue = (client, name) =>
  client.workflow(name, { version: 1 });

/** Every release with steps has this form. */
export const openQueueWithSteps: OpenQueue = (client, name) => client.queue(name, { steps: true });
