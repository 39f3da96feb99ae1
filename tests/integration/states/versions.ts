/** This module captures a workflow whose jobs are held, stopped, postponed, restarted and cleaned up. */

import type { Harness } from "../../../tools/harness/harness.ts";
import { serverWithVersions } from "../../e2e/versioned_jobs.ts";
import type { Camera } from "./camera.ts";

export async function versions(harness: Harness, camera: Camera): Promise<void> {
  const { url } = await serverWithVersions(harness);
  const page = await camera.open(`${url}/`);
  await camera.shoot(page, "versions-1-overview", ":text('jobs held')");
  await page.goto(`${url}/jobs/orders/delayed`);
  await camera.shoot(page, "versions-2-counts", ".queue-versions .obstacle");
  await camera.shoot(page, "versions-3-held-jobs", ".job.obstructed", ".tabs");
  await page.goto(`${url}/jobs/orders/job/orders/0/1`);
  await camera.shoot(page, "versions-4-restarted", ".job-lifetime:has-text('Restarts')", ".job");
  await page.goto(`${url}/jobs/orders/job/orders/0/3`);
  await camera.shoot(page, "versions-5-cleaned-up", ".job-lifetime:has-text('Cleaned up')", ".job");
}
