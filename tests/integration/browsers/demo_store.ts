/** This module fills a server's key-value store with locks, folders and hostile keys. */

import type { Harness } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { Servers } from "../../../tools/harness/servers.ts";

/** Markup that would create an element and run a script if the page interpreted it. */
export const MARKUP = "<img src=x onerror=\"document.title='run'\">";

/** Starts a server, and returns the URL of its Store page and a function that fills the store. */
export async function serverWithStore(harness: Harness) {
  const servers = new Servers(harness);
  await servers.started(1);
  const api = new RetryingClient([servers.addresses[0]]);
  const put = (key: string, body: object) =>
    api.sendWithRetries(`PUT /kv/${encodeURIComponent(key)}`, { ...body });
  const fill = async () => {
    await put("locks/nightly-report", { value: "host-a, process 4711", ttl_seconds: 600 });
    await put(`locks/${MARKUP}`, { value: "h".repeat(5_000), ttl_seconds: 600 });
    await put("app/mode", { value: "on" });
    await put("app/limits", { json: { uploads: 20, regions: ["eu", "us"] }, ttl_seconds: 7_200 });
    await put(MARKUP, { value: MARKUP });
    await put("k".repeat(4_096), { value: "v".repeat(1024 * 1024) });
    await put("line\nbreak \u202egnp.exe 100% 😀", { value_base64: "/wAB" });
  };
  return { url: `http://${servers.addresses[0]}/#/store`, fill };
}
