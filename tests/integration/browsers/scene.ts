/** The scenes of `truthful_pages_test.ts` share one cluster, one tab and these helpers. */

import { assertEquals } from "@std/assert";
import { eventually } from "../../../tools/harness/harness.ts";
import type { Client } from "../../../lib/client/mod.ts";
import type { RetryingClient } from "../../e2e/http_client.ts";
import type { Page } from "../../support/packages.ts";

export interface Scene {
  readonly page: Page;
  /** The URL of the dashboard, up to and including `#`. */
  readonly url: string;
  readonly api: RetryingClient;
  readonly client: Client;
  /** Runs a command against the cluster, and returns its output. */
  readonly run: (words: string[], input?: string) => Promise<string>;
}

export const CONFIRM = "dialog .buttons button:last-child";

export async function waitForTexts(page: Page, selector: string, expected: readonly string[]) {
  await eventually(selector, async () => {
    assertEquals(await page.locator(selector).allTextContents(), expected);
    return true;
  });
}

/** Creates a queue, and returns the calls of its producer and of a worker. */
export async function createQueue(api: RetryingClient, name: string, settings: object = {}) {
  await api.sendWithRetries("POST /topics", { name, until_done: true });
  const all = { topics: [name], lease_seconds: 600, history: {}, ...settings };
  await api.sendWithRetries(`PUT /groups/${name}`, all);
  const report = (verb: string, fields: object) =>
    api.sendWithRetries(`POST /topics/${name}/groups/${name}/${verb}`, fields);
  const take = async (count = 1) => {
    const jobs: string[] = [];
    await eventually(`${count} jobs of ${name}`, async () => {
      const taken = await report("take", { max: count - jobs.length, wait_seconds: 5 });
      return jobs.push(...taken.jobs.map(({ job }) => job)) === count;
    });
    return jobs;
  };
  /** Adds jobs, and takes them. */
  const start = async (count = 1, text = "{}") => {
    const messages = Array(count).fill({ text });
    await api.sendWithRetries(`POST /topics/${name}/messages`, { messages });
    return await take(count);
  };
  const stateOf = async (offset: number) =>
    (await api.sendWithRetries(`GET /groups/${name}/job`, { address: `${name}/0/${offset}` }))
      .job.state;
  const describe = () => api.sendWithRetries(`GET /groups/${name}`);
  return { report, take, start, stateOf, describe };
}
