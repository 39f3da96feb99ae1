/** This module captures the Store page before the first use of the store, and with hostile keys. */

import type { Harness } from "../../../tools/harness/harness.ts";
import { serverWithStore } from "../browsers/demo_store.ts";
import type { Camera } from "./camera.ts";

export async function store(harness: Harness, camera: Camera): Promise<void> {
  const { url, fill } = await serverWithStore(harness);
  const page = await camera.open(url);
  await camera.shoot(page, "store-1-unused", "h2:has-text('not been used')");
  await fill();
  await camera.shoot(page, "store-2-keys", ".keys :text('binary data')");
  await page.click(".job:has-text('kkkk') button");
  await camera.shoot(page, "store-3-large-value", ".key-details", ".keys");
}
