/** These tests read the failures, children, signals and replacements of jobs in a real browser. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { assertAccessible, launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const path = findChromium();
const ERROR = { name: "CarrierError", message: "<b>no</b> carrier", may_have_succeeded: true };
const CONFIRM = "dialog .buttons button:last-child";

/** The job `orders/0/0` has a stored failure and two dead children. It knows of the first one's death. */
async function serverWithWorkflow(harness: Harness) {
  const servers = new Servers(harness);
  await servers.started(1, "--dashboard-operations");
  const api = new RetryingClient([servers.addresses[0]]);
  const post = (name: string, route: string, fields: object) =>
    api.sendWithRetries(`POST /topics/${name}/groups/${name}/${route}`, fields);
  const take = async (name: string) => (await post(name, "take", { wait_seconds: 30 })).jobs[0].job;
  for (const name of ["orders", "parcels"]) {
    await api.sendWithRetries("POST /topics", { name, until_done: true });
    await api.sendWithRetries(`PUT /groups/${name}`, { topics: [name], workflow: true });
  }
  await api.sendWithRetries("POST /topics/orders/messages", { text: "1", id: "order-1" });
  const job = await take("orders");
  await post("orders", "step", { job, name: "book", error: ERROR });
  const children = Array(2).fill({ topic: "parcels", group: "parcels", text: "1" });
  await post("orders", "wait", { job, name: "ship", children, report_permanent: true });
  for (const awaits_repair of [false, true]) {
    await post("parcels", "reject", { job: await take("parcels"), error: "down", awaits_repair });
  }
  return `http://${servers.addresses[0]}/#`;
}

skippedIf(path === null).test(
  "the Jobs page shows a stored failure, and its repair spares a reported child",
  async (harness) => {
    const url = await serverWithWorkflow(harness);
    await using browser = await launch(path!);
    const { page, errors } = await openPage(
      await browser.newContext(),
      `${url}/jobs/orders/job/orders/0/0`,
    );
    await page.waitForSelector("text=CarrierError");
    assertStringIncludes(await page.innerText("main"), ERROR.message);
    await assertAccessible(page, "a stored failure");

    await page.goto(`${url}/jobs/parcels/dead`);
    await page.click("button:text-is('Retry all')");
    await page.click(CONFIRM);
    await page.waitForSelector(".notice:has-text('Retried 1 job'):has-text('was not retried')");
    await page.click("button:text-is('Retry all')");
    await page.uncheck("dialog input[type=checkbox]");
    await page.click(CONFIRM);
    await page.waitForSelector(
      ".notice:has-text('Retried 1 job'):not(:has-text('was not retried'))",
    );
    assertEquals(errors, []);
  },
);

skippedIf(path === null).test(
  "the Jobs page names the job that a replacement awaits, and the signals that were dropped",
  async (harness) => {
    const servers = new Servers(harness);
    await servers.started(1);
    const api = new RetryingClient([servers.addresses[0]]);
    const post = (route: string, fields: object) =>
      api.sendWithRetries(`POST /topics/sites/groups/sites/${route}`, fields);
    const ofJob = (route: string, fields: object) =>
      api.sendWithRetries(`POST /groups/sites/${route}`, { id: "site", ...fields });
    const add = () => api.sendWithRetries("POST /topics/sites/messages", { text: "1", id: "site" });
    await api.sendWithRetries("POST /topics", { name: "sites", until_done: true });
    const settings = { topics: ["sites"], workflow: true, history: {}, lease_seconds: 600 };
    await api.sendWithRetries("PUT /groups/sites", settings);
    await add();
    const [{ job }] = (await post("take", { wait_seconds: 30 })).jobs;
    await post("version", { job, version: 1 });
    await ofJob("job/signal", { name: "<b>item</b>" });
    await ofJob("jobs/cancel", {});
    await add();
    assertEquals((await post("take", { wait_seconds: 1 })).jobs, []);

    await using browser = await launch(path!);
    const url = `http://${servers.addresses[0]}/#/jobs/sites/job/sites/0`;
    const { page, errors } = await openPage(await browser.newContext(), `${url}/1`);
    await page.waitForSelector(".obstacle:has-text('the cancelled job sites/0/0')");
    await post("done", { job });
    await page.goto(`${url}/0`);
    await page.waitForSelector(".obstacle:has-text('never consumed: <b>item</b>')");
    await assertAccessible(page, "dropped signals");
    assertEquals(errors, []);
  },
);
