/** The test reaches every control of every page with the Tab key, and presses each kind of button. */

import { assertEquals } from "@std/assert";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import type { Page } from "../../support/packages.ts";
import { launch, openPage } from "../browser.ts";
import { createQueue } from "./scene.ts";

const path = findChromium();

/** Each route has a selector that shows that its page has loaded. */
const ROUTES = {
  "": ".queue-summary",
  "servers/NAME": "dl",
  "history": ".timeline",
  "topics/mail/0": ".browser tbody tr",
  "groups/readers": "tbody tr >> nth=2",
  "store": "text=app/",
  "raft": "tbody tr",
  "operations": "form",
  "jobs/mail/schedules": ".job",
  "jobs/mail/completed": ".job",
  "jobs/mail/settings": "button:has-text('Delete queue')",
  "jobs/mail/dead": ".job",
  "search?text=timeout": "text=other/0/",
  "jobs": ".queue-card",
};

/** Describes the focused element. `fault` says why a user could not tell where the focus is. */
function readFocus(page: Page): Promise<{ name: string; isButton: boolean; fault?: string }> {
  return page.evaluate(`(() => {
    const element = document.activeElement;
    element.isVisited = true;
    const text = element.ariaLabel ?? element.textContent;
    const label = element.matches(".sort") ? "sort" : text.replace(/[\\d,]+|\\s+/g, " ").trim();
    const name = element.localName + " " + label.slice(0, 30);
    const { outlineStyle, boxShadow } = getComputedStyle(element);
    const isMarked = outlineStyle !== "none" || boxShadow !== "none" || element.tabIndex < 0;
    const fault = element === document.body ? "is lost"
      : element.disabled ? "is on a disabled control"
      : !element.checkVisibility() ? "is hidden"
      : isMarked ? undefined : "is not marked";
    return { name, isButton: element.matches("main :is(button, summary)"), fault };
  })()`);
}

/** Presses a key, and waits until the requests that it has caused are answered and drawn. */
async function press(page: Page, key: string) {
  await page.keyboard.press(key);
  for (let round = 0; round < 2; round += 1) {
    await page.evaluate(`fetch("groups").then(() => new Promise(requestAnimationFrame))`);
  }
  await page.waitForSelector(".note.loading, dialog[open] .buttons [aria-disabled=true]", {
    state: "detached",
  });
  return await readFocus(page);
}

const CONTROLS = "main :is(a[href], button, input, select, textarea, summary):not(:disabled)";

async function faultsOfTabOrder(page: Page): Promise<string[]> {
  const faults: string[] = [];
  await page.evaluate(`void (globalThis.controls = [...document.querySelectorAll("${CONTROLS}")])`);
  await page.focus("main");
  for (let count = 0; count < 300; count += 1) {
    await page.keyboard.press("Tab");
    if (!await page.evaluate("document.querySelector('main').matches(':focus-within')")) break;
    const { name, fault } = await readFocus(page);
    if (fault) faults.push(`on ${name}, the focus ${fault}`);
  }
  const missed = await page.evaluate<string[]>(`controls.filter((one) =>
    !one.isVisited && one.isConnected && one.tabIndex >= 0 && one.checkVisibility()
  ).map((one) => "Tab misses " + one.outerHTML.slice(0, 80))`);
  return [...faults, ...missed];
}

/** Presses the first button of each name. A dialog is closed once, and then confirmed. */
async function faultsOfButtons(page: Page, pressed: Set<string>): Promise<string[]> {
  const faults: string[] = [];
  const check = (what: string, { fault }: { fault?: string }) =>
    fault && faults.push(`after ${what}, the focus ${fault}`);
  await page.focus("main");
  for (let count = 0; count < 300; count += 1) {
    await page.keyboard.press("Tab");
    const { name, isButton, fault } = await readFocus(page);
    if (fault === "is lost" || await page.locator("header :focus").count() > 0) break;
    if (!isButton || pressed.has(name)) continue;
    if (name !== "button Preview") pressed.add(name);
    check(name, await press(page, "Enter"));
    if (await page.locator("dialog[open]").count() === 0) continue;
    const after = await press(page, "Escape");
    if (after.name !== name) {
      faults.push(`the dialog of ${name} returns the focus to ${after.name}`);
    }
    // The later buttons need the queue and its jobs.
    if (after.name !== name || /(Delete queue| all)$/.test(name)) continue;
    await press(page, "Enter");
    if (await page.isDisabled("dialog .buttons button:last-child")) await press(page, "Escape");
    else {
      await page.focus("dialog .buttons button:last-child");
      await page.keyboard.press("Enter");
      await page.waitForSelector(".notice, dialog .failed, dialog :invalid");
      check(`confirming ${name}`, await press(page, "Shift"));
      if (await page.locator("dialog[open]").count() > 0) await press(page, "Escape");
    }
  }
  return faults;
}

skippedIf(path === null).test("every page can be used by keyboard alone", async (harness) => {
  const servers = new Servers(harness, 1);
  await servers.started(1, "--dashboard-operations");
  const api = new RetryingClient([servers.addresses[0]]);
  const queue = await createQueue(api, "mail", { keep_results_seconds: 3_600 });
  await queue.report("reject", { jobs: await queue.start(25), error: "Database timeout" });
  const other = await createQueue(api, "other");
  await other.report("reject", { jobs: await other.start(25), error: "Database timeout" });
  await queue.report("done", { jobs: await queue.start(3) });
  await api.sendWithRetries("PUT /topics/mail/schedules/yearly", { cron: "0 3 1 7 *", text: "" });
  await api.sendWithRetries("PUT /kv/app%2Fmode", { value: "on" });
  await servers.cluster.runOk(["consume", "mail", "--group", "readers", "--max", "1"]);
  await using browser = await launch(path!);
  const url = `http://${servers.addresses[0]}/#/`;
  const { page } = await openPage(await browser.newContext(), url);
  const faults: string[] = [];
  const pressed = new Set<string>();
  for (const [route, loaded] of Object.entries(ROUTES)) {
    await page.goto(url + route.replace("NAME", servers.addresses[0].replace(":", "-")));
    await page.waitForSelector(`main >> ${loaded}`);
    // These pages have other buttons with the names of earlier ones.
    if (route === "jobs/mail/schedules" || route === "jobs/mail/dead") pressed.clear();
    const found = [...await faultsOfTabOrder(page), ...await faultsOfButtons(page, pressed)];
    faults.push(...found.map((fault) => `#/${route}: ${fault}`));
  }
  assertEquals(faults, []);
  const expected = ["Retry", "Cancel", "Retry all dead"].map((name) => `button ${name}`);
  assertEquals(expected.filter((name) => !pressed.has(name)), [], [...pressed].join());
});
