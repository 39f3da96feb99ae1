/** A benchmark opens its queues in forms that the library of the previous release accepts too. */

import type { Client, Queue } from "../../lib/client/mod.ts";

export type OpenQueue = <Input, Result>(client: Client, name: string) => Queue<Input, Result>;

/** This is `client.queue(name)`, for which 0.10.0 needs the other name and a version. */
export const openDefaultWorkflow: OpenQueue = (client, name) =>
  client.workflow(name, { version: 1 });

export const openWithoutHistory: OpenQueue = (client, name) =>
  client.workflow(name, { version: 1, history: false });

/** This queue stores as little as possible. In 0.10.0, it has no steps either. */
export const openLeanQueue: OpenQueue = (client, name) =>
  client.queue(name, { history: false, keepResultsMs: 0 });
