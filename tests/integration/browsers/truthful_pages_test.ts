/**
 * These scenes compare what the dashboard says and does with the state of a real cluster. They share
 * three servers and one tab, and the last one kills two of the servers.
 */

import { assertEquals } from "@std/assert";
import { Client } from "../../../lib/client/mod.ts";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { launch, openPage } from "../browser.ts";
import * as actions from "./action_scenes.ts";
import * as data from "./data_scenes.ts";
import { showDayOfHistory, showLostMajority } from "./outage_scenes.ts";
import type { Scene } from "./scene.ts";

const path = findChromium();

/** Later scenes use the topics and queues of earlier ones. */
const SCENES = [
  data.findKeyInAllPartitions,
  data.followLargeMessages,
  data.forgetLagOfDeletedTopic,
  data.followRepairedJob,
  data.reportFailedReads,
  data.listEachOperationOnce,
  data.showUsersTerms,
  actions.refuseOutdatedActions,
  actions.sendEachActionOnce,
  actions.dropOutdatedPreview,
  actions.cancelWhatWasCounted,
  showDayOfHistory,
];

skippedIf(path === null).test(
  "the pages show what is true or say what they do not know, and act on what the user saw",
  async (harness) => {
    const servers = new Servers(harness);
    const { addresses, cluster } = servers;
    const start = (number: number) =>
      servers.start(number, "--join", addresses.join(), "--dashboard-operations");
    const processes = [1, 2, 3].map(start);
    await servers.waitForSize(3, 3);
    const client = Client.unconnected({ bootstrap: addresses });
    harness.defer(() => client.close());
    await using browser = await launch(path!);
    const context = await browser.newContext({ timezoneId: "Asia/Kolkata" });
    const url = `http://${addresses[0]}/#`;
    const { page, errors } = await openPage(context, `${url}/`);
    const api = new RetryingClient([addresses[0]]);
    const scene: Scene = { page, url, api, client, run: cluster.runOk.bind(cluster) };
    for (const play of SCENES) await play(scene);

    await showLostMajority(scene, { addresses, processes, restart: start });
    // The browser logs each request that fails.
    assertEquals(errors.filter((error) => !/Failed to load resource|net::ERR/.test(error)), []);
  },
);
